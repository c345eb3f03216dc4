//! `shoal node update`, `promote` and `demote`: change the availability, the role and the labels of nodes.

use clap::{Args, ValueEnum};
use serde_json::Value;
use shoal_api_types::objects::Node;
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_options::values::{WriteArgs, key_value};
use shoal_scheduler::spec::zone;

use super::node_target;
use crate::{plan, session::Session};

/// Options of `node update`.
#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Name or id of the node, or 'self'
    #[arg(value_name = "NODE")]
    node: String,
    /// Whether the node gets tasks
    #[arg(long, value_enum)]
    availability: Option<Availability>,
    /// Whether users can change the cluster through the node
    #[arg(long, value_enum)]
    role: Option<Role>,
    /// Add or change a label; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    label_add: Vec<(String, String)>,
    /// Remove a label; may be repeated
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
    /// Move the node to this zone
    #[arg(long, value_parser = zone::parse)]
    zone: Option<String>,
    /// Name of the node in the DNS; other nodes look it up when they have lost the node
    #[arg(long, value_name = "NAME[:PORT]")]
    dns_name: Option<String>,
    /// Only show which tasks would start, stop and move because of the new availability
    #[arg(long, requires = "availability", conflicts_with_all = ["role", "label_add", "label_rm", "zone", "dns_name"])]
    plan: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Whether a node gets tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Availability {
    /// The node gets tasks
    Active,
    /// The node keeps its tasks and gets no new ones
    Pause,
    /// The node's tasks move to other nodes
    Drain,
}

/// Whether users can change the cluster through a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Role {
    /// The node accepts changes to the cluster, and runs tasks
    Manager,
    /// The node only runs tasks
    Worker,
}

/// Options of `node promote` and `node demote`.
#[derive(Args, Debug)]
pub(crate) struct RoleArgs {
    /// Names or ids of nodes
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs `node update`.
pub(super) async fn run(session: &mut Session, mut args: UpdateArgs) -> Result<(), CliError> {
    args.label_add
        .extend(args.zone.take().map(|name| (zone::LABEL.to_owned(), name)));
    args.label_add.extend(
        args.dns_name
            .take()
            .map(|name| (shoal_scheduler::spec::NodeSpec::DNS_LABEL.to_owned(), name)),
    );
    let target = node_target(session, &args.node).await?;
    let node: Node = session.client.get(&target).await?;
    let spec = changed(node.spec.json().clone(), &args)?;
    if args.plan {
        return plan::show_node(session, &node, &spec).await;
    }
    write(session, &node, &spec, args.write, &args.node).await
}

/// Runs `node promote` and `node demote`: gives nodes a role.
pub(super) async fn set_role(
    session: &mut Session,
    args: &RoleArgs,
    role: Role,
) -> Result<(), CliError> {
    let word = match role {
        Role::Manager => "manager",
        Role::Worker => "worker",
    };
    each(&args.nodes, async |name: &String| {
        let target = node_target(session, name).await?;
        let node: Node = session.client.get(&target).await?;
        if node.spec.role == word {
            let line = format!("Node {name} is already a {word}.");
            return session.out.line(&line);
        }
        let mut spec = node.spec.json().clone();
        spec["Role"] = word.into();
        let line = match role {
            Role::Manager => format!("Node {name} promoted to a manager in the swarm."),
            Role::Worker => format!("Manager {name} demoted in the swarm."),
        };
        write(session, &node, &spec, args.write, &line).await
    })
    .await
}

/// Writes the spec of a node, and prints `line`.
async fn write(
    session: &mut Session,
    node: &Node,
    spec: &Value,
    write: WriteArgs,
    line: &str,
) -> Result<(), CliError> {
    let target = Target::update("/nodes", node, write);
    let written = session.client.post(&target, Some(spec)).await?;
    session.out.line(line)?;
    session.warn(&written)
}

fn changed(spec: Value, args: &UpdateArgs) -> Result<Value, CliError> {
    let Value::Object(mut spec) = spec else {
        return Err(CliError::failed(
            "the agent's answer about this node contains no spec",
        ));
    };
    if let Some(availability) = args.availability.and_then(|word| word.to_possible_value()) {
        spec.insert("Availability".into(), availability.get_name().into());
    }
    if let Some(role) = args.role.and_then(|word| word.to_possible_value()) {
        spec.insert("Role".into(), role.get_name().into());
    }
    let mut labels = match spec.remove("Labels") {
        Some(Value::Object(labels)) => labels,
        _ => serde_json::Map::new(),
    };
    for (key, value) in &args.label_add {
        labels.insert(key.clone(), value.clone().into());
    }
    for key in &args.label_rm {
        if labels.remove(key).is_none() {
            return Err(CliError::failed(format!(
                "key {key} doesn't exist in node's labels"
            )));
        }
    }
    spec.insert("Labels".into(), labels.into());
    Ok(spec.into())
}
