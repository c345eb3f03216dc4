//! Watches the machine's network, and reports when this node's addresses change.

use std::{io, net::SocketAddr, time::Duration};

use futures_util::StreamExt;
use netlink_packet_route::RouteNetlinkMessage;
use rtnetlink::packet_core::NetlinkPayload;
use rtnetlink::{Handle, MulticastGroup, new_multicast_connection};
use shoal_membership::Addresses;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    advertise::Advertise,
    interfaces::{self, Interfaces},
    order::{Candidates, in_order},
    source,
};

/// Kernel messages after which this node's addresses may have changed.
const NEWS: [MulticastGroup; 5] = [
    MulticastGroup::Link,
    MulticastGroup::Ipv4Ifaddr,
    MulticastGroup::Ipv6Ifaddr,
    MulticastGroup::Ipv4Route,
    MulticastGroup::Ipv6Route,
];
/// The kernel reports one change in several messages: the address, then the routes. After this time without a message,
/// the change is complete.
const SETTLED_AFTER: Duration = Duration::from_millis(300);
/// The maximum time to wait for such silence. If containers start and stop all the time, a machine is never silent.
const SETTLED_AT_LAST: Duration = Duration::from_secs(3);
/// How long to wait after an error before connecting to the kernel again.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Everything on which this node's addresses depend, except for the machine's network interfaces and routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressInputs {
    /// The address and port on which the agent listens.
    pub listen: SocketAddr,
    /// The address or interface that the administrator names.
    pub advertise: Option<Advertise>,
    /// The address at which other members see this node.
    pub seen: Option<SocketAddr>,
}

/// The addresses of this node, kept up to date.
pub struct OwnAddresses {
    published: watch::Receiver<Addresses>,
    inputs: watch::Sender<AddressInputs>,
}

impl OwnAddresses {
    /// Finds the addresses, then keeps them up to date until `stop` is cancelled.
    pub async fn watch(inputs: AddressInputs, stop: CancellationToken) -> Self {
        let (inputs, latest) = watch::channel(inputs);
        let mut watcher = Watcher {
            missing: None,
            latest,
            published: watch::Sender::default(),
        };
        let published = watcher.published.subscribe();
        let kernel = Kernel::open();
        if let Err(error) = &kernel {
            tracing::warn!(%error, "can't read this machine's network interfaces from the kernel: its addresses may be out of date");
        }
        watcher.look(kernel.as_ref().ok().map(Kernel::handle)).await;
        tokio::spawn(async move {
            tokio::select! {
                () = watcher.run(kernel) => {}
                () = stop.cancelled() => {}
            }
        });
        Self { published, inputs }
    }

    /// The current addresses.
    pub fn now(&self) -> Addresses {
        self.published.borrow().clone()
    }

    /// Waits until the addresses change, and returns the new ones. Safe to cancel.
    pub async fn changed(&mut self) -> Addresses {
        match self.published.changed().await {
            Ok(()) => self.published.borrow_and_update().clone(),
            // The watcher has ended, because the agent is stopping.
            Err(_) => std::future::pending().await,
        }
    }

    /// The address or interface that the administrator names.
    pub fn advertised(&self) -> Option<Advertise> {
        self.inputs.borrow().advertise.clone()
    }

    /// Sets the address or interface that the administrator names. `None`: this node finds its addresses itself.
    pub fn advertise(&self, advertise: Option<Advertise>) {
        self.inputs
            .send_modify(|inputs| inputs.advertise = advertise);
    }

    /// Sets the address at which other members see this node.
    pub fn seen_at(&self, seen: Option<SocketAddr>) {
        self.inputs
            .send_if_modified(|inputs| std::mem::replace(&mut inputs.seen, seen) != seen);
    }
}

/// A netlink connection, with the kernel's messages about changes.
pub(super) struct Kernel {
    handle: Handle,
    news: Box<dyn futures_util::Stream<Item = ()> + Send + Unpin>,
}

impl Kernel {
    pub(super) fn open() -> io::Result<Self> {
        let (connection, handle, news) = new_multicast_connection(&NEWS)?;
        // This task ends when the last handle is dropped.
        tokio::spawn(connection);
        Ok(Self {
            handle,
            news: Box::new(news.filter_map(|item| {
                let is_renewal = item.is_ok_and(|(message, _)| renews_floating(&message.payload));
                std::future::ready((!is_renewal).then_some(()))
            })),
        })
    }

    pub(super) fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Waits for a change, and until it is complete. Returns false if the connection has ended.
    pub(super) async fn changed(&mut self) -> bool {
        let is_open = self.news.next().await.is_some();
        let settled =
            async { while let Ok(Some(())) = timeout(SETTLED_AFTER, self.news.next()).await {} };
        let _ = timeout(SETTLED_AT_LAST, settled).await;
        is_open
    }
}

fn renews_floating(payload: &NetlinkPayload<RouteNetlinkMessage>) -> bool {
    let NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewAddress(new)) = payload else {
        return false;
    };
    interfaces::is_floating(new)
}

struct Watcher {
    /// The missing interface that was logged last. It is not logged again as long as it is missing.
    missing: Option<Advertise>,
    latest: watch::Receiver<AddressInputs>,
    published: watch::Sender<Addresses>,
}

impl Watcher {
    async fn run(mut self, mut kernel: io::Result<Kernel>) {
        loop {
            let is_open = match &mut kernel {
                Ok(kernel) => tokio::select! {
                    is_open = kernel.changed() => is_open,
                    changed = self.latest.changed() => match changed {
                        Ok(()) => true,
                        Err(_) => return,
                    },
                },
                Err(_) => false,
            };
            if !is_open {
                sleep(RETRY_AFTER).await;
                kernel = Kernel::open();
            }
            self.look(kernel.as_ref().ok().map(Kernel::handle)).await;
        }
    }

    /// Finds the addresses, and publishes them if they have changed.
    async fn look(&mut self, kernel: Option<Handle>) {
        let inputs = self.latest.borrow_and_update().clone();
        let interfaces = match kernel {
            Some(kernel) => interfaces::list(&kernel).await.unwrap_or_default(),
            None => Interfaces::new(),
        };
        self.warn_if_missing(&inputs, &interfaces);
        let found = addresses(&inputs, interfaces);
        let before = self.published.borrow().clone();
        if found == before || (is_nowhere(&found) && !is_nowhere(&before)) {
            // A machine that loses its network keeps its last addresses: it probably gets the same ones again.
            return;
        }
        if !before.is_empty() {
            tracing::info!(addresses = ?found, before = ?before, "the addresses of this machine have changed");
        }
        self.published.send_replace(found);
    }
}

impl Watcher {
    /// Warns if the interface to advertise is missing or has no usable address. It may appear later, or its name may be
    /// mistyped.
    fn warn_if_missing(&mut self, inputs: &AddressInputs, interfaces: &Interfaces) {
        let advertise = inputs.advertise.as_ref();
        let missing =
            advertise.filter(|one| one.resolve(interfaces, inputs.listen.port()).is_none());
        if self.missing.as_ref() == missing {
            return;
        }
        self.missing = missing.cloned();
        if let Some(advertise) = missing {
            tracing::warn!(%advertise, "the interface to advertise does not exist or has no address that other machines can use: until it has one, this node advertises the addresses that it finds");
        }
    }
}

fn addresses(inputs: &AddressInputs, interfaces: Interfaces) -> Addresses {
    let listen = inputs.listen;
    let advertised = inputs.advertise.as_ref();
    if let Some(address) = advertised.and_then(|one| one.resolve(&interfaces, listen.port())) {
        return address.into();
    }
    if !listen.ip().is_unspecified() {
        return listen.into();
    }
    let candidates = Candidates {
        interfaces,
        routed: source::of_default_routes(),
        seen: inputs.seen,
    };
    in_order(&candidates, listen.port(), listen.is_ipv6())
}

/// Whether there is no address, or only loopback addresses.
fn is_nowhere(addresses: &Addresses) -> bool {
    addresses.iter().all(|address| address.ip().is_loopback())
}
