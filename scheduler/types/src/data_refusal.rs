//! The reasons with which a node refuses a task because the data of a volume is old or missing.

use crate::{spec::ServiceSpec, task::Slot};

/// The beginning of the last part of a reason. That part says how to start without the data.
const WITHOUT_DATA: &str = "; to start without";

/// A reason without the part that says how to start without the data.
#[must_use]
#[doc(hidden)]
pub fn without_advice(reason: &str) -> &str {
    let parts = reason.split_once(WITHOUT_DATA);
    parts.map_or(reason, |(reason, _)| reason)
}

/// Whether a task is refused because of the data in a volume, and not, for example, because its image is missing.
#[must_use]
#[doc(hidden)]
pub fn is_about_data(reason: &str) -> bool {
    reason.contains(OLD_DATA) || reason.contains(WITHOUT_DATA)
}

/// The words after the name of the volume in the reason of a [`refusal`].
const OLD_DATA: &str = " has old data of service ";

/// Says why a task is refused because of a volume, and what to do. `node`: the name of the task's node.
#[must_use]
pub fn refusal(volume: &str, service: &str, spec: &ServiceSpec, slot: Slot, node: &str) -> String {
    let adopt = match slot {
        Slot::Number(slot) => format!(
            "; to use it: shoal volume adopt {} {slot} {node}",
            spec.name
        ),
        Slot::Node(_) => String::new(),
    };
    // Data of the service itself may be the only good copy, so people should not remove it in a hurry.
    let remove = match service == spec.name {
        true => String::new(),
        false => format!("{WITHOUT_DATA} it, delete it: shoal volume rm {volume}, on {node}"),
    };
    format!("volume {volume}{OLD_DATA}{service}{adopt}{remove}")
}

/// Changes the reason of a [`refusal`] if the slot belongs to the refusing node: then a user can release the slot, and
/// need not delete the data. Other reasons stay as they are.
#[must_use]
#[doc(hidden)]
pub fn with_release(reason: &str, service: &str, slot: Slot) -> String {
    match slot {
        Slot::Number(slot) if reason.contains(OLD_DATA) => {
            let reason = without_advice(reason);
            format!("{reason}{WITHOUT_DATA} it: shoal volume release {service} {slot}")
        }
        _ => reason.to_owned(),
    }
}

/// Whether [`refusal`] gave this reason because of this volume. A template in the name matches any volume.
#[must_use]
#[doc(hidden)]
pub fn is_refusal(reason: &str, volume: &str) -> bool {
    match volume.contains("{{") {
        true => reason.contains(OLD_DATA),
        false => reason.contains(&format!("volume {volume}{OLD_DATA}")),
    }
}

/// Says why a task is refused if a slot had data in a volume on this node, but the engine no longer has the volume. For
/// example, the engine's disk is not mounted. `node`: the name of the task's node. `owner`: the task's service and
/// slot, if the data is its own.
#[must_use]
pub fn missing(volume: &str, node: &str, owner: Option<(&ServiceSpec, Slot)>) -> String {
    let release = match owner {
        Some((spec, _)) if spec.copies().is_some() => format!(
            ". To restore a copy: shoal snapshot ls {}, then shoal snapshot restore ID",
            spec.name
        ),
        Some((spec, Slot::Number(slot))) => format!(
            "{WITHOUT_DATA} the data: shoal volume release {} {slot}",
            spec.name
        ),
        _ => String::new(),
    };
    format!(
        "volume {volume} with the data is missing on {node}: if its disk is not mounted, mount it and restart the \
         container engine{release}"
    )
}
