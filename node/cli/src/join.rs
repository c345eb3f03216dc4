//! `shoal join`: joins this machine to a cluster.

use std::path::Path;

use clap::{Args, ValueEnum};
use serde_json::json;
use shoal_api_types::error_code::ErrorCode;
use shoal_api_types::objects::{Info, Node};
use shoal_client::error::CliError;
use shoal_net::JoinToken;
use shoal_options::token_text;

use super::{node::same_names, session::Session};

const MEMBER: &str = "this machine is already a member of that cluster: nothing to do";

const CUT_OFF: &str = "this machine is already a member of that cluster, but no other machine answers it: \
    `shoal node ls` says why. If the cluster has removed this machine, its agent learns that from the next machine that answers";

const IN_USE: &str = "this machine is already in another cluster, or alone in a cluster that has services. To leave it, run \
    `shoal swarm leave` (add --force if the machine is alone: its services are stopped then), and join again";

/// Options of `join`.
#[derive(Args, Debug)]
pub(crate) struct JoinArgs {
    /// Token that `shoal token create` printed on a machine of the cluster; '-' reads it from stdin
    token: String,
    /// Addresses or names of members to try first, in case those in the token are out of date
    #[arg(value_name = "ADDRESS[:PORT]")]
    members: Vec<String>,
    /// Address or network interface at which the other nodes reach this machine [default: detected]
    #[arg(long, value_name = "ADDR|INTERFACE[:PORT]")]
    advertise_addr: Option<String>,
    /// Whether this machine runs tasks
    #[arg(long, value_enum, default_value_t = Availability::Active)]
    availability: Availability,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Availability {
    /// The machine gets tasks
    Active,
    /// The machine gets no new tasks, and keeps those that it has
    Pause,
    /// The machine runs no tasks
    Drain,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, args: JoinArgs) -> Result<(), CliError> {
    let token = match args.token.as_str() {
        token_text::STDIN => {
            token_text::read(Path::new(token_text::STDIN)).map_err(CliError::failed)?
        }
        token => token.to_owned(),
    };
    // Check the token first. Otherwise the agent could answer that this machine is in a cluster already, and the user
    // would leave that cluster for a token that does not work.
    let parsed: Result<JoinToken, _> = token.parse();
    let wanted = parsed.map_err(|error| CliError::failed(error.to_string()))?;
    let availability = args.availability.to_possible_value();
    let request = json!({
        "JoinToken": token.trim(),
        "RemoteAddrs": args.members,
        "AdvertiseAddr": args.advertise_addr,
        "Availability": availability.as_ref().map(|value| value.get_name()),
    });
    let joined = session.client.try_post("/swarm/join", Some(&request));
    let joined = joined.await?;
    if joined
        .as_ref()
        .is_ok_and(|answer| answer.body["Reconnected"] == true)
    {
        return session.out.line("This machine has found its cluster again");
    }
    if let Err(refusal) = joined {
        if refusal.code != Some(ErrorCode::InACluster) {
            return Err(refusal.into());
        }
        if !is_member(session, &wanted).await {
            return Err(CliError::failed(IN_USE));
        }
        if is_cut_off(session).await {
            return Err(CliError::failed(CUT_OFF));
        }
        // A success, so that scripts can repeat the command.
        return session.out.note(MEMBER);
    }
    session
        .out
        .line("This machine has joined the cluster. To see all machines: shoal node ls")?;
    same_names::look(session).await
}

/// Whether this machine knows other members, and none of them answers. False if the agent does not answer.
async fn is_cut_off(session: &Session) -> bool {
    let nodes = session.client.get::<Vec<Node>>("/nodes").await;
    let nodes = nodes.unwrap_or_default();
    let is_ready = |node: &&Node| node.status.state == "ready";
    // This machine is ready itself.
    nodes.len() > 1 && nodes.iter().filter(is_ready).count() <= 1
}

/// Whether this machine is already in the cluster of the token. False if the agent does not answer.
async fn is_member(session: &Session, token: &JoinToken) -> bool {
    let info = session.client.get::<Info>("/info").await;
    info.is_ok_and(|info| info.swarm.cluster.id == token.cluster.to_string())
}
