//! Opens sockets as another machine or a container would.

use std::{fs::File, thread};

use nix::sched::{CloneFlags, setns};

/// Does some work in the network namespace of a process. Sockets that it opens stay there.
pub fn in_network_of<T: Send>(pid: i32, work: impl FnOnce() -> T + Send) -> T {
    let namespace = File::open(format!("/proc/{pid}/ns/net")).expect("the process runs");
    let enter = || {
        setns(namespace, CloneFlags::CLONE_NEWNET).expect("root may enter");
        work()
    };
    thread::scope(|scope| scope.spawn(enter).join().expect("the work succeeds"))
}
