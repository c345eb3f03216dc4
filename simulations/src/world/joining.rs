//! Machines that join the cluster: the request to a member, the answer, and the proof of an earlier admission.

use std::time::Duration;

use shoal_membership::{Addresses, NodeId, PublicKey};
use shoal_scheduler::{
    order::{Command, WriteConcern},
    payload::TokenRecord,
    peer::{Input, JoinDenied, MembershipCheck, Ticket, Welcome},
    registry::JoinTerms,
};

use super::{Outcome, World};
use crate::event::EventKind;

pub(super) const TOKEN: &str = "simulated";
/// The size of a request to join.
const REQUEST_BYTES: usize = 300;

impl World {
    /// Orders a member to make a join token, and waits until the order has ended. Any number of machines can use the
    /// token. `ttl` is the lifetime of the token in seconds, or `None` if it does not expire.
    pub fn make_token(&mut self, index: usize, id: &str, ttl: Option<u64>) {
        let ticket = self.order_token(index, id, ttl);
        self.outcome(index, ticket);
    }

    fn order_token(&mut self, index: usize, id: &str, ttl: Option<u64>) -> Ticket {
        self.next_order += 1;
        let ticket = Ticket(1 << 41 | self.next_order);
        let token = Input::Token {
            is_standing: false,
            ticket,
            id: id.into(),
            key: PublicKey::from_bytes([1; 32]),
            ttl,
            uses: None,
            concern: WriteConcern::Local,
        };
        self.input(index, token);
        ticket
    }

    /// Returns the id of a join token that this member knows. Usually this is the common token. If the member does not
    /// know a valid common token, it makes its own token. For example, the common token's author may have been removed.
    fn find_or_make_token(&mut self, member: usize) -> String {
        let own = format!("{TOKEN}-{member}");
        let peer = self.machines[member].peer.as_ref();
        let knows = |id: &str| peer.is_some_and(|peer| peer.token_key(id).is_some());
        if knows(TOKEN) {
            return TOKEN.into();
        }
        if !knows(&own) {
            self.order_token(member, &own, None);
        }
        own
    }

    fn make_worker_token(&mut self, member: usize, zone: String) -> String {
        let id = format!("{TOKEN}-{member}-{zone}");
        if self.machines[member]
            .peer
            .as_ref()
            .is_some_and(|peer| peer.token_key(&id).is_none())
        {
            let record = TokenRecord {
                is_standing: false,
                is_expired: false,
                key: PublicKey::from_bytes([1; 32]),
                created_at: 0,
                ttl: None,
                uses: None,
            };
            self.command(
                member,
                Command::AddToken {
                    id: id.clone(),
                    record,
                    terms: JoinTerms::new(Some(zone), true),
                },
                WriteConcern::Local,
            );
        }
        id
    }

    /// Asks the member `by_way_of` to admit a machine that is off. The machine starts when it is admitted. For the
    /// result, call [`Self::outcome`] with the member and the returned ticket. Returns `None` if the machine is on, or
    /// if the member is off, behind a NAT or out of reach.
    pub fn ask_to_join(&mut self, index: usize, by_way_of: usize) -> Option<Ticket> {
        if self.has_rival() {
            self.start_rival(index, false);
            return None;
        }
        self.ask_with(index, by_way_of, None)
    }

    /// Asks a member to admit a machine with this token. If `token` is `None`, uses a token that the member knows.
    fn ask_with(&mut self, index: usize, by_way_of: usize, token: Option<&str>) -> Option<Ticket> {
        let asked = &self.machines[by_way_of];
        if self.machines[index].peer.is_some() || asked.peer.is_none() || asked.is_behind_nat {
            return None;
        }
        let delay = self
            .links
            .stream(index, by_way_of, REQUEST_BYTES, self.now)?;
        let token = match token {
            Some(token) => token.to_owned(),
            None if self.machines[index].joins_as_worker => {
                self.make_worker_token(by_way_of, self.machines[index].zone().to_owned())
            }
            None => self.find_or_make_token(by_way_of),
        };
        self.next_order += 1;
        let ticket = Ticket(1 << 42 | self.next_order);
        self.joining.insert((by_way_of, ticket), index);
        let request = Input::Join {
            ticket,
            key: self.machines[index].secret.public(),
            token,
            proof: None,
        };
        self.schedule(delay, by_way_of, EventKind::Arrive(request));
        Some(ticket)
    }

    /// Lets a machine join through a member, and waits until the machine's agent runs. Returns `None` on success, and
    /// otherwise the reason. If the member can't be asked or does not answer, the reason is [`JoinDenied::Busy`].
    pub fn join(&mut self, index: usize, by_way_of: usize) -> Option<JoinDenied> {
        let asked = self.ask_to_join(index, by_way_of);
        self.wait_for_join(index, by_way_of, asked)
    }

    /// Like [`Self::join`], but with this token.
    pub fn join_with(&mut self, index: usize, by_way_of: usize, token: &str) -> Option<JoinDenied> {
        let asked = self.ask_with(index, by_way_of, Some(token));
        self.wait_for_join(index, by_way_of, asked)
    }

    fn wait_for_join(
        &mut self,
        index: usize,
        by_way_of: usize,
        asked: Option<Ticket>,
    ) -> Option<JoinDenied> {
        let Some(ticket) = asked else {
            return Some(JoinDenied::Busy);
        };
        match self.outcome(by_way_of, ticket) {
            Some(Outcome::Joined(Ok(_))) => {
                let is_on = |world: &Self| world.machines[index].peer.is_some();
                let limit = Duration::from_secs(30);
                (!self.run_until(limit, is_on)).then_some(JoinDenied::Busy)
            }
            Some(Outcome::Joined(Err(denied))) => Some(denied),
            _ => Some(JoinDenied::Busy),
        }
    }

    /// Sends the proof of a machine's admission to a member that refuses the machine.
    pub(super) fn vouch(&mut self, index: usize, to: NodeId, bytes: Vec<u8>) {
        let Some(to) = self.indexes.get(&to).copied() else {
            return;
        };
        self.traffic.message(bytes.len());
        if let Some(delay) = self.links.stream(index, to, bytes.len(), self.now) {
            self.next_order += 1;
            let ticket = Ticket(1 << 43 | self.next_order);
            self.vouching.insert((to, ticket), index);
            let key = self.machines[index].secret.public();
            let shown = Input::Vouched { ticket, key, bytes };
            self.schedule(delay, to, EventKind::Arrive(shown));
        }
    }

    /// A member has checked the proof of admission of a machine that it refused. If the machine was removed, it gets
    /// the proof of its removal.
    pub(super) fn judged(&mut self, member: usize, ticket: Ticket, verdict: MembershipCheck) {
        let refused = self.vouching.remove(&(member, ticket));
        let (Some(refused), MembershipCheck::Removed(bytes)) = (refused, verdict) else {
            return;
        };
        self.traffic.message(bytes.len());
        if let Some(delay) = self.links.stream(member, refused, bytes.len(), self.now) {
            let by = self.machines[member].id();
            self.schedule(
                delay,
                refused,
                EventKind::Arrive(Input::ShownRemoval { by, bytes }),
            );
        }
    }

    /// A member has decided whether to admit a machine.
    pub(super) fn decided(
        &mut self,
        member: usize,
        ticket: Ticket,
        result: Result<Welcome, JoinDenied>,
    ) {
        if let Some(newcomer) = self.joining.remove(&(member, ticket))
            && let Ok(mut welcome) = result.clone()
        {
            let host = self.machines[member].id();
            let address = self.machines[member].address(member);
            welcome.members.push((host, Addresses::from(address)));
            let bytes = shoal_membership::codec::encode(&welcome).len();
            self.traffic.message(bytes);
            if let Some(delay) = self.links.stream(member, newcomer, bytes, self.now) {
                self.schedule(delay, newcomer, EventKind::Welcome(Box::new(welcome)));
            }
        }
        self.outcomes
            .insert((member, ticket), Outcome::Joined(result));
    }

    pub(super) fn admitted(&mut self, index: usize, welcome: Welcome) {
        let machine = &mut self.machines[index];
        machine.disk.welcome(welcome.writes, welcome.members);
        machine.is_member = true;
        self.boot(index);
    }
}
