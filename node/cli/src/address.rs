//! `shoal address`: manages floating addresses.
//!
//! Only the machines of a LAN can tell whether an address is free, and none takes one that is not. So `add` writes the
//! address, waits for their reports, and removes it again if they refuse it.

use std::{net::IpAddr, time::Duration};

use clap::{Args, Subcommand};
use serde_json::json;
use shoal_api_types::objects::{FloatingAddress, Info, Node};
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_options::values::WriteArgs;
use shoal_scheduler::spec::{floating, zone};
use tokio::time::{Instant, sleep};

use super::{
    format::rows::{Layout, ListArgs, row},
    session::Session,
};

pub(crate) const PATH: &str = "/shoal/v1/addresses";
const WAIT_MAX: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A node may hear the new holder on the LAN before it has its report, and take it for a stranger.
const REFUSAL_LASTS: Duration = Duration::from_secs(3);

const LAYOUT: Layout = Layout {
    table: "{{.Address}}\t{{.Zone}}\t{{.Holder}}\t{{.Standby}}\t{{.Error}}",
    headers: &[
        ("Address", "ADDRESS"),
        ("Zone", "ZONE"),
        ("Holder", "HOLDER"),
        ("Standby", "STANDBY"),
        ("Error", "ERROR"),
    ],
    quiet: "Address",
};

#[derive(Subcommand, Debug)]
pub(crate) enum AddressCommand {
    /// Let the machines of a LAN share a free address: one of them always holds it
    Add(AddressArgs),
    /// List floating addresses, and the machines that hold them
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Remove floating addresses
    #[command(visible_alias = "remove")]
    Rm(AddressArgs),
}

#[derive(Args, Debug)]
pub(crate) struct AddressArgs {
    /// IPv4 or IPv6 addresses, such as 192.168.1.200
    #[arg(required = true, value_name = "ADDRESS", value_parser = floating::parse)]
    addresses: Vec<IpAddr>,
    /// The zone whose machines hold them [default: that of this node]
    #[arg(long, value_parser = zone::parse)]
    zone: Option<String>,
    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) async fn run(session: &mut Session, command: AddressCommand) -> Result<(), CliError> {
    let (args, is_new) = match command {
        AddressCommand::Ls(args) => return ls(session, args).await,
        AddressCommand::Add(args) => (args, true),
        AddressCommand::Rm(args) => (args, false),
    };
    // An older agent lacks this path, and would store the address without effect.
    session.client.get_bytes(PATH).await?;
    let (info, nodes): (Info, Vec<Node>) = (
        session.client.get("/info").await?,
        session.client.get("/nodes").await?,
    );
    let own = nodes
        .iter()
        .find(|node| node.id == info.swarm.node_id)
        .map_or(zone::DEFAULT, super::zone::of);
    each(&args.addresses, async |&address: &IpAddr| {
        let entry = Entry {
            zone: args.zone.as_deref().unwrap_or(own),
            address,
            write: args.write,
        };
        if is_new {
            entry.add(session, &nodes).await
        } else if entry.set(session, false).await? {
            session.out.line(&address.to_string())
        } else {
            Err(CliError::failed(format!(
                "zone {} has no floating address {address}: see shoal address ls",
                entry.zone
            )))
        }
    })
    .await
}

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let all: Vec<FloatingAddress> = session.client.get(PATH).await?;
    let rows = all.into_iter().map(|one| {
        row([
            ("Address", one.address),
            ("Zone", one.zone),
            ("Holder", one.holders.join(", ")),
            ("Standby", one.standby.join(", ")),
            (
                "Error",
                if one.is_offline {
                    "its zone is offline".to_owned()
                } else {
                    one.trouble.unwrap_or_default()
                },
            ),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())
}

/// An address in the list of a zone.
struct Entry<'a> {
    zone: &'a str,
    address: IpAddr,
    write: WriteArgs,
}

impl Entry<'_> {
    /// Adds or removes it. Returns whether that has changed the list.
    async fn set(&self, session: &mut Session, is_listed: bool) -> Result<bool, CliError> {
        let cluster = session.client.get::<Info>("/info").await?.swarm.cluster;
        let (mut list, mut labels) = (
            cluster.spec.floating_addresses(self.zone),
            cluster.spec.labels,
        );
        let is_change = if is_listed {
            list.insert(self.address)
        } else {
            list.remove(&self.address)
        };
        labels.insert(
            format!("{}{}", floating::LABEL, self.zone),
            Vec::from_iter(list.iter().map(IpAddr::to_string)).join(","),
        );
        let target = Target::new("/swarm/update")
            .with("version", cluster.version.index)
            .concern(self.write);
        let written = session
            .client
            .post(&target, Some(&json!({"Labels": labels})))
            .await?;
        session.warn(&written).map(|()| is_change)
    }

    async fn add(&self, session: &mut Session, nodes: &[Node]) -> Result<(), CliError> {
        let (address, zone) = (self.address, self.zone);
        let refused =
            |why: String| CliError::failed(format!("{address} can't be a floating address: {why}"));
        let mut members = nodes
            .iter()
            .filter(|node| super::zone::of(node) == zone)
            .peekable();
        members
            .peek()
            .ok_or_else(|| refused(format!("zone {zone} has no node. See shoal zone ls")))?;
        let has_it = |node: &&Node| {
            node.shoal.iter().flat_map(|own| &own.addresses).any(|own| {
                own.parse()
                    .is_ok_and(|own: std::net::SocketAddr| own.ip() == address)
            })
        };
        if let Some(node) = members.find(has_it) {
            return Err(refused(format!(
                "it is {}'s own address",
                node.description.hostname
            )));
        }
        let is_new = self.set(session, true).await?;
        let state = self.wait(session).await?;
        match (state.holders.first(), state.trouble) {
            (Some(holder), _) => session.out.line(&format!("{holder} holds {address}")),
            (None, Some(why)) => {
                if is_new { self.set(session, false).await?; }
                Err(refused(why))
            }
            (None, None) => session.out.note(&format!("warning: {address} was added, but no machine of zone {zone} has checked it yet. See shoal address ls")),
        }
    }

    async fn wait(&self, session: &Session) -> Result<FloatingAddress, CliError> {
        let _step = session
            .out
            .step("Waiting until a machine holds the address");
        let (began, mut untroubled_at) = (Instant::now(), Instant::now());
        loop {
            let all: Vec<FloatingAddress> = session.client.get(PATH).await?;
            let state = all
                .into_iter()
                .find(|one| one.zone == self.zone && one.address == self.address.to_string())
                .unwrap_or_default();
            if state.trouble.is_none() {
                untroubled_at = Instant::now();
            }
            if !state.holders.is_empty()
                || state.is_offline
                || untroubled_at.elapsed() >= REFUSAL_LASTS
                || began.elapsed() >= WAIT_MAX
            {
                return Ok(state);
            }
            sleep(LOOK_EVERY).await;
        }
    }
}
