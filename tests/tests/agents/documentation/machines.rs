//! The three machines of a reader of the documentation.

use std::{collections::BTreeSet, fs, os::unix::fs::PermissionsExt, path::PathBuf, time::Duration};

use shoal_tests::{LAB_IMAGE, Lab, within};

use super::blocks::Places;

const ALL: [usize; 3] = [1, 2, 3];
const SOON: Duration = Duration::from_secs(60);

/// Scripts that replace programs such as `systemctl` and `apt`, which would change the computer that runs the test.
const STAND_INS: [(&str, &str); 6] = [
    ("sudo", r#"exec "$@""#),
    (
        "apt",
        r#"case "$1 $2" in "install ./shoal_"*.deb) exec systemctl start shoal ;; *) echo "apt $*?" >&2; exit 2 ;; esac"#,
    ),
    // Starts the command of the unit, and waits until the agent is ready, as systemd does for Type=notify.
    (
        "systemctl",
        r#"case "$1" in
start)
    shoal version >/dev/null 2>&1 && exit
    words=$(sed -n 's|^ExecStart=/usr/bin/||p' "$UNIT")
    setsid $words >>/run/agent.log 2>&1 </dev/null &
    until shoal node ls >/dev/null 2>&1; do sleep 0.05; done ;;
status) shoal version ;;
*) echo "systemctl $*?" >&2; exit 2 ;;
esac"#,
    ),
    ("journalctl", "cat /run/agent.log"),
    ("usermod", "true"),
    // `ssh OPTIONS -- root@pi-N COMMAND` enters the namespaces of that machine.
    (
        "ssh",
        r#"while [ "$1" != -- ]; do shift; done
machine=$(cat "$LAB/m${2#*pi-}/machine.pid")
shift 2
exec nsenter --target="$machine" --mount --uts --net sh -c "$*""#,
    ),
];

pub(crate) struct Machines {
    lab: Lab,
    /// The folder in which the reader types the commands, on each machine.
    home: PathBuf,
    dark: BTreeSet<usize>,
    token: String,
}

impl Machines {
    /// Starts three machines with Docker. If this computer can't run them, returns `None` and prints the reason.
    pub(crate) fn new() -> Option<Self> {
        let lab = Lab::before_installation(ALL.len())?;
        let home = lab.file("home", "").with_file_name("reader");
        let stand_ins = home.join("stand-ins");
        fs::create_dir_all(&stand_ins).expect("a folder in the lab's folder");
        for (name, script) in STAND_INS {
            let file = stand_ins.join(name);
            fs::write(&file, format!("#!/bin/sh\n{script}\n"))
                .expect("a script in the lab's folder");
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755))
                .expect("its permissions can be set");
        }
        let machines = Self {
            lab,
            home,
            dark: BTreeSet::new(),
            token: String::new(),
        };
        machines.make_image("traefik/whoami");
        machines.lab.run(&["image", "busybox"]).ok();
        Some(machines)
    }

    /// Makes the image that the pages use, because the machines can't reach an image registry. Its containers answer on
    /// port 80.
    pub(crate) fn make_image(&self, name: &str) {
        for machine in ALL {
            let page = "hostname >/www/index.html";
            self.lab
                .engine(
                    machine,
                    &["run", "--name", "made", LAB_IMAGE, "sh", "-c", page],
                )
                .ok();
            let serve = r#"CMD ["httpd", "-f", "-p", "80", "-h", "/www"]"#;
            self.lab
                .engine(
                    machine,
                    &[
                        "commit",
                        "--change",
                        serve,
                        "--change",
                        "EXPOSE 80",
                        "made",
                        name,
                    ],
                )
                .ok();
            self.lab.engine(machine, &["rm", "made"]).ok();
        }
    }

    pub(crate) fn save(&mut self, name: &str, text: &str) {
        fs::write(self.home.join(name), text).expect("a file in the reader's folder");
    }

    /// Runs the commands of a block. The first command that fails ends the test.
    pub(crate) fn run(&mut self, places: &Places, commands: &str, block: &str) {
        self.set_power(places);
        for machine in &places.at {
            let commands = commands
                .replace("TOKEN", &self.token)
                .replace(
                    "https://ntfy.sh/",
                    &format!("ntfy+http://{}:8099/cgi-bin/ntfy/", self.lab.address(3)),
                )
                .replace("192.168.1.200", &self.lab.address(200));
            let said = self.run_on(*machine, &commands);
            if said.status != 0 {
                let tasks = self.run_on(
                    *machine,
                    "shoal service ps --no-trunc $(shoal service ls -q)",
                );
                panic!(
                    "{block} on pi-{machine}:\n{commands}\n--- printed\n{}\n{}\n--- tasks\n{}",
                    said.out, said.err, tasks.out
                );
            }
            if commands.contains("token create") {
                let last = said.out.trim().lines().next_back();
                self.token = last.unwrap_or_default().to_owned();
            }
        }
    }

    /// Takes pi-2 out of the cluster, and adds it again from pi-1 over SSH.
    pub(crate) fn add_again(&self) {
        assert_eq!(self.run_on(2, "shoal swarm leave --force").status, 0);
        let said = self.run_on(1, "shoal machine add root@pi-2");
        assert_eq!(said.status, 0, "{}", said.err);
        assert_eq!(said.out.trim(), "root@pi-2: joined the cluster as pi-2");
    }

    /// Gives pi-1 a second disk, and starts a server on pi-3 in place of ntfy. It appends the messages to `/run/messages`.
    pub(crate) fn add_disk_and_ntfy(&self) {
        self.run_on(1, "mount -t tmpfs usb /mnt; mkdir /mnt/usb")
            .ok();
        let server = r"mkdir -p /run/www/cgi-bin; cd /run/www/cgi-bin
printf '#!/bin/sh\ncat >>/run/messages; echo Content-Type: text/plain; echo' >ntfy; chmod +x ntfy
busybox httpd -p 8099 -h /run/www >/dev/null 2>&1";
        self.run_on(3, server).ok();
    }

    /// Lets the machines find pi-1 by its name, as a home router does.
    pub(crate) fn resolve_names(&self) {
        let line = format!("{} pi-1", self.lab.address(1));
        let script = format!(
            "{{ cat /etc/hosts; echo {line}; }} >/run/hosts; mount --bind /run/hosts /etc/hosts"
        );
        for machine in ALL {
            self.run_on(machine, &script).ok();
        }
    }

    pub(crate) fn scale(&self, service: &str) {
        let said = self.run_on(1, &format!("shoal service scale {service}"));
        assert_eq!(said.status, 0, "{}", said.err);
    }

    /// Runs commands in the reader's folder on a machine.
    pub(crate) fn run_on(&self, machine: usize, commands: &str) -> shoal_tests::Said {
        let home = self.home.display();
        let unit = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../node/packaging/systemd/shoal.service"
        );
        let lab = self.home.with_file_name("").display().to_string();
        let script = format!(
            "unset DOCKER_HOST; export UNIT={unit} LAB={lab} XDG_CONFIG_HOME={home} PATH={home}/stand-ins:$PATH; cd {home}; set -e\n{commands}"
        );
        self.lab
            .run(&["run", &machine.to_string(), "bash", "-c", &script])
    }

    /// Cuts or restores the power of machines, and waits until the nodes have noticed. Does not wait for a new machine,
    /// because the commands of the block make it join.
    fn set_power(&mut self, places: &Places) {
        let dark = &places.dark;
        for machine in dark.difference(&self.dark) {
            self.lab.run(&["kill", &machine.to_string()]).ok();
        }
        for machine in self.dark.difference(dark) {
            if places.is_new {
                fs::remove_dir_all(self.lab.agent_folder(*machine))
                    .expect("the data directory of the old machine");
            }
            self.lab.run(&["mend", &machine.to_string()]).ok();
            self.lab.run(&["boot", &machine.to_string()]).ok();
            if !places.is_new {
                assert_eq!(
                    self.run_on(*machine, "systemctl start shoal").status,
                    0,
                    "pi-{machine} starts again"
                );
            }
        }
        let is_changed = *dark != self.dark;
        self.dark.clone_from(dark);
        if is_changed && !places.is_new {
            self.wait_until_all_ready();
        }
    }

    /// Waits until each machine with power sees exactly the machines with power as ready, at their addresses in the
    /// home network. Machines on one link find each other even if they advertise wrong addresses, so the
    /// addresses are checked, too.
    pub(crate) fn wait_until_all_ready(&self) {
        let on: Vec<usize> = ALL
            .into_iter()
            .filter(|machine| !self.dark.contains(machine))
            .collect();
        within(SOON, &format!("{on:?} see each other"), || {
            on.iter().try_for_each(|machine| {
                let said = self.run_on(
                    *machine,
                    "shoal node ls --format '{{.Hostname}} {{.Status}} {{.Address}}'",
                );
                let seen = said.checked()?;
                let ready: Vec<&str> = seen
                    .lines()
                    .filter_map(|line| line.split_once(" Ready 192.168."))
                    .map(|(name, _)| name)
                    .collect();
                match ready
                    == on
                        .iter()
                        .map(|number| format!("pi-{number}"))
                        .collect::<Vec<_>>()
                {
                    true => Ok(()),
                    false => Err(format!("pi-{machine} sees {seen}")),
                }
            })
        });
    }
}
