//! `shoal voters`: shows the nodes that decide which node may run a singleton, and replaces them if most of them are
//! gone.

use std::time::Duration;

use clap::{Args, Subcommand};
use shoal_api_types::objects::Voters;
use shoal_client::{error::CliError, query::Target};
use shoal_options::{duration, values::WriteArgs};

use super::{
    format::rows::{Layout, ListArgs, row},
    session::Session,
};

const PATH: &str = "/shoal/v1/voters";

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Hostname}}\t{{.CanVote}}\t{{.Lease}}",
    headers: &[
        ("ID", "ID"),
        ("Hostname", "HOSTNAME"),
        ("CanVote", "CAN VOTE"),
        ("Lease", "LEASE"),
    ],
    quiet: "ID",
};

/// Subcommands of `voters`.
#[derive(Subcommand, Debug)]
pub(crate) enum VotersCommand {
    /// List the voters, and how long a lease lasts
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Make this node the only voter, if most voters are gone for good; others join it within minutes
    Start(StartArgs),
    /// Change how long a lease lasts
    Update(UpdateArgs),
}

/// Options of `voters start`.
#[derive(Args, Debug)]
pub(crate) struct StartArgs {
    /// Confirm that the voters that don't answer are off: if one of them still runs, singletons may run twice
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Options of `voters update`.
#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// How long a lease lasts if its node does not renew it: a dead node's singletons start elsewhere after this time
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    lease: Duration,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: VotersCommand) -> Result<(), CliError> {
    let target = match command {
        VotersCommand::Ls(args) => return ls(session, args).await,
        VotersCommand::Start(args) => Target::new("/shoal/v1/voters/start")
            .maybe("force", args.force.then_some("true"))
            .concern(args.write),
        VotersCommand::Update(args) => Target::new("/shoal/v1/voters/update")
            .with("lease", args.lease.as_millis())
            .concern(args.write),
    };
    let answer = session.client.post(&target, None).await?;
    session.warn(&answer)
}

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let answer: Voters = session.client.get(PATH).await?;
    let lease = Duration::from_millis(answer.lease_milliseconds);
    let rows = answer.voters.iter().map(|voter| {
        let can_vote = match voter.can_vote {
            true => "yes",
            false => "no",
        };
        row([
            ("ID", voter.id.clone()),
            ("Hostname", voter.hostname.clone()),
            ("CanVote", can_vote.to_owned()),
            ("Lease", format!("{lease:?}")),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())?;
    if !answer.settled && !answer.voters.is_empty() {
        session.out.note("warning: a change of the voters is not finished. Until then, leases also need most of the earlier voters")?;
    }
    Ok(())
}
