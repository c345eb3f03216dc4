//! Gets the snapshots of all parts into a backup: several zones at a time, and again after an outage of an uplink.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use shoal_api_types::{contents::Part, repository::Repository};
use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::{CopiedData, Step},
    view::ClusterView,
    volume::CopyFailure,
};

use super::{ZONE_TAG, staging, volumes};
use crate::{
    care::Care,
    copies::Copying,
    snapshots::restic::Restic,
    wire::{self, Request},
};

/// Each needs a restic on this machine.
const ZONES_AT_ONCE: usize = 3;
/// Each attempt at a snapshot may pause the app.
const SNAPSHOTS_MAX: usize = 3;

/// A part on its way.
pub(super) struct Transfer {
    pub(super) part: (NodeId, Part, Care),
    tags: String,
    is_staged: bool,
    /// How often its machine was within reach, and has made no snapshot.
    failures: usize,
    /// The id of the snapshot that its machine has made.
    made: Option<String>,
    /// The id of its snapshot in the backup.
    pub(super) stored: Result<String, CopyFailure>,
}

impl Transfer {
    fn is_interrupted(&self) -> bool {
        self.is_staged
            && self.failures < SNAPSHOTS_MAX
            && self
                .stored
                .as_ref()
                .is_err_and(|failure| failure.is_interruption)
    }
}

/// `tag`: that of the backup. `rate`: the limit for each zone, in bytes per second.
pub(super) async fn all(
    copying: &Copying,
    restic: Restic<'_>,
    view: &ClusterView,
    parts: Vec<(NodeId, Part, Care)>,
    tag: &str,
    rate: Option<u64>,
) -> Vec<Transfer> {
    let (mut zones, mut number) = (BTreeMap::<&str, Vec<Vec<Transfer>>>::new(), 0);
    for app in volumes::by_app(view, parts) {
        let zone = zones.entry(view.zone_of(app[0].0)).or_default();
        zone.push(Vec::from_iter(app.into_iter().map(|part| {
            number += 1;
            Transfer {
                tags: format!("{tag},part={number},{ZONE_TAG}{}", view.zone_of(part.0)),
                is_staged: staging::is_needed(view, part.0),
                made: None,
                failures: 0,
                stored: Ok(String::new()),
                part,
            }
        })));
    }
    for round in 0..staging::ROUNDS_MAX {
        let work = Vec::from_iter(
            zones
                .values_mut()
                .map(|apps| store_zone(copying, restic, apps, round == 0, rate)),
        );
        stream::iter(work)
            .buffer_unordered(ZONES_AT_ONCE)
            .count()
            .await;
        // Nobody waits for a machine that was gone before the backup began.
        let waiting = zones
            .values()
            .flatten()
            .flatten()
            .filter(|one| one.is_interrupted() && staging::is_ready(view, one.part.0));
        let nodes = Vec::from_iter(waiting.map(|one| one.part.0));
        if nodes.is_empty() {
            break;
        }
        staging::keep_progress(restic).await;
        if !staging::any_returns(restic.0, &nodes).await {
            break;
        }
    }
    let mut all = Vec::from_iter(zones.into_values().flatten().flatten());
    find_copies(restic, &mut all).await;
    all
}

async fn store_zone(
    copying: &Copying,
    restic: Restic<'_>,
    apps: &mut [Vec<Transfer>],
    is_first: bool,
    rate: Option<u64>,
) {
    for app in apps
        .iter_mut()
        .filter(|app| is_first || app.iter().any(Transfer::is_interrupted))
    {
        // The parts of an app must be from one moment, so all are made again.
        let lacks_snapshot = |one: &Transfer| {
            one.made.is_none()
                && one.is_interrupted()
                && staging::is_ready(&restic.0.view.borrow(), one.part.0)
        };
        if is_first || app.iter().any(lacks_snapshot) {
            make(copying, restic.1, app).await;
        }
        for one in app.iter_mut().filter(|one| one.is_interrupted()) {
            if let Some(id) = &one.made {
                let from = staging::on(one.part.0, &one.part.1.names());
                one.stored = staging::pull(restic, &from, (id, &one.tags), rate)
                    .await
                    .map(|()| id.clone());
            }
        }
    }
}

/// Lets the machines of an app make their snapshots.
async fn make(copying: &Copying, repository: &Repository, app: &mut [Transfer]) {
    if let Some(ids) = from_standby(copying, repository, app).await {
        return app
            .iter_mut()
            .zip(ids)
            .for_each(|(one, id)| (one.made, one.stored) = (Some(id.clone()), Ok(id)));
    }
    let repositories = Vec::from_iter(app.iter().map(|one| match one.is_staged {
        true => staging::on(one.part.0, &one.part.1.names()),
        false => repository.clone(),
    }));
    let making = copying.snapshots.meetings.hold(
        copying.machine.me().to_string(),
        app.len(),
        |index, seat| {
            volumes::back_up(
                &copying.snapshots,
                &repositories[index],
                &app[index].part,
                app[index].tags.clone(),
                seat,
            )
        },
    );
    for (made, one) in making.await.into_iter().zip(app) {
        one.made = made.clone().ok();
        one.failures = match made {
            Ok(_) => 0,
            Err(_) => {
                one.failures
                    + usize::from(staging::is_ready(
                        &copying.machine.view.borrow(),
                        one.part.0,
                    ))
            }
        };
        one.stored = match made {
            Ok(_) if one.is_staged => Err(CopyFailure::interruption(
                "its snapshot has not arrived".to_owned(),
            )),
            other => other,
        };
    }
}

/// Lets a keeper store all parts from one new round. `None`: their home has to do it.
async fn from_standby(
    copying: &Copying,
    repository: &Repository,
    app: &[Transfer],
) -> Option<Vec<String>> {
    let has_all = |data: &&CopiedData| {
        data.step == Step::Stay
            && app.iter().all(|one| {
                !one.is_staged
                    && one.part.0.to_string() == data.home
                    && one
                        .part
                        .1
                        .names()
                        .iter()
                        .all(|name| data.volumes.contains(name))
            })
    };
    let slot = copying
        .machine
        .overview
        .borrow()
        .copied
        .iter()
        .find(has_all)?
        .name
        .clone();
    let home = app
        .first()
        .filter(|_| copying.machine.uses_standbys())?
        .part
        .0;
    let mut copies = match home == copying.machine.me() {
        true => crate::copies::taking::next_copies(copying, &slot, None, None).await,
        false => wire::ask(&copying.machine, home, &Request::MakeRound { slot })
            .await
            .ok()?,
    }?;
    // This machine can reach the repository for certain.
    copies.sort_by_key(|(keeper, _)| *keeper != copying.machine.me());
    let (keeper, copy) = copies
        .into_iter()
        .find_map(|(keeper, copy)| Some((keeper, copy.ok()??)))?;
    let parts = Vec::from_iter(app.iter().map(|one| (one.part.1.names(), one.tags.clone())));
    let stored = match keeper == copying.machine.me() {
        true => {
            crate::standbys::history::back_up(&copying.standbys, &copy, repository, &parts).await
        }
        false => {
            wire::ask(
                &copying.machine,
                keeper,
                &Request::BackUpStandby {
                    copy,
                    repository: repository.clone(),
                    parts,
                },
            )
            .await
        }
    };
    stored.inspect_err(|failure| tracing::info!(error = %failure.reason, "a backup can't read a standby, and reads the app's own files")).ok().filter(|ids| ids.len() == app.len())
}

/// A copied snapshot has another id than its original.
async fn find_copies(restic: Restic<'_>, all: &mut [Transfer]) {
    let mut copied = Vec::from_iter(
        all.iter_mut()
            .filter(|one| one.is_staged && one.stored.is_ok()),
    );
    if copied.is_empty() {
        return;
    }
    let listed = restic.list().await;
    for one in &mut copied {
        one.stored = listed.as_ref().map_err(Clone::clone).and_then(|listed| {
            let copy = listed
                .iter()
                .rfind(|copy| copy.tags.iter().eq(one.tags.split(',')));
            copy.map(|copy| copy.short_id.clone())
                .ok_or_else(|| CopyFailure::lasting("its snapshot has not arrived".to_owned()))
        });
    }
    copied.retain(|one| one.stored.is_ok());
    if staging::check_copies(
        restic,
        &Vec::from_iter(copied.iter().flat_map(|one| one.stored.clone())),
    )
    .await
    .is_ok()
    {
        return;
    }
    for one in copied {
        let id = Vec::from_iter(one.stored.clone());
        if let Err(failure) = staging::check_copies(restic, &id).await {
            // If it stayed, checks of the whole repository would fail.
            one.stored = restic.forget(&id).await.and(Err(failure));
        }
    }
}
