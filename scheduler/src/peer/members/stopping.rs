//! Stops this node: either with its tasks, which other nodes take over, or only its agent, while the tasks continue.

use std::{collections::BTreeMap, time::Duration};

use super::evicting::Evicting;
use crate::{
    observed::Phase,
    peer::{
        Effect, Knowledge, Outbox,
        knowledge::{Life, life::stopping::Stopping},
    },
};

/// The time for sending the last messages.
const LAST_WORDS: Duration = Duration::from_millis(300);
/// The least time that tasks have to stop after the leave limit, and the most. systemd ends any shutdown after 30 minutes.
const STOP_LIMIT: Duration = Duration::from_secs(60);
const GRACES_MAX: Duration = Duration::from_secs(20 * 60);
/// The time for the last copies after that.
const LAST_COPY_LIMIT: Duration = Duration::from_secs(300);

/// When this node stops, it stores silences that have grown by at least this much.
const SILENCE_WORTH_KEEPING: Duration = Duration::from_secs(600);

/// Starts to stop this node and its tasks.
pub(crate) fn stop_with_tasks(known: &mut Knowledge, out: &mut Outbox, evicting: &mut Evicting) {
    if known.life.stopping.is_some() {
        return;
    }
    let now = known.clock.now.monotonic;
    let others = known.nodes.living_members().next().is_some();
    let limit = if others {
        known.config.timing.leave_limit
    } else {
        Duration::ZERO
    };
    let leaves_at = now.saturating_add(limit);
    let gives_up_at = leaves_at.saturating_add(time_to_stop(known));
    begin_stopping(
        &mut known.life,
        out,
        evicting,
        Stopping {
            phase: Phase::Leaving,
            leaves_at: Some(leaves_at),
            ends_at: None,
            gives_up_at,
            has_ended: false,
        },
    );
}

/// The time for stopping the tasks, which may wait for each other, and for the last copies after that.
fn time_to_stop(known: &Knowledge) -> Duration {
    let services = known.desired.catalog.services();
    let specs = known
        .tasks
        .own
        .live()
        .filter_map(|task| services.get(&task.report.service))
        .map(|one| &one.spec);
    let (mut graces, mut copying) = (BTreeMap::<_, Duration>::new(), Duration::ZERO);
    for spec in specs {
        let (app, grace) = (
            graces.entry(spec.stack()).or_default(),
            spec.container().stop_grace(),
        );
        *app = if spec.stack().is_some() {
            app.saturating_add(grace)
        } else {
            grace.max(*app)
        };
        if spec.copies().is_some() && spec.mirror().is_none() {
            copying = LAST_COPY_LIMIT;
        }
    }
    graces
        .into_values()
        .max()
        .unwrap_or_default()
        .clamp(STOP_LIMIT, GRACES_MAX)
        + copying
}

/// Starts to stop only the agent.
pub(crate) fn stop_only_agent(known: &mut Knowledge, out: &mut Outbox, evicting: &mut Evicting) {
    if known.life.stopping.is_some() {
        return;
    }
    let ends_at = known.clock.now.monotonic.saturating_add(LAST_WORDS);
    // Nobody renews the leases of this node's singletons until its agent runs again. So renew them once more.
    known.leased.must_ask = true;
    begin_stopping(
        &mut known.life,
        out,
        evicting,
        Stopping {
            phase: Phase::Away,
            leaves_at: None,
            ends_at: Some(ends_at),
            gives_up_at: ends_at,
            has_ended: false,
        },
    );
}

fn begin_stopping(life: &mut Life, out: &mut Outbox, evicting: &mut Evicting, stopping: Stopping) {
    life.stopping = Some(stopping);
    evicting.keep_silences(out, SILENCE_WORTH_KEEPING);
    out.publisher.status_changed();
}

/// Stops the node when the last messages are sent. These are sent when all tasks have ended, their data is copied,
/// and the others can vote on leases without this node, or after a time limit.
pub(crate) fn poll_stopping(known: &mut Knowledge, out: &mut Outbox) {
    let now = known.clock.now.monotonic;
    leave_at_once_if_nobody_stays(known);
    let has_tasks = known.tasks.own.live().next().is_some();
    let hands_over =
        known.life.is_leaving() && (known.life.owes_last_copy || known.hands_address_over());
    let must_stay = has_tasks || hands_over || known.leased.must_stay;
    let Some(stopping) = &mut known.life.stopping else {
        return;
    };
    if stopping.ends_at.is_none() && (!must_stay || now >= stopping.gives_up_at) {
        stopping.ends_at = Some(now.saturating_add(LAST_WORDS));
        known.nodes.membership.leave(known.clock.now);
    }
    if !stopping.has_ended && stopping.ends_at.is_some_and(|at| at <= now) {
        stopping.has_ended = true;
        out.effects.push_back(Effect::Stopped);
    }
}

/// Stops the tasks at once if all other nodes are dead or stop too, so that none can take the tasks over.
fn leave_at_once_if_nobody_stays(known: &mut Knowledge) {
    let now = known.clock.now.monotonic;
    let others = || known.nodes.living_members();
    if !known.life.is_leaving() || others().any(|node| known.is_eligible(&node)) {
        return;
    }
    let stopping = known.life.stopping.as_mut();
    let leaves_at = stopping.and_then(|stopping| stopping.leaves_at.as_mut());
    if let Some(at) = leaves_at.filter(|at| **at > now) {
        *at = now;
        known.revisions.own += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge, meet, ran_since};

    #[test]
    fn a_leaving_node_waits_for_others_to_take_its_tasks_over_but_not_if_it_is_alone() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        known.tasks.own.insert(ran_since(1, 0));
        let other = meet(&mut known, 2);
        stop_with_tasks(&mut known, &mut out, &mut Evicting::default());
        poll_stopping(&mut known, &mut out);
        let leaves_at = |known: &Knowledge| known.life.stopping.as_ref()?.leaves_at;
        assert_eq!(leaves_at(&known), Some(known.config.timing.leave_limit));
        known.nodes.presence.down(other, Duration::ZERO);
        known.nodes.update_living(&known.desired, other);
        poll_stopping(&mut known, &mut out);
        assert_eq!(leaves_at(&known), Some(Duration::ZERO));
        assert!(out.effects.is_empty(), "its task still runs");
    }
}
