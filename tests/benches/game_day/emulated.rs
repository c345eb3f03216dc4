//! The machines of `tests/machines`, which have kernels of their own, systemd, and Shoal's package.

use std::{fs::File, net::Ipv4Addr, path::Path, process::Command, thread, time::Duration};

use nix::sched::{CloneFlags, setns};
use shoal_tests::site::{Act, Site, with_all};
use shoal_tests::{Said, within};

const SLOWDOWN: u32 = 2;

/// After a failure, the machines stay for a person to examine, and the next run goes on with them.
pub(crate) struct Emulated;

fn command(words: &[&str]) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/machines"));
    command
        .args(words)
        .env("SLOWDOWN", SLOWDOWN.to_string())
        .env("DISK", "6G")
        .env("QEMU", "-no-reboot");
    command
}

fn said(command: &mut Command) -> Said {
    command.output().unwrap().into()
}

fn run(words: &[&str]) -> Said {
    said(&mut command(words))
}

fn feed_all(script: &str, input: &Path) {
    with_all(|machine| {
        said(command(&["run", &machine.to_string(), script]).stdin(File::open(input).unwrap()))
            .ok();
    });
}

impl Emulated {
    /// This thread, and those that it starts later, join the machines' network.
    pub(crate) fn up(package: &Path) -> Self {
        assert!(package.is_file(), "{} is no file", package.display());
        run(&["up"]).ok();
        setns(
            File::open("/run/netns/shoal-machines").unwrap(),
            CloneFlags::CLONE_NEWNET,
        )
        .unwrap();
        let site = Self;
        if site.shell(1, "command -v shoal").status != 0 {
            feed_all("cat >shoal.deb && dpkg -i shoal.deb", package);
            let token = site.shell(
                1,
                "shoal token create --uses 2 | grep -m 1 -o 'SHOAL-[^ ]*'",
            );
            for machine in [2, 3] {
                site.shell(machine, &format!("shoal join {}", token.ok()))
                    .ok();
            }
        }
        site
    }

    fn halt(&self, machine: usize, how: &str) -> Said {
        let number = &machine.to_string();
        // After an error of its root file system, Linux 6.12 starts no program.
        if self.shell(machine, "true").status != 0 {
            return run(&["cut", number]);
        }
        // The connection may end first.
        self.shell(machine, &format!("systemctl {how}"));
        within(
            Duration::from_secs(300) * SLOWDOWN,
            "the kernel halts",
            || {
                thread::sleep(Duration::from_secs(1));
                let console = run(&["console", number]).out;
                console.contains("] reboot: ").then_some(()).ok_or(console)
            },
        );
        run(&["cut", number])
    }
}

impl Site for Emulated {
    fn shell(&self, machine: usize, script: &str) -> Said {
        run(&["run", &machine.to_string(), &format!("set -e; {script}")])
    }

    fn act(&self, act: Act, machine: usize) {
        let number = &machine.to_string();
        let result = match act {
            Act::CutPower => run(&["cut", number]),
            Act::ShutDown => self.halt(machine, "poweroff"),
            Act::BeginReboot => self.halt(machine, "reboot"),
            Act::Boot => {
                // Without a cable, `up` does not wait for an answer.
                said(command(&["up", number]).env("LINK", "off")).ok();
                run(&["link", number, "on"])
            }
            Act::Unplug => run(&["link", number, "off"]),
            Act::PlugIn => run(&["link", number, "on"]),
            Act::StopEngine => self.shell(machine, "systemctl stop docker docker.socket"),
            Act::StartEngine => self.shell(machine, "systemctl start docker"),
            Act::SpoilDisk => self.shell(machine, "echo test >/sys/fs/ext4/vda/trigger_fs_error"),
        };
        result.ok();
    }

    fn import(&self, name: &str, tar: &Path) {
        feed_all(
            &format!("docker image inspect {name} || docker import - {name}"),
            tar,
        );
    }

    fn free_address(&self) -> Ipv4Addr {
        Ipv4Addr::new(192, 168, 1, 200)
    }

    fn slowdown(&self) -> u32 {
        SLOWDOWN
    }

    fn sluggishness(&self) -> u32 {
        3 * SLOWDOWN
    }
}

impl Drop for Emulated {
    fn drop(&mut self) {
        if !thread::panicking() {
            run(&["down"]).ok();
        }
    }
}
