//! The sending side of one round: connects to keepers, makes passes, and commits.

use std::{
    collections::BTreeMap,
    num::NonZeroU64,
    os::unix::net::UnixStream,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::join_all;
use shoal_host::{entropy, mount_table::MountTable, wall_time};
use shoal_membership::NodeId;
use shoal_runtime::docker::disks_inside;
use shoal_scheduler::{recovery::RoundCost, view::harmless, volume::CopyFailure};
use shoal_standby::{
    Aliases, Baseline, Error, Link, Outcome, Pass, Round, Sender, Standby, Volume,
};
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::threads::{self, Priority};
use crate::{
    excluding::ByVolume,
    locked,
    machine::Machine,
    wire::{Call, Request, RoundOffer, Welcome},
};

/// A keeper may need this long to apply a large round.
const PATIENCE: Duration = Duration::from_secs(600);
/// In a pause, it may be asked for digests. A silent one must not cost the others their round.
const PAUSED_PATIENCE: Duration = Duration::from_secs(5);
/// Beyond the time for the preparation.
const WELCOME_MARGIN: Duration = Duration::from_secs(40);
/// How many rounds the cluster's record may be behind.
const REPLACED_MAX: usize = 16;

/// What a home remembers: for each standby and keeper, the baseline and the size of the volumes.
pub(super) type Baselines = std::sync::Mutex<BTreeMap<(String, NodeId), (Baseline, u64)>>;

pub(crate) struct Session<'a> {
    machine: &'a Machine,
    /// `None`: each keeper is asked for all that it has.
    pub(super) baselines: Option<&'a Baselines>,
    pub(super) name: String,
    volumes: Vec<(String, PathBuf)>,
    pub(super) exclusions: ByVolume,
    /// For each link: its node, and the round that it had.
    keepers: Vec<(NodeId, Option<Round>)>,
    /// The ids of the copies that the cluster has recorded. A round stands for these, however many have come since.
    pub(super) recorded: Vec<String>,
    /// `None`: a pass has failed, or was given up.
    sender: Option<Sender>,
    /// What the last pass has found.
    pub(crate) outcome: Outcome,
    /// The bytes that the present pass has read.
    pub(crate) progress: Arc<AtomicU64>,
    /// The processor time of all passes.
    processor: Duration,
    priority: Priority,
    patience: Arc<std::sync::Mutex<Duration>>,
    stop: CancellationToken,
    _stops: DropGuard,
}

/// Copies leave out network and FUSE mounts.
fn sources(volumes: &[(String, PathBuf)], exclusions: &ByVolume) -> Result<Vec<Volume>, Error> {
    let mounts = MountTable::read()?;
    let source = |(name, path): &(String, PathBuf)| {
        let real = path
            .canonicalize()
            .map_err(|error| std::io::Error::other(format!("{}: {error}", path.display())))?;
        let remote = mounts
            .inside(&real)
            .filter(|point| disks_inside(&mounts, &real).all(|disk| disk != *point));
        let hidden = remote
            .filter_map(|point| Some(point.strip_prefix(&real).ok()?.to_owned()))
            .collect();
        let left_out = exclusions.get(name).cloned().unwrap_or_default();
        Ok(Volume::new(name.clone(), real, hidden).without(left_out))
    };
    volumes.iter().map(source).collect()
}

impl<'a> Session<'a> {
    /// `name`: that of the standbys.
    pub(crate) fn new(
        machine: &'a Machine,
        name: &str,
        volumes: Vec<(String, PathBuf)>,
        aliases: Aliases,
    ) -> Self {
        let (sender, stop) = (
            Sender {
                volumes: Vec::new(),
                links: Vec::new(),
                aliases,
                clock: wall_time::now,
            },
            machine.stop.child_token(),
        );
        Self {
            machine,
            baselines: None,
            name: name.to_owned(),
            exclusions: (machine.excluding)
                .of(&machine.view.borrow(), volumes.iter().map(|one| &one.0)),
            volumes,
            keepers: Vec::new(),
            recorded: Vec::new(),
            sender: Some(sender),
            outcome: Outcome::default(),
            progress: Arc::default(),
            processor: Duration::ZERO,
            priority: Priority::Low,
            patience: Arc::new(PATIENCE.into()),
            _stops: stop.clone().drop_guard(),
            stop,
        }
    }

    fn own_failure(&self, error: Error) -> CopyFailure {
        let names = Vec::from_iter(self.volumes.iter().map(|(name, _)| name.as_str()));
        match (names.join(", "), error) {
            (names, error @ Error::AllLeftOut) => {
                CopyFailure::lasting(format!("in {names}, {error}"))
            }
            (names, error) => self
                .machine
                .file_failure(&names, &std::io::Error::other(error)),
        }
    }

    /// The room that the volumes take, as of the last round if all keepers have got that.
    pub(crate) async fn bytes(&self, keepers: &[NodeId]) -> Result<u64, CopyFailure> {
        let known = keepers
            .iter()
            .map(|node| Some(locked(self.baselines?).get(&(self.name.clone(), *node))?.1))
            .min()
            .flatten();
        match known {
            Some(bytes) => Ok(bytes),
            None => Ok(Self::survey(self.machine, self.volumes.clone())
                .await?
                .bytes),
        }
    }

    /// Looks at all files, and reads none.
    pub(crate) async fn survey(
        machine: &Machine,
        volumes: Vec<(String, PathBuf)>,
    ) -> Result<Outcome, CopyFailure> {
        Ok(Self::survey_with_cost(machine, volumes).await?.0)
    }

    pub(crate) async fn survey_with_cost(
        machine: &Machine,
        volumes: Vec<(String, PathBuf)>,
    ) -> Result<(Outcome, RoundCost), CopyFailure> {
        let mut session = Session::new(machine, "", volumes, Aliases::default());
        Ok((session.pass(Pass::Ahead).await?, session.cost()))
    }

    pub(crate) fn cost(&self) -> RoundCost {
        let links = self.sender.iter().flat_map(|sender| &sender.links);
        RoundCost {
            processor: self.processor,
            bytes: links.map(Link::bytes_told).max().unwrap_or(0),
        }
    }

    /// Returns for each keeper whether it has room. `rate`: for all together, in bytes per second, or 0.
    pub(crate) async fn connect(
        &mut self,
        keepers: &[NodeId],
        offer: &RoundOffer,
        rate: u64,
    ) -> Vec<Result<bool, CopyFailure>> {
        self.priority = Priority::of(offer.is_awaited);
        let (machine, stop, patience) = (self.machine, &self.stop, &self.patience);
        let (priority, baselines) = (self.priority, self.baselines);
        let connecting = keepers.iter().copied().map(|node| async move {
            let mut call = Call::open(machine, node, &Request::Round(offer.clone())).await?;
            let welcome =
                tokio::time::timeout(offer.preparation_max() + WELCOME_MARGIN, call.answer()).await;
            let Welcome::Ready(round) =
                welcome.map_err(|_| link_failure(machine, node, &Error::Disconnected))??
            else {
                return Ok(None);
            };
            call.send
                .yield_and_limit(NonZeroU64::new(rate.div_ceil(keepers.len() as u64)));
            let (input, output) = threads::blocking((call.recv, call.send), stop, patience.clone());
            let (baseline, _) = baselines
                .and_then(|all| locked(all).remove(&(offer.name.clone(), node)))
                .unwrap_or_default();
            let link = threads::run(priority, || {
                Ok(Link::open(Box::new(input), Box::new(output), baseline))
            })
            .await;
            Ok(Some((
                link.map_err(|error| link_failure(machine, node, &error))?,
                node,
                round,
            )))
        });
        let all: Vec<Result<_, CopyFailure>> = join_all(connecting).await;
        all.into_iter()
            .map(|found| {
                Ok(found?
                    .map(|(link, node, round)| self.add(link, node, round))
                    .is_some())
            })
            .collect()
    }

    fn add(&mut self, link: Link, node: NodeId, round: Option<Round>) {
        if let Some(sender) = &mut self.sender {
            sender.links.push(link);
            self.keepers.push((node, round));
        }
    }

    /// Connects to a standby on this machine whose files nobody reads. `lock`: that of its index.
    pub(crate) async fn connect_here(
        &mut self,
        standby: Standby,
        lock: OwnedMutexGuard<()>,
    ) -> Result<(), CopyFailure> {
        let link = threads::run(Priority::Low, move || {
            if !standby.is_ready() || standby.apply().and_then(|()| standby.check()).is_err() {
                standby.prepare()?;
            }
            let (ours, theirs) = UnixStream::pair()?;
            // The link hears of any failure.
            drop(threads::run(Priority::Low, move || {
                standby
                    .receive(&mut &theirs, &mut &theirs, &standby)
                    .map(|()| drop(lock))
            }));
            Ok(Link::open(
                Box::new(ours.try_clone()?),
                Box::new(ours),
                Default::default(),
            ))
        });
        let link = link.await.map_err(|error| self.own_failure(error))?;
        self.add(link, self.machine.me(), None);
        Ok(())
    }

    /// The keepers that have not failed, each with its round if it has got no changes since.
    pub(crate) fn keepers(&self) -> Vec<(NodeId, Option<Round>)> {
        let links = self
            .sender
            .iter()
            .flat_map(|sender| &sender.links)
            .zip(&self.keepers);
        links
            .filter(|(link, _)| link.is_alive())
            .map(|(link, (node, _))| (*node, link.round().cloned()))
            .collect()
    }

    pub(crate) async fn pass(&mut self, pass: Pass) -> Result<Outcome, CopyFailure> {
        self.pass_through(self.volumes.clone(), pass).await
    }

    /// The same, with other folders for the volumes.
    pub(crate) async fn pass_through(
        &mut self,
        volumes: Vec<(String, PathBuf)>,
        pass: Pass,
    ) -> Result<Outcome, CopyFailure> {
        let (sender, stop, progress) =
            (self.sender.take(), self.stop.clone(), self.progress.clone());
        let exclusions = self.exclusions.clone();
        let priority;
        (priority, *locked(&self.patience)) = match pass {
            Pass::Paused(_) => (Priority::High, PAUSED_PATIENCE),
            _ => (self.priority, PATIENCE),
        };
        let passing = threads::run(priority, move || {
            let mut sender = Sender {
                volumes: sources(&volumes, &exclusions)?,
                ..sender.ok_or(Error::Stopped)?
            };
            let outcome = sender.pass(&pass, &|bytes| {
                progress.store(bytes, Relaxed);
                !stop.is_cancelled()
            })?;
            Ok((Some(sender), outcome, threads::processor_time()))
        });
        let time;
        (self.sender, self.outcome, time) =
            passing.await.map_err(|error| self.own_failure(error))?;
        self.processor += time;
        *locked(&self.patience) = PATIENCE;
        Ok(self.outcome)
    }

    /// A round of this node, with what the last pass has found.
    pub(crate) fn new_round(&self, data: u64) -> Round {
        let (mut round, now) = (Round::default(), wall_time::now());
        round.number = entropy::bytes()
            .map_or(now.as_nanos() as u64, u64::from_le_bytes)
            .max(1);
        (round.home, round.taken_at, round.data) =
            (self.machine.me().to_string(), now.as_secs(), data);
        round.volumes = self.volumes.iter().map(|(name, _)| name.clone()).collect();
        (round.bytes, round.fingerprint) = (self.outcome.bytes, self.outcome.fingerprint);
        round
    }

    /// Commits a round, if there is one. Returns the id of each keeper's round, unless it has changes beyond that.
    pub(crate) async fn finish(
        mut self,
        round: Option<Round>,
    ) -> Vec<(NodeId, Result<Option<String>, CopyFailure>)> {
        let (links, mut results) = (self.sender.take().map(|sender| sender.links), Vec::new());
        let closing = Vec::from_iter(links.into_iter().flatten().zip(self.keepers).map(
            |(mut link, (node, before))| {
                let round = round
                    .clone()
                    .map(|round| for_keeper(round, node, before, &self.recorded));
                (
                    node,
                    threads::run(self.priority, move || {
                        round.into_iter().for_each(|round| link.commit(round));
                        Ok((link.round().map(|round| round.id.clone()), link.close()?))
                    }),
                )
            },
        ));
        for (node, closing) in closing {
            results.push((
                node,
                closing
                    .await
                    .map_err(|error| link_failure(self.machine, node, &error))
                    .map(|(id, baseline)| {
                        if let Some(all) = self.baselines {
                            locked(all)
                                .insert((self.name.clone(), node), (baseline, self.outcome.bytes));
                        }
                        id
                    }),
            ));
        }
        results
    }

    /// The same for a single keeper.
    pub(crate) async fn finish_one(
        self,
        round: Option<Round>,
    ) -> Result<Option<String>, CopyFailure> {
        let stopped = self.own_failure(Error::Stopped);
        self.finish(round).await.pop().ok_or(stopped)?.1
    }
}

/// Each keeper gets an id of its own, as with snapshots.
fn for_keeper(mut round: Round, node: NodeId, before: Option<Round>, recorded: &[String]) -> Round {
    let id = format!(
        "{:.8}",
        blake3::hash(&[&round.number.to_le_bytes()[..], node.as_bytes()].concat()).to_hex()
    );
    let earlier = [
        Some(round.clone()).filter(|one| !one.id.is_empty()),
        before.filter(|one| one.data == round.data),
    ];
    round.replaces = earlier
        .into_iter()
        .flatten()
        .flat_map(|one| {
            let ids = [one.id].into_iter().chain(one.replaces).enumerate();
            ids.filter_map(|(age, id)| {
                (age <= REPLACED_MAX || recorded.contains(&id)).then_some(id)
            })
        })
        // A keeper may get a round that it has already.
        .filter(|earlier| *earlier != id)
        .collect();
    round.id = id;
    round
}

fn link_failure(machine: &Machine, node: NodeId, error: &Error) -> CopyFailure {
    match error {
        Error::Disconnected | Error::Stopped => {
            CopyFailure::interruption(format!("the connection to {} broke", machine.name_of(node)))
        }
        Error::Io(error) => CopyFailure::lasting(format!(
            "{} can't hold the changes of a pause: {error}",
            machine.own_name()
        )),
        _ => CopyFailure::lasting(harmless(&format!("on {}, {error}", machine.name_of(node)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_stands_for_the_recorded_one_after_many_others() {
        let next = |before, number, recorded: &[String]| {
            let mut round = Round::default();
            round.number = number;
            for_keeper(round, NodeId::from_bytes([1; 16]), before, recorded)
        };
        let first = next(None, 1, &[]);
        let recorded = [first.id.clone()];
        let last = (2..100).fold(first, |before, number| {
            next(Some(before), number, &recorded)
        });
        assert!(last.replaces.contains(&recorded[0]));
        assert_eq!(last.replaces.len(), REPLACED_MAX + 2);
    }

    #[test]
    fn a_round_that_is_passed_on_to_one_of_its_keepers_does_not_descend_from_itself() {
        let mut round = Round::default();
        round.number = 7;
        let [one, other] = [1, 2].map(|number| shoal_samples::node(number).id);
        let [sent, kept] = [one, other].map(|node| for_keeper(round.clone(), node, None, &[]));
        let passed_on = for_keeper(sent.clone(), other, Some(kept.clone()), &[]);
        assert_eq!((passed_on.id, passed_on.replaces), (kept.id, vec![sent.id]));
    }
}
