//! The alarms about other zones: one is offline, or has no node for a task.

use std::{collections::BTreeMap, time::Duration};

use shoal_scheduler::view::{ClusterView, NodeStatus, Trouble, ZoneView};

use super::{
    alarms::{Alarms, Subject},
    failures::REASON_MAX,
    patience::Patience,
};

/// How long a zone must be offline. It counts as offline after 40 s of silence.
const OFFLINE_MIN: Duration = Duration::from_secs(45);
/// How long it must be back. So an uplink that comes and goes causes one alarm.
const ONLINE_MIN: Duration = Duration::from_secs(120);
const PENDING_MIN: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct ZoneAlarms {
    patience: Patience,
    /// The alarms of offline nodes, each with the time since which its zone has been back.
    offline: BTreeMap<Subject, Option<Duration>>,
}

impl ZoneAlarms {
    pub(super) fn is_waiting(&self) -> bool {
        self.patience.is_waiting() || self.offline.values().any(Option::is_some)
    }

    pub(super) fn current(
        &mut self,
        view: &ClusterView,
        zones: &[ZoneView],
        before: &Alarms,
        now: Duration,
    ) -> Alarms {
        let mut failing = Vec::new();
        for trouble in view.troubles(now) {
            if let Trouble::Offline(id) = trouble
                && let Some(node) = view.nodes.get(&id)
                && zones
                    .iter()
                    .all(|zone| zone.is_watched || zone.name != node.spec.zone())
            {
                let text = format!(
                    "Zone {} is offline: {} can't be reached",
                    node.spec.zone(),
                    node.hostname
                );
                failing.push((Subject::Node(id.to_string()), text, OFFLINE_MIN));
            }
        }
        for zone in zones
            .iter()
            .filter(|zone| zone.name != view.zone_of(view.this_node))
        {
            for one in zone
                .services
                .iter()
                .filter(|one| !one.pending.is_empty() && one.running < one.wanted)
            {
                let (name, zone, reason) = (
                    &one.name,
                    &zone.name,
                    String::from_iter(one.pending.chars().take(REASON_MAX)),
                );
                let text = format!(
                    "{name} can't start in zone {zone}: {reason}. See shoal why {name}@{zone}"
                );
                let service = view
                    .services
                    .values()
                    .find(|service| service.spec.name == *name);
                failing.extend(
                    service.map(|service| (Subject::Service(service.id), text, PENDING_MIN)),
                );
            }
        }
        let mut alarms = self.patience.alarms(failing, before, now);
        let nodes = alarms
            .keys()
            .filter(|subject| subject.dead_node().is_some());
        let earlier = std::mem::replace(
            &mut self.offline,
            nodes.map(|subject| (subject.clone(), None)).collect(),
        );
        for (subject, back_since) in earlier {
            let node = subject.dead_node().and_then(|id| view.nodes.get(&id));
            let since = back_since.unwrap_or(now);
            if node.is_some_and(|node| node.status == NodeStatus::Ready)
                && now.abs_diff(since) < ONLINE_MIN
            {
                let (zone, name) = node.map_or(("", ""), |node| (node.spec.zone(), &node.hostname));
                alarms.insert(
                    subject.clone(),
                    format!(
                        "Zone {zone} was offline until a moment ago: {name} can be reached again"
                    ),
                );
                self.offline.insert(subject, Some(since));
            }
        }
        alarms
    }
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;

    use super::*;

    #[test]
    fn a_short_outage_raises_no_alarm_and_a_flaky_uplink_one() {
        let (mut view, mut shop) = (samples::view("n", &[]), samples::node(9));
        shop.spec.labels.insert("shoal.zone".into(), "shop".into());
        let (mut watcher, mut alarms, mut changes) =
            (ZoneAlarms::default(), Alarms::new(), Vec::new());
        for second in 0..600 {
            let is_offline = matches!(second, 10..50 | 100..200 | 260..270 | 350..400);
            shop.status = if is_offline {
                NodeStatus::Unknown
            } else {
                NodeStatus::Ready
            };
            view.nodes.insert(shop.id, shop.clone());
            let next = watcher.current(&view, &[], &alarms, Duration::from_secs(second));
            changes.extend((next.len() != alarms.len()).then_some(second));
            alarms = next;
        }
        assert_eq!(changes, [145, 520]);
    }
}
