//! `shoal node ls`: lists the nodes.

use clap::Args;
use shoal_api_types::objects::{ClusterSummary, Info, Node, NodeExtras, spec};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};

use super::same_names;
use crate::{
    format::{
        natural, rows,
        rows::{Layout, ListArgs, Row},
        words::{capital, harmless},
    },
    session::Session,
};

/// Docker's columns, for daemons other than Shoal's agent, and for an empty list.
const DOCKERS: Layout = Layout {
    table: "{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t\
            {{.Availability}}\t{{.ManagerStatus}}\t{{.EngineVersion}}",
    headers: HEADERS,
    quiet: "ID",
};

/// Shoal's columns if all listed nodes are managers: addresses and versions instead of the manager status.
const OWN: Layout = Layout {
    table: "{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t\
            {{.Availability}}\t{{.Address}}\t{{.Version}}\t{{.EngineVersion}}",
    headers: HEADERS,
    quiet: "ID",
};

/// Shoal's columns if some of the listed nodes are workers.
const OWN_WITH_WORKERS: Layout = Layout {
    table: "{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t\
            {{.Availability}}\t{{.ManagerStatus}}\t{{.Address}}\t{{.Version}}\t{{.EngineVersion}}",
    headers: HEADERS,
    quiet: "ID",
};

/// Shoal's columns if some of the listed nodes were given a zone.
const OWN_WITH_ZONES: Layout = Layout {
    table: "{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t\
            {{.Availability}}\t{{.ManagerStatus}}\t{{.Zone}}\t{{.Address}}\t{{.Version}}\t{{.EngineVersion}}",
    headers: HEADERS,
    quiet: "ID",
};

const HEADERS: &[(&str, &str)] = &[
    ("ID", "ID"),
    ("Self", ""),
    ("Hostname", "HOSTNAME"),
    ("Status", "STATUS"),
    ("Availability", "AVAILABILITY"),
    ("Zone", "ZONE"),
    ("Address", "ADDRESS"),
    ("Version", "VERSION"),
    ("ManagerStatus", "MANAGER STATUS"),
    ("TLSStatus", "TLS STATUS"),
    ("EngineVersion", "ENGINE VERSION"),
];

/// Options of `node ls`.
#[derive(Args, Debug)]
pub(crate) struct LsArgs {
    /// Only nodes that match, such as name=pi or node.label=rack=1; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<String>,
    #[command(flatten)]
    list: ListArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, args: LsArgs) -> Result<(), CliError> {
    let target = Target::new("/nodes").filtered(&Filters::parse(&args.filter)?);
    let mut nodes: Vec<Node> = session.client.get(&target).await?;
    let info: Info = match args.list.quiet {
        true => Info::default(),
        false => session.client.get("/info").await?,
    };
    nodes.sort_by(|a, b| {
        let name = |node: &Node| node.description.hostname.clone();
        natural::compare(&name(a), &name(b)).then_with(|| a.id.cmp(&b.id))
    });
    let rows = nodes.iter().map(|node| row(node, &info)).collect();
    let is_own = nodes.iter().any(|node| node.shoal.is_some());
    let has_workers = nodes.iter().any(|node| node.manager_status.is_none());
    let has_zones = nodes.iter().any(|node| {
        node.spec
            .labels
            .contains_key(shoal_scheduler::spec::zone::LABEL)
    });
    let layout = match (is_own, has_workers) {
        (true, _) if has_zones => &OWN_WITH_ZONES,
        (true, false) => &OWN,
        (true, true) => &OWN_WITH_WORKERS,
        _ => &DOCKERS,
    };
    args.list.print(&mut session.out, layout, rows)?;
    if !args.list.is_table() {
        return Ok(());
    }
    tell_unreachable(session, &nodes)?;
    // A ready node has a message only if it can't run containers. A node that has left has one, too.
    for (node, own) in with_extras(&nodes) {
        let (name, message) = (
            node.description.hostname.as_str(),
            node.status.message.as_str(),
        );
        let is_told = node.status.state == "ready" || own.has_left;
        if is_told && !message.is_empty() {
            session.out.note(&harmless(&format!("{name}: {message}")))?;
        }
        for trouble in own.network_troubles.iter().chain(&own.disk_trouble) {
            session.out.note(&harmless(&format!("{name}: {trouble}")))?;
        }
    }
    same_names::tell(session, &nodes)?;
    match with_extras(&nodes).any(|(_, own)| !own.apart_from.is_empty()) {
        true => tell_apart(session).await,
        false => Ok(()),
    }
}

/// Prints the addresses at which this machine tried to reach nodes that don't answer, and what to do.
fn tell_unreachable(session: &mut Session, nodes: &[Node]) -> Result<(), CliError> {
    let mut advice = "";
    for (node, own) in with_extras(nodes) {
        let Some(tried) = &own.unreachable else {
            continue;
        };
        advice = own.advice.as_deref().unwrap_or_default();
        let name = Some(node.description.hostname.as_str()).filter(|name| !name.is_empty());
        let name = harmless(name.unwrap_or(&node.id));
        let tried = harmless(tried);
        session
            .out
            .note(&format!("{name} does not answer this machine: {tried}"))?;
    }
    match advice {
        "" => Ok(()),
        advice => session.out.note(&harmless(advice)),
    }
}

/// Prints which nodes can't reach each other.
async fn tell_apart(session: &mut Session) -> Result<(), CliError> {
    let cluster: ClusterSummary = session.client.get("/shoal/v1/cluster").await?;
    for pair in &cluster.apart {
        session.out.note(&harmless(&pair.text))?;
    }
    Ok(())
}

fn row(node: &Node, info: &Info) -> Row {
    let own = info.swarm.node_id.as_str();

    let mut row = rows::row([
        ("ID", node.id.clone()),
        ("Hostname", node.description.hostname.clone()),
        ("Status", capital(&node.status.state)),
        ("Availability", capital(&spec::word(node.spec.availability))),
        ("ManagerStatus", manager_status(node)),
        ("TLSStatus", tls_status(node, info).to_owned()),
        (
            "EngineVersion",
            node.description.engine.engine_version.clone(),
        ),
    ]);
    if let Some(extras) = &node.shoal {
        let address = extras
            .address
            .as_ref()
            .or(extras.addresses.first())
            .map_or("", String::as_str);
        row.insert("Address".into(), harmless(address).into());
        row.insert("Zone".into(), harmless(crate::zone::of(node)).into());
        row.insert("Version".into(), harmless(&extras.version).into());
    }
    let is_self = !own.is_empty() && node.id == own;
    row.insert("Self".into(), is_self.into());
    row
}

/// Docker's manager status. Shoal has no leader: its agents name one only for programs that look for it.
fn manager_status(node: &Node) -> String {
    match &node.manager_status {
        None => String::new(),
        Some(status) if status.leader && node.shoal.is_none() => "Leader".into(),
        Some(status) => capital(&status.reachability),
    }
}

/// Docker's TLS status: whether the node trusts the same root certificate as the cluster.
fn tls_status(node: &Node, info: &Info) -> &'static str {
    let of_node = node.description.tls_info.trust_root.as_str();
    let of_cluster = info.swarm.cluster.tls_info.trust_root.as_str();
    match (of_node, of_cluster) {
        ("", _) | (_, "") => "Unknown",
        (node, cluster) if node == cluster => "Ready",
        _ => "Needs Rotation",
    }
}

fn with_extras(nodes: &[Node]) -> impl Iterator<Item = (&Node, &NodeExtras)> {
    nodes
        .iter()
        .filter_map(|node| Some((node, node.shoal.as_ref()?)))
}
