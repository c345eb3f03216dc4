//! Connects the keeper of each [floating address](shoal_scheduler::floating) to the kernel and to the LAN.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use shoal_host::addresses::{Lan, LanError, Lans, Neighbours};
use shoal_scheduler::{
    floating::{Action, AddressView, Advice, Claim, Keeper, LIFETIME, Standing},
    peer::Peer,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

const RETRY_AFTER: Duration = Duration::from_secs(2);

pub(crate) type Claims = BTreeMap<IpAddr, Claim>;

/// The floating addresses of this node's zone. If this is dropped, the machine keeps them for their lifetime.
pub(crate) struct Floating {
    keepers: JoinSet<()>,
    /// A keeper releases its address when its sender is dropped.
    advice: BTreeMap<IpAddr, watch::Sender<Advice>>,
    claims: watch::Sender<Claims>,
    shown: watch::Sender<Vec<AddressView>>,
}

impl Floating {
    pub(crate) fn new(shown: watch::Sender<Vec<AddressView>>) -> Self {
        Self {
            keepers: JoinSet::new(),
            advice: BTreeMap::new(),
            claims: watch::Sender::default(),
            shown,
        }
    }

    pub(crate) fn claims(&self) -> watch::Receiver<Claims> {
        self.claims.subscribe()
    }

    /// Starts, advises and ends the keepers.
    pub(crate) fn follow(&mut self, peer: &Peer) {
        let all = peer.floating_advice();
        self.advice.retain(|address, _| all.contains_key(address));
        while self.keepers.try_join_next().is_some() {}
        for (address, new) in all {
            let sender = self.advice.entry(address).or_insert_with(|| {
                let (sender, advice) = watch::channel(new);
                self.keepers.spawn(
                    Driver {
                        address,
                        advice,
                        claims: self.claims.clone(),
                    }
                    .run(),
                );
                sender
            });
            sender.send_if_modified(|old| std::mem::replace(old, new) != new);
        }
        self.shown.send_replace(peer.floating_addresses());
    }

    /// Releases the addresses, unless only the agent stops.
    pub(crate) async fn end(mut self) {
        match self
            .advice
            .values()
            .all(|advice| advice.borrow().is_leaving())
        {
            true => self.advice.clear(),
            false => self.keepers.abort_all(),
        }
        while self.keepers.join_next().await.is_some() {}
    }
}

struct Driver {
    address: IpAddr,
    advice: watch::Receiver<Advice>,
    claims: watch::Sender<Claims>,
}

impl Driver {
    async fn run(mut self) {
        while self.advice.has_changed().is_ok() {
            if let Err(error) = self.attend().await {
                self.report_error(&error);
                sleep(RETRY_AFTER).await;
            }
        }
        self.claims
            .send_modify(|all| drop(all.remove(&self.address)));
    }

    fn report_error(&self, error: &LanError) {
        let standing = if matches!(error, LanError::Absent) {
            Standing::Absent
        } else {
            Standing::Unable
        };
        self.report(Claim {
            address: self.address,
            standing,
            reason: error.to_string(),
        });
    }

    fn report(&self, claim: Claim) {
        if self.claims.send_if_modified(|all| {
            all.insert(self.address, claim.clone()).as_ref() != Some(&claim)
        }) {
            let reason = Some(claim.reason.as_str()).filter(|reason| !reason.is_empty());
            tracing::info!(address = %self.address, state = ?claim.standing, reason, "this node's part in a floating address has changed");
        }
    }

    /// Works until the address is removed, or its interface changes.
    async fn attend(&mut self) -> Result<(), LanError> {
        let mut lans = Lans::watch().await?;
        let lan = loop {
            match lans.find(self.address) {
                Ok(lan) => break lan,
                Err(error) => self.report_error(&error),
            }
            tokio::select! {
                changed = lans.changed() => changed?,
                changed = self.advice.changed() => if changed.is_err() { return Ok(()) },
            }
        };
        let kept = self.keep(&mut lans, &lan).await;
        if !matches!(lans.find(self.address), Err(LanError::Own)) {
            lans.release(&lan, self.address).await;
        }
        kept
    }

    async fn keep(&mut self, lans: &mut Lans, lan: &Lan) -> Result<(), LanError> {
        let (address, began) = (self.address, Instant::now());
        let neighbours = Neighbours::open(lan, address)?;
        let (mut keeper, mut first) =
            Keeper::new(address, lan.mac, lans.has(lan, address), Duration::ZERO);
        while lans.find(address).is_ok_and(|found| found == *lan) {
            let (actions, next) = keeper.tick(*self.advice.borrow_and_update(), began.elapsed());
            for action in first.take().into_iter().chain(actions) {
                match action {
                    Action::Probe => neighbours.probe()?,
                    Action::Hold => lans.hold(lan, address, LIFETIME).await?,
                    // A busy card may drop it. Another one follows.
                    Action::Announce => drop(neighbours.announce()),
                    Action::Release => lans.release(lan, address).await,
                }
            }
            self.report(keeper.claim());
            // An answer that has arrived counts before the end of the time for it.
            tokio::select! {
                biased;
                changed = self.advice.changed() => if changed.is_err() { break },
                owner = neighbours.next_owner() => {
                    let owner = owner?;
                    if !lans.is_own(owner) { keeper.hear(owner, began.elapsed()); }
                }
                changed = lans.changed() => changed?,
                () = sleep_until(began + next) => {}
            }
        }
        Ok(())
    }
}
