//! `shoal swarm`: manages this node's membership in the cluster, as `docker swarm` does.

use std::time::Duration;

use clap::{Args, Subcommand};
use shoal_client::{error::CliError, query::Target};

use super::session::Session;

/// Longest time until the node has left. The agent gives up after 180 s.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(200);

/// Subcommands of `swarm`.
#[derive(Subcommand, Debug)]
pub(crate) enum SwarmCommand {
    /// Leave the cluster: other nodes take over this node's tasks, and its old state is kept in a separate folder
    Leave(LeaveArgs),
}

/// Options of `swarm leave`.
#[derive(Args, Debug)]
pub(crate) struct LeaveArgs {
    /// Leave even if tasks have their data here, or if no other node can be reached; services that only this node knows
    /// are then lost
    #[arg(short, long)]
    force: bool,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: SwarmCommand) -> Result<(), CliError> {
    let SwarmCommand::Leave(args) = command;
    let target = Target::new("/swarm/leave").maybe("force", args.force.then_some(1));
    let client = session.client.patient(LEAVE_TIMEOUT);
    let _step = session.out.step("Waiting until the tasks have stopped");
    client.post(&target, None).await?;
    session.out.line(
        "Node left the swarm. Its old state is kept in its data directory, in a folder named set-aside-NUMBER. \
         To join a cluster: shoal join TOKEN",
    )
}
