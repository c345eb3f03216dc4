//! `shoal machine`. Its `add` installs Shoal on other machines over SSH, and joins them to this cluster.
//!
//! The system's own `ssh` connects, with the keys, jump hosts and host names of the user who runs the command. The join
//! token goes through stdin, because every user of a machine can read the arguments of its processes.

mod packages;
mod remote;
mod rounds;
mod signature;
mod uploading;

use std::time::Duration;

use clap::{Args, Subcommand};
use shoal_api_types::objects::{NewToken, Node};
use shoal_client::{
    error::{CliError, each},
    query::Target,
};

use self::{
    packages::{Packages, Source},
    remote::Remote,
};
use super::session::Session;

/// How long the join token for one machine is valid, in seconds. `shoal join` uses it at once.
const TOKEN_SECONDS: u64 = 900;
/// How long to wait until this node sees that the new node is ready. Usually this takes only a moment: the new node has
/// joined when `shoal join` returns.
const SEEN_WITHIN: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Subcommands of `machine`.
#[derive(Subcommand, Debug)]
pub(crate) enum MachineCommand {
    /// Install Shoal on other machines over SSH, and join them to this cluster
    Add(AddArgs),
    /// Upgrade Shoal on all machines, one after the other; the first failure stops that
    Upgrade {
        /// Folder or URL with Shoal's Debian packages and SHA256SUMS
        #[arg(value_name = "FOLDER|URL")]
        packages: Source,
        #[command(flatten)]
        round: rounds::RoundArgs,
    },
    /// Reboot all machines, one after the other; the first failure stops that
    Reboot(rounds::RoundArgs),
    /// Follow the upgrade or reboot of the machines until it ends
    Watch,
    /// Let no further machine begin its upgrade or reboot
    Cancel,
    /// Set the hours for automatic reboots, and those without upgrades and reboots; without options, list them
    Schedule(rounds::ScheduleArgs),
}

/// Options of `machine add`.
#[derive(Args, Debug)]
pub(crate) struct AddArgs {
    /// Machines as ssh names them, such as root@pi-2; a user other than root needs sudo without a password
    #[arg(required = true, value_name = "[USER@]HOST")]
    machines: Vec<String>,
    /// Folder or URL with Shoal's packages and install.sh; not needed for machines that have Shoal already
    #[arg(long, value_name = "FOLDER|URL", default_value = ".")]
    packages: Source,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: MachineCommand) -> Result<(), CliError> {
    match command {
        MachineCommand::Add(args) => {
            each(&args.machines, async |machine: &String| {
                add(session, machine, &args.packages).await
            })
            .await
        }
        MachineCommand::Upgrade { packages, round } => {
            rounds::begin(session, Some(&packages), round).await
        }
        MachineCommand::Reboot(round) => rounds::begin(session, None, round).await,
        MachineCommand::Watch => rounds::watch(session).await,
        MachineCommand::Cancel => rounds::cancel(session).await,
        MachineCommand::Schedule(args) => rounds::schedule(session, &args).await,
    }
}

async fn add(session: &mut Session, machine: &str, source: &Source) -> Result<(), CliError> {
    let remote = Remote::connect(machine).await?;
    if remote.has_shoal {
        session
            .out
            .note(&format!("{machine}: Shoal is installed"))?;
    } else {
        session.out.note(&format!(
            "{machine}: installing Shoal ({})",
            remote.architecture
        ))?;
        Packages::find(source, &remote.architecture)?
            .install_on(&remote)
            .await?;
    }
    let target = Target::new("/shoal/v1/tokens")
        .with("ttl", TOKEN_SECONDS)
        .with("uses", 1);
    let made = session.client.post(&target, None).await?;
    let joined = remote
        .as_root(
            "shoal join -",
            Some(made.read::<NewToken>()?.token.as_bytes()),
        )
        .await;
    joined.map_err(|error| {
        CliError::failed(format!(
            "Shoal is installed on {machine}, but the machine has not joined: {error}"
        ))
    })?;
    // Find the node by its id: another node may have the same name, and a node's name may differ from its host name.
    let id = remote
        .as_root("shoal info --format '{{.Swarm.NodeID}}'", None)
        .await?;
    let name = until_ready(session, &id).await?;
    session
        .out
        .line(&format!("{machine}: joined the cluster as {name}"))
}

/// Waits until this node knows the name of the new node and sees that it is ready. Returns the name.
async fn until_ready(session: &Session, id: &str) -> Result<String, CliError> {
    let _step = session.out.step("Waiting until the new machine is up");
    let ready = async {
        loop {
            let nodes: Vec<Node> = session.client.get("/nodes").await?;
            let new = nodes.iter().find(|node| node.id == id);
            let name = new
                .filter(|new| new.status.state == "ready")
                .map(|new| new.description.hostname.as_str())
                .filter(|name| !name.is_empty());
            if let Some(name) = name {
                return Ok(name.to_owned());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    tokio::time::timeout(SEEN_WITHIN, ready)
        .await
        .unwrap_or_else(|_| {
            Err(CliError::failed(format!(
                "node {id} has joined, but this machine can't reach it: see shoal node ls"
            )))
        })
}
