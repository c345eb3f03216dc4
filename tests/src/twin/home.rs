//! The machines of both sides, and the events that happen to them. The apps' folders are on machine 1, and on the spare machine that has only Compose.

use std::{thread, time::Duration};

use crate::{Lab, Nas, Said, docker_compose, has_programs, within};

use super::registry::Registry;

/// For how long a machine is off after a power cut. Apps with copies fail over meanwhile.
const OFF_TIME: Duration = Duration::from_secs(60);
const PATIENCE: Duration = Duration::from_secs(240);

/// The programs of a lab's machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engines {
    /// Those of this computer.
    Installed,
    /// Those of `tests/newest`, with the image store of containerd.
    Newest,
}

pub(crate) struct Home {
    pub(crate) registry: Registry,
    pub(crate) lab: Lab,
    /// All machines mount it, also after each boot.
    nas: Option<Nas>,
    /// The path of the real Docker Compose.
    pub(crate) compose: &'static str,
}

impl Home {
    /// `None`: this computer lacks something, which was printed.
    pub(crate) fn set_up(will_grow: bool, has_nas: bool, engines: Engines) -> Option<Self> {
        let compose = docker_compose().filter(|_| has_programs(&["docker-registry", "curl"]))?;
        let newest = match engines {
            Engines::Installed => "",
            Engines::Newest => "1 2 3 4",
        };
        let settings = [
            ("LAB_AGENTS", "no"),
            ("LAB_SPARE", "1"),
            ("LAB_NEWEST", newest),
        ];
        let lab = Lab::up_with_all(if will_grow { 3 } else { 1 }, &settings)?;
        lab.run(&["agent", "1"]).ok();
        let registry = Registry::start(&lab);
        let home = Self {
            registry,
            nas: has_nas.then(|| Nas::start(&lab)),
            lab,
            compose,
        };
        (1..=home.spare()).for_each(|machine| home.mount_nas(machine));
        home.await_cluster(1);
        Some(home)
    }

    pub(crate) fn spare(&self) -> usize {
        self.lab.size() + 1
    }

    pub(crate) fn sh(&self, machine: usize, script: &str) -> Said {
        (self.lab).run(&["run", &machine.to_string(), "sh", "-ec", script])
    }

    fn mount_nas(&self, machine: usize) {
        if let Some(nas) = &self.nas {
            self.sh(machine, nas.mount()).ok();
        }
    }

    /// Returns when the machines are up again. `members`: the size of the cluster before.
    pub(crate) fn undergo(&self, event: &str, members: usize) -> Said {
        let all = Vec::from_iter((1..=members).chain([self.spare()]));
        match event {
            "JOIN" => {
                let token = self.sh(1, "shoal token create --uses 2");
                for machine in ["2", "3"] {
                    self.lab.run(&["agent", machine, "--join", token.ok()]).ok();
                }
                self.await_cluster(3);
                self.lab.wait_for_voters();
                return Said::default();
            }
            "REBOOT" => self.cycle(&[1, self.spare()], "halt", Duration::ZERO),
            "OTHER-REBOOT" => self.cycle(&[2], "halt", Duration::ZERO),
            "BLACKOUT" => self.cycle(&all, "kill", Duration::ZERO),
            "POWER-CUT" => self.cycle(&[1, self.spare()], "kill", OFF_TIME),
            "DRAIN" => {
                let set = |to| format!("shoal node update --availability {to} m1");
                return self.sh(1, &format!("{}; sleep 40; {}", set("drain"), set("active")));
            }
            "REBALANCE" => return self.sh(1, "shoal rebalance"),
            "BACKUP" => {
                let place = "RESTIC_PASSWORD=twin RESTIC_REPOSITORY=/srv/backup";
                return self.sh(1, &format!("{place} shoal backup create"));
            }
            other => panic!("the event {other} has no action"),
        }
        self.await_cluster(members);
        Said::default()
    }

    /// Switches machines off at the same time, and on again.
    fn cycle(&self, machines: &[usize], how: &str, off_time: Duration) {
        let all = |words: &[&str]| {
            thread::scope(|scope| {
                for machine in machines.iter().map(usize::to_string) {
                    let command = move || {
                        self.lab
                            .run(&[&words[..1], &[&machine], &words[1..]].concat())
                    };
                    scope.spawn(move || command().ok().to_owned());
                }
            });
        };
        all(&[how, "rebooting"]);
        thread::sleep(off_time);
        all(&["mend"]);
        all(&["boot"]);
        for machine in machines {
            self.mount_nas(*machine);
            within(PATIENCE, "an engine after a boot", || {
                self.lab.engine(*machine, &["ps", "-q"]).checked().map(drop)
            });
        }
    }

    fn await_cluster(&self, members: usize) {
        within(PATIENCE, "a whole cluster", || {
            (1..=members).try_for_each(|machine| {
                let (_, nodes) = self.lab.api(machine).request("GET", "/nodes", None)?;
                let ready = nodes.as_array().into_iter().flatten();
                let ready = ready.filter(|node| node["Status"]["State"] == "ready");
                (ready.count() == members)
                    .then_some(())
                    .ok_or(nodes.to_string())
            })
        });
    }
}
