//! The steps of one move, as `moves.rs` describes them.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;

use super::{copying::Copying, wishes::Wish};
use crate::{
    observed::{MoveReport, MoveStage},
    peer::{
        Effect, Knowledge, Outbox, Ticket, VolumeCopy,
        orders::volume::{group::Group, moving, survey},
    },
    reconcile::{LocalTask, SlotKey},
    volume::{CopyFailure, CopyNews},
};

/// The last copy times out after the time that the move has taken before it, plus this margin. After a timeout, the
/// tasks start here again.
const FINISHING_MARGIN: Duration = Duration::from_secs(120);
/// The time after which the handover is requested again, because the disk may have failed.
const WRITE_AGAIN_AFTER: Duration = Duration::from_secs(5);
const MIRROR_PACE: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Copying(Ticket),
    Stopping,
    Finishing(Ticket),
    /// There is no way back: even a write that has failed may be on the disk.
    HandingOver,
}

/// The move that is under way.
#[derive(Debug)]
pub(super) struct Move {
    pub(super) wish: Wish,
    pub(super) to: NodeId,
    step: Step,
    /// When it began (monotonic).
    began_at: Duration,
    /// When the last copy is given up, or when the handover is requested again (monotonic).
    deadline: Option<Duration>,
    /// How the driver's copy has ended. `None`: it is under way.
    outcome: Option<Result<(), CopyFailure>>,
    bytes_done: u64,
    bytes: u64,
    is_mirrored: bool,
}

/// The names of the services whose live tasks write to the volumes of a group, each with the task's slot.
pub(super) type Writers<'a> = &'a dyn Fn(&Knowledge, &Group) -> Vec<(SlotKey, String)>;

impl Move {
    /// Begins to copy, if nothing is in the way.
    pub(super) fn begin(
        known: &Knowledge,
        out: &mut Outbox,
        wish: &Wish,
        to: NodeId,
        writers: Writers<'_>,
    ) -> Result<Self, CopyFailure> {
        check(known, out, &wish.group, to, writers)?;
        let volumes: Vec<&String> = wish.group.volumes.keys().collect();
        tracing::info!(?volumes, to = %known.desired.name_for_people(&to), "moving volumes to another node");
        let is_mirrored = wish.group.replica_on(known, &known.me()).is_some();
        Ok(Self {
            is_mirrored,
            step: Step::Copying(if is_mirrored {
                out.new_ticket()
            } else {
                request_copy(out, wish, to, false)
            }),
            wish: wish.clone(),
            to,
            began_at: known.clock.now.monotonic,
            deadline: None,
            outcome: None,
            bytes_done: 0,
            bytes: 0,
        })
    }

    /// Stores news about the copy that is under way.
    pub(super) fn hear(&mut self, ticket: Ticket, news: CopyNews) {
        match news {
            _ if self.ticket() != Some(ticket) => {}
            CopyNews::Progress { bytes_done, bytes } => {
                (self.bytes_done, self.bytes) = (bytes_done, bytes)
            }
            CopyNews::Done => self.outcome = Some(Ok(())),
            CopyNews::Failed(failure) => self.outcome = Some(Err(failure)),
        }
    }

    /// No driver tells of the progress of a mirror.
    pub(super) fn look_again_at(&self, now: Duration) -> Option<Duration> {
        self.is_mirrored
            .then(|| now + MIRROR_PACE)
            .or(self.deadline)
    }

    /// Whether no task may write to the volumes.
    pub(super) fn is_frozen(&self) -> bool {
        !matches!(self.step, Step::Copying(_))
    }

    /// Whether the tasks have stopped, and the last transfer has not begun.
    pub(super) fn has_stopped(&self, known: &Knowledge) -> bool {
        let is_of_another = |task: &LocalTask| !self.wish.group.slots.contains(&task.slot_key());
        self.step == Step::Stopping && known.tasks.own.live().all(is_of_another)
    }

    fn ticket(&self) -> Option<Ticket> {
        match self.step {
            Step::Copying(ticket) | Step::Finishing(ticket) => Some(ticket),
            Step::Stopping | Step::HandingOver => None,
        }
    }

    /// Takes the next steps. Returns whether the move goes on.
    pub(super) fn advance(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        wishes: &[Wish],
        writers: Writers<'_>,
        copying: &Copying,
    ) -> Result<bool, CopyFailure> {
        if self.step == Step::HandingOver {
            return Ok(self.hand_over(known, out));
        }
        let may_go_on = self.may_go_on(known, wishes);
        if may_go_on != Ok(true) {
            out.effects.extend(self.ticket().map(Effect::CancelCopy));
            return may_go_on;
        }
        if self.is_mirrored {
            self.outcome = self.outcome_of_mirror(known);
        }
        let group = &self.wish.group;
        match (self.step, self.outcome.take().transpose()?) {
            (Step::Copying(_), Some(())) => {
                // The copy may have taken hours.
                check(known, out, group, self.to, writers)?;
                self.step = Step::Stopping;
            }
            (Step::Finishing(_), Some(())) => {
                // Mark the volumes as outdated before the handover, because the agent may end at any moment. If a task
                // starts here after all, its start removes the marks.
                if !self.is_mirrored {
                    out.effects
                        .push_back(Effect::Outdated(group.volumes.values().cloned().collect()));
                }
                (self.step, self.deadline) = (Step::HandingOver, None);
                return Ok(self.hand_over(known, out));
            }
            _ => {}
        }
        if self.has_stopped(known) && (self.is_mirrored || copying.lets_move(known, group)) {
            let now = known.clock.now.monotonic;
            self.deadline = Some(now + now.saturating_sub(self.began_at) + FINISHING_MARGIN);
            self.step = Step::Finishing(if self.is_mirrored {
                out.new_ticket()
            } else {
                request_copy(out, &self.wish, self.to, true)
            });
        }
        Ok(true)
    }

    /// What stands for the end of a copy if the volumes are mirrored.
    fn outcome_of_mirror(&self, known: &Knowledge) -> Option<Result<(), CopyFailure>> {
        let (group, desired) = (&self.wish.group, &known.desired);
        let (own, to) = (
            group.replica_on(known, &known.me())?,
            desired.name_for_people(&self.to),
        );
        let is_current = own.current.contains(&self.to) && group.is_current_on(known, &self.to);
        let refusal =
            match desired.registry.trust().is_demoted(&self.to) || desired.is_distant(&self.to) {
                true => Some("it is no manager in the same zone"),
                false => own
                    .refusals
                    .iter()
                    .find(|(node, _)| *node == self.to)
                    .map(|(_, why)| why.as_str()),
            };
        match (self.step, refusal) {
            (_, Some(why)) => Some(Err(CopyFailure::lasting(format!(
                "{to} takes no replica: {why}"
            )))),
            // Only a primary has seen the other replica. That may be on an old image of its disk.
            (Step::Copying(_), _) => (is_current && own.is_primary).then_some(Ok(())),
            _ if !is_current => Some(Err(CopyFailure::interruption(format!(
                "the replica on {to} has fallen behind"
            )))),
            _ => (!own.is_primary).then_some(Ok(())),
        }
    }

    /// Whether the move is still wanted. An error says why it can't go on, although it is.
    fn may_go_on(&self, known: &Knowledge, wishes: &[Wish]) -> Result<bool, CopyFailure> {
        let is_own = |wish: &Wish| (&wish.group, wish.order) == (&self.wish.group, self.wish.order);
        if !wishes.iter().any(is_own) {
            return Ok(false);
        }
        if self
            .deadline
            .is_some_and(|at| at <= known.clock.now.monotonic)
        {
            let reason = "copying the last changes has taken too long".to_owned();
            return Err(CopyFailure::interruption(reason));
        }
        if self.is_mirrored != self.wish.group.replica_on(known, &known.me()).is_some() {
            return Err(CopyFailure::interruption(
                "its mirror was turned on or off".to_owned(),
            ));
        }
        check_node(known, &self.wish.group, self.to).map(|()| true)
    }

    /// Requests the write that records the other node as the home. Returns false once the home is recorded and the plan
    /// reflects it.
    fn hand_over(&mut self, known: &Knowledge, out: &mut Outbox) -> bool {
        let (desired, group, now) = (&known.desired, &self.wish.group, known.clock.now.monotonic);
        let is_here = group
            .homes
            .iter()
            .any(|slot| moving::own_home(desired, slot).is_some());
        // Other nodes refuse the writes of a demoted node.
        if is_here
            && !desired.may_keep_data(&desired.me(), self.wish.slot.0)
            && out.disk.takes_own()
        {
            return false;
        }
        if self.deadline.is_none_or(|at| at <= now) {
            self.deadline = Some(now.saturating_add(WRITE_AGAIN_AFTER));
            out.request_handover(desired, group.homes.iter().copied().collect(), self.to);
        }
        let (placing, me) = (&known.placing, known.me());
        let is_planned_here = |slot| {
            let is_in_old_plan =
                placing.in_flight.is_some() && placing.slots.get(slot) == Some(&Some(me));
            is_in_old_plan
                || placing
                    .input
                    .homes
                    .get(slot)
                    .is_some_and(|home| home.node == me)
        };
        if is_here || group.slots.iter().any(is_planned_here) {
            return true;
        }
        let volumes: Vec<&String> = group.volumes.keys().collect();
        tracing::info!(?volumes, to = %desired.name_for_people(&self.to), "volumes have moved to another node; outdated copies stay on this node");
        false
    }

    pub(super) fn report(&self, slot: SlotKey) -> MoveReport {
        MoveReport {
            stage: match self.step {
                Step::Copying(_) => MoveStage::Copying,
                Step::Stopping => MoveStage::Stopping,
                Step::Finishing(_) | Step::HandingOver => MoveStage::Finishing,
            },
            bytes_done: self.bytes_done,
            bytes: self.bytes,
            ..MoveReport::waiting(slot, self.to, self.wish.order, "")
        }
    }
}

fn request_copy(out: &mut Outbox, wish: &Wish, to: NodeId, is_last: bool) -> Ticket {
    let ticket = out.new_ticket();
    let services: BTreeSet<_> = wish.group.slots.iter().map(|slot| slot.0).collect();
    out.effects.push_back(Effect::Copy(Box::new(VolumeCopy {
        ticket,
        to,
        volumes: wish.group.volumes.values().cloned().collect(),
        services: services.into_iter().collect(),
        // While the tasks are stopped, every second counts.
        rate_max: if is_last { 0 } else { wish.rate_max },
        is_last,
    })));
    ticket
}

/// Checks that a node is up, and may take a group.
fn check_node(known: &Knowledge, group: &Group, to: NodeId) -> Result<(), CopyFailure> {
    let node = known.placing.input.nodes.get(&to);
    let Some(node) = node.filter(|_| known.nodes.presence.is_alive(&to)) else {
        return Err(CopyFailure::interruption(format!(
            "{} is down",
            known.desired.name_for_people(&to)
        )));
    };
    group
        .obstacle_on(&known.desired, to, node)
        .map_or(Ok(()), |reason| Err(CopyFailure::lasting(reason)))
}

/// Whether the other side of a partition may restore a copy. After a move, the newest data would count as outdated here, and a worker
/// would not set it aside.
fn may_be_restored_elsewhere(known: &Knowledge, group: &Group) -> bool {
    let services = known.desired.catalog.services();
    let mut specs = (group.slots.iter()).filter_map(|slot| Some(&services.get(&slot.0)?.spec));
    specs.any(|spec| {
        let is_of_zone = spec.is_per_zone();
        spec.copies().is_some_and(|one| one.restore_after.is_some())
            && known.leased.voters_of(is_of_zone).is_some()
            && known.majority_since(is_of_zone).is_none()
    })
}

/// Checks all that is known to make a move fail after the tasks have stopped.
fn check(
    known: &Knowledge,
    out: &Outbox,
    group: &Group,
    to: NodeId,
    writers: Writers<'_>,
) -> Result<(), CopyFailure> {
    check_node(known, group, to)?;
    let me = known.desired.name_for_people(&known.me());
    if out.disk.is_held_back(known.clock.now.monotonic) {
        return Err(CopyFailure::lasting(format!(
            "{me} can't write to its disk, so it can't record the move: free a few megabytes there"
        )));
    }
    if known.desired.is_paused(&known.me()) {
        return Err(CopyFailure::lasting(format!(
            "{me} is paused, so it could not start the task again if the move failed. To change that: shoal node update \
             --availability active {me}"
        )));
    }
    if may_be_restored_elsewhere(known, group) {
        return Err(CopyFailure::interruption(
            "most machines are missing".to_owned(),
        ));
    }
    let mut others = writers(known, group).into_iter();
    if let Some((_, service)) = others.find(|(slot, _)| !group.slots.contains(slot)) {
        return Err(CopyFailure::lasting(format!(
            "a task of {service} on {me} writes to the same volume, and can't move along"
        )));
    }
    if let Some(lack) = group
        .slots
        .first()
        .and_then(|slot| survey::lack_on(known, slot, to))
    {
        return Err(CopyFailure::lasting(lack));
    }
    // After a boot, a node can run no task until its engine answers.
    let misfit = group.misfit_on(&known.desired, &known.placing, to);
    misfit.map_or(Ok(()), |reason| Err(CopyFailure::interruption(reason)))
}
