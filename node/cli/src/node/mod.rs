//! `shoal node`: manages the nodes of the cluster.

mod held_back;
mod list;
mod pretty;
mod rm;
pub(super) mod same_names;
mod update;

use clap::{Args, Subcommand};
use shoal_api_types::objects::Node;
use shoal_client::{
    error::{CliError, each},
    query::{Filters, Target},
};

use self::update::Role;
use super::{inspect, inspect::InspectArgs, session::Session, tasks, tasks::TaskListArgs};

/// Subcommands of `node`.
#[derive(Subcommand, Debug)]
pub(crate) enum NodeCommand {
    /// List nodes
    #[command(visible_alias = "list")]
    Ls(list::LsArgs),
    /// Show all details of nodes
    Inspect(NodeInspectArgs),
    /// List the tasks on nodes
    Ps(PsArgs),
    /// Change a node; for example, --availability drain moves its tasks to other nodes
    Update(update::UpdateArgs),
    /// Make nodes managers, which accept changes to the cluster
    Promote(update::RoleArgs),
    /// Make nodes workers, which run tasks but accept no changes to the cluster
    Demote(update::RoleArgs),
    /// Remove nodes from the cluster; they can't come back with their old keys
    #[command(visible_alias = "remove")]
    Rm(rm::RmArgs),
    /// List, accept or drop held-back changes by stolen nodes; such a change has no effect until you accept it
    HeldBack(held_back::HeldBackArgs),
}

/// Options of `node inspect`.
#[derive(Args, Debug)]
pub(crate) struct NodeInspectArgs {
    /// Names or ids of nodes, or 'self'
    #[arg(required = true, value_name = "self|NODE")]
    nodes: Vec<String>,
    /// Print in a form for people
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
    #[command(flatten)]
    inspect: InspectArgs,
}

/// Options of `node ps`.
#[derive(Args, Debug)]
pub(crate) struct PsArgs {
    /// Names or ids of nodes
    #[arg(value_name = "self|NODE", default_value = "self")]
    nodes: Vec<String>,
    #[command(flatten)]
    tasks: TaskListArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: NodeCommand) -> Result<(), CliError> {
    match command {
        NodeCommand::Ls(args) => list::run(session, args).await,
        NodeCommand::Inspect(args) => inspect_nodes(session, args).await,
        NodeCommand::Ps(args) => ps(session, args).await,
        NodeCommand::Update(args) => update::run(session, args).await,
        NodeCommand::Promote(args) => update::set_role(session, &args, Role::Manager).await,
        NodeCommand::Demote(args) => update::set_role(session, &args, Role::Worker).await,
        NodeCommand::Rm(args) => rm::run(session, &args).await,
        NodeCommand::HeldBack(args) => held_back::run(session, args).await,
    }
}

/// The API's path of a node, given its name, its id or `self`.
async fn node_target(session: &Session, name: &str) -> Result<Target, CliError> {
    let nodes = Target::new("/nodes");
    match name {
        "self" => Ok(nodes.segment(&tasks::own_node(session).await?)),
        name => Ok(nodes.segment(name)),
    }
}

async fn inspect_nodes(session: &mut Session, args: NodeInspectArgs) -> Result<(), CliError> {
    let mut targets = Vec::new();
    for node in &args.nodes {
        targets.push(node_target(session, node).await?);
    }
    if !args.pretty {
        return inspect::run(session, &args.inspect, &targets).await;
    }
    each(&targets, async |target: &Target| {
        let node: Node = session.client.get(&target).await?;
        session.out.line(&pretty::text(&node))
    })
    .await
}

async fn ps(session: &mut Session, args: PsArgs) -> Result<(), CliError> {
    let mut found = Vec::new();
    let result = each(&args.nodes, async |name: &String| {
        let target = node_target(session, name).await?;
        let node: Node = session.client.get(&target).await?;
        let filters = Filters::parse(&args.tasks.filter)?.and("node", &node.id);
        found.extend(tasks::fetch(session, filters).await?);
        Ok(())
    })
    .await;
    if result.is_ok() || !found.is_empty() {
        found.sort_by(|a, b| a.id.cmp(&b.id));
        found.dedup_by(|a, b| a.id == b.id.as_str());
        tasks::print(session, &args.tasks, found).await?;
    }
    result
}
