//! Does a [`Job`] on this node.

use std::sync::Arc;

use serde_json::{Value, json};
use shoal_api_types::jobs::{DataJob, Job};
use shoal_membership::NodeId;
use shoal_scheduler::{view::NodeStatus, volume::CopyFailure};

use super::{
    Shared, backups,
    copies::{self, kept, restoring},
    disks, files,
    folders::departures,
    leaving, pinning, snapshots,
    snapshots::restic::Restic,
};

pub(super) async fn run(job: Job, shared: &Shared) -> Result<Value, CopyFailure> {
    Ok(match job {
        Job::ListSnapshots { service } => {
            crate::other_disk::check(shared)?;
            json!(kept::list(shared, service.as_deref()).await)
        }
        Job::RemoveSnapshot { snapshot } => json!(kept::remove(shared, &snapshot).await?),
        Job::Passwords => json!(snapshots::passwords(shared)?),
        Job::FetchCopy {
            keeper,
            snapshot,
            volumes,
        } => {
            json!(copies::fetch_copy(shared, node_id(&keeper)?, &snapshot, &volumes).await?)
        }
        Job::FetchBackup {
            repository,
            snapshot,
            volumes,
        } => json!(restoring::fetch(shared, &repository, (&snapshot, &snapshot), &volumes).await?),
        Job::Place { slot, id, volumes } => {
            let replaced = restoring::place(shared, &slot, (&id, None), &volumes).await?;
            // While a machine is down, the user has no choice.
            let is_chosen = shared
                .view
                .borrow()
                .nodes
                .values()
                .all(|node| node.has_left || node.status == NodeStatus::Ready);
            for one in &volumes {
                departures::note_arrival(shared, &one.volume.name, is_chosen).await;
            }
            json!(replaced)
        }
        Job::RemoveVolume { volume } => match shared.engine.remove_volume(&volume).await {
            Err(refusal) if refusal.status != 404 => return Err(shared.engine_failure(refusal)),
            _ => Value::Null,
        },
        Job::CreateRepository { repository } => {
            json!(Restic(shared, &repository).create().await.map(drop)?)
        }
        Job::CreateBackup { repository } => {
            json!(backups::creating::create(shared, &repository, &Default::default()).await?)
        }
        Job::ListBackups { repository } => {
            json!(backups::list(Restic(shared, &repository)).await?)
        }
        Job::ReadBackup { repository, id } => {
            json!(backups::read(Restic(shared, &repository), &id).await?)
        }
        Job::LastBackup => json!(shared.report.borrow().scheduled),
        Job::VerifyCopies { service } => {
            crate::other_disk::check(shared)?;
            json!(kept::verify_all(shared, service.as_deref()).await)
        }
        Job::VerifyBackup {
            repository,
            snapshots,
        } => json!(backups::verify(Restic(shared, &repository), &snapshots).await?),
        Job::Identify { repository } => json!(Restic(shared, &repository).id().await?),
        Job::PrepareSchedule { schedule } => {
            json!(backups::scheduled::prepare(shared, schedule).await?)
        }
        Job::FetchImage {
            repository,
            image,
            snapshot,
        } => json!(backups::images::restore(shared, &repository, &image, &snapshot).await?),
        Job::RestoreSettings { settings } => {
            json!(backups::objects::restore_settings(shared, settings).await?)
        }
        Job::RestoreSiteSecret { spec, data } => {
            json!(backups::objects::restore_site_secret(shared, spec, &data).await?)
        }
        Job::PinVolumes => json!(pinning::pin_volumes(shared).await?),
        Job::PinImages => json!(pinning::pin_images(shared).await?),
    })
}

pub(super) async fn run_data_job(job: DataJob, shared: &Arc<Shared>) -> Result<Value, CopyFailure> {
    Ok(match job {
        DataJob::CreateSnapshots {
            services,
            purpose,
            zone,
        } => {
            json!(
                crate::requested_snapshots::create(shared, &services, purpose, zone.as_deref())
                    .await?
            )
        }
        DataJob::CreateFleetBackup {
            repository,
            zones,
            rate,
        } => {
            let fleet = backups::creating::Fleet { zones, rate };
            json!(backups::creating::create(shared, &repository, &fleet).await?)
        }
        DataJob::ListZones { repository } => {
            json!(backups::zones(Restic(shared, &repository)).await?)
        }
        DataJob::LastBeforeRemoval { repository, zone } => {
            json!(backups::last_before_removal(Restic(shared, &repository), &zone).await?)
        }
        DataJob::StageBackup {
            repository,
            snapshot,
            node,
            volume,
            rate,
        } => {
            let restic = Restic(shared, &repository);
            json!(backups::staging::push(restic, &snapshot, (&node, volume), rate).await?)
        }
        DataJob::IsInFolder { anchor } => {
            let found = shared
                .engine
                .volume(&anchor)
                .await
                .map_err(|refusal| shared.engine_failure(refusal))?;
            json!(found.is_none_or(|found| files::is_empty(&found.data).unwrap_or(false)))
        }
        DataJob::IsChosenHome { volume } => {
            json!(departures::is_chosen(&shared.existing(&volume).await?.data))
        }
        DataJob::AwaitEdit { secret } => json!(crate::edits::arrival(shared, &secret).await),
        DataJob::CheckMirror { volumes } => {
            json!(crate::mirrored::fitness::check(shared, volumes).await?)
        }
        DataJob::IsLeavingMirror { image, volumes } => json!(
            shared
                .mirror(&image)
                .map_or(Ok(false), |mirror| mirror.has_any(&volumes))?
        ),
        DataJob::CheckLeavingMirror { volumes } => {
            json!(crate::mirrored::fitness::check_leaving(shared, volumes).await?)
        }
        DataJob::Accept { volume } => json!(shared.accept(&volume).await?),
        DataJob::Fetched { volumes } => json!(restoring::fetched(shared, &volumes).await?),
        DataJob::Revert {
            keeper,
            snapshot,
            volumes,
            slot,
        } => {
            let copy = (node_id(&keeper)?, snapshot.as_str());
            json!(copies::reverting::revert(shared, copy, &volumes, slot.as_deref()).await?)
        }
        DataJob::Drill {
            app,
            source,
            is_here,
        } => json!(crate::drills::run(shared, app, source, is_here).await?),
        DataJob::FetchImage { service, image } => {
            let fetched = shared.engine.fetch_image(service, &image).await;
            json!(fetched.map_err(|why| CopyFailure::lasting(format!(
                "on {}: {}",
                shared.own_name(),
                why.message
            )))?)
        }
        DataJob::NameImage {
            app,
            service,
            image,
        } => json!(leaving::name_image(shared, &app, service, &image).await?),
        DataJob::ExpectVolumes { from, volumes } => {
            json!(leaving::expect(shared, &from, volumes).await?)
        }
        DataJob::SendVolumes {
            to,
            volumes,
            is_last,
        } => {
            let names = Vec::from_iter(volumes.iter().map(|one| &one.name));
            crate::snapshots::before_updates::keep(shared, &names);
            json!(crate::sending::copy_once(shared, node_id(&to)?, volumes, is_last).await?)
        }
        DataJob::GiveBack {
            app,
            services,
            volumes,
        } => json!(leaving::give_back(shared, &app, &services, &volumes).await?),
        DataJob::PrepareSnapshots { services } => {
            let prepared = crate::requested_snapshots::prepare(shared, &services).await;
            json!(prepared.err().map(|failure| failure.reason))
        }
        DataJob::CountTraffic { app, networks } => {
            crate::app_jobs::count_traffic(shared, &app, &networks).await?;
            json!(0)
        }
        DataJob::CountedTraffic { app, networks } => {
            json!(crate::app_jobs::counted_traffic(shared, &app, &networks).await?)
        }
        DataJob::DiskUse => json!(disk_use(shared).await),
        DataJob::FindShare { path } => {
            let data_dir = shared.data_dir.clone();
            let found = files::blocking(move || crate::shares::around(&data_dir, path.as_ref()));
            json!(found.await.map_err(|error| {
                let me = shared.own_name();
                CopyFailure::lasting(format!("{me} can't note its shares: {error}"))
            })?)
        }
        DataJob::Room => json!(room(shared).await),
        DataJob::OnSameDisk { repository } => {
            json!(backups::volumes::on_same_disk(shared, &repository).await)
        }
        _ => {
            return Err(CopyFailure::lasting(format!(
                "{} does not know the job",
                shared.own_name()
            )));
        }
    })
}

fn node_id(text: &str) -> Result<NodeId, CopyFailure> {
    text.parse()
        .map_err(|_| CopyFailure::lasting("the id of a node is not valid".to_owned()))
}

async fn disk_use(shared: &Shared) -> shoal_api_types::jobs::DiskUse {
    let mut used = shoal_api_types::jobs::DiskUse::default();
    used.standbys = crate::standbys::upkeep::bytes(shared).await;
    for (sum, folder) in [
        (&mut used.snapshots, shared.copies_folder()),
        (&mut used.replicas, shared.mirrored_folder()),
    ] {
        *sum = files::usage(&folder, std::time::Duration::MAX)
            .await
            .map_or(0, |usage| usage.bytes);
    }
    used
}

/// Copies are in the agent's folder, and restored data is in the engine's.
async fn room(shared: &Shared) -> u64 {
    let (own, engine) = (&shared.data_dir, shared.engine_folder().await);
    let engine = engine.as_ref().unwrap_or(own);
    let [for_copy, for_data] = [own, engine].map(|folder| {
        files::free_bytes(folder)
            .unwrap_or(0)
            .saturating_sub(files::SPARE_BYTES)
    });
    for_copy.min(for_data) / (1 + u64::from(disks::share_a_disk(own, engine)))
}
