//! Local volumes: which node is the home of a slot's data, and which existing volumes a new task may use.
//!
//! A volume that Shoal creates has a label with the name of its service. A new task uses such a volume only if its slot
//! ran with the volume last, or if another task uses the volume now. Otherwise the task could start with old data that
//! another service, or an earlier copy of the slot, has left on the node. If another service has written to the volume
//! since it was created, the data belongs to that service. Volumes without the label belong to nobody: a user or
//! another program created them, and any task may use them.

mod copies;
mod moves;
mod writers;

use std::collections::BTreeSet;

pub use copies::{
    CopyRecord, CopyTopic, KEY_LABEL, SCHEDULE_LABEL, SavedVolume, SnapshotJob, SnapshotResult,
    SnapshotWork, saved_volumes, short_id,
};
pub use moves::{CopyFailure, CopyNews, KnownMove, MOVING, MovedVolume};
use shoal_membership::NodeId;
pub(crate) use shoal_scheduler_types::data_refusal::{is_refusal, with_release};
pub use shoal_scheduler_types::data_refusal::{missing, refusal};
pub(crate) use writers::{are_tied, ties, written_volumes};
pub use writers::{separated_volume, untied_volumes};

use crate::{
    payload::VolumeHome,
    spec::{DataPolicy, Mount, ServiceSpec},
    task::{ServiceId, Slot},
};

/// The label of a volume with the name of the service for which Shoal created it.
pub const SERVICE_LABEL: &str = "shoal.service";

/// A local volume of a slot, as all nodes know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownVolume {
    /// Its name, as the service's spec has it.
    pub name: String,
    /// The node that holds it.
    pub node: NodeId,
    /// The name of the service.
    pub service: String,
    /// The id of the service. Several removed services may have had the same name.
    pub service_id: ServiceId,
    /// The slot.
    pub slot: Slot,
    /// Whether no slot uses it: the slot no longer exists, or its service has used other volumes since.
    pub is_left: bool,
    /// Whether a user has released it from its slot. Then no service continues with it by itself.
    pub is_released: bool,
}

/// A volume that exists on the node of a new task.
#[derive(Clone, Copy, Debug)]
pub struct ExistingVolume<'a> {
    /// The source of the mount, as the service's spec has it.
    pub source: &'a str,
    /// The service for which Shoal created it. `None`: Shoal did not create it.
    pub service: Option<&'a str>,
    /// The stack for which it was created, if any.
    pub stack: Option<&'a str>,
    /// The service that wrote to it last, if the cluster knows: see
    /// [`TaskStart::writers`](crate::peer::TaskStart::writers).
    pub writer: Option<&'a str>,
    /// Whether any task may use it, because another task on this node uses it now, or because it has no data yet.
    pub is_shared: bool,
}

impl<'a> ExistingVolume<'a> {
    /// The service whose data it has. `None`: Shoal did not create it.
    #[must_use]
    pub fn owner(&self) -> Option<&'a str> {
        self.writer
            .filter(|_| self.service.is_some())
            .or(self.service)
    }
}

/// What a new task does with an existing volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeUse {
    /// It uses the volume.
    Allowed,
    /// It uses the volume, and users are told: the slot may have newer data on another node.
    MaybeOutdated,
    /// It must not start, because the volume has data that was left behind.
    Refused,
}

/// Whether the volume of this mount belongs to the service or its stack. The external volumes of a stack don't.
#[must_use]
pub fn is_owned(spec: &ServiceSpec, mount: &Mount) -> bool {
    let labels = mount.volume_options.as_ref().map(|options| &options.labels);
    let has_stack = labels.is_some_and(|labels| labels.contains_key(ServiceSpec::STACK_LABEL));
    mount.is_local_data() && (spec.stack().is_none() || has_stack)
}

/// Whether the volume of this mount is `external` in the Compose file of a stack. A user must create external volumes.
/// `docker stack deploy` and Shoal send their options without the label of the stack.
#[must_use]
pub fn is_external(spec: &ServiceSpec, mount: &Mount) -> bool {
    let options = mount.volume_options.as_ref();
    let lacks_stack =
        options.is_some_and(|options| !options.labels.contains_key(ServiceSpec::STACK_LABEL));
    mount.is_local_volume() && spec.stack().is_some() && lacks_stack
}

/// Whether a service mounts the volume with this source.
#[must_use]
pub fn is_mounted(spec: &ServiceSpec, source: &str) -> bool {
    let mut mounts = spec.container().mounts.iter();
    mounts.any(|mount| mount.source == source)
}

/// Decides whether a new task uses an existing volume. `own`: the sources of the volumes on this node that belong to
/// the task's slot.
#[must_use]
pub fn use_of(
    volume: ExistingVolume<'_>,
    spec: &ServiceSpec,
    slot: Slot,
    own: &BTreeSet<String>,
) -> VolumeUse {
    let Some(owner) = volume.owner() else {
        return VolumeUse::Allowed;
    };
    let is_own = owner == spec.name;
    let is_of_another = volume.writer.is_some() && !is_own;
    if own.contains(volume.source) || (volume.is_shared && !is_of_another) {
        return VolumeUse::Allowed;
    }
    let is_of_stack = spec
        .stack()
        .is_some_and(|stack| volume.stack == Some(stack));
    match slot {
        // A global service has data of its own on each node, and none of it moves.
        Slot::Node(_) if is_own || is_of_stack => VolumeUse::Allowed,
        Slot::Number(_) if is_own && spec.data_policy() == DataPolicy::Move => {
            VolumeUse::MaybeOutdated
        }
        _ => VolumeUse::Refused,
    }
}

/// The beginning of each [`outdated_note`].
pub const OUTDATED: &str = crate::phrases::OLD_DATA;

/// A note for users about a task that uses a volume with data that may be outdated.
#[must_use]
pub fn outdated_note(volume: &str) -> String {
    format!("{OUTDATED}another node may have newer data of volume {volume} than this node")
}

/// Says why a task is refused if the task's node lacks an external volume.
#[must_use]
pub fn no_external(volume: &str, node: &str) -> String {
    format!(
        "external volume {volume} is missing on {node}; to create it there: docker volume create {volume}"
    )
}

/// The name that a slot's volume has on the engine of its node. `source`: its name in the service's spec. `node`: the
/// name of the node. Templates that depend on other facts stay in the name.
#[must_use]
pub fn name_on_engine(source: &str, service: &str, slot: &str, node: &str) -> String {
    let source = source.replace("{{ ", "{{").replace(" }}", "}}");
    source
        .replace("{{.Service.Name}}", service)
        .replace("{{.Task.Slot}}", slot)
        .replace("{{.Node.Hostname}}", node)
}

/// The home of a slot with local data on this node. `None`: the slot has no local data, or belongs to a global service.
pub(crate) fn home_of(
    slot: Slot,
    spec: &ServiceSpec,
    node: NodeId,
    epoch: u64,
) -> Option<VolumeHome> {
    let mounts = spec.container().mounts.iter();
    let data = mounts.filter(|mount| mount.is_local_data());
    let mut sources = data.map(|mount| mount.source.clone());
    let volume = sources.next().filter(|_| matches!(slot, Slot::Number(_)))?;
    Some(VolumeHome {
        node: node.to_string(),
        volume,
        other_volumes: sources.collect(),
        service: spec.name.clone(),
        epoch,
        ..VolumeHome::default()
    })
}

/// The zone whose copies a secret encrypts. `None`: it is the cluster's key, or no key for copies.
#[must_use]
pub fn zone_of_key(secret: &crate::spec::FileSpec) -> Option<&str> {
    secret
        .labels
        .get(crate::spec::zone::LABEL)
        .filter(|_| secret.labels.contains_key(KEY_LABEL))
        .map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Slot = Slot::Number(1);
    const OF_DB: ExistingVolume<'static> = ExistingVolume {
        source: "data",
        service: Some("db"),
        stack: None,
        writer: None,
        is_shared: false,
    };

    fn service(name: &str, labels: &str) -> ServiceSpec {
        let spec = format!(r#"{{"Name":"{name}","Labels":{{{labels}}}}}"#);
        serde_json::from_str(&spec).unwrap()
    }

    fn use_by(spec: &ServiceSpec, slot: Slot, volume: ExistingVolume<'_>) -> VolumeUse {
        use_of(volume, spec, slot, &BTreeSet::new())
    }

    #[test]
    fn a_task_uses_only_the_data_of_its_slot() {
        let db = service("db", "");
        assert_eq!(use_by(&db, FIRST, OF_DB), VolumeUse::Refused);
        let own = ["data".to_owned()].into();
        assert_eq!(use_of(OF_DB, &db, FIRST, &own), VolumeUse::Allowed);
        let shared = ExistingVolume {
            is_shared: true,
            ..OF_DB
        };
        assert_eq!(use_by(&db, FIRST, shared), VolumeUse::Allowed);
        let made_by_hand = ExistingVolume {
            service: None,
            ..OF_DB
        };
        assert_eq!(use_by(&db, FIRST, made_by_hand), VolumeUse::Allowed);
    }

    #[test]
    fn a_slot_that_may_leave_its_data_also_uses_older_data_of_its_service() {
        let movable = service("db", r#""shoal.data":"move""#);
        assert_eq!(use_by(&movable, FIRST, OF_DB), VolumeUse::MaybeOutdated);
        let other = service("web", r#""shoal.data":"move""#);
        assert_eq!(use_by(&other, FIRST, OF_DB), VolumeUse::Refused);
    }

    /// A user gave the volume of `db` to the service `pg`.
    #[test]
    fn the_data_in_a_volume_belongs_to_the_service_that_wrote_to_it_last() {
        let movable = r#""shoal.data":"move""#;
        for (writer, by_db, by_pg) in [
            (None, VolumeUse::MaybeOutdated, VolumeUse::Refused),
            (Some("pg"), VolumeUse::Refused, VolumeUse::MaybeOutdated),
        ] {
            let volume = ExistingVolume { writer, ..OF_DB };
            let by = |name| use_by(&service(name, movable), FIRST, volume);
            assert_eq!([by("db"), by("pg")], [by_db, by_pg]);
        }
        // `pg` still runs with it.
        let in_use = ExistingVolume {
            writer: Some("pg"),
            is_shared: true,
            ..OF_DB
        };
        let by = |name| use_by(&service(name, ""), FIRST, in_use);
        assert_eq!(
            [by("db"), by("pg")],
            [VolumeUse::Refused, VolumeUse::Allowed]
        );
    }

    #[test]
    fn only_the_data_of_another_service_may_be_removed_to_start_without_it() {
        let db = service("db", "");
        for (owner, is_offered) in [("db", false), ("old", true)] {
            let words = refusal("data", owner, &db, FIRST, "pi");
            assert!(words.contains("shoal volume adopt db 1 pi"), "{words}");
            assert_eq!(words.contains("shoal volume rm"), is_offered, "{words}");
            // If the slot belongs to the node, nobody has to delete anything.
            let words = with_release(&words, "db", FIRST);
            assert!(!words.contains("shoal volume rm"), "{words}");
            let release = "db 1 pi; to start without it: shoal volume release db 1";
            assert!(words.ends_with(release), "{words}");
        }
    }

    #[test]
    fn the_name_of_a_volume_keeps_only_templates_that_depend_on_the_task() {
        let name = |source| name_on_engine(source, "db", "2", "pi");
        let known = "{{ .Service.Name }}-{{.Task.Slot}}-{{.Node.Hostname}}";
        assert_eq!(name(known), "db-2-pi");
        assert_eq!(name("data-{{.Task.ID}}"), "data-{{.Task.ID}}");
    }

    #[test]
    fn a_global_service_uses_what_its_stack_has_on_the_node() {
        let slot = Slot::Node(NodeId::from_bytes([1; 16]));
        let agent = service("app_agent", r#""com.docker.stack.namespace":"app""#);
        let of_stack = |stack| ExistingVolume {
            service: Some("app_web"),
            stack: Some(stack),
            ..OF_DB
        };
        assert_eq!(use_by(&agent, slot, of_stack("app")), VolumeUse::Allowed);
        assert_eq!(use_by(&agent, slot, of_stack("blog")), VolumeUse::Refused);
        assert_eq!(use_by(&service("db", ""), slot, OF_DB), VolumeUse::Allowed);
    }

    #[test]
    fn an_external_volume_of_a_stack_belongs_to_nobody() {
        let mount = |labels: &str| -> Mount {
            let options = format!(r#"{{"Labels":{{{labels}}}}}"#);
            let mount = format!(
                r#"{{"Type":"volume","Source":"a","Target":"/a","VolumeOptions":{options}}}"#
            );
            serde_json::from_str(&mount).unwrap()
        };
        let stack = r#""com.docker.stack.namespace":"app""#;
        let of_stack = service("app_web", stack);
        assert!(is_owned(&of_stack, &mount(stack)));
        assert!(!is_owned(&of_stack, &mount("")));
        assert!(is_external(&of_stack, &mount("")));
        assert!(!is_external(&of_stack, &mount(stack)));
        assert!(!is_external(&service("web", ""), &mount("")));
        assert!(is_owned(&service("web", ""), &mount("")));
    }
}
