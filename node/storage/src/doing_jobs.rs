//! Does a [`Job`] on this node.

use serde_json::{Value, json};
use shoal_api_types::jobs::{DataJob, Job};
use shoal_membership::NodeId;
use shoal_scheduler::{view::NodeStatus, volume::CopyFailure};

use crate::{
    Parts, backups,
    copies::{self, kept, restoring},
    disks, files,
    folders::departures,
    leaving,
    machine::Machine,
    pinning, snapshots,
    snapshots::restic::Restic,
    standbys::Standbys,
};

pub(super) async fn run(job: Job, parts: &Parts) -> Result<Value, CopyFailure> {
    Ok(match job {
        Job::ListSnapshots { service } => {
            crate::other_disk::check(&parts.machine)?;
            json!(kept::list(&parts.standbys, service.as_deref()).await)
        }
        Job::RemoveSnapshot { snapshot } => json!(kept::remove(&parts.standbys, &snapshot).await?),
        Job::Passwords => json!(snapshots::passwords(&parts.machine)?),
        Job::FetchCopy {
            keeper,
            snapshot,
            volumes,
        } => {
            json!(
                copies::fetch_copy(&parts.standbys, node_id(&keeper)?, &snapshot, &volumes).await?
            )
        }
        Job::FetchBackup {
            repository,
            snapshot,
            volumes,
        } => json!(
            restoring::fetch(
                &parts.standbys,
                &repository,
                (&snapshot, &snapshot),
                &volumes
            )
            .await?
        ),
        Job::Place { slot, id, volumes } => {
            let replaced = restoring::place(&parts.standbys, &slot, (&id, None), &volumes).await?;
            // While a machine is down, the user has no choice.
            let is_chosen = parts
                .machine
                .view
                .borrow()
                .nodes
                .values()
                .all(|node| node.has_left || node.status == NodeStatus::Ready);
            for one in &volumes {
                departures::note_arrival(&parts.machine, &one.volume.name, is_chosen).await;
            }
            json!(replaced)
        }
        Job::RemoveVolume { volume } => match parts.machine.engine.remove_volume(&volume).await {
            Err(refusal) if refusal.status != 404 => {
                return Err(parts.machine.engine_failure(refusal));
            }
            _ => Value::Null,
        },
        Job::CreateRepository { repository } => {
            json!(
                Restic(&parts.machine, &repository)
                    .create()
                    .await
                    .map(drop)?
            )
        }
        Job::CreateBackup { repository } => {
            json!(
                backups::creating::create(&parts.copying, &repository, &Default::default()).await?
            )
        }
        Job::ListBackups { repository } => {
            json!(backups::list(Restic(&parts.machine, &repository)).await?)
        }
        Job::ReadBackup { repository, id } => {
            json!(backups::read(Restic(&parts.machine, &repository), &id).await?)
        }
        Job::LastBackup => json!(parts.machine.report.borrow().scheduled),
        Job::VerifyCopies { service } => {
            crate::other_disk::check(&parts.machine)?;
            json!(kept::verify_all(&parts.standbys, service.as_deref()).await)
        }
        Job::VerifyBackup {
            repository,
            snapshots,
        } => json!(backups::verify(Restic(&parts.machine, &repository), &snapshots).await?),
        Job::Identify { repository } => json!(Restic(&parts.machine, &repository).id().await?),
        Job::PrepareSchedule { schedule } => {
            json!(backups::scheduled::prepare(&parts.machine, schedule).await?)
        }
        Job::FetchImage {
            repository,
            image,
            snapshot,
        } => json!(backups::images::restore(&parts.machine, &repository, &image, &snapshot).await?),
        Job::RestoreSettings { settings } => {
            json!(backups::objects::restore_settings(&parts.machine, settings).await?)
        }
        Job::RestoreSiteSecret { spec, data } => {
            json!(backups::objects::restore_site_secret(&parts.machine, spec, &data).await?)
        }
        Job::PinVolumes => json!(pinning::pin_volumes(&parts.machine).await?),
        Job::PinImages => json!(pinning::pin_images(&parts.machine).await?),
    })
}

/// Does the jobs with snapshots and backups, and passes the others on.
pub(super) async fn run_data_job(job: DataJob, parts: &Parts) -> Result<Value, CopyFailure> {
    let machine = &*parts.machine;
    Ok(match job {
        DataJob::CreateSnapshots {
            services,
            purpose,
            zone,
        } => {
            json!(
                crate::requested_snapshots::create(
                    &parts.copying,
                    &services,
                    purpose,
                    zone.as_deref()
                )
                .await?
            )
        }
        DataJob::CreateFleetBackup {
            repository,
            zones,
            rate,
        } => {
            let fleet = backups::creating::Fleet { zones, rate };
            json!(backups::creating::create(&parts.copying, &repository, &fleet).await?)
        }
        DataJob::ListZones { repository } => {
            json!(backups::zones(Restic(machine, &repository)).await?)
        }
        DataJob::LastBeforeRemoval { repository, zone } => {
            json!(backups::last_before_removal(Restic(machine, &repository), &zone).await?)
        }
        DataJob::StageBackup {
            repository,
            snapshot,
            node,
            volume,
            rate,
        } => {
            let restic = Restic(machine, &repository);
            json!(
                backups::staging::push(&parts.snapshots, restic, &snapshot, (&node, volume), rate)
                    .await?
            )
        }
        DataJob::Fetched { volumes } => json!(restoring::fetched(&parts.standbys, &volumes).await?),
        DataJob::Revert {
            keeper,
            snapshot,
            volumes,
            slot,
        } => {
            let copy = (node_id(&keeper)?, snapshot.as_str());
            json!(copies::reverting::revert(&parts.copying, copy, &volumes, slot.as_deref()).await?)
        }
        DataJob::Drill {
            app,
            source,
            is_here,
        } => json!(crate::drills::run(&parts.drills, app, source, is_here).await?),
        DataJob::PrepareSnapshots { services } => {
            let prepared = crate::requested_snapshots::prepare(&parts.copying, &services).await;
            json!(prepared.err().map(|failure| failure.reason))
        }
        DataJob::OnSameDisk { repository } => {
            json!(backups::volumes::on_same_disk(machine, &repository).await)
        }
        other => run_for_app(other, parts).await?,
    })
}

/// The same for the steps of commands that change an app.
async fn run_for_app(job: DataJob, parts: &Parts) -> Result<Value, CopyFailure> {
    let machine = &*parts.machine;
    Ok(match job {
        DataJob::AwaitEdit { secret } => json!(crate::edits::arrival(&parts.edits, &secret).await),
        DataJob::FetchImage { service, image } => {
            let fetched = machine.engine.fetch_image(service, &image).await;
            json!(fetched.map_err(|why| CopyFailure::lasting(format!(
                "on {}: {}",
                machine.own_name(),
                why.message
            )))?)
        }
        DataJob::NameImage {
            app,
            service,
            image,
        } => json!(leaving::name_image(machine, &app, service, &image).await?),
        DataJob::ExpectVolumes { from, volumes } => {
            json!(leaving::expect(machine, &from, volumes).await?)
        }
        DataJob::SendVolumes {
            to,
            volumes,
            is_last,
        } => {
            let names = Vec::from_iter(volumes.iter().map(|one| &one.name));
            crate::snapshots::before_updates::keep(machine, &names);
            json!(
                crate::moving::sending::copy_once(&parts.moving, node_id(&to)?, volumes, is_last)
                    .await?
            )
        }
        DataJob::GiveBack {
            app,
            services,
            volumes,
        } => json!(leaving::give_back(machine, &app, &services, &volumes).await?),
        DataJob::CountTraffic { app, networks } => {
            crate::app_jobs::count_traffic(machine, &app, &networks).await?;
            json!(0)
        }
        DataJob::CountedTraffic { app, networks } => {
            json!(crate::app_jobs::counted_traffic(machine, &app, &networks).await?)
        }
        other => run_on_disks(other, parts).await?,
    })
}

async fn run_on_disks(job: DataJob, parts: &Parts) -> Result<Value, CopyFailure> {
    let machine = &*parts.machine;
    Ok(match job {
        DataJob::IsInFolder { anchor } => {
            let found = machine
                .engine
                .volume(&anchor)
                .await
                .map_err(|refusal| machine.engine_failure(refusal))?;
            json!(found.is_none_or(|found| files::is_empty(&found.data).unwrap_or(false)))
        }
        DataJob::IsChosenHome { volume } => {
            json!(departures::is_chosen(
                &machine.existing(&volume).await?.data
            ))
        }
        DataJob::CheckMirror { volumes } => {
            json!(crate::mirrored::fitness::check(&parts.mirrors, volumes).await?)
        }
        DataJob::IsLeavingMirror { image, volumes } => json!(
            parts
                .mirrors
                .mirror(&image)
                .map_or(Ok(false), |mirror| mirror.has_any(&volumes))?
        ),
        DataJob::CheckLeavingMirror { volumes } => {
            json!(crate::mirrored::fitness::check_leaving(machine, volumes).await?)
        }
        DataJob::Accept { volume } => json!(machine.accept(&volume).await?),
        DataJob::DiskUse => json!(disk_use(&parts.standbys).await),
        DataJob::FindShare { path } => {
            let data_dir = machine.data_dir.clone();
            let found = files::blocking(move || crate::shares::around(&data_dir, path.as_ref()));
            json!(found.await.map_err(|error| {
                let me = machine.own_name();
                CopyFailure::lasting(format!("{me} can't note its shares: {error}"))
            })?)
        }
        DataJob::Room => json!(room(machine).await),
        _ => {
            return Err(CopyFailure::lasting(format!(
                "{} does not know the job",
                machine.own_name()
            )));
        }
    })
}

fn node_id(text: &str) -> Result<NodeId, CopyFailure> {
    text.parse()
        .map_err(|_| CopyFailure::lasting("the id of a node is not valid".to_owned()))
}

async fn disk_use(standbys: &Standbys) -> shoal_api_types::jobs::DiskUse {
    let mut used = shoal_api_types::jobs::DiskUse::default();
    used.standbys = crate::standbys::upkeep::bytes(standbys).await;
    for (sum, folder) in [
        (&mut used.snapshots, standbys.machine.copies_folder()),
        (&mut used.replicas, standbys.machine.mirrored_folder()),
    ] {
        *sum = files::usage(&folder, std::time::Duration::MAX)
            .await
            .map_or(0, |usage| usage.bytes);
    }
    used
}

/// Copies are in the agent's folder, and restored data is in the engine's.
async fn room(machine: &Machine) -> u64 {
    let (own, engine) = (&machine.data_dir, machine.engine_folder().await);
    let engine = engine.as_ref().unwrap_or(own);
    let [for_copy, for_data] = [own, engine].map(|folder| {
        files::free_bytes(folder)
            .unwrap_or(0)
            .saturating_sub(files::SPARE_BYTES)
    });
    for_copy.min(for_data) / (1 + u64::from(disks::share_a_disk(own, engine)))
}
