//! Keeps a listener open for each published port whose service has a task for clients, and for the ports of websites.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::fd::{AsFd, OwnedFd},
    sync::Arc,
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep, timeout_at},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::knocks::Place;
use super::{
    PortListeners, accepting::accept, destination::Destination, flows::PublishedPackets,
    kept_listeners::KeptListeners, sites,
};
use crate::directory::{Directory, Port, PortAddresses, Protocol};

/// If the agent can't listen on a port, it tries again after this time.
const RETRY: Duration = Duration::from_secs(5);
/// The maximum number of connections that wait in the kernel to be accepted.
const BACKLOG: u32 = 1_024;
/// The pause if there is nothing to do until something changes.
const NEVER: Duration = Duration::from_secs(86_400);
/// After a restart of the agent, clients of a port that was open before wait at most this long for a task of its
/// service.
const WAIT_FOR_TASKS_MAX: Duration = Duration::from_secs(10);

/// What answers the clients of a port.
enum Behind {
    Service(Destination),
    /// All websites of the cluster.
    Sites,
}

impl Behind {
    /// A name for the log.
    fn name(&self) -> &str {
        match self {
            Self::Service(destination) => &destination.name,
            Self::Sites => "all websites",
        }
    }
}

/// An open port of this node.
struct Open {
    /// The service behind the port, for new connections. `None`: the port is for websites.
    destination: Option<watch::Sender<Destination>>,
    /// Accepts the clients.
    accepting: JoinHandle<()>,
    /// A copy of the listener, if the listener stays open during a restart of this process.
    kept: Option<OwnedFd>,
    /// Ends the listener. Open TCP connections continue.
    end: CancellationToken,
    _end: DropGuard,
}

impl Open {
    /// Whether this listener can go on with what is behind the port now.
    fn fits(&self, behind: Option<&Behind>) -> bool {
        match behind {
            Some(Behind::Service(_)) => self.destination.is_some(),
            Some(Behind::Sites) => self.destination.is_none(),
            None => false,
        }
    }

    /// Refuses new clients from now on.
    fn close(&self, store: &dyn KeptListeners, port: Place) {
        self.end.cancel();
        if let Some(listener) = &self.kept {
            store.close(&kept_as(port), listener.as_fd());
        }
    }
}

/// Keeps the listeners up to date until the agent stops. Reports through `are_published` whether there are ports to
/// listen on.
pub(super) async fn keep(ports: Arc<PortListeners>, are_published: watch::Sender<bool>) {
    let mut directory = ports.forwarder.directory.clone();
    let mut open: BTreeMap<Place, Open> = BTreeMap::new();
    loop {
        let wanted = {
            let directory = directory.borrow_and_update();
            ports
                .forwarder
                .traffic
                .keep(|service| directory.services.contains_key(service));
            for loads in [&ports.forwarder.loads, &ports.forwarder.flows.loads] {
                loads.keep(
                    |task| directory.tasks.contains_key(task),
                    |node| directory.nodes.contains_key(&node),
                );
            }
            wanted(&directory, &ports.addresses.borrow())
        };
        close_unwanted(&ports, &mut open, &wanted).await;
        let is_wanted = |port, protocol| is_wanted(&wanted, (port, protocol));
        ports.closed_ports.keep(is_wanted);
        let count = wanted.len();
        for (port, behind) in wanted {
            let Some(known) = open.get(&port) else {
                open_port(&ports, port, behind, &mut open);
                continue;
            };
            if let (Some(known), Behind::Service(destination)) = (&known.destination, behind) {
                known.send_if_modified(|known| {
                    let is_other = *known != destination;
                    *known = destination;
                    is_other
                });
            }
        }
        let public = open
            .keys()
            .filter(|(_, only)| !only.unwrap_or(ports.listen).is_loopback());
        ports.forwarder.knocks.set_ports(public.copied().collect());
        // The rules for clients' addresses must stand before the port opens for its first client.
        let has_ports = count > 0 || !directory.borrow().published.is_empty();
        are_published.send_if_modified(|known| std::mem::replace(known, has_ports) != has_ports);
        let again = Instant::now()
            + match open.len() < count {
                false => NEVER,
                true => RETRY,
            };
        tokio::select! {
            () = ports.forwarder.stop.cancelled() => break,
            changed = timeout_at(again, directory.changed()) => {
                if matches!(changed, Ok(Err(_))) {
                    break;
                }
            }
        }
    }
    if !ports.resting.is_cancelled() {
        // The agent is not restarting, so nothing will take over these ports.
        for (port, known) in &open {
            known.close(ports.kept_listeners.as_ref(), *port);
        }
        ports.kept_listeners.close_untaken(&|_| false);
    }
}

/// Closes the ports that are no longer wanted, and those whose clients get another kind of answer from now on.
async fn close_unwanted(
    ports: &PortListeners,
    open: &mut BTreeMap<Place, Open>,
    wanted: &BTreeMap<Place, Behind>,
) {
    let unfit = open
        .iter()
        .filter(|(port, known)| !known.fits(wanted.get(port)));
    let unfit: Vec<Place> = unfit.map(|(port, _)| *port).collect();
    for port in unfit {
        let Some(known) = open.remove(&port) else {
            continue;
        };
        known.close(ports.kept_listeners.as_ref(), port);
        if is_wanted(wanted, port.0) {
            // The port is opened again in a moment, and that works only after this listener is gone. An error means
            // that it is.
            let _ = known.accepting.await;
        }
    }
}

/// The ports to listen on. The port of a service that has no task for clients is closed. Clients are then refused at
/// once, and a script that polls the port sees that the service is down.
fn wanted(directory: &Directory, addresses: &PortAddresses) -> BTreeMap<Place, Behind> {
    let published = directory.published.iter();
    let open = published.filter(|(_, behind)| directory.backends.contains_key(&behind.service));
    let services = open.flat_map(|(port, behind)| {
        places(addresses, *port).into_iter().filter_map(|place| {
            Some((
                place,
                Behind::Service(Destination::published(directory, behind)?),
            ))
        })
    });
    let sites = directory.site_ports.iter();
    let sites = sites.map(|port| (((*port, Protocol::Tcp), None), Behind::Sites));
    // A published port stays with its service.
    sites.chain(services).collect()
}

fn places(all: &PortAddresses, port: Port) -> Vec<Place> {
    match all.get(&port) {
        Some(addresses) => addresses
            .iter()
            .map(|address| (port, Some(*address)))
            .collect(),
        None => vec![(port, None)],
    }
}

/// Whether a port is wanted on any address.
fn is_wanted(wanted: &BTreeMap<Place, Behind>, port: Port) -> bool {
    wanted
        .range((port, None)..)
        .next()
        .is_some_and(|(place, _)| place.0 == port)
}

/// Listens on a published port. If that fails, logs the reason once.
fn open_port(ports: &PortListeners, port: Place, behind: Behind, open: &mut BTreeMap<Place, Open>) {
    let ((number, protocol), only) = port;
    let address = only.unwrap_or(ports.listen);
    let name = behind.name().to_owned();
    let end = match protocol {
        Protocol::Udp => ports.forwarder.stop.child_token(),
        _ => ports.resting.child_token(),
    };
    let begun = match (protocol, behind) {
        (Protocol::Udp, Behind::Service(destination)) => {
            PublishedPackets::listen(SocketAddr::new(address, number)).map(|packets| {
                let (destination, behind) = watch::channel(destination);
                let carrying = packets.carry(ports.forwarder.clone(), behind, end.clone());
                (Some(destination), tokio::spawn(carrying), None)
            })
        }
        (_, behind) => {
            listen(ports.kept_listeners.as_ref(), address, port).map(|listener| {
                let kept = ports.kept_listeners.is_there().then(|| listener.as_fd());
                // With this copy, the agent can close the port at once, without waiting for systemd.
                let kept = kept.and_then(|listener| listener.try_clone_to_owned().ok());
                let (destination, accepting) = begin(ports, listener, number, behind, &end);
                (destination, accepting, kept)
            })
        }
    };
    match begun {
        Ok((destination, accepting, kept)) => {
            tracing::info!(target: crate::BALANCER_LOG, port = number, %protocol, service = %name, "listening on a published port");
            ports.closed_ports.remove(number, protocol);
            let opened = Open {
                destination,
                accepting,
                kept,
                _end: end.clone().drop_guard(),
                end,
            };
            open.insert(port, opened);
        }
        // The address belongs to another machine, at least for now.
        Err(error) if only.is_some() && error.kind() == io::ErrorKind::AddrNotAvailable => {}
        Err(error) => {
            if ports
                .closed_ports
                .add(number, protocol, &reason(number, &error))
            {
                tracing::warn!(
                    target: crate::BALANCER_LOG,
                    port = number, %protocol, service = %name, %error,
                    "can't listen on a published port of this node, though other nodes may: free the port, and this node uses it within {} s", RETRY.as_secs()
                );
            }
        }
    }
}

/// Why a port can't be opened, for people.
fn reason(port: u16, error: &io::Error) -> String {
    let is_free = |last| std::net::UdpSocket::bind((Ipv4Addr::new(127, 0, 0, last), port)).is_ok();
    match port == 53 && error.kind() == io::ErrorKind::AddrInUse && is_free(1) && !is_free(53) {
        true => "systemd-resolved has it. Set DNSStubListener=no in /etc/systemd/resolved.conf and restart it, or publish the port on one address".to_owned(),
        false => error.to_string(),
    }
}

/// Begins to accept the clients of a TCP port.
fn begin(
    ports: &PortListeners,
    listener: TcpListener,
    port: u16,
    behind: Behind,
    end: &CancellationToken,
) -> (Option<watch::Sender<Destination>>, JoinHandle<()>) {
    let (forwarder, end) = (ports.forwarder.clone(), end.clone());
    let Behind::Service(destination) = behind else {
        let web = ports.web.clone();
        let accepting = sites::accept(forwarder, web, listener, port, end);
        return (None, tokio::spawn(accepting));
    };
    let (destination, behind) = watch::channel(destination);
    let find = move |client: &TcpStream, _| {
        let destination = behind.borrow().clone();
        // Only the PROXY protocol needs this address, and reading it costs a system call.
        let asked = destination.proxy.and_then(|_| client.local_addr().ok());
        Some((destination, asked))
    };
    let accepting = accept(forwarder, listener, end, find);
    (Some(destination), tokio::spawn(accepting))
}

/// The name by which systemd keeps the listener of a published port.
fn kept_as(((port, _), only): Place) -> String {
    match only {
        // systemd allows no colon in a name.
        Some(address) => format!("tcp-{port}-{address}").replace(':', "_"),
        None => format!("tcp-{port}"),
    }
}

/// After a restart of the agent, closes ports that are no longer published. Clients of the other ports wait until the
/// tasks of their service are known. After 10 s, ports that this node still does not serve are closed, too.
pub(super) async fn close_untaken(ports: Arc<PortListeners>) {
    let mut directory = ports.forwarder.directory.clone();
    // The first directory is from before the node knew the cluster.
    if directory.changed().await.is_err() {
        return;
    }
    let names: BTreeSet<String> = {
        let directory = directory.borrow();
        let published = directory.published.keys().map(|port| &port.0);
        let all = published.chain(&directory.site_ports);
        all.flat_map(|port| places(&ports.addresses.borrow(), (*port, Protocol::Tcp)))
            .map(kept_as)
            .collect()
    };
    ports
        .kept_listeners
        .close_untaken(&|name| names.contains(name));
    sleep(WAIT_FOR_TASKS_MAX).await;
    ports.kept_listeners.close_untaken(&|_| false);
}

/// Takes over the listener that systemd kept from the agent's last run, with its waiting clients. If there is none,
/// opens a new listener, which systemd then keeps, too.
fn listen(store: &dyn KeptListeners, address: IpAddr, place: Place) -> io::Result<TcpListener> {
    let (name, ((port, _), _)) = (kept_as(place), place);
    // Without IPv6 in the kernel, the last run listened on all IPv4 addresses instead.
    let kept_address = match address.is_unspecified() && TcpSocket::new_v6().is_err() {
        true => Ipv4Addr::UNSPECIFIED.into(),
        false => address,
    };
    if let Some(kept) = store.take_tcp(&name, kept_address) {
        return TcpListener::from_std(kept);
    }
    let listener = listen_anew(address, port)?;
    store.keep(&name, listener.as_fd());
    Ok(listener)
}

/// Listens on an address of this node. `[::]` means all IPv4 and IPv6 addresses. `0.0.0.0` means all IPv4 addresses
/// only.
fn listen_anew(address: IpAddr, port: u16) -> io::Result<TcpListener> {
    match address {
        IpAddr::V6(_) => bind(SocketAddr::new(address, port)).or_else(|error| {
            match address.is_unspecified() && error.kind() != io::ErrorKind::AddrInUse {
                // The kernel probably has no IPv6.
                true => bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port)),
                false => Err(error),
            }
        }),
        IpAddr::V4(_) => bind(SocketAddr::new(address, port)),
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Connections of an earlier run may still use the port.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use shoal_membership::{NodeId, ServiceId, TaskId};

    use super::*;
    use crate::directory::{Backend, Published, Service};

    #[test]
    fn a_published_port_is_closed_while_its_service_has_no_task_for_clients() {
        let (node, service) = (NodeId::from_bytes([1; 16]), ServiceId(1));
        let port = (8080, Protocol::Tcp);
        let mut directory = Directory::empty(node);
        directory.services.insert(service, Service::default());
        let behind = Published {
            service,
            target: 80,
        };
        directory.published.insert(port, behind);
        assert!(wanted(&directory, &[].into()).is_empty());
        let task = Backend {
            task: TaskId(1),
            node,
        };
        directory.backends.insert(service, vec![task]);
        assert!(wanted(&directory, &[].into()).keys().eq([&(port, None)]));
    }
}
