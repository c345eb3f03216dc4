//! The agents' memory for idle connections to a published port, whose task is on another machine.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use shoal_tests::Lab;

use crate::containers::{PUBLISHED, deploy};

/// Anonymous memory, in KiB.
fn memory(lab: &Lab, machine: usize) -> f64 {
    let pid = fs::read_to_string(lab.agent_folder(machine).with_file_name("agent.pid"))
        .expect("the agent's id");
    let status =
        fs::read_to_string(format!("/proc/{}/status", pid.trim())).expect("the agent runs");
    status
        .split_whitespace()
        .skip_while(|word| *word != "RssAnon:")
        .nth(1)
        .and_then(|number| number.parse().ok())
        .expect("a number")
}

fn answers(mut connection: &TcpStream) -> bool {
    connection
        .write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        .is_ok()
        && connection.read(&mut [0; 1_024]).is_ok_and(|size| size > 0)
}

pub(crate) fn measure(count: u64) {
    let (_, files) = getrlimit(Resource::RLIMIT_NOFILE).expect("a limit");
    setrlimit(Resource::RLIMIT_NOFILE, files, files).expect("the limit is allowed");
    // The default is this only if the system allows enough open files.
    let Some(lab) = Lab::up_with(2, "SHOAL_MAX_CONNECTIONS", "65536") else {
        return;
    };
    let [_, server, _] = deploy(&lab);
    let _servers = server.serve(&lab);
    let before = [1, 2].map(|machine| memory(&lab, machine));
    let open = Vec::from_iter((0..count).filter_map(|_| {
        TcpStream::connect((lab.address(1), PUBLISHED[1]))
            .ok()
            .filter(answers)
    }));
    let [first, second] =
        [1, 2].map(|machine| (memory(&lab, machine) - before[machine - 1]) / open.len() as f64);
    let alive = open.iter().filter(|connection| answers(connection)).count();
    println!(
        "{alive} of {count} connections answer twice. KiB for each: {first:.1} on the client's machine, {second:.1} on the task's"
    );
}
