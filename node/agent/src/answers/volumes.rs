//! Answers the questions of the API about the local volumes that the cluster knows, and about their moves.

use std::{collections::BTreeMap, time::Duration};

use shoal_api::rfc3339;
use shoal_api_types::objects::{Copies, Move, SlotData, Volume, VolumeSnapshot};
use shoal_membership::NodeId;
use shoal_scheduler::{
    observed::MoveStage,
    payload::VolumeHome,
    reconcile::SlotKey,
    registry::{Registry, kind},
    view::{ClusterView, CopiesView, NodeStatus, SnapshotView},
    volume::{KnownMove, KnownVolume},
};

/// A slot's volume on a node: the id of the node, the name of the volume, and the slot.
type Place = (String, String, String);

/// The volumes. `zones`: for each zone, its volumes and its moves.
pub(crate) fn answer<'a>(
    view: &ClusterView,
    registry: &Registry,
    zones: impl IntoIterator<Item = (&'a [KnownVolume], &'a [KnownMove])>,
) -> Vec<Volume> {
    let first_uses = first_uses(registry);
    let object = |volume: &KnownVolume, moves| {
        let (id, slot) = (volume.node.to_string(), volume.slot.to_string());
        let place = (id.clone(), volume.name.clone(), slot.clone());
        let node = view.nodes.get(&volume.node);
        let copies = view
            .copies_near(volume.node, volume.service_id, volume.slot)
            .filter(|_| !volume.is_left);
        Volume {
            name: volume.name.clone(),
            node_id: id.clone(),
            node: node
                .map_or(id.as_str(), |node| node.hostname.as_str())
                .to_owned(),
            service: volume.service.clone(),
            slot: Some(slot),
            is_left: volume.is_left,
            is_released: volume.is_released,
            is_down: node.is_some_and(|node| node.status == NodeStatus::Down),
            current_move: move_of((volume.service_id, volume.slot), moves)
                .filter(|_| !volume.is_left),
            copies: copies.map(|copies| copies_of(view, copies)),
            used_by: users_of(view, volume),
            first_used_at: first_uses.get(&place).map(|at| rfc3339(*at)),
            ..Default::default()
        }
    };
    let all = zones
        .into_iter()
        .flat_map(|(volumes, moves)| volumes.iter().map(move |one| (one, moves)));
    all.map(|(volume, moves)| object(volume, moves)).collect()
}

fn copies_of(view: &ClusterView, copies: &CopiesView) -> Copies {
    let snapshot = |one: &SnapshotView| {
        let node = view.nodes.get(&one.node).map(|node| &node.hostname);
        VolumeSnapshot {
            id: one.id.clone(),
            node: node.cloned(),
            taken_at: rfc3339(one.taken_at),
        }
    };
    Copies {
        kept: copies.kept.iter().map(snapshot).collect(),
        set_aside: copies.set_aside.iter().map(snapshot).collect(),
        troubles: copies.troubles.clone(),
        restore: copies.restore.map(|restore| restore.words()),
    }
}

/// The names of the services that mount a shared volume. `None`: the volume is not shared.
fn users_of(view: &ClusterView, volume: &KnownVolume) -> Option<Vec<String>> {
    let name = view
        .services
        .get(&volume.service_id)?
        .spec
        .served_volume()?;
    let users = view.services.values().map(|one| &one.spec).filter(|spec| {
        let mut mounts = spec.container().mounts.iter();
        mounts.any(|mount| mount.is_shared() && mount.source == name)
    });
    let mut users: Vec<String> = users.map(|spec| spec.name.clone()).collect();
    users.sort_unstable();
    Some(users)
}

/// The data of a slot. `data`: the node that has it, and the volumes that would move with it.
pub(crate) fn of_slot(
    slot: SlotKey,
    data: Option<(NodeId, Vec<String>)>,
    moves: &[KnownMove],
) -> SlotData {
    let (node, volumes) = data.unzip();
    SlotData {
        node_id: node.map(|node| node.to_string()),
        volumes,
        current_move: move_of(slot, moves),
    }
}

fn move_of(slot: SlotKey, moves: &[KnownMove]) -> Option<Move> {
    let found = moves
        .iter()
        .find(|one| (one.report.service, one.report.slot) == slot)?;
    Some(Move {
        order: found.report.order,
        message: found.words.clone(),
        has_failed: found.report.stage == MoveStage::Failed,
        bytes_done: found.report.bytes_done,
        bytes: found.report.bytes,
    })
}

/// When each node first used its volume for a slot. If several services have used the volume, the earliest time counts.
fn first_uses(registry: &Registry) -> BTreeMap<Place, Duration> {
    let mut uses = BTreeMap::new();
    let homes = registry
        .of_kind("system", kind::VOLUME_HOME)
        .map(|(key, _, signed)| (key, key.name.as_str(), signed));
    let of_zones = registry
        .of_kind("system", kind::ZONE_DATA)
        .filter_map(|(key, _, signed)| {
            Some((key, key.name.split_once(".volume-home.")?.1, signed))
        });
    for (key, name, signed) in homes.chain(of_zones) {
        let home = registry.read_as::<VolumeHome>(key);
        // The key's name contains the service's id, a dot, and the slot.
        let Some(((home, _), slot)) = home.zip(name.split('.').nth(1)) else {
            continue;
        };
        let home = home.after_move();
        let first = home.first_used_at.map(Duration::from_millis);
        let at = first.unwrap_or_else(|| signed.write.stamp.as_wall());
        for volume in home.volumes() {
            let place = (home.node.clone(), volume.clone(), slot.to_owned());
            let first = uses.entry(place).or_insert(at);
            *first = at.min(*first);
        }
    }
    uses
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_membership::{ClusterId, SecretKey};
    use shoal_samples::{node, view};
    use shoal_scheduler::{
        registry::Key,
        task::{ServiceId, Slot},
    };

    use super::*;

    #[test]
    fn copies_of_a_volume_are_listed_with_their_first_use_and_the_state_of_their_node() {
        let secret = SecretKey::from_seed(&[1; 32]);
        let mut registry = Registry::new(ClusterId::from_bytes([7; 16]), secret, 1, 0);
        let nodes = [1, 2].map(|number| NodeId::from_bytes([number; 16]));
        for (minute, node) in (1..).zip(nodes) {
            let home = json!({"Node": node.to_string(), "Volume": "data", "Service": "db"});
            let key = Key::system(kind::VOLUME_HOME, format!("{minute}.3.{node}"));
            let payload = home.to_string().into_bytes();
            let at = Duration::from_secs(60 * minute);
            let write = registry.prepare(key, Some(payload), at);
            registry.apply(write);
        }
        let volumes = nodes.map(|node| KnownVolume {
            name: "data".into(),
            node,
            service: "db".into(),
            service_id: ServiceId(1),
            slot: Slot::Number(3),
            is_left: true,
            is_released: false,
        });
        let mut view = view("n", &[]);
        let mut machine = node(2);
        machine.status = NodeStatus::Down;
        view.nodes = [(nodes[0], node(1)), (nodes[1], machine)].into();
        let answer = json!(answer(&view, &registry, [(&volumes[..], &[][..])]));
        assert_eq!(answer[0]["IsDown"], false);
        assert_eq!(answer[1]["IsDown"], true);
        assert_eq!(answer[0]["FirstUsedAt"], "1970-01-01T00:01:00.000000000Z");
        assert_eq!(answer[1]["FirstUsedAt"], "1970-01-01T00:02:00.000000000Z");
    }
}
