//! `shoal node rm`: removes nodes. At a terminal, it asks for confirmation before it removes a node that is still up,
//! unless `--force` or `--stolen` is given.

use std::io::{self, BufRead, IsTerminal};

use clap::Args;
use shoal_api_types::error_code::ErrorCode;
use shoal_api_types::objects::Node;
use shoal_client::{
    client::AgentClient,
    error::{CliError, each},
    query::Target,
};
use shoal_options::values::WriteArgs;

use super::super::session::Session;

/// Options of `node rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Names or ids of nodes
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Remove the node even if it is up, or if tasks have their only data on it
    #[arg(short, long)]
    force: bool,
    /// Treat the machine as stolen: its changes count only if this node already has them
    #[arg(long)]
    stolen: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: &RmArgs) -> Result<(), CliError> {
    each(&args.nodes, async |name: &String| {
        let removal = |force: bool| {
            Target::new("/nodes")
                .segment(name)
                .maybe("force", force.then_some(1))
                .maybe("stolen", args.stolen.then_some(1))
                .concern(args.write)
        };
        let mut answer = session.client.try_delete(removal(args.force)).await?;
        // The agent first refuses if tasks have their only data on the node. A confirmation does not cover that.
        let is_up = matches!(&answer, Err(refusal) if refusal.code == Some(ErrorCode::NotDown));
        if is_up && confirm_if_up(session, name).await? {
            answer = session.client.try_delete(removal(true)).await?;
        }
        let written = match answer {
            Ok(written) => written,
            // The agent's texts are for Docker's client, and have the node's id instead of its name.
            Err(refusal) => {
                return Err(match refusal.code {
                    Some(ErrorCode::OwnNode) => CliError::failed(format!(
                        "{name} is this machine, and a machine can't remove itself: type `shoal swarm leave` here, or \
                         remove it on another machine"
                    )),
                    Some(ErrorCode::NotDown) => CliError::failed(format!(
                        "{name} is not down: the other nodes still reach it. Drain and stop it first, or add --force"
                    )),
                    _ => refusal.into(),
                });
            }
        };
        session.out.line(name)?;
        session.warn(&written)
    })
    .await
}

/// Whether a node with this name exists and is up. Returns false if the name is wrong or two nodes have it: the agent
/// then refuses to remove a node, and says why.
async fn is_up(client: &AgentClient, name: &str) -> bool {
    let target = Target::new("/nodes").segment(name);
    let node = client.get::<Node>(&target).await;
    node.is_ok_and(|node| node.status.state == "ready")
}

/// If the node is up, asks the user at the terminal whether to remove it. Returns true if the user agrees, and fails
/// otherwise. Returns false without asking if the node is down or there is no terminal; scripts use `--force`.
async fn confirm_if_up(session: &mut Session, name: &str) -> Result<bool, CliError> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    if !is_up(&session.client, name).await {
        return Ok(false);
    }
    session.out.note(&format!(
        "{name} is not down: the other nodes still reach it. If you remove it, its tasks stop, and it can come back only by \
         joining again. Remove it? [y/N]"
    ))?;
    let mut answer = String::new();
    let read = io::stdin().lock().read_line(&mut answer);
    read.map_err(|error| CliError::failed(format!("can't read your answer: {error}")))?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(true),
        _ => Err(CliError::failed(format!("{name} was not removed"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fake::Fake;

    #[tokio::test]
    async fn only_a_node_that_exists_and_is_up_needs_a_confirmation() {
        let node = |state: &str| format!(r#"{{"Status":{{"State":"{state}"}}}}"#).into_bytes();
        let fake = Fake::start(vec![
            ("GET", "/nodes/pi", 200, node("ready")),
            ("GET", "/nodes/dead", 200, node("down")),
        ]);
        let client = AgentClient::new(fake.host().parse().unwrap());
        assert!(is_up(&client, "pi").await);
        assert!(!is_up(&client, "dead").await);
        assert!(!is_up(&client, "mistyped").await);
    }
}
