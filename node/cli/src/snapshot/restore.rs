//! Restores snapshots: finds the slots whose data they have, and the machines that get it.

use std::collections::BTreeMap;

use serde_json::Value;
use shoal_api_types::{
    jobs::{Job, KeptCopy},
    objects::Volume,
};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::{
    task::Slot,
    volume::{SavedVolume, saved_volumes, short_id},
};

use super::{all, find, name_of, seconds_of};
use crate::{
    app::App,
    format::words::harmless,
    restoring::{self, Machine, Restore},
    session::Session,
};

/// Snapshots that are unpacked, but have not replaced any data yet.
pub(crate) struct Fetched {
    restores: Vec<Restore>,
    specs: Vec<Value>,
}

impl Fetched {
    pub(crate) async fn put_in_place(self, session: &mut Session) -> Result<(), CliError> {
        let first = self.specs.first().map(restoring::read).unwrap_or_default();
        let app = App::ready(session, first.stack().unwrap_or(&first.name)).await?;
        let redundant = super::mirrored::redundant(session, &self.restores).await?;
        restoring::put_in_place(session, &app, &self.restores, &[]).await?;
        super::mirrored::wait(session, &self.restores, &redundant).await
    }

    pub(crate) async fn discard(self, session: &Session) {
        restoring::discard(session, &self.restores).await;
    }
}

/// `wanted`: the ids of snapshots, each with the node that must get it.
pub(crate) async fn fetch(
    session: &mut Session,
    wanted: &[(String, Option<String>)],
) -> Result<Fetched, CliError> {
    let (all, mut restores, mut specs) = (all(session, None).await?, Vec::new(), Vec::new());
    for (id, node) in wanted {
        let (restore, mut writers) = plan(session, find(&all, id)?, node.as_deref()).await?;
        writers.retain(|spec| !specs.contains(spec));
        restores.push(restore);
        specs.extend(writers);
    }
    restoring::fetch(session, &restores).await?;
    Ok(Fetched { restores, specs })
}

/// The restore of a snapshot, and the specs of the services that write to its volumes.
async fn plan(
    session: &Session,
    (keeper, KeptCopy { found, .. }): &(Machine, KeptCopy),
    node: Option<&str>,
) -> Result<(Restore, Vec<Value>), CliError> {
    let (name, slot) = found.slot.rsplit_once('.').unwrap_or_default();
    let is_per_zone = restoring::service(session, name)
        .await?
        .is_some_and(|one| one.spec.is_per_zone());
    let zone = is_per_zone.then(|| keeper.zone());
    if let Some(zone) = zone {
        crate::zone::check_followed(session, zone).await?;
    }
    let mut known: Vec<Volume> = session
        .client
        .get(Target::new("/shoal/v1/volumes").maybe("zone", zone))
        .await?;
    known.retain(|one| !one.is_left && found.volumes.contains(&name_of(one)));
    let own = known
        .iter()
        .find(|one| one.service == name && one.slot() == slot);
    // The service after which the snapshot is named may have been removed since.
    let has_gone = !known.is_empty() && restoring::service(session, name).await?.is_none();
    let home = own
        .or(known.first().filter(|_| has_gone))
        .map(|one| one.node_id.as_str());
    let others = known
        .iter()
        .filter(|one| Some(one.node_id.as_str()) == home);
    let mut slots = Vec::from_iter((!has_gone).then(|| (name.to_owned(), slot.parse().ok())));
    for other in others.map(|one| (one.service.clone(), one.slot().parse().ok())) {
        if !slots.contains(&other) {
            slots.push(other);
        }
    }
    let (specs, mut volumes) = specs_and_volumes(session, &slots).await?;
    volumes.retain(|one| found.volumes.contains(&one.volume.name));
    if volumes.is_empty() {
        let names = found.volumes.join(", ");
        return Err(CliError::failed(harmless(&format!(
            "no slot of service {name} writes to the snapshot's volumes: {names}"
        ))));
    }
    let mut machines = restoring::machines(session).await?;
    if let Some(zone) = zone {
        machines = restoring::of_zone(&machines, zone);
    }
    // A worker may get back what it has set aside.
    for one in machines.iter_mut().filter(|one| one.id == keeper.id) {
        one.is_ready = one.is_up();
    }
    let is_free = |machine: &&Machine| {
        Some(machine.id.as_str()) == home || known.iter().all(|one| one.node_id != machine.id)
    };
    let machine = match node {
        Some(node) => Some(restoring::chosen(&machines, node)?).filter(is_free),
        None => {
            let free = machines.iter().filter(|one| one.is_ready).filter(is_free);
            free.min_by_key(|one| {
                (
                    Some(one.id.as_str()) != home,
                    !one.is_active,
                    one.id != keeper.id,
                )
            })
        }
    };
    let machine = machine.ok_or_else(|| {
        let (names, place) = (harmless(&found.volumes.join(", ")), node.unwrap_or("each manager that is up"));
        CliError::failed(format!("{place} has another slot's data in a volume with the same name: {names}. Use another machine"))
    })?;
    let fetch = Job::FetchCopy {
        keeper: keeper.id.clone(),
        snapshot: found.name.clone(),
        volumes: volumes.clone(),
    };
    let restore = Restore {
        slots,
        volumes,
        machine: machine.clone(),
        fetch,
        id: short_id(&found.name),
        taken_at: seconds_of(found),
        zone: zone.map(str::to_owned),
    };
    Ok((restore, specs))
}

/// The specs of the services with these slots, and the volumes to which the slots write.
async fn specs_and_volumes(
    session: &Session,
    slots: &[(String, Option<u64>)],
) -> Result<(Vec<Value>, Vec<SavedVolume>), CliError> {
    let (mut specs, mut volumes) = (BTreeMap::new(), BTreeMap::new());
    for (name, slot) in slots {
        let missing = || {
            CliError::failed(harmless(&format!(
                "there is no service {name}: deploy it first"
            )))
        };
        let json = restoring::resumed(
            restoring::service(session, name)
                .await?
                .ok_or_else(missing)?
                .spec
                .json(),
        );
        let spec = &restoring::read(&json);
        let slot = slot.filter(|slot| *slot > 0 && !spec.mode.is_global() && !spec.mode.is_job());
        for saved in slot
            .into_iter()
            .flat_map(|slot| saved_volumes(spec, Slot::Number(slot), ""))
        {
            volumes.entry(saved.volume.name.clone()).or_insert(saved);
        }
        specs.insert(name, json);
    }
    Ok((
        specs.into_values().collect(),
        volumes.into_values().collect(),
    ))
}
