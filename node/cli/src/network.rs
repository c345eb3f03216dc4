//! `shoal network`: manages networks for services. Networks of a single machine belong to its container engine: create
//! them with `docker network`.

use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};
use shoal_api_types::objects::Network;
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_options::values::{WriteArgs, key_value};

use super::{
    format::{
        natural,
        rows::{Layout, ListArgs, row},
        words::short_id,
    },
    inspect,
    inspect::InspectArgs,
    remove,
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Name}}\t{{.Driver}}\t{{.Scope}}",
    headers: &[
        ("ID", "NETWORK ID"),
        ("Name", "NAME"),
        ("Driver", "DRIVER"),
        ("Scope", "SCOPE"),
    ],
    quiet: "ID",
};

/// Subcommands of `network`.
#[derive(Subcommand, Debug)]
pub(crate) enum NetworkCommand {
    /// Create a network
    Create(CreateArgs),
    /// List networks
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show everything about networks
    Inspect(NetworkInspectArgs),
    /// Remove networks; refused while a service uses them
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `network create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    /// Name of the network
    network: String,
    /// Let containers that belong to no service join the network
    #[arg(long)]
    attachable: bool,
    /// Block connections between the network and the outside
    #[arg(long)]
    internal: bool,
    /// Has no effect: published ports need no network
    #[arg(long)]
    ingress: bool,
    /// Also use IPv6 addresses
    #[arg(long)]
    ipv6: bool,
    /// Subnet, such as 10.1.0.0/24; may be repeated
    #[arg(long, value_name = "SUBNET")]
    subnet: Vec<String>,
    /// Part of the subnet for the containers of a macvlan network
    #[arg(long, value_name = "RANGE", requires = "subnet")]
    ip_range: Vec<String>,
    /// Address of the gateway; the first gateway is for the first subnet, and so on
    #[arg(long, value_name = "ADDRESS", requires = "subnet")]
    gateway: Vec<String>,
    /// Kind of network: overlay, macvlan or ipvlan
    #[arg(short, long, default_value = "overlay")]
    driver: String,
    /// Keep only the settings of a macvlan network, on this machine
    #[arg(long, conflicts_with_all = ["config_from", "driver", "scope"])]
    config_only: bool,
    /// Take each machine's settings from its network of this name
    #[arg(long, value_name = "NAME", requires = "driver", conflicts_with_all = ["subnet", "opt"])]
    config_from: Option<String>,
    /// Whether a macvlan network is for services, or for containers of this machine
    #[arg(long, value_parser = ["swarm", "local"])]
    scope: Option<String>,
    /// Option of the driver
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = key_value)]
    opt: Vec<(String, String)>,
    /// Label of the network
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    label: Vec<(String, String)>,
    #[command(flatten)]
    write: WriteArgs,
}

/// Options of `network ls`.
#[derive(Args, Debug)]
pub(crate) struct LsArgs {
    /// Only networks that match, such as name=web or dangling=true; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<String>,
    /// Don't shorten ids
    #[arg(long)]
    no_trunc: bool,
    #[command(flatten)]
    list: ListArgs,
}

/// Options of `network inspect`.
#[derive(Args, Debug)]
pub(crate) struct NetworkInspectArgs {
    /// Names or ids of networks
    #[arg(required = true, value_name = "NETWORK")]
    networks: Vec<String>,
    #[command(flatten)]
    inspect: InspectArgs,
    /// Print indented JSON, which is the default
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
}

/// Options of `network rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Names or ids of networks
    #[arg(required = true, value_name = "NETWORK")]
    networks: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: NetworkCommand) -> Result<(), CliError> {
    match command {
        NetworkCommand::Create(args) => create(session, args).await,
        NetworkCommand::Ls(args) => ls(session, args).await,
        NetworkCommand::Inspect(args) => {
            let targets: Vec<Target> = args.networks.iter().map(|name| target(name)).collect();
            inspect::run(session, &args.inspect, &targets).await
        }
        NetworkCommand::Rm(args) => {
            remove::named(session, "/networks", &args.networks, args.write).await
        }
    }
}

/// The API's path of a network.
fn target(name: &str) -> Target {
    Target::new("/networks").segment(name)
}

async fn create(session: &mut Session, args: CreateArgs) -> Result<(), CliError> {
    let target = Target::new("/networks/create").concern(args.write);
    let answer = session.client.post(&target, Some(&spec(args)?)).await?;
    session.out.line(&answer.id()?)?;
    session.warn(&answer)
}

/// The body of the request to create a network, as the docker client sends it.
fn spec(args: CreateArgs) -> Result<Value, CliError> {
    let subnets = args.subnet.len();
    for (option, given) in [
        ("--ip-range", args.ip_range.len()),
        ("--gateway", args.gateway.len()),
    ] {
        if given > subnets {
            return Err(CliError::usage(format!(
                "{option} is given {given} times, but --subnet only {subnets} times"
            )));
        }
    }
    let config = args.subnet.iter().enumerate().map(|(index, subnet)| {
        let mut config = json!({ "Subnet": subnet });
        for (field, given) in [("IPRange", &args.ip_range), ("Gateway", &args.gateway)] {
            if let Some(text) = given.get(index) {
                config[field] = text.as_str().into();
            }
        }
        config
    });
    let mut spec = json!({
        "Name": args.network,
        "Driver": args.driver,
        "EnableIPv6": args.ipv6,
        "IPAM": {"Driver": "default", "Options": {}, "Config": config.collect::<Vec<_>>()},
        "Internal": args.internal,
        "Attachable": args.attachable,
        "Ingress": false,
        "Options": object(args.opt),
        "Labels": object(args.label),
    });
    if args.config_only {
        (spec["ConfigOnly"], spec["Driver"]) = (true.into(), "null".into());
    }
    if let Some(name) = args.config_from {
        spec["ConfigFrom"] = json!({"Network": name});
    }
    if let Some(scope) = args.scope {
        spec["Scope"] = scope.into();
    }
    Ok(spec)
}

fn object(pairs: Vec<(String, String)>) -> Value {
    let pairs = pairs.into_iter().map(|(key, value)| (key, value.into()));
    Value::Object(pairs.collect::<Map<_, _>>())
}

async fn ls(session: &mut Session, args: LsArgs) -> Result<(), CliError> {
    let filters = Filters::parse(&args.filter)?;
    let target = Target::new("/networks").filtered(&filters);
    let mut networks: Vec<Network> = session.client.get(&target).await?;
    networks.sort_by(|a, b| natural::compare(&a.name, &b.name));
    let rows = networks.iter().map(|network| {
        row([
            ("ID", short_id(&network.id, args.no_trunc)),
            ("Name", network.name.clone()),
            ("Driver", network.driver.clone()),
            ("Scope", network.scope.clone()),
        ])
    });
    args.list.print(&mut session.out, &LAYOUT, rows.collect())
}
