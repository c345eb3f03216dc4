//! What backups and restores do for workers and for other zones.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use shoal_api_types::{
    contents::{Contents, Part, Summary},
    jobs::{DataJob, Job},
    repository::Repository,
};
use shoal_client::error::CliError;
use shoal_scheduler::{spec::zone, view::harmless};

use crate::{
    format::human,
    restoring::{Machine, Restore, job},
    session::Session,
};

/// The lowest rate. Below it, a transfer would count as hanging.
const RATE_MIN: u64 = 1 << 10;

#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct RateArgs {
    /// Send at most this many bytes per second through the uplink of each zone, such as 500k or 10m
    #[arg(long, visible_alias = "rate", value_name = "SIZE", value_parser = rate)]
    pub(super) limit: Option<u64>,
}

fn rate(text: &str) -> Result<u64, String> {
    match shoal_options::size::parse(text)? {
        rate @ RATE_MIN.. => Ok(rate),
        _ => Err("must be at least 1k".to_owned()),
    }
}

/// The answer to [`DataJob::ListZones`].
#[derive(Default)]
pub(super) struct Zones(BTreeMap<String, Vec<String>>);

impl Zones {
    pub(super) async fn read(session: &Session, repository: &Repository) -> Result<Self, CliError> {
        job(
            session,
            None,
            &DataJob::ListZones {
                repository: repository.clone(),
            },
        )
        .await
        .map(Self)
    }

    /// The same, if the cluster of a backup had zones.
    pub(super) async fn of(
        session: &Session,
        repository: &Repository,
        contents: &Contents,
    ) -> Result<Self, CliError> {
        match contents
            .node_labels
            .values()
            .any(|labels| labels.contains_key(zone::LABEL))
        {
            true => Self::read(session, repository).await,
            false => Ok(Self::default()),
        }
    }

    /// Whether a backup has all data of a zone.
    pub(super) fn has(&self, backup: &str, zone: &str) -> bool {
        self.0
            .get(backup)
            .is_some_and(|all| all.iter().any(|one| one == zone))
    }

    /// The zone of a part. The backups of older versions only name its machine.
    pub(super) fn of_part<'a>(&'a self, part: &Part, contents: &'a Contents) -> &'a str {
        match self.0.get(&part.snapshot).and_then(|all| all.first()) {
            Some(zone) => zone,
            None => contents
                .node_labels
                .get(&part.node)
                .map_or(zone::DEFAULT, zone::of),
        }
    }
}

/// Names the zones that had no machine when a backup was made. The backup counts as complete without them.
pub(super) fn warn_of_absent(
    session: &mut Session,
    contents: &Contents,
    machines: &[Machine],
) -> Result<(), CliError> {
    let mut absent = BTreeSet::from_iter(machines.iter().map(Machine::zone));
    for name in contents
        .node_labels
        .values()
        .map(zone::of)
        .chain([zone::DEFAULT])
    {
        absent.remove(name);
    }
    absent.into_iter().try_for_each(|name| {
        session.out.note(&harmless(&format!("warning: the backup has no data of zone {name}, which had no machine then. For earlier ones: shoal backup ls --zone {name}")))
    })
}

/// Brings the snapshots to the workers, and to the machines of other zones. They fetch them from their own disks then.
pub(super) async fn stage(
    session: &mut Session,
    restores: &mut [Restore],
    machines: &[Machine],
    rate: RateArgs,
) -> Result<(), CliError> {
    let me = crate::tasks::own_node(session).await?;
    let own = machines.iter().find(|one| one.id == me).map(Machine::zone);
    for Restore {
        fetch, machine, id, ..
    } in restores
        .iter_mut()
        .filter(|one| one.machine.is_worker() || Some(one.machine.zone()) != own)
    {
        let Job::FetchBackup {
            repository,
            snapshot,
            volumes,
        } = fetch
        else {
            continue;
        };
        let volume = volumes
            .first()
            .map(|one| one.volume.name.clone())
            .unwrap_or_default();
        session.out.note(&format!(
            "Sending volume {} to {}",
            harmless(&volume),
            machine.name
        ))?;
        let staging = DataJob::StageBackup {
            repository: repository.clone(),
            snapshot: snapshot.clone(),
            node: machine.id.clone(),
            volume,
            rate: rate.limit,
        };
        (*repository, *snapshot) = job(session, None, &staging).await?;
        id.clone_from(snapshot);
    }
    Ok(())
}

/// Fails if a machine of the zone was removed before its newest backup, which may then have an empty volume in place of that
/// machine's data. `earlier`: the backups before that one.
pub(super) async fn check_removals<'a>(
    session: &Session,
    (repository, zone): (&Repository, &str),
    newest: &Summary,
    mut earlier: impl Iterator<Item = &'a Summary>,
) -> Result<(), CliError> {
    let asking = DataJob::LastBeforeRemoval {
        repository: repository.clone(),
        zone: zone.to_owned(),
    };
    let id: Option<String> = job(session, None, &asking).await?;
    match earlier.find(|one| Some(&one.id) == id.as_ref()) {
        Some(last) => Err(CliError::failed(harmless(&format!(
            "a machine of zone {zone} was removed, so the newest backup, {}, may have empty volumes. The last one with that machine's data is {}, from {}. Name one of the two",
            newest.id,
            last.id,
            human::ago(&last.taken_at, (session.now)()).to_lowercase()
        )))),
        None => Ok(()),
    }
}
