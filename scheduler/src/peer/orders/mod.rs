//! Turns requests into writes: orders of users, admissions, and this node's own findings.
//!
//! The requests are processed one after another. Each is checked against the registry as it is at that time, and
//! becomes a [`Draft`] or an error. When the writes are on enough disks, or after a timeout, `concern.rs` answers the
//! user.
//!
//! An order never starts or stops a task itself, and its writes count only when they are on this node's disk.

pub(super) mod app;
mod cluster;
pub(super) mod concern;
mod conflicts;
mod draft;
pub(super) mod dry_run;
mod features;
pub(super) mod file;
mod fixed_addresses;
mod network;
mod node;
mod node_warnings;
mod people;
pub(super) mod placed;
mod publishing;
mod removal;
mod role;
mod schedule;
mod service;
mod shared_volumes;
mod signing;
mod site;
mod token;
pub(super) mod visit;
pub(super) mod volume;
mod voters;
mod zone;

use draft::Draft;
use volume::{copies, moving};

use super::{knowledge::desired::zones, replication::restored};
use crate::{
    access::GrantId,
    marks::mark,
    order::{Command, Drafted, Order, OrderError, WriteConcern},
    peer::{
        JoinDenied, Knowledge, Outbox, Ticket,
        members::tokens::Tokens,
        outbox::write_requests::{Origin, OwnWrites, TokenRequest, WriteRequest},
    },
    registry::{JoinTerms, Key, WRITE_BYTES_MAX},
};

/// The maximum size of a write without its payload, in bytes: key, clock and signature.
const OVERHEAD_BYTES: usize = 64 * 1024;
const PAYLOAD_BYTES_MAX: usize = WRITE_BYTES_MAX - OVERHEAD_BYTES;

impl Outbox {
    /// Processes requests until one of them writes something.
    pub(crate) fn poll_orders(&mut self, known: &mut Knowledge, tokens: &mut Tokens) {
        while self.disk.takes_own() {
            let disk_refuses = self.disk.is_held_back(known.clock.now.monotonic);
            let Some(request) = self.next_request(disk_refuses) else {
                return;
            };
            self.process(known, tokens, request);
        }
    }

    fn process(&mut self, known: &mut Knowledge, tokens: &mut Tokens, request: WriteRequest) {
        let is_demoted = known.desired.is_demoted();
        match request {
            WriteRequest::Order { ticket, .. }
            | WriteRequest::Token(TokenRequest { ticket, .. })
                if is_demoted =>
            {
                let why = known.nodes.no_manager(&known.desired);
                self.answer_order(ticket, Err(why));
            }
            WriteRequest::Join { ticket, .. } if is_demoted => {
                self.answer_join(ticket, Err(JoinDenied::NotAManager));
            }
            // This node was demoted or evicted since it queued this finding, so the other nodes would ignore it.
            WriteRequest::Machine { key, payload }
                if !known.desired.may_find(&key, payload.as_deref()) => {}
            WriteRequest::Machine { key, payload }
                if volume::ownership::undoes_restore(&known.desired, &key, payload.as_deref()) =>
            {
                mark!("home-from-before-restore");
            }
            WriteRequest::Order {
                ticket,
                order,
                concern,
            } => {
                let drafted = self.prepare_order(known, order);
                self.write_draft(known, ticket, concern, drafted);
            }
            WriteRequest::Token(token) => {
                let drafted = self.prepare_order(known, token::order_of(&token).into());
                self.write_draft(known, token.ticket, token.concern, drafted);
            }
            WriteRequest::Join {
                ticket,
                key,
                token,
                proof,
                availability,
            } => match tokens.draft_admission(
                &known.desired,
                &known.clock,
                key,
                (&token, proof),
                availability,
            ) {
                Ok(Some(draft)) => self.write(known, draft.writes, Origin::Join { ticket }),
                Ok(None) => self.welcome(&known.desired, &known.nodes, ticket),
                Err(denied) => self.answer_join(ticket, Err(denied)),
            },
            WriteRequest::Machine { key, payload } => {
                let writes = vec![(key.clone(), payload.clone())];
                self.write(known, writes, Origin::Machine { key, payload });
            }
            WriteRequest::Handover { homes, to } => {
                let writes = moving::handover(&known.desired, &homes, to);
                self.write_homes(known, writes);
            }
            WriteRequest::Step(_) | WriteRequest::Protect(_) | WriteRequest::Return(_)
                if is_demoted => {}
            WriteRequest::Step(report) => {
                let writes = app::progress::writes_of(known, self, *report);
                self.write_homes(known, writes);
            }
            WriteRequest::Protect(order) => {
                match draft_order(known, self, None, Command::App(order)) {
                    Ok(draft) => self.write_homes(known, draft.writes),
                    Err(error) => {
                        tracing::warn!(%error, "can't turn on the automatic restores of an app")
                    }
                }
            }
            WriteRequest::Return(slot) => {
                match moving::draft_move(known, self, slot, Some(known.me()), 0) {
                    Ok(draft) => self.write_homes(known, draft.writes),
                    Err(error) => tracing::warn!(%error, "data can't return to its folders"),
                }
            }
            WriteRequest::Takeover(takeover) => {
                let writes = copies::takeover(&known.desired, &takeover);
                self.write_homes(known, writes);
            }
        }
    }

    fn write_homes(&mut self, known: &mut Knowledge, writes: Vec<(Key, Option<Vec<u8>>)>) {
        writes.iter().for_each(|(key, _)| self.drop_finding(key));
        if !writes.is_empty() {
            self.write(known, writes, Origin::Handover);
        }
    }

    /// Makes the writes of an order, unless it is refused or needs its person's signature first.
    fn prepare_order(
        &mut self,
        known: &mut Knowledge,
        command: Command,
    ) -> Result<Drafted, OrderError> {
        let (by, order) = match command {
            Command::Order(Order::Signed(drafted, signature)) => {
                return signing::signed(&known.desired, *drafted, &signature);
            }
            Command::Order(order) => person_and_order(order.into()),
            command => person_and_order(command),
        };
        let is_direct = matches!(order, Command::Order(_));
        let mut draft = draft_order(known, self, by, order)?;
        if is_direct {
            app::direct::complete(known, self, &mut draft)?;
        }
        restored::choose_generation(&mut known.desired, &mut known.leased, self);
        let drafted = signing::drafted(&mut known.desired, by, draft, known.clock.now.wall)?;
        match signing::needs_signature(&known.desired, &drafted) {
            true => Err(OrderError::NeedsSignature(Box::new(drafted))),
            false => Ok(drafted),
        }
    }

    /// Writes the draft of an order, or reports why the order is refused.
    fn write_draft(
        &mut self,
        known: &mut Knowledge,
        ticket: Ticket,
        concern: WriteConcern,
        draft: Result<Drafted, OrderError>,
    ) {
        match draft {
            Ok(Drafted {
                writes,
                id,
                warnings,
            }) => {
                let writes = match app::deferring::sign(&mut known.desired, writes) {
                    Ok(writes) => writes,
                    Err(error) => return self.answer_order(ticket, Err(error)),
                };
                let origin = Origin::Order {
                    ticket,
                    concern,
                    id,
                    warnings,
                };
                self.disk.put_own(OwnWrites { writes, origin });
            }
            Err(error) => self.answer_order(ticket, Err(error)),
        }
    }

    fn write(
        &mut self,
        known: &mut Knowledge,
        writes: Vec<(Key, Option<Vec<u8>>)>,
        origin: Origin,
    ) {
        restored::choose_generation(&mut known.desired, &mut known.leased, self);
        let wall = known.clock.now.wall;
        let writes = writes
            .into_iter()
            .map(|write| {
                let (key, payload) = zones::translated(&known.desired, write);
                known.desired.registry.prepare(key, payload, wall)
            })
            .collect();
        self.disk.put_own(OwnWrites { writes, origin });
    }
}

/// Splits an order into the grant of its person, if it has one, and the order itself.
fn person_and_order(order: Command) -> (Option<GrantId>, Command) {
    match order {
        Command::By(grant, order) => (Some(grant), *order),
        order => (None, order),
    }
}

fn draft_order(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    order: impl Into<Command>,
) -> Result<Draft, OrderError> {
    let draft = match order.into() {
        Command::Order(order) => draft_in(None, known, out, by, order),
        Command::InZone(zone, order) => draft_in(Some(zone), known, out, by, order),
        Command::AddToken { id, record, terms } => {
            signing::check_order(
                &known.desired,
                by,
                &Order::AddToken(id.clone(), record.clone()),
            )?;
            token::draft_token(&known.desired, &known.clock, id, record, &terms)
        }
        Command::App(order) => app::draft(known, out, by, *order),
        Command::Cancel { app, force } => app::progress::draft_cancel(known, out, by, &app, force),
        Command::By(..) => Err(second_person()),
    };
    let draft = draft.map_err(|error| signing::hide_foreign_names(&known.desired, by, error))?;
    check_size(&draft)?;
    Ok(draft)
}

/// Drafts an order as the zone would whose data it concerns. `named`: the zone that the user has named.
fn draft_in(
    named: Option<String>,
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    order: Order,
) -> Result<Draft, OrderError> {
    signing::check_order(&known.desired, by, &order)?;
    let zone = visit::zone_of(&known.desired, &order, named);
    let visit = visit::Visit::begin(known, zone.as_deref())?;
    let draft = draft_of_kind(known, out, by, order).map(|draft| Draft {
        writes: draft
            .writes
            .into_iter()
            .map(|write| zones::translated(&known.desired, write))
            .collect(),
        ..draft
    });
    visit.end(known);
    draft
}

fn draft_of_kind(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    order: Order,
) -> Result<Draft, OrderError> {
    match order {
        Order::CreateService { spec_json } => service::draft_create(known, out, &spec_json),
        Order::UpdateService {
            service,
            version,
            spec_json,
        } => service::draft_update(known, service, version, spec_json.as_deref()),
        Order::KeepConflicts(update) => {
            let draft = draft_order(known, out, by, *update)?;
            Ok(conflicts::keep(&known.desired, draft))
        }
        Order::RemoveService { service } => service::draft_remove(&known.desired, service),
        Order::ReleaseVolume { .. }
        | Order::AdoptVolume { .. }
        | Order::MoveVolume { .. }
        | Order::ForgetVolume { .. }
        | Order::RecordRestore { .. }
        | Order::ForgetSnapshot { .. } => volume::draft(known, out, order),
        Order::CreateNetwork { spec } => {
            network::draft_network(&known.desired, &known.clock, out, spec)
        }
        Order::RemoveNetwork { network } => network::draft_network_removal(&known.desired, network),
        Order::CreateFile(new) => file::draft_file(&known.desired, &known.clock, *new),
        Order::UpdateFile {
            file,
            version,
            spec,
        } => file::draft_file_update(&known.desired, file, version, spec),
        Order::RemoveFile { file } => file::draft_file_removal(&known.desired, file),
        Order::UpdateNode {
            node,
            version,
            spec,
        } => {
            role::check_demotion(known, node, &spec)?;
            node::draft_node_update(&known.desired, &known.nodes, out, node, version, &spec)
        }
        Order::RemoveNode { node, force } => removal::draft_node_removal(known, node, force),
        Order::RemoveStolenNode { node } => removal::draft_stolen(known, node),
        Order::SettleHeldBack {
            writes,
            is_accepted,
        } => Ok(removal::draft_settlement(
            &mut known.desired,
            &mut known.revisions,
            out,
            &writes,
            is_accepted,
        )),
        Order::RotateTokens => Ok(token::draft_rotation(&known.desired)),
        Order::UpdateCluster { version, spec } => {
            cluster::draft_cluster(&known.desired, version, &spec)
        }
        Order::StartVoters { force } => voters::draft_new_voters(known, force),
        Order::UpdateVoters { length } => voters::draft_lease_length(known, length),
        Order::RemoveToken { id } => token::draft_token_removal(&known.desired, &id),
        Order::CreateToken { .. } => Err(OrderError::Unsupported(
            "only the agent can create a token's key".into(),
        )),
        Order::AddToken(id, record) => token::draft_token(
            &known.desired,
            &known.clock,
            id,
            record,
            &JoinTerms::default(),
        ),
        Order::AddPerson(grant) => people::draft_grant(known, by, *grant),
        Order::RemovePerson(name) => people::draft_removal(known, by, &name),
        Order::SetQuota(name, quota) => people::draft_quota(&known.desired, &name, quota),
        Order::SetLock(true) => people::draft_lock(known, by),
        Order::SetLock(false) => people::draft_unlock(known, by),
        Order::By(..) | Order::Signed(..) => Err(second_person()),
    }
}

fn second_person() -> OrderError {
    OrderError::Unsupported("an order has only one person".into())
}

/// Refuses a draft if one of its payloads is too large for an entry of the registry.
fn check_size(draft: &Draft) -> Result<(), OrderError> {
    let limit = PAYLOAD_BYTES_MAX;
    let sizes = draft
        .writes
        .iter()
        .filter_map(|(_, payload)| payload.as_ref())
        .map(Vec::len);
    match sizes.max() {
        Some(size) if size > limit => Err(OrderError::TooLarge { size, limit }),
        _ => Ok(()),
    }
}
