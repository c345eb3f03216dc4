//! The jobs of the machine to which an app goes when it leaves Shoal: see `node/cli/src/compose/leave.rs`.
//!
//! Each job can be repeated, and none deletes data.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_api_types::jobs::LeavingService;
use shoal_runtime::docker::{CopyMark, ImageName, LocalVolume};
use shoal_scheduler::{
    order::Order,
    recovery::Holding,
    spec::{Folder, ServiceSpec, namespace},
    task::ServiceId,
    volume::{CopyFailure, MovedVolume, name_on_engine},
};
use tokio::time::{Instant, sleep};

use crate::{
    files,
    machine::{Machine, reservation::Reservation},
    moving::receiving::has_only_outdated_files,
    snapshots::before_updates,
};

const PACE: Duration = Duration::from_millis(50);
/// How long this node may take to hear of an order, and to carry it out.
const NEWS_TIME_MAX: Duration = Duration::from_secs(60);

/// Gives an image's name to the version that `shoal compose up` would choose. So a newer one that the user has pulled keeps it.
pub(super) async fn name_image(
    machine: &Machine,
    app: &str,
    service: Option<ServiceId>,
    image: &str,
) -> Result<(), CopyFailure> {
    let resolved = machine
        .images
        .resolve_for(Some(app), image, namespace::of(app))
        .await;
    let Some((resolved, engine)) = resolved.zip(machine.engine.images()) else {
        return Ok(());
    };
    let pinned = format!("{image}@{}", resolved.digest);
    let [named, wanted] =
        [engine.image(image).await, engine.image(&pinned).await].map(|found| Some(found.ok()??.id));
    if named.is_some() && named == wanted {
        return Ok(());
    }
    // Without a service, the registry gets no credentials.
    let named = machine
        .engine
        .fetch_and_tag(service.unwrap_or(ServiceId(0)), &pinned)
        .await;
    named.map_err(|refusal| machine.engine_failure(refusal))
}

/// Makes sure that arriving data may replace these volumes. Files that are no unchanged copy are set aside.
pub(super) async fn expect(
    machine: &Machine,
    from: &str,
    mut volumes: Vec<MovedVolume>,
) -> Result<(Vec<MovedVolume>, Vec<String>), CopyFailure> {
    let (mut notes, me) = (Vec::new(), machine.own_name());
    let names = Vec::from_iter(volumes.iter().map(|one| one.name.clone()));
    let _reserved = Reservation::of(machine, &names, NEWS_TIME_MAX).await?;
    let engine_failure = |refusal| machine.engine_failure(refusal);
    for MovedVolume {
        name,
        first_used_at,
        ..
    } in &mut volumes
    {
        let Some(found) = machine.engine.volume(name).await.map_err(engine_failure)? else {
            continue;
        };
        let failure = |error| machine.file_failure(name, &error);
        // A crash may have come in the middle of `set_aside`.
        fs::create_dir_all(&found.data).map_err(failure)?;
        if files::is_empty(&found.data).map_err(failure)? || has_only_outdated_files(&found).await {
            continue;
        }
        let data = found.data.clone();
        let holding = files::blocking(move || CopyMark::holding(&data, &data))
            .await
            .map_err(failure)?;
        let copy = CopyMark::of(&found.data).filter(|mark| {
            mark.sent_by.as_deref().is_none_or(|sender| sender == from) && holding != Holding::Own
        });
        if let Some(mark) = copy {
            *first_used_at = mark.first_used_at;
            continue;
        }
        let users = machine
            .engine
            .users_of(name)
            .await
            .map_err(engine_failure)?;
        if is_home_of(machine, name) || !users.is_empty() {
            return Err(CopyFailure::lasting(format!(
                "{me} has a volume {name} that is in use"
            )));
        }
        let kept = files::blocking(move || set_aside(&found))
            .await
            .map_err(failure)?;
        notes.push(format!(
            "volume {name} had other files on {me}. They are kept in {}",
            kept.display()
        ));
    }
    Ok((volumes, notes))
}

/// Moves the files of a volume into a folder beside those of the engine's volumes, and returns that folder.
fn set_aside(volume: &LocalVolume) -> io::Result<PathBuf> {
    // The engine takes any folder among its volumes for a volume, and deletes the files beside `_data` with the volume.
    let top = volume
        .data
        .ancestors()
        .nth(3)
        .ok_or(io::ErrorKind::NotFound)?;
    let kept = (1..u32::MAX)
        .map(|number| top.join(format!("{}.replaced-{number}", volume.name)))
        .find(|path| !path.exists())
        .ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(&volume.data, &kept)?;
    fs::create_dir(&volume.data)?;
    File::open(top)?.sync_all().map(|()| kept)
}

/// Whether the cluster knows a volume of this node as the data of a slot, also of a removed one.
fn is_home_of(machine: &Machine, volume: &str) -> bool {
    let (data, me, name) = (
        machine.data.borrow().clone(),
        machine.me(),
        machine.own_name(),
    );
    data.volumes.iter().any(|one| {
        one.node == me
            && name_on_engine(&one.name, &one.service, &one.slot.to_string(), &name) == volume
    })
}

/// `trouble`: what is wrong if the condition never holds.
async fn until<F: Future<Output = bool>>(
    trouble: String,
    holds: impl Fn() -> F,
) -> Result<(), CopyFailure> {
    let began = Instant::now();
    while !holds().await {
        if began.elapsed() > NEWS_TIME_MAX {
            return Err(CopyFailure::interruption(trouble));
        }
        sleep(PACE).await;
    }
    Ok(())
}

/// Leaves an app to Docker Compose. Returns notes for users.
pub(super) async fn give_back(
    machine: &Machine,
    app: &str,
    services: &[LeavingService],
    volumes: &[(String, Option<String>)],
) -> Result<Vec<String>, CopyFailure> {
    let (me, mut notes) = (machine.own_name(), Vec::new());
    let engine_failure = |refusal| machine.engine_failure(refusal);
    until(format!("{me} still has tasks of {app}"), || async move {
        let view = machine.view.borrow().clone();
        view.services
            .values()
            .all(|one| one.spec.stack() != Some(app))
            && matches!(machine.engine.has_containers_of(app).await, Ok(false))
    })
    .await?;
    let is_running = machine
        .engine
        .runs_under_compose(app)
        .await
        .map_err(engine_failure)?;
    let mut anchors = Vec::new();
    let volumes = &[volumes, &arrived_folders(machine, app, volumes).await?].concat();
    before_updates::keep(
        machine,
        &Vec::from_iter(volumes.iter().map(|(name, _)| name)),
    );
    for (name, path) in volumes {
        // Volumes with a driver's options have no data of their own.
        let found = match machine.engine.volume(name).await {
            Err(refusal) if refusal.status == 400 => None,
            found => found.map_err(engine_failure)?,
        };
        let Some(found) = found else { continue };
        let labelled = found.labels.get(Folder::PATH_LABEL);
        let folder = labelled.map(|label| PathBuf::from(path.as_ref().unwrap_or(label)));
        if is_running
            && folder
                .as_deref()
                .is_some_and(|folder| found.has_arrived(folder))
        {
            return Err(CopyFailure::lasting(format!(
                "Docker Compose runs {app} on {me} without the data in volume {name}. Stop it first: docker compose stop"
            )));
        }
        anchors.extend(folder.as_ref().map(|_| name));
        let replaced = files::blocking(move || found.give_back(folder.as_deref())).await;
        let replaced = replaced.map_err(|error| machine.file_failure(name, &error))?;
        notes.extend(
            replaced
                .as_deref()
                .map(Path::display)
                .map(|kept| format!("the outdated files of a folder on {me} are kept in {kept}")),
        );
    }
    for service in services.iter().filter(|_| !is_running) {
        let mut service = service.clone();
        // `name_image` has given the version this name, unless the file has a digest.
        if ImageName::of(&service.image).digest.is_some()
            && let Some(engine) = machine.engine.images()
            && let Ok(Some(found)) = engine.image(&service.image).await
        {
            service.image = found.name;
        }
        machine
            .engine
            .give_back(app, &service)
            .await
            .map_err(engine_failure)?;
    }
    for name in anchors {
        machine
            .engine
            .remove_volume(name)
            .await
            .map_err(engine_failure)?;
    }
    forget(machine, volumes).await.map(|()| notes)
}

/// The volumes for folders of an app that this list lacks. After an interruption, only this machine may know that their data has arrived.
async fn arrived_folders(
    machine: &Machine,
    app: &str,
    known: &[(String, Option<String>)],
) -> Result<Vec<(String, Option<String>)>, CopyFailure> {
    let of_app = format!("{}={app}", ServiceSpec::STACK_LABEL);
    let own = machine.engine.volumes(Some(("label", &of_app))).await;
    let own = own.map_err(|refusal| machine.engine_failure(refusal))?;
    let further = own.into_iter().filter(|one| {
        one.labels.contains_key(Folder::PATH_LABEL)
            && known.iter().all(|(name, _)| *name != one.name)
            && CopyMark::of(&one.data).is_some_and(|mark| mark.sent_by.is_some())
    });
    Ok(further.map(|one| (one.name, None)).collect())
}

/// Has the cluster forget these volumes of this node, one at a time, because volumes share the entry of their slot.
async fn forget(
    machine: &Machine,
    volumes: &[(String, Option<String>)],
) -> Result<(), CopyFailure> {
    let me = machine.own_name();
    for (name, _) in volumes.iter().filter(|(name, _)| is_home_of(machine, name)) {
        (machine.order)(Order::ForgetVolume {
            node: machine.me(),
            volume: name.clone(),
        });
        until(
            format!("the cluster does not forget volume {name} on {me}"),
            || async move { !is_home_of(machine, name) },
        )
        .await?;
    }
    Ok(())
}
