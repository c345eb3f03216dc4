//! Checks that what a node wants signed is what the client has asked for.
//!
//! This program has no copy of the registry. So it can't check what the node says about the past: the spec to which a rollback
//! returns, the name behind an id, or the list of orders that a removal keeps. Nor can it read an encrypted secret.

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use hyper::{Method, Uri};
use serde::de::DeserializeOwned;
use serde_json::Value;
use shoal_api_types::field_case::as_docker_writes;
use shoal_scheduler::{
    access::{Grant, Quota, Renaming},
    payload::{FileRecord, NetworkRecord, TokenRecord},
    registry::{Act, JoinTerms, Write, kind},
    spec::{ClusterSpec, FileSpec, NetworkSpec, NodeSpec, ServiceSpec},
};

use super::specs::{self, may_be_id};
use shoal_api_types::apps::request::{AppRequest, Change, ObjectKind};

/// A client's request.
pub(super) struct Asked {
    method: String,
    /// The parts of the path, without the API's version.
    parts: Vec<String>,
    query: String,
    /// Empty unless the request may be an order.
    pub(super) body: Bytes,
}

impl Asked {
    pub(super) fn of(method: &Method, uri: &Uri) -> Self {
        let parts = uri.path().split('/').skip(1).enumerate();
        let parts = parts.filter(|(place, part)| *place > 0 || !part.starts_with("v1."));
        Self {
            method: method.to_string(),
            parts: parts
                .map(|(_, part)| {
                    percent_encoding::percent_decode_str(part)
                        .decode_utf8_lossy()
                        .into_owned()
                })
                .collect(),
            query: uri.query().unwrap_or_default().to_owned(),
            body: Bytes::new(),
        }
    }

    fn first(&self) -> &str {
        self.parts.first().map_or("", String::as_str)
    }

    pub(super) fn may_be_an_order(&self) -> bool {
        let is_of_cluster = [
            "configs", "networks", "nodes", "secrets", "services", "shoal", "swarm", "volumes",
        ]
        .contains(&self.first());
        // Asking for the standing join token may create it.
        self.parts == ["swarm"]
            || (is_of_cluster && matches!(self.method.as_str(), "POST" | "DELETE"))
    }

    pub(super) fn may_need_a_pass(&self) -> bool {
        matches!(self.first(), "containers" | "exec")
            && self
                .parts
                .last()
                .is_some_and(|last| last != "json" || self.first() == "exec")
    }

    fn parameter(&self, name: &str) -> Option<String> {
        let mut pairs = form_urlencoded::parse(self.query.as_bytes());
        pairs
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.into_owned())
    }

    fn sent<T: DeserializeOwned>(&self) -> Option<T> {
        let text = std::str::from_utf8(&self.body).ok()?;
        serde_json::from_str(&as_docker_writes(text).unwrap_or_else(|| text.to_owned())).ok()
    }

    /// Whether this request may be about the container or command with this id. Only the node knows the id behind a name.
    fn may_mean(&self, id: Option<&String>) -> bool {
        let own = self
            .parts
            .get(1)
            .filter(|own| own.len() >= 64 && own.bytes().all(|byte| byte.is_ascii_hexdigit()));
        own.is_none_or(|own| id.is_some_and(|id| id.len() >= 64 && own.contains(id.as_str())))
    }

    /// Checks a pass, and returns it in words. The node has replaced the container's name by its id.
    pub(super) fn check_pass(&self, cluster: &str, text: &str) -> Result<String, String> {
        if let [of_cluster, _, _, method, target] = text.split(' ').collect::<Vec<_>>()[..]
            && let (Ok(method), Ok(uri)) = (method.parse(), target.parse())
            && let wanted = Self::of(&method, &uri)
            && of_cluster == cluster
            && self.may_need_a_pass()
            && self.may_mean(wanted.parts.get(1))
            && (
                &wanted.method,
                wanted.first(),
                wanted.parts.get(2..),
                &wanted.query,
            ) == (&self.method, self.first(), self.parts.get(2..), &self.query)
        {
            return Ok(format!("{} /{}", self.method, self.parts.join("/")));
        }
        Err("the machine wants a signature for another request than the one you sent".to_owned())
    }

    /// Checks the writes of an order, and returns them in words.
    pub(super) fn check_order(&self, grant: &Grant, writes: &[&Write]) -> Result<String, String> {
        let words = |write: &Write| match write.act().map(|record| record.act) {
            Some(Act::Grant(grant)) => format!("add user {}", grant.name),
            Some(Act::RemoveGrant { name, .. }) => format!("remove user {name}"),
            Some(Act::Lock { .. }) => "lock the cluster".to_owned(),
            Some(Act::Unlock { .. }) => "unlock the cluster".to_owned(),
            None => format!(
                "{} {} {}",
                if write.payload.is_some() {
                    "write"
                } else {
                    "remove"
                },
                write.key.kind,
                write.key.name
            ),
        };
        if let Some(other) = writes
            .iter()
            .find(|write| self.is_ordered(grant, write, writes) != Some(true))
        {
            return Err(format!(
                "the machine's draft differs from the request. It would {}",
                words(other)
            ));
        }
        let shown = writes
            .iter()
            .filter(|write| write.key.kind != kind::CONTENTS);
        Ok(Vec::from_iter(shown.map(|write| words(write))).join(", "))
    }

    /// Whether the request asks for this write. `all`: all writes of the draft.
    fn is_ordered(&self, grant: &Grant, write: &Write, all: &[&Write]) -> Option<bool> {
        let parts: Vec<&str> = self.parts.iter().map(String::as_str).collect();
        let (key, is_removal) = (&write.key, write.payload.is_none());
        let full = |name: &str| {
            grant
                .namespace()
                .map_or_else(|| name.to_owned(), |own| Renaming::ToFull(own).name(name))
        };
        let is_only = all
            .iter()
            .filter(|other| other.key.kind == key.kind)
            .count()
            == 1;
        let is_named = |name: &str| is_only && (key.name == full(name) || may_be_id(name));
        let is_about_node =
            |node: &str| is_only && (!may_be_id(node) || key.name.starts_with(node));
        Some(
            match (self.method.as_str(), &parts[..], key.kind.as_str()) {
                ("POST", ["services", "create"], kind::SERVICE) => {
                    specs::is_ordered(grant, self.sent()?, write, None)?
                }
                ("POST", ["services", name, "update"], kind::SERVICE)
                    if self.parameter("rollback").as_deref() == Some("previous") =>
                {
                    !is_removal
                        && (key.name == full(name)
                            || self
                                .sent::<ServiceSpec>()
                                .is_some_and(|spec| key.name == full(&spec.name))
                            || is_named(name))
                }
                ("POST", ["services", name, "update"], kind::SERVICE) => {
                    specs::is_ordered(grant, self.sent()?, write, Some(name))?
                }
                ("POST", ["services", ..], kind::NETWORK) => {
                    is_network(grant, specs::main_network(grant)?, write)?
                }
                ("POST", ["volumes", "create"], kind::SERVICE) => specs::is_server(
                    &read(write)?,
                    &full(self.sent::<Value>()?["Name"].as_str()?),
                )?,
                ("POST", ["networks", "create"], kind::NETWORK) => is_network(
                    grant,
                    NetworkSpec::of_request(self.sent::<Value>()?.to_string().as_bytes()).ok()?,
                    write,
                )?,
                ("POST", ["secrets", ..], kind::SECRET)
                | ("POST", ["configs", ..], kind::CONFIG) => self.is_file(grant, write)?,
                ("POST", ["secrets" | "configs", "create"], kind::CONTENTS) => {
                    self.is_contents(write, all)?
                }
                ("DELETE", ["services", name], kind::SERVICE)
                | ("DELETE", ["networks", name], kind::NETWORK) => is_removal && is_named(name),
                ("DELETE", ["secrets", name], kind::SECRET)
                | ("DELETE", ["configs", name], kind::CONFIG) => is_removal && is_named(name),
                ("DELETE", ["secrets" | "configs", name], kind::CONTENTS) => {
                    is_removal
                        && (!may_be_id(name) || key.name.starts_with(name))
                        && is_of_one_file(all)
                }
                ("DELETE", ["volumes", name], kind::SERVICE) => {
                    is_removal && key.name == ServiceSpec::server_of(&full(name))
                }
                ("POST", ["nodes", node, "update"], kind::NODE) => {
                    let (sent, stored): (NodeSpec, NodeSpec) = (self.sent()?, read(write)?);
                    is_about_node(node)
                        && NodeSpec {
                            role: stored.role.clone(),
                            ..sent
                        } == stored
                }
                ("POST", ["nodes", node, "update"], kind::DEMOTION) => {
                    is_about_node(node) && self.sent::<NodeSpec>()?.role == NodeSpec::WORKER
                }
                ("POST", ["nodes", node, "update"], kind::PROMOTION) => {
                    (!may_be_id(node) || key.name.starts_with(node))
                        && self.sent::<NodeSpec>()?.role == NodeSpec::MANAGER
                }
                ("DELETE", ["nodes", node], kind::NODE) => is_removal && is_about_node(node),
                // Removing a node also revokes the nodes that it reported as stolen. `shoal connect` prints what it has signed.
                ("DELETE", ["nodes", _], kind::REVOCATION)
                | ("POST", ["shoal", "v1", "held-back"], kind::REVOCATION) => true,
                ("POST", ["nodes", _, "update"], kind::REVOCATION) => {
                    all.iter().any(|other| other.key.kind == kind::DEMOTION)
                }
                ("POST", ["swarm", "update" | "init"], kind::CLUSTER) => {
                    read::<ClusterSpec>(write).is_some()
                }
                ("GET" | "POST", ["swarm", ..], kind::TOKEN) => {
                    is_only && read::<TokenRecord>(write)?.is_standing
                }
                ("POST", ["shoal", "v1", "apps", _], _) => {
                    let request: AppRequest = serde_json::from_slice(&self.body).ok()?;
                    request
                        .changes
                        .into_iter()
                        .any(|change| is_change(grant, change, write, full) == Some(true))
                }
                (_, ["shoal", "v1", rest @ ..], _) => {
                    self.is_ordered_of_shoal(rest, write, is_only)?
                }
                _ => false,
            },
        )
    }

    fn is_ordered_of_shoal(&self, parts: &[&str], write: &Write, is_only: bool) -> Option<bool> {
        let number = |name, usual: u64| {
            self.parameter(name)
                .map_or(Some(usual), |text| text.parse().ok())
        };
        let act = write.act().map(|record| record.act);
        Some(
            match (self.method.as_str(), parts, write.key.kind.as_str(), act) {
                ("POST", ["people"], _, Some(Act::Grant(grant))) => {
                    serde_json::from_slice::<Grant>(&self.body).ok()? == grant
                }
                ("POST", ["people"], _, Some(Act::RemoveGrant { name, .. })) => {
                    self.parameter("replace").is_some()
                        && serde_json::from_slice::<Grant>(&self.body).ok()?.name == name
                }
                ("DELETE", ["people", wanted], _, Some(Act::RemoveGrant { name, .. })) => {
                    name == *wanted || wanted.starts_with("SHA256:")
                }
                ("POST", ["lock"], _, Some(Act::Lock { .. }))
                | ("DELETE", ["lock"], _, Some(Act::Unlock { .. })) => true,
                ("POST", ["quotas", name], kind::QUOTA, _) => {
                    write.key.name == *name
                        && serde_json::from_slice::<Quota>(&self.body).ok()? == read(write)?
                }
                ("DELETE", ["quotas", name], kind::QUOTA, _) => {
                    write.key.name == *name && write.payload.is_none()
                }
                ("POST", ["tokens"], kind::TOKEN, _) => {
                    let token: TokenRecord = read(write)?;
                    let terms = JoinTerms::read(write.payload.as_deref());
                    is_only
                        && terms
                            == JoinTerms::new(
                                self.parameter("zone").filter(|zone| !zone.is_empty()),
                                self.parameter("worker").is_some_and(|flag| {
                                    !["", "0", "no", "false", "none"].contains(&&*flag)
                                }),
                            )
                        && (token.ttl.unwrap_or(0), token.uses.map(u64::from))
                            == (number("ttl", 3600)?, number("uses", 1))
                }
                ("POST", ["volumes", "move"], kind::VOLUME_MOVE, _) => true,
                _ => false,
            },
        )
    }

    fn is_file(&self, grant: &Grant, write: &Write) -> Option<bool> {
        let (mut sent, stored): (FileSpec, FileRecord) = (self.sent()?, read(write)?);
        if let Some(own) = grant.namespace() {
            Renaming::ToFull(own).object(&mut sent.name, &mut sent.labels);
        }
        let is_update = self.parts.len() > 2;
        let is_same = (&sent.name, &sent.labels) == (&stored.spec.name, &stored.spec.labels)
            && (is_update || sent == stored.spec);
        Some(is_same && write.key.name == sent.name)
    }

    fn is_contents(&self, write: &Write, all: &[&Write]) -> Option<bool> {
        let record: FileRecord = all
            .iter()
            .filter(|other| other.key.kind != kind::CONTENTS)
            .find_map(|other| read(other))?;
        let is_piece =
            write.key.name.starts_with(&format!("{}.", record.id)) && write.payload.is_some();
        if self.first() == "secrets" {
            return Some(is_piece);
        }
        let piece = |number| {
            all.iter()
                .find(|other| other.key.name == format!("{}.{number}", record.id))?
                .payload
                .as_deref()
        };
        let stored = (0..record.pieces)
            .map(piece)
            .collect::<Option<Vec<_>>>()?
            .concat();
        let sent: serde_json::Map<String, Value> = serde_json::from_slice(&self.body).ok()?;
        let (_, data) = sent
            .iter()
            .find(|(field, _)| field.eq_ignore_ascii_case("Data"))?;
        Some(is_piece && BASE64_STANDARD.decode(data.as_str()?).ok()? == stored)
    }
}

fn read<T: DeserializeOwned>(write: &Write) -> Option<T> {
    serde_json::from_slice(write.payload.as_ref()?).ok()
}

/// Whether a change of an app asks for a write. `full` gives the full name of an object.
fn is_change(
    grant: &Grant,
    change: Change,
    write: &Write,
    full: impl Fn(&str) -> String,
) -> Option<bool> {
    let key = &write.key;
    match (change, key.kind.as_str(), &write.payload) {
        (Change::Put { existing, spec, .. }, kind::SERVICE, _) => specs::is_ordered(
            grant,
            spec,
            write,
            existing.as_ref().map(|(id, _)| id.as_str()),
        ),
        (Change::Put { .. }, kind::NETWORK, _) => {
            is_network(grant, specs::main_network(grant)?, write)
        }
        (
            Change::Remove {
                kind: ObjectKind::Secret | ObjectKind::Config,
                id,
                ..
            },
            kind::CONTENTS,
            None,
        ) => Some(key.name.starts_with(&format!("{id}."))),
        (Change::Remove { kind, name, .. }, written, None) => {
            Some(kind.word() == written && key.name == full(&name))
        }
        _ => None,
    }
}

fn is_of_one_file(all: &[&Write]) -> bool {
    let pieces = all.iter().filter(|write| write.key.kind == kind::CONTENTS);
    pieces
        .map(|write| write.key.name.split('.').next())
        .collect::<std::collections::BTreeSet<_>>()
        .len()
        == 1
}

fn is_network(grant: &Grant, mut sent: NetworkSpec, write: &Write) -> Option<bool> {
    let stored: NetworkRecord = read(write)?;
    if let Some(own) = grant.namespace() {
        Renaming::ToFull(own).object(&mut sent.name, &mut sent.labels);
    }
    sent.driver.clone_from(&stored.spec.driver);
    Some(write.key.name == sent.name && sent == stored.spec)
}

#[cfg(test)]
mod tests;
