//! Finds the object that a user names: by its whole id, then by its name, then by the beginning of its id.
//!
//! On Swarm, `DELETE /services/x` removes the service whose id begins with `x` if no service has that name. Here, a
//! change or removal needs at least [`SHORT_ID`] characters of an id, which is what `docker service ls` prints.

use std::{collections::BTreeMap, fmt::Display, str::FromStr};

use shoal_scheduler::{
    spec::FileKind,
    task::{ServiceId, TaskId},
    view::{ClusterView, FileView, NetworkView, NodeStatus, NodeView, ServiceView, utc},
};

use crate::{backend::handle::AgentHandle, http::error::ApiError};

/// Length of the ids in the docker client's lists.
const SHORT_ID: usize = 12;

/// The maximum number of nodes that the error about an ambiguous name describes.
const CHOICES_MAX: usize = 5;

/// Why an object is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To show it.
    Read,
    /// To change or remove it.
    Write,
}

/// Finds a service by id or name.
pub(crate) fn service<'a>(
    view: &'a ClusterView,
    wanted: &str,
    purpose: Purpose,
) -> Result<&'a ServiceView, ApiError> {
    let is_named = |service: &ServiceView| service.spec.name == wanted;
    find("service", &view.services, wanted, purpose, is_named)
}

/// Finds a service by id or name in the current view, and returns its id.
pub(crate) fn service_id(
    handle: &AgentHandle,
    wanted: &str,
    purpose: Purpose,
) -> Result<ServiceId, ApiError> {
    service(&handle.view.borrow(), wanted, purpose).map(|service| service.id)
}

/// Finds a shared network by id or name.
pub(crate) fn network<'a>(
    view: &'a ClusterView,
    wanted: &str,
    purpose: Purpose,
) -> Result<&'a NetworkView, ApiError> {
    let is_named = |network: &NetworkView| network.spec.name == wanted;
    find("network", &view.networks, wanted, purpose, is_named)
}

/// Finds a secret or config by id or name.
pub(crate) fn file<'a>(
    view: &'a ClusterView,
    kind: FileKind,
    wanted: &str,
    purpose: Purpose,
) -> Result<&'a FileView, ApiError> {
    let all = match kind {
        FileKind::Secret => &view.secrets,
        FileKind::Config => &view.configs,
    };
    let is_named = |file: &FileView| file.spec.name == wanted;
    find(kind.as_str(), all, wanted, purpose, is_named)
}

/// Finds a node by id, host name, or the name in its spec.
pub(crate) fn node<'a>(
    view: &'a ClusterView,
    wanted: &str,
    purpose: Purpose,
) -> Result<&'a NodeView, ApiError> {
    let is_named = |node: &NodeView| {
        !wanted.is_empty() && (node.hostname == wanted || node.spec.name == wanted)
    };
    let mut found = find("node", &view.nodes, wanted, purpose, is_named);
    if let Err(ApiError::Ambiguous { choices, .. }) = &mut found {
        *choices = view
            .nodes
            .values()
            .filter(|node| is_named(node))
            .take(CHOICES_MAX)
            .map(choice)
            .collect();
    }
    found
}

/// A sentence that tells a node from others with its name, after a full stop.
fn choice(node: &NodeView) -> String {
    let state = match node.status {
        NodeStatus::Ready => "is ready",
        NodeStatus::Down => "is down",
        NodeStatus::Away | NodeStatus::Unknown => "has an unknown state",
    };
    let advice = match node.status {
        NodeStatus::Down => format!("; if it is gone for good: shoal node rm {}", node.id),
        _ => String::new(),
    };
    format!(
        ". {} {state}, and joined on {}{advice}",
        node.id,
        utc(node.created_at)
    )
}

fn find<'a, Id: Ord + FromStr + Display, T>(
    kind: &'static str,
    all: &'a BTreeMap<Id, T>,
    wanted: &str,
    purpose: Purpose,
    is_named: impl Fn(&T) -> bool,
) -> Result<&'a T, ApiError> {
    if let Some(found) = whole_id::<Id>(wanted).and_then(|id| all.get(&id)) {
        return Ok(found);
    }
    match only(kind, wanted, all.values().filter(|one| is_named(one)))? {
        Some(found) => Ok(found),
        None => by_prefix(kind, wanted, purpose, all.iter()),
    }
}

/// Finds one of these task ids: by the id, by its beginning, or by the task's name, which ends with the id.
pub(crate) fn task(
    mut tasks: impl Iterator<Item = TaskId> + Clone,
    wanted: &str,
) -> Result<TaskId, ApiError> {
    let end = wanted.rsplit('.').next().unwrap_or_default();
    match whole_id::<TaskId>(end) {
        Some(id) if tasks.clone().any(|task| task == id) => Ok(id),
        _ => by_prefix(
            "task",
            wanted,
            Purpose::Read,
            tasks.by_ref().map(|id| (id, id)),
        ),
    }
}

/// Parses an id. Only the form in which ids are printed counts, not other spellings of the same number.
fn whole_id<T: FromStr + ToString>(text: &str) -> Option<T> {
    text.parse::<T>().ok().filter(|id| id.to_string() == text)
}

fn by_prefix<Id: ToString, T>(
    kind: &'static str,
    wanted: &str,
    purpose: Purpose,
    all: impl Iterator<Item = (Id, T)>,
) -> Result<T, ApiError> {
    let shortest = match purpose {
        Purpose::Read => 1,
        Purpose::Write => SHORT_ID,
    };
    let is_long_enough = wanted.len() >= shortest;
    let matching = all
        .filter(|(id, _)| is_long_enough && id.to_string().starts_with(wanted))
        .map(|(_, found)| found);
    only(kind, wanted, matching)?.ok_or_else(|| ApiError::not_found(kind, wanted))
}

fn only<T>(
    kind: &'static str,
    wanted: &str,
    mut found: impl Iterator<Item = T>,
) -> Result<Option<T>, ApiError> {
    let first = found.next();
    match found.count() {
        0 => Ok(first),
        others => Err(ApiError::Ambiguous {
            kind,
            id: wanted.to_owned(),
            matches: others + 1,
            choices: String::new(),
        }),
    }
}
