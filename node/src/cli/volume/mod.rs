//! `shoal volume`: manages local volumes, which bind a slot to the node that has its data.

mod moving;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use serde_json::Value;

use super::{
    error::{CliError, each},
    format::{
        human,
        rows::{Layout, ListArgs, row},
        size,
        words::harmless,
    },
    json_fields::JsonFields,
    query::Target,
    session::Session,
    values::WriteArgs,
};

const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.Node}}\t{{.Service}}\t{{.Size}}\t{{.FirstUsed}}\t{{.Copies}}\t{{.State}}",
    headers: &[
        ("Name", "VOLUME NAME"),
        ("Node", "NODE"),
        ("Service", "SERVICE"),
        ("Size", "SIZE"),
        ("FirstUsed", "FIRST USED"),
        ("Copies", "COPIES"),
        ("State", "STATE"),
    ],
    quiet: "Name",
};

/// Subcommands of `volume`.
#[derive(Subcommand, Debug)]
pub(crate) enum VolumeCommand {
    /// List the local volumes of services on all machines, and those that were left behind
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Move a slot to another node, with its data
    #[command(visible_alias = "mv")]
    Move(moving::MoveArgs),
    /// Let a slot start on another node without its data, if the node with its local volume is gone
    Release(ReleaseArgs),
    /// Let a slot run on a node with the local volume that was left there
    Adopt(AdoptArgs),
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
        VolumeCommand::Ls(args) => ls(session, args).await,
        VolumeCommand::Move(args) => moving::run(session, &args).await,
        VolumeCommand::Release(args) => {
            let target = Target::new("/shoal/v1/volumes/release")
                .with("service", &args.service)
                .with("slot", args.slot)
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

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let volumes: Vec<Value> = session.client.get("/shoal/v1/volumes").await?;
    let now = (session.now)();
    let rows = volumes.iter().map(|volume| {
        let (service, slot) = (volume.text("/Service"), volume.text("/Slot"));
        let service = match slot.is_empty() || volume["IsLeft"] == true {
            _ if volume["UsedBy"].is_array() => volume.texts("/UsedBy").join(","),
            true => service.to_owned(),
            false => format!("{service}.{slot}"),
        };
        let bytes = volume["Bytes"].as_u64();
        row([
            ("Name", super::snapshot::name_of(volume)),
            ("Node", volume.text("/Node").to_owned()),
            ("Service", service),
            ("Size", bytes.map_or_else(|| "-".to_owned(), size::show)),
            ("Copies", copies_of(volume, now)),
            ("State", state_of(volume).to_owned()),
            ("FirstUsed", human::ago(volume.text("/FirstUsedAt"), now)),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())?;
    let aside = volumes.iter().flat_map(|volume| {
        let snapshots = volume.list("/Copies/SetAside").iter();
        snapshots.map(|one| {
            (
                one.text("/ID"),
                (one.text("/Node"), volume.text("/Service")),
            )
        })
    });
    let aside: BTreeMap<_, _> = aside.collect();
    for (id, (node, service)) in aside.into_iter().filter(|_| args.is_table()) {
        session.out.note(&harmless(&format!(
            "warning: a restore has replaced data that {node} had of {service}, which may be newer. To go back to it: shoal snapshot \
             restore {id}. To delete it: shoal snapshot rm {id}"
        )))?;
    }
    Ok(())
}

/// The machines with copies, each with the age of its copy.
fn copies_of(volume: &Value, now: jiff::Timestamp) -> String {
    let copies = volume.list("/Copies/Kept").iter().map(|copy| {
        let age = human::ago(copy.text("/TakenAt"), now).to_lowercase();
        format!("{} ({})", copy.text("/Node"), age.trim_end_matches(" ago"))
    });
    Some(copies.collect::<Vec<_>>().join(", "))
        .filter(|all| !all.is_empty())
        .unwrap_or("-".to_owned())
}

fn state_of(volume: &Value) -> &str {
    let is = |field: &str| volume[field] == true;
    match (is("IsLeft"), is("IsDown")) {
        (true, _) if is("IsPartial") => "partial copy",
        (true, _) if is("IsCopy") => "outdated copy",
        (true, false) => "left behind",
        (true, true) => "left behind, node is down",
        (false, true) => "node is down",
        (false, false) if volume.has("/Move") => volume.text("/Move/Message"),
        (false, false) if volume.has("/Copies/Troubles/0") => volume.text("/Copies/Troubles/0"),
        (false, false) if volume["UsedBy"].is_array() => "shared",
        (false, false) => "in use",
    }
}
