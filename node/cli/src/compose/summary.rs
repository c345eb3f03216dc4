//! Says where an app answers, where its data is, and which services depend on one machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use shoal_api_types::{
    objects::Info,
    protection::{COPIES_LABEL, Protection},
};
use shoal_client::error::CliError;
use shoal_compose::ANONYMOUS_LABEL;
use shoal_scheduler::spec::{
    Mount, PortConfig, Protocol, PublishMode, ServiceSpec, quantity::short_text,
};

use super::{
    cluster::{Cluster, Deployed, has_ended, status},
    shares::Lacking,
};
use crate::{
    format::{table::align, words::harmless},
    session::Session,
};

/// The maximum number of ports that are listed for one service.
const PORTS_MAX: usize = 12;

/// A volume or folder of a service.
pub(super) struct Data<'a> {
    pub(super) service: &'a Deployed,
    /// Its name for people.
    pub(super) title: String,
    pub(super) is_folder: bool,
    /// The mount of the volume, or of the folder's anchor.
    pub(super) mount: &'a Mount,
    /// The id of the node that has the data.
    pub(super) home: String,
    /// The id of the node on which the user would look for it.
    pub(super) own_node: String,
}

impl Data<'_> {
    /// Its line in the list of data.
    fn place(&self, cluster: &Cluster) -> String {
        let (title, node) = (&self.title, cluster.name_of(&self.home));
        match self.is_folder && self.home != self.own_node {
            true => format!(
                "  volume {}\ton {node}, in place of {title}",
                self.mount.source
            ),
            false => format!("  {title}\ton {node}"),
        }
    }
}

pub(super) fn data<'a>(services: &'a [Deployed], cluster: &Cluster) -> Vec<Data<'a>> {
    let mut all = Vec::new();
    for service in services {
        let folders = service.spec.extras().folders;
        for mount in service
            .spec
            .container()
            .mounts
            .iter()
            .filter(|mount| mount.is_local_volume())
        {
            let folder = folders.iter().find(|folder| folder.anchor == mount.target);
            let title = match folder {
                Some(folder) => folder.path.clone(),
                None if mount.volume_labels().contains_key(ANONYMOUS_LABEL) => {
                    format!("volume {} of {}", mount.target, service.name)
                }
                None => format!("volume {}", mount.source),
            };
            let homes = cluster
                .homes
                .iter()
                .filter(|home| home.name == mount.source && !home.is_released);
            let mut homes = BTreeSet::from_iter(homes.map(|home| home.node_id.clone()));
            homes.extend(
                service
                    .spec
                    .first_home()
                    .filter(|_| homes.is_empty() && !service.spec.is_per_zone())
                    .map(|node| node.to_string()),
            );
            for home in homes {
                let own_node = folder
                    .map_or(&cluster.me, |folder| {
                        if folder.node.is_empty() {
                            &home
                        } else {
                            &folder.node
                        }
                    })
                    .clone();
                all.push(Data {
                    service,
                    title: title.clone(),
                    is_folder: folder.is_some(),
                    mount,
                    home,
                    own_node,
                });
            }
        }
    }
    all
}

/// Warns about the folders and files of a project that are not what they seem.
pub(super) async fn warn(session: &mut Session, project: &str) -> Result<(), CliError> {
    // The command itself says what is wrong with the agent.
    let apps = session.status().await.unwrap_or_default().apps;
    let mut warnings = apps
        .iter()
        .filter(|app| app.name == project)
        .flat_map(|app| app.warnings.iter().chain(&app.grouped_warnings));
    warnings.try_for_each(|warning| session.out.note(&format!("warning: {}", harmless(warning))))
}

/// The published ports of a service, each with an address on which it listens. `anywhere` stands for all addresses.
pub(super) fn ports(service: &Deployed, anywhere: &str) -> Vec<(String, PortConfig)> {
    let extras = service.spec.extras();
    let all = service.object.endpoint.ports.iter();
    let all = all.flat_map(|port| {
        let mut places = Vec::from_iter(
            extras
                .addresses_of(port)
                .iter()
                .map(|one| SocketAddr::new(*one, port.published_port).to_string()),
        );
        places.extend(
            places
                .is_empty()
                .then(|| format!("{anywhere}:{}", port.published_port)),
        );
        places.into_iter().map(move |place| (place, port.clone()))
    });
    all.collect()
}

async fn entrances(
    session: &Session,
    service: &Deployed,
    cluster: &Cluster,
    floating: &BTreeSet<IpAddr>,
) -> Result<Vec<String>, CliError> {
    let (name, tasks) = (&service.name, service.tasks(&session.client).await?);
    let nodes = BTreeSet::from_iter(
        tasks
            .iter()
            .filter(|task| !has_ended(task))
            .map(|task| task.node_id.as_str()),
    );
    let troubles = || {
        service
            .object
            .shoal
            .iter()
            .flat_map(|own| &own.site_troubles)
    };
    let mut lines = Vec::from_iter(service.spec.sites().iter().map(|site| {
        let url = format!("https://{}", site.host);
        let scope = if troubles().any(|words| words.contains(&url)) {
            "if its certificate is in order: see shoal site ls"
        } else {
            "on every machine"
        };
        format!("  {name}\t{url}\t{scope}")
    }));
    let address = |node: &str| cluster.node(node).map_or("", |node| &node.status.addr);
    for (place, port) in ports(service, "").iter().take(PORTS_MAX) {
        let protocol = if port.protocol == Protocol::Tcp {
            String::new()
        } else {
            format!("/{}", port.protocol)
        };
        let line = |node: &str, scope: &str| {
            format!(
                "  {name}\t{}{place}{protocol}\t{scope}",
                if place.starts_with(':') {
                    address(node)
                } else {
                    ""
                }
            )
        };
        let closed = Vec::from_iter(cluster.nodes.iter().filter_map(|node| {
            let mut troubles = node.shoal.iter().flat_map(|own| &own.port_troubles);
            let is_closed = troubles.any(|one| {
                (one.published_port, one.protocol) == (port.published_port, port.protocol)
            });
            is_closed.then(|| harmless(&node.description.hostname))
        }));
        match port.publish_mode {
            PublishMode::Ingress if !closed.is_empty() => {
                lines.push(format!(
                    "  {name}\t{place}{protocol}\tbut NOT on {}, where the port is closed",
                    closed.join(", ")
                ));
            }
            PublishMode::Host => lines.extend(
                nodes
                    .iter()
                    .map(|node| line(node, &format!("on {}", cluster.name_of(node)))),
            ),
            PublishMode::Ingress if service.spec.is_per_zone() => lines.push(format!(
                "  {name}\t{place}{protocol}\ton the machines of each zone that runs it"
            )),
            PublishMode::Ingress if place.starts_with(':') && !floating.is_empty() => {
                lines.extend(floating.iter().map(|address| {
                    format!(
                        "  {name}\t{}{protocol}\tand on this port of every machine",
                        SocketAddr::new(*address, port.published_port)
                    )
                }))
            }
            PublishMode::Ingress if place.starts_with(':') => {
                lines.push(line(&cluster.me, "and on this port of every machine"))
            }
            PublishMode::Ingress => {
                lines.push(line(&cluster.me, "on each machine with this address"))
            }
        }
    }
    if service
        .spec
        .task_template
        .networks
        .iter()
        .any(|network| network.target == "host")
    {
        lines.extend(nodes.iter().map(|node| {
            format!(
                "  {name}\t{}\ton the network of {}",
                address(node),
                cluster.name_of(node)
            )
        }));
    }
    Ok(lines)
}

/// The time between two copies of a service's data, and the time until one is restored. A service that only reads
/// follows the one that writes.
fn outlook(spec: &ServiceSpec, group: &[&ServiceSpec]) -> Option<(Duration, Option<Duration>)> {
    let copies = match spec.container().mounts.iter().any(Mount::is_local_data) {
        true => spec.copies(),
        false => group.iter().find_map(|spec| spec.copies()),
    };
    copies.map(|copies| (copies.every, copies.restore_after))
}

/// A service, and those that run beside it because they share its data.
fn with_neighbours<'a>(service: &'a Deployed, all: &'a [Deployed]) -> Vec<&'a ServiceSpec> {
    let specs = Vec::from_iter(all.iter().map(|one| &one.spec));
    let groups = shoal_scheduler::placement::groups(&specs).into_iter();
    let mut groups = groups.map(|group| Vec::from_iter(group.into_iter().map(|one| specs[one])));
    groups
        .find(|group| group.iter().any(|spec| spec.name == service.spec.name))
        .unwrap_or_else(|| vec![&service.spec])
}

pub(super) async fn print(
    session: &mut Session,
    project: &str,
    lacking_shares: &Lacking,
) -> Result<(), CliError> {
    let (services, cluster) = (
        Deployed::named(session, project, &[]).await?,
        Cluster::fetch(&session.client).await?,
    );
    let (data, mut answers) = (data(&services, &cluster), Vec::new());
    let zone = cluster.node(&cluster.me).map_or("", crate::zone::of);
    let floating = session
        .client
        .get::<Info>("/info")
        .await?
        .swarm
        .cluster
        .spec
        .floating_addresses(zone);
    let mut waiting = BTreeMap::<_, BTreeSet<&str>>::new();
    for service in &services {
        answers.extend(entrances(session, service, &cluster, &floating).await?);
        for task in service
            .tasks(&session.client)
            .await?
            .iter()
            .filter(|task| task.status.state == "failed")
        {
            session.out.note(&format!(
                "warning: service {0}: {1}. See shoal compose logs {0}",
                service.name,
                status(task)
            ))?;
        }
        let homes = data
            .iter()
            .filter(|one| one.service.name == service.name)
            .map(|one| one.home.clone());
        let mut places = Vec::from_iter(homes.map(|home| cluster.name_of(&home)));
        if places.is_empty() {
            places.extend(
                service
                    .spec
                    .first_home()
                    .map(|node| cluster.name_of(&node.to_string())),
            );
        }
        if service.spec.is_per_zone() && !places.is_empty() {
            places = vec!["the machine with a zone's data".to_owned()];
        }
        let fails_over = service.spec.is_per_zone() || !cluster.is_pair();
        let group = with_neighbours(service, &services);
        let outlook = outlook(&service.spec, &group)
            .map(|(every, after)| (every, after.filter(|_| fails_over)));
        let is_mirrored = group.iter().any(|spec| spec.mirror().is_some());
        for place in places {
            let has_heir = cluster.nodes.iter().any(|node| {
                cluster.name_of(&node.id) != place && lacking_shares.allows(&node.id, &group)
            });
            waiting
                .entry((place, outlook.filter(|_| has_heir), is_mirrored && has_heir))
                .or_default()
                .insert(&service.name);
        }
    }
    let places = BTreeSet::from_iter(data.iter().map(|one| one.place(&cluster)));
    for (title, lines) in [
        ("The app answers at", answers),
        ("Its data is in", Vec::from_iter(places)),
    ] {
        if !lines.is_empty() {
            session.out.data(format!("\n{title}:\n{}", align(&lines)))?;
        }
    }
    // A lone machine's death stops everything, and it has no place for copies.
    let is_alone = cluster.nodes.len() == 1;
    if !is_alone {
        print_outlooks(session, waiting)?;
    } else if services.iter().any(|one| one.spec.copies().is_some()) {
        session
            .out
            .line("\nIts copies begin when another machine joins.")?;
    }
    crate::growth::announce(session, Some(project)).await?;
    if services
        .iter()
        .all(|one| !one.spec.labels.contains_key(COPIES_LABEL) && one.spec.copies().is_none())
    {
        if !data.is_empty() && !is_alone {
            session
                .out
                .line("Their data has no copies. To change that: shoal compose up -d --copies 2")?;
        }
    } else {
        print_limits(session, project, &services, &cluster).await?;
    }
    let overview = crate::recover::overview_of(session, services.iter().map(|one| &one.object))
        .await
        .unwrap_or_default();
    if overview.copied.len() > 1 {
        let names = Vec::from_iter(overview.copied.iter().map(|one| one.name.as_str())).join(", ");
        session.out.line(&format!(
            "These parts are copied separately, so they may disagree after a restore: {names}"
        ))?;
    }
    crate::recover::warn(session, &overview)?;
    warn(session, project).await
}

/// The name of a machine, the [`outlook`] of a service with data there, and whether that is mirrored.
type Dependence = (String, Option<(Duration, Option<Duration>)>, bool);

/// Says what the death of each machine means for the services that depend on it.
fn print_outlooks(
    session: &mut Session,
    waiting: BTreeMap<Dependence, BTreeSet<&str>>,
) -> Result<(), CliError> {
    if waiting.is_empty() {
        session
            .out
            .line("\nNo service has data that ties it to a machine.")?;
    }
    let has_mirror = waiting.keys().any(|(_, _, is_mirrored)| *is_mirrored);
    for ((node, outlook, is_mirrored), names) in waiting {
        let names = Vec::from_iter(names).join(", ");
        if is_mirrored {
            session.out.line(&format!("\nIf {node} dies, these services go on elsewhere within seconds, with all flushed writes: {names}"))?;
            continue;
        }
        session.out.line(&match outlook {
            None => format!("\nIf {node} dies, these services wait for it: {names}"),
            Some((_, None)) => format!("\nIf {node} dies, these services wait for it, or until you restore a copy (see shoal snapshot ls): {names}"),
            Some((_, Some(after))) => format!("\nIf {node} dies, these services start elsewhere after {}: {names}", short_text(after)),
        })?;
        if let Some((every, _)) = outlook {
            session.out.line(&format!("A restore loses at most the last {}, plus the time that copying takes. `shoal volume ls` shows when the copies are ready.", short_text(every)))?;
        }
    }
    if has_mirror {
        session
            .out
            .line("Mirrors are experimental. `shoal status` shows when the replicas are ready.")?;
    }
    Ok(())
}

/// Says what copies cost, and what they leave out.
async fn print_limits(
    session: &mut Session,
    project: &str,
    services: &[Deployed],
    cluster: &Cluster,
) -> Result<(), CliError> {
    if cluster.nodes.len() > 1
        && !cluster.is_pair()
        && services.iter().any(|one| {
            one.spec
                .copies()
                .is_some_and(|copies| copies.restore_after.is_some())
                && !one.spec.is_per_zone()
        })
    {
        session.out.line(&format!("Without a majority of the machines, the app stops, so that it never runs twice. To go on alone then, an admin types: shoal recover {project} --force"))?;
    }
    let protection: Protection = session.client.get("/shoal/v1/protection").await?;
    for left_out in protection.left_out.iter().filter(|one| {
        services
            .iter()
            .any(|service| service.spec.name == one.service)
    }) {
        session
            .out
            .note(&format!("warning: copies leave out {left_out}"))?;
    }
    Ok(())
}
