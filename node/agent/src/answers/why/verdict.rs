//! What `shoal why` says about each node: whether it runs the slot, could take it, or why it can't.

use std::time::Duration;

use shoal_scheduler::{
    placement::NodeExplanation,
    task::{TaskReport, TaskState},
    view,
};

/// What a node has to do with a slot now.
#[derive(Default)]
pub(super) struct Role<'a> {
    /// The name of the slot's owner.
    pub(super) owner: Option<&'a str>,
    /// Whether the node gets the slot if the owner fails.
    pub(super) is_next: bool,
    /// Whether no node gets the slot if the owner fails.
    pub(super) has_no_next: bool,
    /// Whether a task of the slot runs on the node. A task that still waits for a lease does not run.
    pub(super) runs_it: bool,
    /// The node's newest task of the slot.
    pub(super) task: Option<&'a TaskReport>,
    /// See [`NodeView::draws_at`](view::NodeView::draws_at).
    pub(super) draws_at: Duration,
}

/// What `shoal why` says about a node.
pub(super) fn verdict(node: &NodeExplanation, role: &Role<'_>) -> String {
    let mut load = format!("load {}, limit for new tasks {}", node.load, node.load_cap);
    if !role.draws_at.is_zero() {
        load = format!(
            "takes over running tasks only from {} on, because it has booted again within an hour; {load}",
            view::utc(role.draws_at)
        );
    }
    let reason = node.reason.as_ref();
    match role.owner {
        _ if node.is_owner && role.runs_it => format!("runs it now; {load}"),
        _ if node.is_owner => format!("{}; {load}", why_idle(role.task)),
        Some(owner) if role.runs_it => {
            format!(
                "runs it until {owner} takes over; {}",
                reason.unwrap_or(&load)
            )
        }
        None if role.runs_it => format!("runs it now; {}", reason.unwrap_or(&load)),
        // The limits rise if the owner fails, so this node gets the slot even if it has reached its limit now.
        Some(owner) if role.is_next => format!("gets it if {owner} fails; {load}"),
        Some(owner) if role.has_no_next && reason.is_none() => {
            format!(
                "has room for it now, but other tasks of {owner} would take that room first; {load}"
            )
        }
        _ => reason.map_or_else(|| format!("could take it; {load}"), String::clone),
    }
}

/// Why the owner of a slot does not run it, as far as its newest task tells.
fn why_idle(task: Option<&TaskReport>) -> String {
    let Some(task) = task else {
        return "does not run it yet".to_owned();
    };
    match (task.state, task.error.as_str(), task.message.as_str()) {
        (TaskState::Complete, ..) => "has completed it".to_owned(),
        (TaskState::Failed, ..) => "its last task has failed".to_owned(),
        (TaskState::Shutdown, ..) | (_, "", "") => why_idle(None),
        (_, "", reason) | (_, reason, _) => {
            format!("does not run it yet ({})", view::harmless(reason))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Users saw two of these bugs: a full machine was next in line, but seemed to be the last choice. And while a task
    /// moved, nothing said where it still ran.
    #[test]
    fn each_machine_says_what_it_has_to_do_with_the_slot() {
        let mut node = NodeExplanation {
            node: "id".into(),
            hostname: "pi".into(),
            rank: Some(2),
            score: 1,
            weight: "1".into(),
            is_owner: false,
            reason: None,
            load: 3,
            load_cap: 3,
        };
        let other = || Role {
            owner: Some("pi-1"),
            ..Role::default()
        };
        let load = "load 3, limit for new tasks 3";
        let free = verdict(&node, &other());
        assert_eq!(free, format!("could take it; {load}"));
        let last = Role {
            has_no_next: true,
            ..other()
        };
        assert!(verdict(&node, &last).starts_with("has room for it now, but other tasks of pi-1"));
        let waits = Role {
            draws_at: Duration::from_secs(120),
            ..other()
        };
        let expected = format!(
            "could take it; takes over running tasks only from 1970-01-01 00:02:00 UTC on, because it has booted \
             again within an hour; {load}"
        );
        assert_eq!(verdict(&node, &waits), expected);
        node.reason = Some("full".into());
        assert_eq!(verdict(&node, &other()), "full");
        let next = Role {
            is_next: true,
            ..other()
        };
        assert_eq!(
            verdict(&node, &next),
            format!("gets it if pi-1 fails; {load}")
        );
        let moves = Role {
            runs_it: true,
            ..other()
        };
        assert_eq!(
            verdict(&node, &moves),
            "runs it until pi-1 takes over; full"
        );
    }
}
