//! Reads from the kernel's log which processes were killed for lack of memory.
//!
//! The counters of control groups would miss some, because they end with their containers.

use std::{
    fs::File,
    io::{BufRead, BufReader, ErrorKind, Seek, SeekFrom},
    sync::mpsc::{Receiver, channel},
    thread,
};

/// Delivers the machine and the program of each kill from now on. `groups`: the control groups of all machines, in order.
pub(crate) fn watch(groups: Vec<String>) -> Receiver<(usize, String)> {
    let mut log = File::open("/dev/kmsg").expect("root can read the kernel's log");
    log.seek(SeekFrom::End(0)).unwrap();
    let (sender, kills) = channel();
    thread::spawn(move || {
        for line in BufReader::new(log).lines() {
            match line.map(|line| parse(&line, &groups)) {
                Ok(Some(kill)) => drop(sender.send(kill)),
                Ok(None) => {}
                // The kernel has overwritten some lines.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
                Err(error) => panic!("can't read the kernel's log: {error}"),
            }
        }
    });
    kills
}

fn parse(line: &str, groups: &[String]) -> Option<(usize, String)> {
    let field = |name| line.split(',').find_map(|field| field.strip_prefix(name));
    let group = field("task_memcg=/")?.split('/').next()?;
    let machine = groups.iter().position(|one| one == group)? + 1;
    Some((machine, field("task=")?.to_owned()))
}
