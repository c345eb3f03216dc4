//! `shoal volume`: manages local volumes, which bind a slot to the node that has its data.

mod accept;
mod app_move;
mod list;
pub(crate) mod moving;

use clap::{Args, Subcommand};
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_options::values::WriteArgs;

use super::{format::rows::ListArgs, session::Session};
use crate::zone::ZoneArgs;

/// Subcommands of `volume`.
#[derive(Subcommand, Debug)]
pub(crate) enum VolumeCommand {
    /// List the local volumes of services on all machines, and those that were left behind
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        list: ListArgs,
        #[command(flatten)]
        zone: ZoneArgs,
    },
    /// Move an app or a slot to another node, with its data
    #[command(visible_alias = "mv")]
    Move(moving::CommandArgs),
    /// Let a slot start on another node without its data, if the node with its local volume is gone
    Release(ReleaseArgs),
    /// Let a slot run on a node with the local volume that was left there
    Adopt(AdoptArgs),
    /// Go on with a folder that you have exchanged, or without its disk; its next copies have the new files
    Accept(accept::AcceptArgs),
    /// Remove volumes with their data; refused while a container uses them or a service needs them
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `volume release`.
#[derive(Args, Debug)]
pub(crate) struct ReleaseArgs {
    /// Name or id of the service
    service: String,
    /// Number of the slot, from 1
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    slot: u64,
    /// Release the slot even if the node with the volume is up and runs it; the next task may start on another node,
    /// with an empty volume
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    zone: ZoneArgs,
    #[command(flatten)]
    write: WriteArgs,
}

/// Options of `volume adopt`.
#[derive(Args, Debug)]
pub(crate) struct AdoptArgs {
    /// Name or id of the service
    service: String,
    /// Number of the slot, from 1
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    slot: u64,
    /// Name or id of the node with the volume
    node: String,
    /// Adopt the volume even if the slot runs with its own data elsewhere, or if the cluster does not know that the
    /// node has the volume
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Options of `volume rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Names of volumes
    #[arg(required = true, value_name = "VOLUME")]
    volumes: Vec<String>,
    /// Node on which to remove them [default: this machine if it has the volume, or else the only one that has it]
    #[arg(long)]
    node: Option<String>,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: VolumeCommand) -> Result<(), CliError> {
    match command {
        VolumeCommand::Ls { list, zone } => list::run(session, list, &zone).await,
        VolumeCommand::Move(args) => moving::run(session, &args).await,
        VolumeCommand::Accept(args) => accept::run(session, args).await,
        VolumeCommand::Release(args) => {
            let target = Target::new("/shoal/v1/volumes/release")
                .with("service", &args.service)
                .with("slot", args.slot)
                .maybe("zone", args.zone.zone)
                .maybe("force", args.force.then_some("true"))
                .concern(args.write);
            order(session, &target, &args.service, args.slot).await
        }
        VolumeCommand::Adopt(args) => {
            let target = Target::new("/shoal/v1/volumes/adopt")
                .with("service", &args.service)
                .with("slot", args.slot)
                .with("node", &args.node)
                .maybe("force", args.force.then_some("true"))
                .concern(args.write);
            order(session, &target, &args.service, args.slot).await
        }
        VolumeCommand::Rm(args) => {
            each(&args.volumes, async |name: &String| {
                let target = Target::new("/volumes")
                    .segment(name)
                    .maybe("node", args.node.as_ref());
                let written = session.client.delete(target.concern(args.write)).await?;
                session.out.line(name)?;
                session.warn(&written)
            })
            .await
        }
    }
}

async fn order(
    session: &mut Session,
    target: &Target,
    service: &str,
    slot: u64,
) -> Result<(), CliError> {
    let answer = session.client.post(target, None).await?;
    session.out.line(&format!("{service}.{slot}"))?;
    session.warn(&answer)
}
