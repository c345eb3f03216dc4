//! This node's dealings with the voters about one image: it reads the record, gets a term, and stores the primary's proposals.

use std::time::Duration;

use rand::RngExt;

use crate::{
    mirror::{Claim, Exchange, ImageStatus, Record, Register, Term},
    peer::{Knowledge, Outbox},
};

/// How often a replica that gets no writes reads the record.
const READ_EVERY: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Claiming {
    /// All that the voters have answered.
    pub(super) latest: Register,
    /// When most voters last answered (monotonic).
    pub(super) read_at: Option<Duration>,
    /// What the open exchange has sent.
    sent: Option<Register>,
    /// A term that most voters have just promised to this node.
    promised: Option<Term>,
    pub(super) claim: Option<Claim>,
    /// The last stored proposal of this node's present term, or the default.
    pub(super) stored: Record,
}

impl Claiming {
    /// Takes the voters' answer, and drops what it or the replica's state has made void.
    pub(super) fn update(&mut self, known: &mut Knowledge, image: &str, status: &ImageStatus) {
        self.promised = None;
        if let Some(result) = known.leased.exchanges.get(image).and_then(Exchange::result) {
            let answer = result.get(image).cloned().unwrap_or_default();
            known.leased.exchanges.remove(image);
            self.latest.merge(&answer);
            self.read_at = Some(known.clock.now.monotonic);
            match self
                .sent
                .take()
                .filter(|sent| sent.promised == answer.promised)
            {
                Some(sent) if sent.record.exists() => self.stored = sent.record,
                Some(sent) if sent.promised > status.header.stamp.term => {
                    self.promised = Some(sent.promised)
                }
                _ => {}
            }
        }
        self.claim
            .take_if(|claim| claim.header != status.header.stamp);
        if status
            .proposal
            .as_ref()
            .is_none_or(|proposal| proposal.stamp.term != self.stored.stamp.term)
        {
            self.stored = Record::default();
        }
    }

    fn send(&mut self, known: &mut Knowledge, out: &mut Outbox, image: &str, register: Register) {
        if self.sent.is_none() {
            let exchange = Exchange::new(
                out.rng.random(),
                [(image.to_owned(), register.clone())].into(),
            );
            known.leased.exchanges.insert(image.to_owned(), exchange);
            self.sent = Some(register);
        }
    }

    /// Reads the record, unless that has just happened. Voters with an earlier one than `reminder` store that.
    pub(super) fn read(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        image: &str,
        reminder: Option<Record>,
    ) {
        if !self.has_just_read(known) {
            self.send(
                known,
                out,
                image,
                Register::storing(reminder.unwrap_or_default()),
            );
        }
    }

    fn has_just_read(&self, known: &Knowledge) -> bool {
        self.read_at
            .is_some_and(|at| known.clock.now.monotonic < at + READ_EVERY)
    }

    pub(super) fn store(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        image: &str,
        proposal: &Record,
    ) {
        if proposal.stamp > self.stored.stamp {
            self.send(known, out, image, Register::storing(proposal.clone()));
        }
    }

    /// Whether the voters store no more proposals of this term.
    pub(super) fn is_over(&self, known: &Knowledge, term: Term) -> bool {
        self.latest.promised > term
            || known
                .leased
                .voters
                .as_ref()
                .is_some_and(|voters| term.is_before(voters))
    }

    /// Takes the next step to a claim. That ends the term of another primary. If the replica is not current, the claim is
    /// for an empty image.
    pub(super) fn advance(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        image: &str,
        header: &Record,
    ) {
        let (me, latest) = (known.me(), &self.latest.record);
        if let Some(term) = self.promised.take() {
            self.claim = Claim::continuing(me, term, header, latest)
                .or_else(|| Some(Claim::starting_empty(me, term, header, latest)));
        } else if let Some(voters) = &known.leased.voters
            && self.claim.is_none()
            && self.has_just_read(known)
        {
            let term = self
                .latest
                .promised
                .max(header.stamp.term)
                .next(voters, out.rng.random());
            self.send(known, out, image, Register::promising(term));
        }
    }
}
