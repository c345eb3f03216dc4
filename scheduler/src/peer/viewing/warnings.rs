//! The warnings that `shoal info` shows about the whole cluster.

use std::time::Duration;

use crate::{
    peer::Knowledge,
    registry::Denied,
    view::{TokenView, harmless},
};

/// If this node's clock is behind another node's clock by more than this, users get a warning.
const SKEW_MAX: Duration = Duration::from_secs(60);

pub(super) fn warnings(known: &Knowledge, tokens: &[TokenView]) -> Vec<String> {
    let (desired, clock) = (&known.desired, &known.clock);
    let mut warnings = Vec::from_iter(difference(known));
    let ahead = desired.registry.clock_ahead_of(clock.now.wall);
    if ahead > SKEW_MAX {
        warnings.push(format!(
                "this node's clock is {} s behind another node's clock: the times of changes follow the clock that is ahead",
                ahead.as_secs()
            ));
    }
    for service in desired
        .catalog
        .services()
        .values()
        .filter(|one| !one.conflicts.is_empty())
    {
        warnings.push(format!(
                "service {0} was changed on two sides of a partition at once. To compare the versions and choose one: \
                 shoal conflicts show {0}",
                service.spec.name
            ));
    }
    for (kind, name) in desired.catalog.files().names_used_twice() {
        warnings.push(format!(
                "more than one {kind} has the name {name}, created on two sides of a partition: each service keeps its own. \
                 See `shoal {kind} ls`"
            ));
    }
    for (port, protocol, services) in desired.catalog.contested_ports() {
        let (first, others) = services.split_first().expect("several services publish it");
        warnings.push(format!(
                "port {port}/{protocol} is published by {first} and by {}, since each side of a partition accepted \
                 one of them: clients reach {first} only; publish the other on another port",
                others.join(", ")
            ));
    }
    let held_back = desired.registry.aside().count();
    if held_back > 0 {
        warnings.push(format!(
                "this node holds back {held_back} changes by a stolen node, or by machines that joined through it: see `shoal node held-back`"
            ));
    }
    for (what, why) in desired.registry.dropped_orders() {
        let why = match why {
            Denied::Ended(name) => format!("{name} was being removed"),
            _ => "the cluster was being locked".to_owned(),
        };
        warnings.push(harmless(&format!(
            "this node has dropped {what}, because {why} at the same time"
        )));
    }
    for token in tokens {
        if token.uses.is_some_and(|uses| token.used > uses) {
            warnings.push(format!(
                    "join token {} let in {} machines on two sides of a partition, but was made for {}; \
                     check that you know them all: shoal node ls",
                    token.id,
                    token.used,
                    token.uses.unwrap_or_default()
                ));
        }
    }
    warnings
}

pub(in crate::peer) fn difference(known: &Knowledge) -> Option<String> {
    let others = known.contact.differences.lasting();
    let names = Vec::from_iter(others.map(|node| known.desired.name_for_people(&node)));
    (!names.is_empty()).then(|| {
        format!(
            "{} has not agreed with {} on the cluster's state for minutes, so they may run other tasks. Compare \
             `shoal node ls` on both: they need a common manager that is up. Start one, or promote a third node. If only one \
             of them knows of a theft, report it on the other, too",
            known.desired.name_for_people(&known.me()),
            names.join(", ")
        )
    })
}
