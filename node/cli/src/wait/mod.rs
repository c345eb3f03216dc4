//! Waits until services run, and shows the progress.
//!
//! It only watches: ^C stops the waiting, but not the change. It gives up if an update was paused or rolled back, if a
//! service was removed, if a task crashes again and again, if the reasons why tasks don't run have not changed for a while, or after the time limit. When
//! all tasks run, it names the ports that are closed, and the websites on whose port no task listens, because clients
//! can't reach the tasks there.

mod crashes;
mod earlier;
mod goal;
mod newest;
mod screen;
mod snapshot;
mod unanswered_sites;

use std::time::Duration;

use shoal_client::error::CliError;
use tokio::time::Instant;

use self::{crashes::Crashes, screen::Screen, snapshot::Snapshot};
pub(crate) use self::{earlier::EarlierUpdates, goal::Goal};
use super::{closed_ports, failures, session::Session};

/// Pause between two polls.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The waiting ends if the reasons why tasks don't run have not changed for this long.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// What to wait for, and how.
pub(crate) struct Wait {
    /// Ids of the services.
    pub(crate) services: Vec<String>,
    /// Updates that ended before this command. An earlier rollback does not make the command fail. An earlier pause
    /// does, but only once all other services run.
    pub(crate) earlier: EarlierUpdates,
    /// How long all tasks must have run to count as stable.
    pub(crate) settle: Duration,
    /// The longest time to wait.
    pub(crate) limit: Duration,
    /// Whether to hide the progress.
    pub(crate) quiet: bool,
    /// Whether the user asked for a rollback. Otherwise a rollback counts as a failure.
    pub(crate) rollback_ordered: bool,
    /// The message after ^C.
    pub(crate) on_interrupt: String,
}

/// Waits until all services run, and all jobs among them are complete.
pub(crate) async fn run(session: &mut Session, wait: &Wait) -> Result<(), CliError> {
    run_until(session, wait, Goal::Running).await
}

/// Waits until all slots have reached a goal.
pub(crate) async fn run_until(
    session: &mut Session,
    wait: &Wait,
    goal: Goal,
) -> Result<(), CliError> {
    session.out.flush()?;
    tokio::select! {
        // Polled first, so that ^C works even if the agent does not answer.
        biased;
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted(wait.on_interrupt.clone())),
        result = watch(session, wait, goal) => result,
    }
}

async fn watch(session: &mut Session, wait: &Wait, goal: Goal) -> Result<(), CliError> {
    let (mut screen, mut crashes) = (Screen::new(wait.quiet), Crashes::default());
    let started = Instant::now();
    let mut running_since: Option<Instant> = None;
    let mut unchanged: Option<(String, Instant)> = None;
    let step = (!wait.quiet).then(|| session.out.step("Waiting for the cluster"));
    let failure = loop {
        let mut snapshot = snapshot::take(&session.client, &wait.services, &wait.earlier).await?;
        goal.apply(&mut snapshot);
        screen.show(&mut session.out, &snapshot)?;
        if let Some(step) = &step {
            step.set(&screen::awaited(&snapshot));
        }
        let now = Instant::now();
        let has_new_crash = crashes.record(&snapshot, now);
        if let Some(failure) = snapshot.failure(wait.rollback_ordered) {
            break failure;
        }
        if snapshot.is_complete() {
            let since = *running_since.get_or_insert(now);
            if snapshot.is_final() || now - since >= crashes.settle(wait.settle) {
                screen.finish(&mut session.out, &snapshot)?;
                snapshot
                    .offline
                    .iter()
                    .try_for_each(|line| session.out.note(line))?;
                let services = snapshot::services(&session.client, &wait.services).await?;
                closed_ports::wait_for_reports(&services, since.elapsed()).await;
                closed_ports::print(session, &services).await?;
                return unanswered_sites::print(session, &services).await;
            }
        } else {
            running_since = None;
        }
        if crashes.are_too_many(&snapshot, now) {
            break "a task does not stay up. Shoal keeps restarting it, as far as its restart policy allows".to_owned();
        }
        if stuck(&snapshot, &mut unchanged, now) {
            let mut waiting = snapshot.services.iter().flat_map(|one| &one.waiting);
            let what = match waiting.all(|slot| slot.state == "running") {
                true => "some tasks are unhealthy",
                false => "some tasks can't run",
            };
            break given_up(what, &snapshot) + &how_to_try_again(&snapshot);
        }
        if now - started >= wait.limit {
            let time = wait.limit.as_secs();
            break given_up(
                &format!("some tasks still don't run after {time} s"),
                &snapshot,
            );
        }
        if has_new_crash && !wait.quiet {
            explain_crashes(session, wait, &crashes, &mut screen).await?;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    };
    explain_crashes(session, wait, &crashes, &mut screen).await?;
    Err(CliError::Failed(failure))
}

/// Explains crashes. Skips a crash from before this command if its slot has recovered.
async fn explain_crashes(
    session: &mut Session,
    wait: &Wait,
    crashes: &Crashes,
    screen: &mut Screen,
) -> Result<(), CliError> {
    let services: Vec<&str> = wait.services.iter().map(String::as_str).collect();
    for failure in failures::fetch(session, &services, None, None).await {
        let is_new = failure.seconds_ago <= crashes.age().as_secs();
        if is_new || (failure.is_failing && failure.exit_code.is_some()) {
            let cause = format!("{} {}", failure.service_id, failure.reason);
            screen.explain(&mut session.out, cause, &failures::text(&failure))?;
        }
    }
    Ok(())
}

/// Whether all tasks that don't run have a reason, and the reasons have not changed for `STUCK_AFTER`. `unchanged`
/// keeps the last reasons, and the time when they were first seen.
fn stuck(snapshot: &Snapshot, unchanged: &mut Option<(String, Instant)>, now: Instant) -> bool {
    let Some(reasons) = snapshot.blocked() else {
        *unchanged = None;
        return false;
    };
    match unchanged {
        Some((before, since)) if *before == reasons => now - *since >= STUCK_AFTER,
        _ => {
            *unchanged = Some((reasons, now));
            false
        }
    }
}

/// Says that a machine that has refused a task tries again only after a while, and how to make it try at once.
fn how_to_try_again(snapshot: &Snapshot) -> String {
    let services = snapshot.services.iter();
    let waiting =
        services.filter(|service| service.waiting.iter().any(|slot| slot.state != "failed"));
    let commands = waiting.map(|service| {
        let name = &service.name;
        format!("\n  shoal service update --force {name}")
    });
    let commands: String = commands.collect();
    if commands.is_empty() {
        return commands;
    }
    format!(
        "\nAfter you have solved the problem, the tasks start by themselves, but perhaps only after ten minutes. To try \
         again at once:{commands}"
    )
}

fn given_up(what: &str, snapshot: &Snapshot) -> String {
    let mut lines = vec![what.to_owned()];
    lines.extend(
        snapshot
            .reasons()
            .into_iter()
            .map(|line| format!("  {line}")),
    );
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    fn pending(reason: &str) -> Snapshot {
        let service = json!({"ID": "s1", "Spec": {"Name": "web",
                             "Mode": {"Replicated": {"Replicas": 1}}}});
        let task = json!({"ServiceID": "s1", "Slot": 1, "DesiredState": "running",
                          "Status": {"State": "pending", "Err": reason}});
        Snapshot::of(
            &["s1".into()],
            &[typed(service)],
            &[typed(task)],
            &EarlierUpdates::default(),
        )
    }

    /// A user had created a missing folder, and deployed again: the old refusal was still reported.
    #[test]
    fn a_user_who_has_solved_the_problem_is_told_how_to_try_again_at_once() {
        let words = how_to_try_again(&pending("refused by pi-1 (no such folder)"));
        assert!(
            words.ends_with("at once:\n  shoal service update --force web"),
            "{words}"
        );
    }

    #[test]
    fn stuck_means_the_same_reason_for_a_while() {
        let start = Instant::now();
        let mut unchanged = None;
        assert!(!stuck(&pending("no room"), &mut unchanged, start));
        let nearly = start + STUCK_AFTER - Duration::from_millis(1);
        assert!(!stuck(&pending("no room"), &mut unchanged, nearly));
        // Another reason starts the clock again.
        assert!(!stuck(
            &pending("port taken"),
            &mut unchanged,
            start + STUCK_AFTER
        ));
        assert!(stuck(
            &pending("port taken"),
            &mut unchanged,
            start + 2 * STUCK_AFTER
        ));
        // A pending task without a reason may still start.
        assert!(!stuck(
            &pending(""),
            &mut unchanged,
            start + 3 * STUCK_AFTER
        ));
    }
}
