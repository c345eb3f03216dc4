//! The lines above the tables of `shoal status` and of the page. Each cause takes one line.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;
use shoal_scheduler::{
    condition::Subject,
    recovery::{CopiedData, DataOverview},
    view::{ClusterView, CopiesView, NodeStatus},
};

use crate::monitor::{
    all_clear::move_back,
    failures::node_name,
    incidents::Told,
    words::{bound, listed},
};

/// After so many seconds, going back to replaced data would lose more than it brings.
const SET_ASIDE_SHOWN_FOR: u64 = 86_400;

/// The alarms, and the events, which need no repair.
pub(super) fn split(all: impl IntoIterator<Item = (Subject, String)>) -> [Vec<String>; 2] {
    let mut lists = [Vec::new(), Vec::new()];
    for (subject, text) in all {
        let list = &mut lists[usize::from(matches!(subject, Subject::Restore(..)))];
        list.extend((!list.contains(&text)).then_some(text));
    }
    lists
}

/// The warnings of the view, without those that a story covers or that are outdated.
pub(super) fn warnings(
    view: &ClusterView,
    overview: &DataOverview,
    told: &Told,
    now: u64,
) -> Vec<String> {
    let (mut dropped, mut replaced) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
    for copies in &view.copies {
        let Some((service, home)) = view.services.get(&copies.service).zip(copies.home) else {
            continue;
        };
        let slot = format!(
            "{}.{}",
            service.spec.name,
            view.slot_on(service.id, copies.slot, home)
        );
        let words = |troubles, set_aside| {
            CopiesView {
                troubles,
                set_aside,
                ..copies.clone()
            }
            .warnings(&slot, |node| node_name(view, *node))
        };
        if told.covered.contains(&slot) {
            dropped.extend(words(copies.troubles.clone(), Vec::new()));
        }
        for aside in &copies.set_aside {
            let (app, words) = (
                service.spec.stack().unwrap_or(&service.spec.name),
                words(Vec::new(), vec![aside.clone()]),
            );
            match now.saturating_sub(aside.taken_at.as_secs()) < SET_ASIDE_SHOWN_FOR {
                true => replaced.entry(aside.node).or_default().push((app, words)),
                false => dropped.extend(words),
            }
        }
    }
    let mut covered = DataOverview::default();
    // Writes on a single disk are worth a line of their own.
    let is_safe = |data: &&CopiedData| data.mirror.as_ref().is_none_or(|mirror| mirror.disks != 1);
    covered.copied.extend(
        overview
            .copied
            .iter()
            .filter(is_safe)
            .filter(|data| told.covered.contains(&data.name))
            .cloned(),
    );
    dropped.extend(covered.warnings());
    let mut merged = Vec::new();
    for (node, all) in replaced.into_iter().filter(|(_, all)| all.len() > 1) {
        let (apps, node) = (
            listed(BTreeSet::from_iter(all.iter().map(|(app, _)| *app))),
            node_name(view, node),
        );
        dropped.extend(all.into_iter().flat_map(|(_, words)| words));
        merged.push(format!("{node} has kept the writes that {apps} may have lost in a restore. They are in these apps' snapshots: see shoal snapshot ls. This note ends after a day"));
    }
    let is_up =
        |node: &NodeId| (view.nodes.get(node)).is_some_and(|one| one.status == NodeStatus::Ready);
    let returned = told.machines.iter().filter(|(node, _)| is_up(node));
    view.warnings
        .iter()
        .filter(|words| !dropped.contains(*words))
        .cloned()
        .chain(merged)
        .chain(countdowns(view, overview, now))
        .chain(returned.filter_map(|(node, were_back)| move_back(view, *node, were_back)))
        .collect()
}

/// For the apps that are restored by themselves unless their machine returns.
fn countdowns(view: &ClusterView, overview: &DataOverview, now: u64) -> Vec<String> {
    let mut homes = BTreeMap::<_, (u64, BTreeSet<&str>)>::new();
    for data in &overview.copied {
        let app = (data.services.first()).and_then(|service| view.app_of(*service));
        if let (Some(at), Some(app), Ok(home)) = (data.restores_at, app, data.home.parse()) {
            let (first, apps) = homes.entry(home).or_insert((at, BTreeSet::new()));
            *first = at.min(*first);
            apps.insert(app);
        }
    }
    let lines = homes.into_iter().map(|(home, (at, apps))| {
        let (home, left) = (node_name(view, home), bound(at.saturating_sub(now)));
        let apps = listed(apps);
        format!("unless {home} returns, other machines begin to take over in {left}: {apps}")
    });
    lines.collect()
}
