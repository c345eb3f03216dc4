//! Warns about copies that could never be made or restored, although their settings are valid.

use crate::{peer::Knowledge, placement, spec::ServiceSpec, volume::written_volumes};

pub(in crate::peer::orders) fn warnings(known: &Knowledge, spec: &ServiceSpec) -> Vec<String> {
    let all = [
        lack_of_machines(known, spec),
        unfenced_writer(known, spec),
        lack_of_pause(spec),
        super::other_apps::warning(&known.desired, spec),
    ];
    all.into_iter().flatten().collect()
}

fn is_restored(spec: &ServiceSpec) -> bool {
    spec.copies()
        .is_some_and(|copies| copies.restore_after.is_some())
}

fn lack_of_machines(known: &Knowledge, spec: &ServiceSpec) -> Option<String> {
    spec.copies().filter(|_| !spec.is_per_zone())?;
    let name = &spec.name;
    let managers = known
        .placing
        .input
        .nodes
        .iter()
        .filter(|(_, node)| !node.is_demoted);
    let able = Vec::from_iter(
        managers
            .clone()
            .filter(|(id, node)| placement::may_run(spec, **id, node)),
    );
    let why = match able[..] {
        // Nodes look for a device only after a service has asked for it.
        [] if spec.needed_equipment().next().is_some() => return None,
        [] => {
            return Some(format!(
                "no manager that is up may run service {name}, and only managers make copies of volumes"
            ));
        }
        _ if !is_restored(spec) || managers.count() == 1 => return None,
        [(_, only)] => format!(
            "among the managers that are up, it may run only on {}. Loosen its constraints",
            only.hostname
        ),
        _ if spec.mode.slots() >= able.len() as u64 => format!(
            "each manager has a replica with a volume named {}. Put {{{{.Task.Slot}}}} into that name",
            written_volumes(spec).first()?
        ),
        _ => return None,
    };
    Some(format!(
        "no other machine can restore the copies of service {name}: {why}, or set restore_after: never"
    ))
}

/// A restore needs the leases of all tasks that write to the volumes.
fn unfenced_writer(known: &Knowledge, spec: &ServiceSpec) -> Option<String> {
    let mut others = known
        .desired
        .catalog
        .services()
        .values()
        .map(|one| &*one.spec);
    let own = Some(written_volumes(spec)).filter(|own| !own.is_empty())?;
    others.find_map(|other| {
        let (restored, unfenced) = [(spec, other), (other, spec)].into_iter().find(|(one, two)| is_restored(one) && !two.needs_lease())?;
        let volume = *written_volumes(other).intersection(&own).next()?;
// The services of a stack get the settings of a volume one after the other.
let has_settings = restored.container().mounts.iter().any(|mount| mount.source == volume && mount.copies().is_some());
let is_of_stack = has_settings && spec.stack().is_some() && spec.stack() == other.stack();
(other.name != spec.name && !is_of_stack).then(|| format!(
            "service {} writes to volume {volume} without the setting `copies`, which prevents a restore: give it the same settings",
            unfenced.name
        ))
    })
}

fn lack_of_pause(spec: &ServiceSpec) -> Option<String> {
    let copies = spec.copies()?;
    let risk = match copies.before {
        Some(_) => "only their dump is consistent, and no copy is restored automatically",
        None => "a database may be restored with inconsistent files",
    };
    (copies.pause_max.is_zero() && is_restored(spec) && spec.served_volume().is_none()).then(|| {
        format!(
            "the volumes of service {} are copied without a pause, so {risk}, \
         unless its file system has snapshots. Set `pause`, or restore_after: never",
            spec.name
        )
    })
}
