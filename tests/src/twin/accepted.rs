//! The differences from Docker Compose that the twin accepts. The manual's table is made from this list.

use super::judge::{Aspect, Difference, Moment};

struct Accepted {
    name: &'static str,
    /// The cells of its row in the manual.
    shoal: &'static str,
    compose: &'static str,
    reason: &'static str,
    covers: Covers,
}

enum Covers {
    Difference(fn(&Moment<'_>, &Difference) -> bool),
    /// Which containers run after such a step. The owner then types `up -d` on both sides, and everything must agree again.
    Containers(fn(&Moment<'_>) -> bool),
}

const BOOTS: [&str; 4] = ["REBOOT", "BLACKOUT", "POWER-CUT", "OTHER-REBOOT"];
const MOVES: [&str; 3] = ["POWER-CUT", "DRAIN", "REBALANCE"];

const LIST: &[Accepted] = &[
    Accepted {
        name: "no-restart-policy",
        shoal: "A service without `restart:` starts again after a reboot or a power cut.",
        compose: "It stays down.",
        reason: "Otherwise it would not fail over.",
        covers: Covers::Containers(|moment| {
            BOOTS.contains(&moment.step) && moment.before.hold("shoal made !always !unless-stopped")
        }),
    },
    Accepted {
        name: "stopped-at-boot",
        shoal: "A stopped service stays stopped after a reboot, even with `restart: always`.",
        compose: "It starts.",
        reason: "A stop is an order to the cluster, and the cluster does not boot.",
        covers: Covers::Containers(|moment| {
            let restarts = moment.before.hold("always") || moment.before.hold("crash-loop");
            BOOTS.contains(&moment.step) && restarts && moment.before.hold("shoal made stopped")
        }),
    },
    Accepted {
        name: "sidecar-at-boot",
        shoal: "A service with `network_mode: service:NAME` starts again after a reboot.",
        compose: "It may stay down.",
        reason: "Docker starts both containers at once, and does not try again.",
        covers: Covers::Containers(|moment| {
            BOOTS.contains(&moment.step) && moment.before.hold("dropped-sidecar")
        }),
    },
    Accepted {
        name: "stopped-by-docker",
        shoal: "After `docker stop`, a service starts again when it moves to another machine. One without data also moves at a reboot.",
        compose: "It stays stopped.",
        reason: "It gets a new container there. `shoal compose stop` lasts.",
        covers: Covers::Containers(|moment| {
            // A machine that shuts down hands its services without data over. `runs`: only the front was stopped.
            let hands_over =
                moment.step.ends_with("REBOOT") && moment.before.hold("three front runs");
            (MOVES.contains(&moment.step) || hands_over) && moment.before.hold("shoal made halted")
        }),
    },
    Accepted {
        name: "down-with-profiles",
        shoal: "`down` removes the services of all profiles.",
        compose: "Those of inactive profiles go on.",
        reason: "Scripts rely on it to remove the whole app.",
        covers: Covers::Containers(|moment| {
            let is_down = matches!(moment.step, "down" | "down-and-up" | "back-to-compose");
            is_down && moment.before.hold("shoal profiled")
        }),
    },
    Accepted {
        name: "moved-data",
        shoal: "While an app's data is on another machine, its folder is read-only.",
        compose: "The folder is the data.",
        reason: "Locks [don't reach the other machine](apps.md#when-the-data-has-moved).",
        covers: Covers::Difference(|moment, one| {
            let is_refused = one.aspect == Aspect::ExitStatus && moment.step == "edit-config";
            (is_refused || one.aspect == Aspect::Config)
                && moment.before.hold("away writable-config")
        }),
    },
    Accepted {
        name: "returning-data",
        shoal: "After a failover, an app restarts once more when its first machine is back.",
        compose: "It was down until then.",
        reason: "Its data returns to its folders.",
        covers: Covers::Difference(|moment, one| {
            one.aspect == Aspect::Restart && moment.after.hold("copies came-home")
        }),
    },
    Accepted {
        name: "first-copies",
        shoal: "The `up` that turns copies on restarts the services with data. So does a third machine's joining.",
        compose: "There are no copies.",
        reason: "Their containers need a lease from their start.",
        covers: Covers::Difference(|moment, one| {
            let gets_third = moment.step == "JOIN" && moment.before.hold("shoal copies");
            one.aspect == Aspect::Restart && (moment.step.ends_with("copies") || gets_third)
        }),
    },
    Accepted {
        name: "edited-mount",
        shoal: "After an edit of a small read-only mount, the next `up` restarts its services.",
        compose: "It restarts nothing.",
        reason: "The edit becomes a version of the app, which `undo` can take back.",
        covers: Covers::Difference(|moment, one| {
            one.aspect == Aspect::Restart
                && moment.before.hold("read-only-config config-edited")
                && moment.after.hold("!config-edited")
        }),
    },
    Accepted {
        name: "unnamed-volumes",
        shoal: "Volumes without a name keep their data after `down`.",
        compose: "The next `up` gets empty ones.",
        reason: "Only `down -v` deletes data.",
        covers: Covers::Difference(|moment, one| {
            one.aspect == Aspect::LostWrites
                && one.shoal == "none"
                && moment.before.hold("unnamed-volume")
        }),
    },
];

/// The name of the entry that accepts a difference.
pub(crate) fn difference(moment: &Moment<'_>, one: &Difference) -> Option<&'static str> {
    let is_it = |entry: &&Accepted| matches!(entry.covers, Covers::Difference(covers) if covers(moment, one));
    LIST.iter().find(is_it).map(|entry| entry.name)
}

/// The name of the entry by which other containers may run on the two sides now.
pub(crate) fn other_containers(moment: &Moment<'_>) -> Option<&'static str> {
    let is_it =
        |entry: &&Accepted| matches!(entry.covers, Covers::Containers(covers) if covers(moment));
    LIST.iter().find(is_it).map(|entry| entry.name)
}

/// The list as a table in Markdown.
#[must_use]
pub fn table_of_differences() -> String {
    let rows = LIST
        .iter()
        .map(|one| format!("| {} | {} | {} |\n", one.shoal, one.compose, one.reason));
    format!(
        "| with Shoal | with Docker Compose | why |\n|---|---|---|\n{}",
        String::from_iter(rows)
    )
}
