//! Shoal's units under the real systemd, on a machine that `tests/systemd` makes.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use shoal_tests::{Said, shoal_binary, within};

const SOON: Duration = Duration::from_secs(20);

/// Sends requests one after the other until `/run/enough` exists, but at least eleven. Writes the number of failures to
/// `/run/result`.
const CLIENT: &str = r#"
ask() { exec 3<>/dev/tcp/127.0.0.1/8080 && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && grep -q ' 200 ' <&3; }
asked=0 failed=0
while [ ! -e /run/enough ] || [ "$asked" -le 10 ]; do asked=$((asked + 1)); ask 2>/dev/null || failed=$((failed + 1)); done
echo "$failed" >/run/result
"#;

struct Machine(PathBuf);

impl Machine {
    fn script(command: &str, folder: &Path, arguments: &[&str]) -> Said {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("systemd");
        let output = Command::new(script)
            .env("SHOAL", shoal_binary())
            .arg(command)
            .arg(folder)
            .args(arguments)
            .output();
        output.expect("tests/systemd is executable").into()
    }

    /// Boots the machine. If this computer can't run it, returns `None` and prints the reason.
    #[expect(clippy::print_stdout, reason = "says what was skipped, and why")]
    fn boot() -> Option<Self> {
        let folder = tempfile::tempdir().expect("a temporary folder").keep();
        let lack = Self::script("check", &folder, &[]);
        if lack.status != 0 {
            println!("skipped: Shoal under systemd ({})", lack.err.trim());
            return None;
        }
        let machine = Self(folder);
        Self::script("boot", &machine.0, &[]).ok();
        Some(machine)
    }

    /// Runs a script on the machine, and returns its output.
    #[track_caller]
    fn run(&self, script: &str) -> String {
        let said = Self::script("run", &self.0, &["bash", "-c", script]);
        said.ok().to_owned()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = Self::script("off", &self.0, &[]);
    }
}

#[test]
fn a_restart_loses_no_task_or_request_and_a_shutdown_hands_the_tasks_over() {
    let Some(machine) = Machine::boot() else {
        return;
    };
    machine.run(
        "shoal service create --detach --name web --publish 8080:80 scratch /usr/bin/shoal __web
        until exec 3<>/dev/tcp/127.0.0.1/8080; do sleep 0.05; done 2>/dev/null",
    );
    let task = || machine.run("pgrep --full --exact '/usr/bin/shoal __web'");
    let before = task();
    let served = |meanwhile: &str| {
        machine.run(&format!(
            "rm -f /run/enough /run/result; setsid bash -c '{}' </dev/null >/dev/null 2>&1 &",
            CLIENT.replace('\'', r"'\''")
        ));
        machine.run(meanwhile);
        machine.run(
            "touch /run/enough; until [ -s /run/result ]; do sleep 0.05; done; cat /run/result",
        )
    };
    let result = served("systemctl restart shoal && systemctl restart shoal");
    assert_eq!(result, "0", "no request fails");
    // The agent crashes, and systemd starts it again. Only the request that it was serving may fail.
    let result = served(
        "old=$(systemctl show --property=MainPID shoal); systemctl kill --signal=KILL --kill-who=main shoal
        until [ \"$(systemctl show --property=MainPID shoal)\" != \"$old\" ] && systemctl is-active --quiet shoal; do sleep 0.05; done",
    );
    assert!(["0", "1"].contains(&result.as_str()), "{result}");
    assert_eq!(task(), before, "the same process");
    // The scripts of other packages may try to restart Shoal's other units, too. systemd must refuse that.
    let refused = "! systemctl restart shoal-tasks shoal-shutdown 2>/dev/null";
    machine.run(refused);
    assert_eq!(task(), before);
    let log = || fs::read_to_string(machine.0.join("shoal.log")).unwrap_or_default();
    let leaves = "stopping this node's tasks, and then the agent";
    assert!(!log().contains(leaves), "{}", log());
    machine.run("systemctl reboot");
    within(SOON, "the agent notices the shutdown", || {
        log().contains(leaves).then_some(()).ok_or_else(log)
    });
}

#[test]
fn the_agent_waits_for_its_disk_and_stops_before_that_disk_and_a_vpn() {
    let Some(machine) = Machine::boot() else {
        return;
    };
    let node = machine.run("shoal node ls -q");
    machine.run(r#"set -e; systemctl stop shoal; cd /etc/systemd/system
        mv /var/lib/shoal /var/usb; mkdir /mnt/my-usb; echo SHOAL_DATA_DIR=/mnt/my-usb >/etc/default/shoal
        printf '[Mount]\nWhat=/var/usb\nWhere=/mnt/my-usb\nOptions=bind,nofail\n' >'mnt-my\x2dusb.mount'
        printf '[Service]\nExecStart=sleep 9999\n' >tailscaled.service
        echo 'ExecStopPost=-sh -c "sleep 2; pgrep -fx sleep.9999 && mountpoint /mnt/my-usb"' >>shoal.service.d/test.conf
        systemctl daemon-reload; systemctl start /mnt/my-usb; systemctl start shoal
        systemctl stop shoal; systemctl stop /mnt/my-usb; systemctl start shoal"#);
    let said = machine.run("! shoal node ls 2>&1");
    assert!(said.contains("/mnt/my-usb has this node's state"), "{said}");
    assert_eq!(machine.run("ls -A /mnt/my-usb"), "");
    machine.run("systemctl start tailscaled; systemctl start /mnt/my-usb");
    within(SOON * 2, "the same node runs, after the VPN", || {
        let said = machine.run("shoal node ls -q; systemctl show -p Before tailscaled");
        (said.starts_with(&node) && said.contains("run-"))
            .then_some(())
            .ok_or(said)
    });
    let log = || fs::read_to_string(machine.0.join("shoal.log")).unwrap_or_default();
    machine.run("systemctl poweroff");
    within(SOON, "both outlast the agent", || {
        log()
            .contains("/mnt/my-usb is a mountpoint")
            .then_some(())
            .ok_or_else(log)
    });
}
