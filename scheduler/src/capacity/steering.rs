//! Says where the parts without data should run: beside the rest of their app while they fit there. Then the app's own traffic
//! stays in one kernel, and the app depends on one machine.
//!
//! A part that runs moves only towards its app, and never for lack of room. So footprints can't send it back and forth.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use super::{Cluster, Kind, Part, State, packing::Packing};

impl Cluster {
    /// Parts without data, each with its machine, or with `None` if it must wait for room. Placement decides alone about the rest.
    /// `newcomers`: `None` if they draw no running app.
    pub(crate) fn steer(
        &self,
        newcomers: Option<&BTreeSet<NodeId>>,
    ) -> Vec<(&Part, Option<NodeId>)> {
        let plan = self.failover(None);
        let (mut packing, mut steered) = (plan.packing.clone(), Vec::new());
        let mut drawn = Vec::new();
        for app in self.apps() {
            let leader = app.iter().find(|part| part.place().is_some());
            let mut anchor = leader.and_then(Part::place);
            // While the data is on its way, nobody knows where the app will be.
            let gathers = app[0].state != State::Displaced;
            if leader.is_some_and(|part| !part.has_data()) {
                drawn.extend(app);
            }
            for part in app.iter().filter(|part| !part.has_data()) {
                let node = match (part.state, part.at.or(part.keepers.first().copied())) {
                    (State::Displaced, _) => {
                        steered.extend(plan.fate_of(part).map(|fate| (part, fate.heir)));
                        continue;
                    }
                    (State::Completed, own) => {
                        steered.push((
                            part,
                            anchor.filter(|node| part.keepers.contains(node)).or(own),
                        ));
                        continue;
                    }
                    // Newcomers may draw an app if they have room for it. Its other parts follow.
                    _ if leader == Some(part)
                        && newcomers.is_some_and(|all| {
                            all.iter().all(|node| packing.fits(*node, &drawn))
                        }) =>
                    {
                        continue;
                    }
                    (_, Some(own)) => {
                        let may_join = |node: &NodeId| {
                            gathers && part.targets.contains(node) && packing.fits(*node, &[part])
                        };
                        anchor.filter(may_join).or(Some(own))
                    }
                    (_, None) => first_place(&packing, app, part, anchor),
                };
                let Some(node) = node else { continue };
                if part.at != Some(node) && (part.at.is_some() || part.kind != Kind::MayComplete) {
                    packing.add(node, &[part]);
                }
                anchor.get_or_insert(node);
                steered.push((part, Some(node)));
            }
        }
        steered
    }
}

/// Where a part starts that no machine has run. As with Compose, it starts even if there is no room.
fn first_place(
    packing: &Packing,
    app: &[Part],
    part: &Part,
    anchor: Option<NodeId>,
) -> Option<NodeId> {
    let anchor = anchor.or_else(|| app.iter().find_map(|other| other.keepers.first().copied()));
    let may_have_ended = part.kind == Kind::MayComplete
        && (anchor.is_some() || app.iter().all(|other| other.kind == Kind::MayComplete));
    let needed = if anchor.is_some() {
        vec![part]
    } else {
        app.iter().collect()
    };
    part.targets.iter().copied().min_by_key(|node| {
        let is_full = !may_have_ended && !packing.fits(*node, &needed);
        let excluded = app.iter().filter(|other| !other.targets.contains(node));
        (is_full, Some(*node) != anchor, excluded.count())
    })
}
