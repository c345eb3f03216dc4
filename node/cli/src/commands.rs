//! The top-level commands, and the modules that run them.

use crate::{notify, status};
use std::path::PathBuf;

use clap::Subcommand;
use shoal_client::error::CliError;
use shoal_options::{agent::AgentArgs, page_args::PageArgs};

use super::{
    DemoArgs, Parts, backup, completion, compose, conflicts, connect, events, export, file, import,
    join, lock, machine, network, node, ps, quota, record, recover, service, session::Session,
    snapshot, stack, swarm, token, top, user, version, volume, voters, why, zone,
};
use crate::{address, drill, rebalance, site, ui};

/// The top-level commands.
#[derive(Subcommand, Debug)]
pub(super) enum TopCommand {
    /// Run this machine's node of the cluster, in the foreground
    Agent(Box<AgentArgs>),
    /// Show a cluster at work on this machine: a stack is deployed, a node dies, and its tasks move
    Demo(DemoArgs),
    /// Join this machine to a cluster
    Join(join::JoinArgs),
    /// Add machines, and upgrade or reboot all in turn
    #[command(subcommand)]
    Machine(machine::MachineCommand),
    /// Manage join tokens
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Manage people, and what they may do
    #[command(subcommand)]
    User(user::UserCommand),
    /// Use a cluster as a person: open a local socket that signs your orders with your SSH key
    Connect(connect::ConnectArgs),
    /// Manage the quotas of namespaces
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Lock and unlock the cluster
    #[command(subcommand)]
    Cluster(lock::ClusterCommand),
    /// Manage nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Run an app from its Compose file, as `docker compose` does
    Compose(Box<compose::ComposeArgs>),
    /// Manage stacks: services from Compose files
    #[command(subcommand)]
    Stack(stack::StackCommand),
    /// Manage services
    #[command(subcommand)]
    Service(service::ServiceCommand),
    /// Show alarms, apps with their protection, and what the death of each machine would cost; exits with 4 if there is an alarm
    Status(status::StatusArgs),
    /// Manage the addresses that get a message when something fails
    #[command(subcommand)]
    Notify(notify::NotifyCommand),
    /// List the containers of all machines
    Ps(ps::PsArgs),
    /// Watch machines and tasks in the terminal
    Top,
    /// Watch and change the cluster in a browser
    Ui(PageArgs),
    /// Take over the services of a Docker Swarm on the same machines, or give them back
    Import(import::ImportArgs),
    /// Write the services of the cluster to Compose files
    Export(export::ExportArgs),
    /// Manage this node's membership in the cluster
    #[command(subcommand)]
    Swarm(swarm::SwarmCommand),
    /// Manage networks
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Manage floating addresses, which stay reachable when a machine dies
    #[command(subcommand)]
    Address(address::AddressCommand),
    /// Show websites
    #[command(subcommand)]
    Site(site::SiteCommand),
    /// Settle conflicts between changes that were made on two sides of a partition
    #[command(subcommand)]
    Conflicts(conflicts::ConflictsCommand),
    /// Manage secrets: passwords and keys for tasks
    #[command(subcommand)]
    Secret(file::FileCommand),
    /// Manage configs: files for tasks
    #[command(subcommand)]
    Config(file::FileCommand),
    /// Manage volumes
    #[command(subcommand)]
    Volume(volume::VolumeCommand),
    /// Manage snapshots: an app's data as it was at one moment
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
    /// Back up and restore the whole cluster
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Bring an app with copies back now, in the way that loses least
    Recover(recover::RecoverArgs),
    /// Prove that an app would come back: start it from a throwaway copy on its standby machine, without an outage
    Drill(drill::DrillArgs),
    /// Spread the apps over the machines, by the memory that they use
    Rebalance(rebalance::RebalanceArgs),
    /// Update apps, follow or cancel what happens to one, and list its earlier versions
    #[command(subcommand)]
    App(crate::app::AppCommand),
    /// Manage the voters: the nodes that grant leases to singletons and to apps with copies
    #[command(subcommand)]
    Voters(voters::VotersCommand),
    /// Show zones: groups of machines behind one uplink
    #[command(subcommand)]
    Zone(zone::ZoneCommand),
    /// Show changes in the cluster, and events of this machine's container engine
    Events(events::EventsArgs),
    /// Record what happens to the cluster, so that the simulator can replay it
    Record(record::RecordArgs),
    /// Explain why a task runs on its node
    Why(why::WhyArgs),
    /// Print a script that makes a shell complete shoal's commands
    Completion(completion::CompletionArgs),
    /// Show the versions of this program and of the agent
    Version(version::FormatArgs),
    /// Show information about the agent's machine and cluster
    Info(version::FormatArgs),
    /// The parent process of a task that runs as a process
    #[command(name = "__task", hide = true)]
    Task {
        /// Folder of the task
        dir: PathBuf,
    },
}

pub(super) async fn dispatch(
    parts: &Parts,
    command: TopCommand,
    session: &mut Session,
) -> Result<(), CliError> {
    match command {
        TopCommand::Join(args) => join::run(session, args).await,
        TopCommand::Machine(command) => machine::run(session, command).await,
        TopCommand::Token(command) => token::run(session, command).await,
        TopCommand::User(command) => user::run(session, command).await,
        TopCommand::Connect(args) => connect::run(session, args).await,
        TopCommand::Quota(command) => quota::run(session, command).await,
        TopCommand::Cluster(command) => lock::run(session, command).await,
        TopCommand::Node(command) => node::run(session, command).await,
        TopCommand::Stack(command) => stack::run(session, parts.load_stack, command).await,
        TopCommand::Compose(args) => Box::pin(compose::run(session, *args)).await,
        TopCommand::Status(args) => status::run(session, &args).await,
        TopCommand::Notify(command) => notify::run(session, command).await,
        TopCommand::Service(command) => service::run(session, command).await,
        TopCommand::Ps(args) => ps::run(session, args).await,
        TopCommand::Top => top::run(session).await,
        TopCommand::Ui(args) => ui::run(session, args).await,
        TopCommand::Import(args) => import::run(session, args).await,
        TopCommand::Export(args) => export::run(session, args).await,
        TopCommand::Swarm(command) => swarm::run(session, command).await,
        TopCommand::Network(command) => network::run(session, command).await,
        TopCommand::Conflicts(command) => conflicts::run(session, command).await,
        TopCommand::Secret(command) => file::run(session, file::Kind::Secret, command).await,
        TopCommand::Config(command) => file::run(session, file::Kind::Config, command).await,
        TopCommand::Volume(command) => volume::run(session, command).await,
        TopCommand::Snapshot(command) => snapshot::run(session, command).await,
        TopCommand::App(command) => crate::app::run(session, command).await,
        TopCommand::Recover(args) => recover::run(session, args).await,
        TopCommand::Drill(args) => drill::run(session, &args).await,
        TopCommand::Rebalance(args) => rebalance::run(session, &args).await,
        TopCommand::Backup(command) => backup::run(session, command).await,
        TopCommand::Address(command) => address::run(session, command).await,
        TopCommand::Site(command) => site::run(session, command).await,
        TopCommand::Zone(command) => zone::run(session, command).await,
        TopCommand::Voters(command) => voters::run(session, command).await,
        TopCommand::Events(args) => events::run(session, args).await,
        TopCommand::Record(args) => record::run(session, args).await,
        TopCommand::Why(args) => why::run(session, args).await,
        TopCommand::Version(args) => version::version(session, args).await,
        TopCommand::Info(args) => version::info(session, args).await,
        // `start` has handled these.
        TopCommand::Agent(_)
        | TopCommand::Demo(_)
        | TopCommand::Completion(_)
        | TopCommand::Task { .. } => Ok(()),
    }
}
