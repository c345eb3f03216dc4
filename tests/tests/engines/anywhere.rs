//! The docker client reaches a container through any node.

use std::{
    io::{Read, Write},
    process::{Child, Stdio},
    sync::{Arc, Mutex},
    time::Duration,
};

use shoal_tests::{LAB_IMAGE, Lab, within};

use super::{
    Turn,
    healing::remove_stack,
    machine::{deploy, on, says},
    nat::{Behind, sees_all_ready},
};

const SOON: Duration = Duration::from_secs(90);
const STACK: &str = r#"
services:
  web:
    image: IMAGE
    command: ["sh", "-c", "echo ready; exec sh"]
    stdin_open: true
    tty: true
    stop_signal: SIGKILL
    ports: [{target: 80, published: 8133, mode: host}]
    deploy: {placement: {constraints: [node.hostname==m3]}, restart_policy: {delay: 0s}}
"#;

/// A command on m1 in a terminal, as `script` provides it.
struct Terminal(Child, Arc<Mutex<String>>);

impl Terminal {
    fn run(lab: &Lab, command: &str) -> Self {
        let line =
            format!("stty rows 30 cols 100; tty >/run/terminal; {command}; echo ended with $?");
        let mut script = lab.background(&["run", "1", "script", "-qfc", &line, "/dev/null"]);
        let mut child = script
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("script starts");
        let (mut output, seen) = (
            child.stdout.take().expect("a pipe"),
            Arc::<Mutex<String>>::default(),
        );
        let text = seen.clone();
        std::thread::spawn(move || {
            let mut buffer = [0; 4_096];
            while let Ok(length @ 1..) = output.read(&mut buffer) {
                *text.lock().expect("no panic") += &String::from_utf8_lossy(&buffer[..length]);
            }
        });
        Self(child, seen)
    }

    /// Types keys again and again, until the screen shows these words.
    fn type_until(&mut self, keys: &str, words: &str) {
        within(SOON, words, || {
            let seen = self.1.lock().expect("no panic").clone();
            if seen.contains(words) {
                return Ok(());
            }
            // The command may have ended just now.
            let _ = self
                .0
                .stdin
                .as_mut()
                .expect("a pipe")
                .write_all(keys.as_bytes());
            Err(seen)
        });
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[test]
fn a_container_is_reached_from_another_machine_although_both_are_behind_nat() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let behind = Behind::routers(lab, &[1, 3]);

    deploy(lab, 2, "--wait", "far", STACK).ok();
    let (_, name) = lab.wait_until_settled("far_web", 1, &[3], SOON).remove(0);
    let listed = within(SOON, "the list", || {
        says(
            lab,
            1,
            "shoal ps --no-trunc --format '{{.ID}} {{.Node}} {{.Names}}'",
            &format!(" m3 {name}"),
        )
    });
    let id = listed
        .lines()
        .find(|line| line.contains(&name))
        .and_then(|line| line.get(..64))
        .expect("an id");
    assert!(!on(lab, 1, "docker ps").ok().contains("far_web"));
    for wanted in [id, &id[..6], &name, "far_web.1"] {
        within(SOON, wanted, || {
            says(lab, 1, &format!("docker exec {wanted} hostname"), &id[..12])
        });
    }
    for (script, words) in [
        ("docker logs far_web.1", "ready"),
        ("docker top far_web.1", "sh"),
        ("docker stats --no-stream far_web.1", "far_web.1"),
        ("docker port far_web.1", "80/tcp -> 0.0.0.0:8133"),
        (
            "docker inspect -f '{{json .NetworkSettings.Networks}}' far_web.1",
            r#""far_default":"#,
        ),
        (
            "docker inspect -f '{{.Status.State}}' $(docker service ps -q far_web)",
            "running",
        ),
        (
            "echo a b | docker exec -i far_web.1 sh -c 'cat; exit 7'; echo $?",
            "a b\n7",
        ),
        ("docker exec far_web.2 true", "No such container"),
        (
            "cd /run; head -c 9000000 /dev/urandom >sent; docker cp sent far_web.1:/tmp/; docker cp far_web.1:/tmp/sent back; \
             cmp sent back && rm sent back && echo same",
            "same",
        ),
    ] {
        says(lab, 1, script, words).unwrap_or_else(|said| panic!("{script}: {said}"));
    }

    let mut shell = Terminal::run(lab, "docker exec -it far_web.1 sh");
    shell.type_until("busybox stty size\n", "30 100");
    on(lab, 1, "stty -F $(cat /run/terminal) rows 41 cols 111").ok();
    shell.type_until("busybox stty size\n", "41 111");
    shell.type_until("exit 5\n", "ended with 5");
    let mut attached = Terminal::run(lab, "docker attach far_web.1");
    attached.type_until("echo $((6*7))\n", "42");
    attached.type_until("\x10\x11", "ended with");
    // A terminal that is closed leaves no connection on the container's machine.
    let connections = || on(lab, 3, "grep -c 'shoal/shoal.sock' /proc/net/unix").out;
    let before = connections();
    let mut closed = Terminal::run(lab, "docker exec -it far_web.1 sh");
    closed.type_until("echo $((6*7))\n", "42");
    on(lab, 1, "pkill -KILL -f '^docker exec -it far_web'").ok();
    within(SOON, "the end of the connection", || {
        Some(connections())
            .filter(|now| now.trim() <= before.trim())
            .ok_or(connections())
    });
    assert_eq!(lab.wait_until_settled("far_web", 1, &[3], SOON)[0].1, name);

    // A container that is no task is found only by its id.
    let own = lab.engine(
        3,
        &[
            "run",
            "-d",
            "--stop-signal",
            "KILL",
            "--name",
            "plain",
            LAB_IMAGE,
        ],
    );
    let own = &own.ok()[..12];
    on(lab, 1, "docker restart plain").refused(&["No such container"]);
    on(
        lab,
        1,
        &format!("docker restart {own} && docker rm -f {own} && docker kill far_web.1"),
    )
    .ok();
    within(SOON, "a new task", || {
        says(
            lab,
            1,
            "docker inspect -f '{{.Name}} {{.State.Status}}' far_web.1",
            "running",
        )
        .and_then(|said| match said.contains(&name) {
            true => Err(said),
            false => Ok(()),
        })
    });
    drop(behind);

    let commands = [
        "docker exec -it far_web.1 sh",
        "docker attach far_web.1",
        "docker exec -i far_web.1 sh",
    ];
    let mut terminals = commands.map(|command| {
        let mut terminal = Terminal::run(lab, command);
        terminal.type_until("echo $((6*7))\n", "42");
        terminal
    });
    lab.run(&["kill", "3"]).ok();
    for terminal in &mut terminals {
        terminal.type_until("", "m3, which has the container, ");
        terminal.type_until("", "ended with 1");
    }
    on(lab, 1, "docker exec far_web.1 true").refused(&["m3"]);
    for step in ["boot", "mend"] {
        lab.run(&[step, "3"]).ok();
    }
    within(SOON, "all nodes are up", || sees_all_ready(lab));
    remove_stack(lab, "far");
}
