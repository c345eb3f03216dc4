//! Write concern: on how many disks a write should be before it is acknowledged. If that takes too long, the write is
//! acknowledged with a warning.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use crate::{
    gossip::{Answer, Query},
    order::{Receipt, WriteConcern},
    peer::{
        JoinDenied, Knowledge, Outbox, Ticket,
        knowledge::{Desired, Nodes},
        outbox::write_requests::{Origin, OwnWrites},
        replication::calls::{Calls, Purpose},
    },
    registry::SignedBytes,
};

/// A write that waits for confirmations by other nodes.
#[derive(Debug)]
pub(crate) struct Unconfirmed {
    waiter: Waiter,
    signed: Vec<SignedBytes>,
    /// On how many disks the write should be.
    wanted: usize,
    /// On how many disks the write is, as far as this node knows.
    holders: usize,
    asked: BTreeSet<NodeId>,
    /// The number of members that have not replied yet.
    outstanding: usize,
    /// Whether a member has refused the write.
    is_refused: bool,
    deadline: Duration,
}

impl Unconfirmed {
    /// Whether to wait until the deadline although all members have replied. If one refuses an admission, this node may
    /// have been demoted or removed, and will hear of that soon.
    fn is_doubtful_admission(&self) -> bool {
        self.is_refused && matches!(self.waiter, Waiter::Join { .. })
    }
}

/// The request that is answered when the write is acknowledged.
#[derive(Debug)]
enum Waiter {
    Order {
        ticket: Ticket,
        id: String,
        warnings: Vec<String>,
    },
    Join {
        ticket: Ticket,
    },
}

/// All writes that wait for confirmations.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    writes: BTreeMap<Ticket, Unconfirmed>,
}

impl Waiting {
    /// Handles own writes that are now on this node's disk: asks other nodes to store them, if required.
    pub(crate) fn own_writes_held(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
        own: OwnWrites,
    ) {
        let (waiter, concern) = match own.origin {
            Origin::Order {
                ticket,
                concern,
                id,
                warnings,
            } => (
                Waiter::Order {
                    ticket,
                    id,
                    warnings,
                },
                concern,
            ),
            Origin::Join { ticket } => (Waiter::Join { ticket }, WriteConcern::One),
            Origin::Machine { .. } | Origin::Handover => return,
        };
        let write = Unconfirmed {
            waiter,
            signed: own.writes.iter().map(|signed| signed.to_bytes()).collect(),
            wanted: holders_wanted(&known.desired, concern),
            holders: 1,
            asked: [known.me()].into(),
            outstanding: 0,
            is_refused: false,
            deadline: known
                .clock
                .now
                .monotonic
                .saturating_add(known.config.timing.write_timeout),
        };
        let ticket = out.new_ticket();
        self.writes.insert(ticket, write);
        self.pursue(known, out, calls, ticket);
    }

    /// Asks as many living members as are still needed. Acknowledges the write if it is on enough disks, if no more
    /// members can be asked, or after the deadline.
    fn pursue(&mut self, known: &Knowledge, out: &mut Outbox, calls: &mut Calls, ticket: Ticket) {
        let Some(mut write) = self.writes.remove(&ticket) else {
            return;
        };
        let mut candidates: Vec<NodeId> = known
            .nodes
            .living_members()
            .filter(|node| !write.asked.contains(node))
            .collect();
        candidates.sort_by_cached_key(|node| {
            (
                !known.nodes.is_near(node),
                !known.nodes.uplinks.links.contains_key(node),
            )
        });
        let needed = write
            .wanted
            .saturating_sub(write.holders + write.outstanding);
        let needed = needed.min(calls.left());
        for node in candidates.into_iter().take(needed) {
            write.asked.insert(node);
            write.outstanding += 1;
            let question = Query::Hold {
                writes: write.signed.clone(),
            };
            calls.ask(known, out, node, Purpose::Hold { write: ticket }, &question);
        }
        let is_over = write.outstanding == 0 && !write.is_doubtful_admission();
        if write.holders >= write.wanted || is_over || known.clock.now.monotonic >= write.deadline {
            out.acknowledge(&known.desired, &known.nodes, write);
        } else {
            self.writes.insert(ticket, write);
        }
    }

    /// Handles a member's reply. `None`: there was no reply.
    pub(crate) fn answered(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
        ticket: Ticket,
        answer: Option<&Answer>,
    ) {
        if let Some(write) = self.writes.get_mut(&ticket) {
            write.outstanding = write.outstanding.saturating_sub(1);
            write.holders += usize::from(matches!(answer, Some(Answer::Held)));
            write.is_refused |= matches!(answer, Some(Answer::NotHeld(_)));
            self.pursue(known, out, calls, ticket);
        }
    }

    /// Acknowledges writes that have waited for too long.
    pub(crate) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) {
        let now = known.clock.now.monotonic;
        let due: Vec<Ticket> = self
            .writes
            .iter()
            .filter(|(_, write)| write.deadline <= now)
            .map(|(ticket, _)| *ticket)
            .collect();
        for ticket in due {
            if let Some(write) = self.writes.remove(&ticket) {
                out.acknowledge(&known.desired, &known.nodes, write);
            }
        }
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.writes.values().map(|write| write.deadline).min()
    }
}

impl Outbox {
    fn acknowledge(&mut self, desired: &Desired, nodes: &Nodes, write: Unconfirmed) {
        match write.waiter {
            // No other member would accept the machine.
            Waiter::Join { ticket } if write.holders < write.wanted && desired.is_demoted() => {
                self.answer_join(ticket, Err(JoinDenied::NotAManager));
            }
            Waiter::Join { ticket } if write.holders < write.wanted && desired.was_removed => {
                self.answer_join(ticket, Err(JoinDenied::Busy));
            }
            Waiter::Join { ticket } => self.welcome(desired, nodes, ticket),
            Waiter::Order {
                ticket,
                id,
                mut warnings,
            } => {
                if write.holders < write.wanted {
                    let (holders, wanted) = (write.holders, write.wanted);
                    tracing::debug!(holders, wanted, "a write is on fewer disks than requested");
                    warnings.push(format!(
                        "this change should be on the disks of {wanted} nodes, but so far it is only on \
                         {holders}; the others get it when they answer again"
                    ));
                }
                let holders = u32::try_from(write.holders).unwrap_or(u32::MAX);
                self.answer_order(
                    ticket,
                    Ok(Receipt {
                        id,
                        holders,
                        warnings,
                    }),
                );
            }
        }
    }
}

fn holders_wanted(desired: &Desired, concern: WriteConcern) -> usize {
    let roster = desired.catalog.roster().len().max(1);
    match concern {
        WriteConcern::Local => 1,
        WriteConcern::One => roster.min(2),
        WriteConcern::Majority => roster / 2 + 1,
        WriteConcern::All => roster,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::{
        Effect,
        samples::{at, knowledge, meet},
    };

    /// The receipt of the order, if it was acknowledged.
    fn receipt(out: &mut Outbox) -> Option<Receipt> {
        let effects = out.effects.drain(..);
        let mut results = effects.filter_map(|effect| match effect {
            Effect::Ordered { result, .. } => result.ok(),
            _ => None,
        });
        results.next()
    }

    #[test]
    fn a_write_is_acknowledged_when_it_is_on_enough_disks_or_after_a_time_with_a_warning() {
        let (mut known, mut out) = knowledge(1, &[1, 2, 3], at(0, 0));
        meet(&mut known, 2);
        meet(&mut known, 3);
        for answers in [true, false] {
            let (mut waiting, mut calls) = (Waiting::default(), Calls::default());
            let own = OwnWrites {
                writes: Vec::new(),
                origin: Origin::Order {
                    ticket: Ticket(1),
                    concern: WriteConcern::Majority,
                    id: String::new(),
                    warnings: Vec::new(),
                },
            };
            waiting.own_writes_held(&known, &mut out, &mut calls, own);
            assert_eq!(receipt(&mut out), None);
            let Purpose::Hold { write } = calls.under_way.values().next().unwrap().purpose else {
                panic!("one node was asked to store the write");
            };
            waiting.answered(
                &known,
                &mut out,
                &mut calls,
                write,
                answers.then_some(&Answer::Held),
            );
            if !answers {
                assert_eq!(receipt(&mut out), None, "the third node was asked");
                known.clock.now = at(5, 0);
                waiting.poll(&known, &mut out);
            }
            let receipt = receipt(&mut out).unwrap();
            assert_eq!(receipt.holders, if answers { 2 } else { 1 });
            let words = "on the disks of 2 nodes, but so far it is only on 1;";
            let warns = receipt.warnings.iter().any(|one| one.contains(words));
            assert_eq!(warns, !answers);
        }
    }
}
