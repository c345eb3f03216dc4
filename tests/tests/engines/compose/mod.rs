//! `shoal compose` on machines with an engine and a folder `/srv` each.

mod alerts;
mod backups;
mod breaks;
mod cases;
mod companions;
mod copies;
mod data;
mod differential;
mod dns_certificates;
mod drills;
mod elsewhere;
mod first_hour;
mod home_data;
mod identity;
mod image_updates;
mod keeping;
mod kernel_ports;
mod leaving;
mod mirror;
mod newest;
mod operations;
mod passwords;
mod recovery;
mod remedies;
mod standbys;
mod upgrade;

use std::time::Duration;

use serde_json::Value;
use shoal_tests::{Lab, Said, within};

use crate::Turn;

const SOON: Duration = Duration::from_secs(240);

/// A project in a folder that only machine 1 has.
struct App<'a> {
    lab: &'a Lab,
    name: &'a str,
}

impl<'a> App<'a> {
    /// `IDLE` in the file stands for the keys of a service that does nothing.
    fn new(lab: &'a Lab, name: &'a str, file: &str) -> Self {
        let (app, file) = (
            Self { lab, name },
            file.replace("IDLE", "image: 'shoal-lab:1', stop_signal: SIGKILL"),
        );
        app.sh(&format!(
            "cp {:?} compose.yaml",
            lab.file(&format!("{name}.yml"), &file)
        ));
        app
    }

    /// Runs a script in the project's folder. `c` is `shoal compose`, and `docker` uses the engine.
    fn on(&self, machine: usize, script: &str) -> Said {
        let script = format!(
            "set -e; DOCKER_HOST=$ENGINE; c() {{ shoal compose \"$@\"; }}; mkdir -p /srv/{0}; cd /srv/{0}; {script}",
            self.name
        );
        self.lab
            .run(&["run", &machine.to_string(), "sh", "-c", &script])
    }

    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.on(1, script).ok().to_owned()
    }

    fn soon(&self, script: &str, expected: &str) {
        self.soon_on(1, script, expected);
    }

    fn soon_on(&self, machine: usize, script: &str, expected: &str) {
        within(
            SOON,
            &format!("{}: {script} prints {expected}", self.name),
            || {
                let said = self.on(machine, script);
                (said.out.trim() == expected)
                    .then_some(())
                    .ok_or_else(|| format!("{said:?}"))
            },
        );
    }

    fn inspect(&self, service: &str) -> Value {
        let (status, container) = self.lab.ask(
            1,
            "GET",
            &format!(
                "/containers/{}/json",
                self.sh(&format!("c ps -aq {service}"))
            ),
            None,
        );
        assert_eq!(status, 200, "{container}");
        container
    }
}

#[test]
fn up_fails_if_a_program_is_missing_whatever_its_restart_policy_is() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "typo",
        "services: {a: {IDLE, command: shh}, b: {IDLE, command: bush, restart: always}, c: {IDLE, depends_on: [b]}}",
    );
    let said = app.on(1, "c up -d");
    assert!(
        said.status == 1 && said.err.contains("shh") && said.err.contains("bush"),
        "{said:?}"
    );
    app.sh("c down");
}

#[test]
fn a_mounted_script_runs_although_the_folder_for_secrets_forbids_programs() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "script",
        "services:
  a: {IDLE, command: /start, volumes: ['./start:/start:ro'], deploy: {mode: global}}
  b: {IDLE, command: /start, configs: [{source: start, mode: 0555}], deploy: {mode: global}}
configs: {start: {file: start}}",
    );
    app.sh("grep -q '/dev/shm .*noexec' /proc/mounts; printf '#!/bin/sh\\nhttpd -f' >start; chmod +x start; c up -d");
    app.soon("docker ps -qf name=script_ | wc -l", "2");
    let folders = app.sh("grep -o '/dev/shm/shoal[^ ]*' /proc/mounts | tail -n 2 | xargs");
    app.sh("c down");
    app.soon(&format!("ls -d {folders} | wc -l"), "0");
}
