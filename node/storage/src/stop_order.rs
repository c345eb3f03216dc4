//! Lets systemd stop the agent before the disks and VPNs that its last copies need.
//!
//! systemd orders neither a VPN nor a mount with `nofail` against ordinary services. `After=` in the agent's unit would make
//! it wait for them at each boot. So a transient unit, which does nothing, stands between them and the agent.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use shoal_host::mount_table::MountTable;
use tokio::{process::Command, time::timeout};

/// The units of Tailscale, WireGuard, ZeroTier, OpenVPN, NetBird, Nebula, tinc and strongSwan.
const VPNS: [&str; 8] = [
    "tailscaled.service",
    "wg-quick@*.service",
    "zerotier-one.service",
    "openvpn*.service",
    "netbird.service",
    "nebula*.service",
    "tinc*.service",
    "strongswan*.service",
];
/// How often systemd is asked for VPNs that have started since.
const EVERY: Duration = Duration::from_secs(60);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(crate) struct StopOrder {
    /// The units that stop after the agent.
    ordered: BTreeSet<String>,
    asked: Option<(Instant, BTreeSet<PathBuf>)>,
}

impl StopOrder {
    /// Adds the disks with these folders, and the VPNs that run.
    pub(crate) async fn follow(&mut self, folders: BTreeSet<PathBuf>) {
        let is_known = self
            .asked
            .as_ref()
            .is_some_and(|(at, then)| *then == folders && at.elapsed() < EVERY);
        if is_known
            || !Path::new("/run/systemd/system").exists()
            || std::env::var_os("INVOCATION_ID").is_none()
        {
            return;
        }
        if self.add(&folders).await.is_none() {
            tracing::debug!("can't tell systemd which disks and VPNs a last copy needs");
        }
        self.asked = Some((Instant::now(), folders));
    }

    async fn add(&mut self, folders: &BTreeSet<PathBuf>) -> Option<()> {
        let mounts = MountTable::read().ok()?;
        let points = folders
            .iter()
            .filter_map(|folder| Some(mounts.around(folder)?.0.as_os_str()));
        let show = ["show", "--value", "--property=Id", "--"]
            .into_iter()
            .chain(VPNS)
            .map(OsStr::new);
        let said =
            output(Command::new("systemctl").args(show.chain(BTreeSet::from_iter(points)))).await?;
        let units = BTreeSet::from_iter(
            said.split_whitespace()
                .filter(|unit| *unit != "-.mount")
                .map(str::to_owned),
        );
        if !units.is_subset(&self.ordered) {
            // systemd-run takes a backslash for an escape.
            let after = units
                .iter()
                .map(|unit| format!("--property=After={}", unit.replace('\\', r"\\")));
            let options = [
                "--no-block",
                "--remain-after-exit",
                "--property=Before=shoal.service",
                "--description=Keeps disks and VPNs for Shoal's last copies",
            ];
            output(
                Command::new("systemd-run")
                    .args(options)
                    .args(after)
                    .arg("true"),
            )
            .await?;
            self.ordered.extend(units);
        }
        Some(())
    }
}

async fn output(command: &mut Command) -> Option<String> {
    let running = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let output = timeout(ANSWER_TIME_MAX, running).await.ok()?.ok()?;
    String::from_utf8(output.stdout)
        .ok()
        .filter(|_| output.status.success())
}
