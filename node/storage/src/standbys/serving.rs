//! A keeper takes a round.

use std::{sync::Arc, time::Duration};

use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream};
use shoal_scheduler::volume::CopyFailure;
use shoal_standby::{Error, Keeper, Standby};
use tokio::{
    sync::OwnedMutexGuard,
    time::{sleep, timeout},
};

use super::{
    Held, Standbys, history, seeding,
    threads::{self, Priority},
    upkeep,
};
use crate::{
    files::{self, SPARE_BYTES},
    locked,
    snapshots::keeping,
    wire::{self, RoundOffer, Welcome},
};

/// After a round has filled the disk, the home sends snapshots for this long, unless room is freed.
const FULL_FOR: Duration = Duration::from_secs(6 * 3_600);
/// The news of a new home may come after its call.
const NEWS_TIME_MAX: Duration = Duration::from_secs(5);

#[derive(Clone)]
struct Serving {
    standbys: Arc<Standbys>,
    held: Arc<Held>,
    from: NodeId,
    /// Whether another keeper sends its round, for a failover.
    is_passed_on: bool,
}

impl Keeper for Serving {
    /// A home that has not heard of a failover must not overwrite the rounds of its successor.
    fn check_sender(&self) -> Result<(), Error> {
        let expected = locked(&self.held.state).expected;
        let home = self.standbys.machine.home_of(&self.held.name);
        let is_allowed = [expected, home].contains(&Some(self.from))
            || (home.is_none()
                && self
                    .standbys
                    .machine
                    .has_left_data(self.from, &self.held.name));
        is_allowed.then_some(()).ok_or_else(|| {
            Error::Refused("the data is known to belong to another machine".to_owned())
        })
    }

    fn apply(&self) -> Result<(), Error> {
        self.held
            .files
            .try_lock()
            .map_or(Ok(()), |_lock| self.held.standby.apply())
    }
}

pub(crate) async fn serve(
    standbys: &Arc<Standbys>,
    from: NodeId,
    offer: RoundOffer,
    mut send: SendStream,
    recv: RecvStream,
) {
    let (stop, priority) = (
        standbys.machine.stop.child_token(),
        Priority::of(offer.is_awaited),
    );
    let preparing = async {
        let held = standbys.standby(&offer.name).await?;
        let is_passed_on = locked(&held.state).expected == Some(from);
        let serving = Serving {
            standbys: standbys.clone(),
            held,
            from,
            is_passed_on,
        };
        let _ = timeout(NEWS_TIME_MAX, async {
            while serving.check_sender().is_err() {
                sleep(Duration::from_millis(100)).await;
            }
        })
        .await;
        serving.check_sender().map_err(|error| {
            CopyFailure::interruption(format!("on {}, {error}", standbys.machine.own_name()))
        })?;
        std::mem::replace(&mut locked(&serving.held.state).session, stop.clone()).cancel();

        let prepared = timeout(offer.preparation_max(), async {
            let lock = serving.held.index.clone().lock_owned().await;
            tokio::spawn(serving.clone().prepare(offer, lock))
                .await
                .ok()
        });
        let busy = || {
            CopyFailure::interruption(format!(
                "{} is still preparing its standby",
                standbys.machine.own_name()
            ))
        };
        Ok(prepared
            .await
            .ok()
            .flatten()
            .ok_or_else(busy)??
            .map(|lock| (serving, lock)))
    };
    let prepared: Result<_, CopyFailure> = preparing.await;
    let welcome = prepared.as_ref().map_err(Clone::clone).map(|ready| {
        ready.as_ref().map_or(Welcome::NoRoom, |(serving, _)| {
            Welcome::Ready(serving.held.standby.newest_round())
        })
    });
    wire::answer(&mut send, &welcome).await;
    let Ok(Some((serving, lock))) = prepared else {
        return;
    };
    locked(&serving.held.state).idle_since = None;
    let is_passed_on = serving.is_passed_on;
    let before = serving
        .held
        .standby
        .newest_round()
        .map(|round| round.number);
    // A home that compares a large file is silent for long.
    let (held, (mut input, mut output)) = (
        serving.held.clone(),
        threads::blocking((recv, send), &stop, Arc::new(Duration::MAX.into())),
    );
    match held
        .work(&standbys.machine, (lock, priority), move |standby| {
            standby.receive(&mut input, &mut output, &serving)
        })
        .await
        .map(drop)
    {
        Ok(()) => {
            let round = held.standby.newest_round().map(|round| round.number);
            // The cluster knows such a round as that of the other keeper. A second record would look like newer data.
            if is_passed_on {
                return;
            }
            if round != before {
                held.note_round_of_home();
            }
            upkeep::tell_round(&standbys.machine, &held).await;
            drop(tokio::spawn(
                standbys
                    .machine
                    .stop
                    .clone()
                    .run_until_cancelled_owned(upkeep::after_round(standbys.clone(), held)),
            ))
        }
        Err(failure) => {
            tracing::warn!(standby = %held.name, error = %failure.reason, "can't take a round of copies")
        }
    }
}

impl Serving {
    /// `None`: there is no room.
    async fn prepare(
        self,
        offer: RoundOffer,
        index: OwnedMutexGuard<()>,
    ) -> Result<Option<OwnedMutexGuard<()>>, CopyFailure> {
        let Self {
            standbys,
            held,
            from,
            ..
        } = &self;
        crate::other_disk::check(&standbys.machine)?;
        let round = held
            .standby
            .newest_round()
            .filter(|_| !held.standby.is_taken());
        if !self
            .has_room(offer.bytes, round.as_ref().map_or(0, |round| round.bytes))
            .await
        {
            return Ok(None);
        }
        let is_known = (round.as_ref()).is_some_and(|round| round.number == offer.continues);
        // The new data may not descend from this round, which may exist nowhere else.
        if let Some(round) = round.filter(|round| {
            round.data != offer.data
                || (round.home != from.to_string() && round.number != offer.continues)
        }) && !held.standby.is_bad()
            && let Err(failure) =
                history::archive(&standbys.machine, held, None, None, history::Turn::Urgent).await
        {
            // An earlier home of the same data sets its files aside when it returns.
            if round.data != offer.data {
                return Err(CopyFailure::lasting(format!(
                    "the standby has earlier data, which can't go into the history: {}. To delete it: shoal snapshot rm {}",
                    failure.reason, round.id
                )));
            }
            tracing::warn!(standby = %held.name, error = %failure.reason, "can't keep the last round of an earlier home in the history");
        }
        let index = if held.standby.is_ready() {
            let keeper = self.clone();
            held.work(
                &standbys.machine,
                (index, Priority::of(offer.is_awaited)),
                move |_| keeper.apply(),
            )
            .await?
            .0
        } else {
            let locks = (index, held.files.clone().lock_owned().await);
            let ((index, _), ()) = held
                .work(&standbys.machine, (locks, Priority::Low), Standby::prepare)
                .await?;
            index
        };
        if self.is_passed_on && !is_known {
            (held.note_unknown_descent())
                .map_err(|error| standbys.machine.file_failure(&held.name, &error))?;
        }
        Ok(Some(
            seeding::seed(&standbys.machine, held, index, offer.bytes).await,
        ))
    }

    /// `had`: the size of its last round.
    async fn has_room(&self, bytes: u64, had: u64) -> bool {
        let folder = self.held.standby.folder();
        let free = folder
            .ancestors()
            .find_map(|path| files::free_bytes(path).ok())
            .unwrap_or(0);
        let fits = |had: u64| free >= bytes.saturating_sub(had).saturating_add(SPARE_BYTES);
        // The journal needs room for all changes of a round, which only an attempt shows.
        let has_failed = locked(&self.held.state)
            .ran_full
            .is_some_and(|(at, then)| at.elapsed() < FULL_FOR && free < then + SPARE_BYTES);
        !has_failed
            && keeping::free_bytes(&self.standbys.machine) >= SPARE_BYTES
            && (fits(had)
                || files::usage(folder, Duration::MAX)
                    .await
                    .is_ok_and(|usage| fits(usage.bytes)))
    }
}
