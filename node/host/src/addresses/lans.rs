//! Finds the interface on whose LAN a floating address is, and gives it that address for a while.

use std::{io, net::IpAddr, time::Duration};

use ipnet::IpNet;
use netlink_packet_route::address::AddressFlags;
use rtnetlink::{AddressMessageBuilder, Handle};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{
    interfaces::{self, Interface, Interfaces, Kind},
    order::leads_outward,
    source,
    watcher::Kernel,
};

/// Why this machine can't hold an address.
#[derive(Debug, thiserror::Error)]
pub enum LanError {
    /// No interface with a carrier has the address in its subnet.
    #[error("it is on none of this machine's LANs")]
    Absent,
    /// The machine has the address anyway.
    #[error("it is the machine's own address")]
    Own,
    /// It stands for this whole subnet.
    #[error("it is the network or broadcast address of {0}")]
    Reserved(IpNet),
    /// The kernel has refused.
    #[error("the agent can't use it: {0}")]
    Io(#[from] io::Error),
}

/// An interface that leads to a LAN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lan {
    pub(super) index: u32,
    /// Its name.
    pub name: String,
    /// Its hardware address.
    pub mac: [u8; 6],
}

/// The interfaces of this machine, kept up to date.
pub struct Lans {
    kernel: Handle,
    interfaces: watch::Receiver<Interfaces>,
    _following: AbortOnDropHandle<()>,
}

impl Lans {
    /// Reads the interfaces.
    ///
    /// # Errors
    /// If the kernel does not answer.
    pub async fn watch() -> io::Result<Self> {
        let mut news = Kernel::open()?;
        let kernel = news.handle();
        let (sender, interfaces) = watch::channel(interfaces::list(&kernel).await?);
        let following = tokio::spawn(async move {
            while news.changed().await
                && let Ok(all) = interfaces::list(&news.handle()).await
            {
                sender.send_replace(all);
            }
        });
        Ok(Self {
            kernel,
            interfaces,
            _following: AbortOnDropHandle::new(following),
        })
    }

    /// Waits until the interfaces may have changed. Safe to cancel.
    ///
    /// # Errors
    /// If the kernel no longer answers.
    pub async fn changed(&mut self) -> io::Result<()> {
        self.interfaces.changed().await.map_err(io::Error::other)
    }

    /// The interface for an address. A cable has priority over Wi-Fi.
    ///
    /// # Errors
    /// If there is none, or the address can't float.
    pub fn find(&self, address: IpAddr) -> Result<Lan, LanError> {
        let all = self.interfaces.borrow();
        if all
            .values()
            .flat_map(|one| &one.subnets)
            .any(|own| own.addr() == address)
        {
            return Err(LanError::Own);
        }
        let outward = all.iter().filter(|(index, one)| {
            matches!(one.kind, Kind::Card | Kind::Pair)
                || one.kind == Kind::Bridge && leads_outward(&all, **index)
        });
        let lans = outward.filter_map(|(index, one)| {
            let subnet = one
                .subnets
                .iter()
                .find(|subnet| subnet.contains(&address))?;
            Some((
                Lan {
                    index: *index,
                    name: one.name.clone(),
                    mac: one.mac?,
                },
                subnet.trunc(),
            ))
        });
        let (lan, subnet) = lans
            .min_by_key(|(lan, _)| lan.name.starts_with("wl"))
            .ok_or(LanError::Absent)?;
        if has_dead_route(&all, subnet, address) {
            return Err(LanError::Absent);
        }
        if [subnet.network(), subnet.broadcast()].contains(&address) {
            Err(LanError::Reserved(subnet))
        } else {
            Ok(lan)
        }
    }

    /// Whether an interface had a floating address when the interfaces were last read.
    pub fn has(&self, lan: &Lan, address: IpAddr) -> bool {
        self.interfaces
            .borrow()
            .get(&lan.index)
            .is_some_and(|one| one.floating.contains(&address))
    }

    /// Whether a card is this machine's. Linux answers for an address on each card that is on its LAN.
    pub fn is_own(&self, mac: [u8; 6]) -> bool {
        self.interfaces
            .borrow()
            .values()
            .any(|one| one.mac == Some(mac))
    }

    /// Gives an interface an address, which the kernel drops after this time.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub async fn hold(&self, lan: &Lan, address: IpAddr, lifetime: Duration) -> io::Result<()> {
        let seconds = lifetime.as_secs().try_into().map_err(io::Error::other)?;
        let message = message_about(lan, address)
            .lifetimes(0, seconds)
            .flags(AddressFlags::NoDad | AddressFlags::NoPrefixRoute);
        let request = self.kernel.address().replace(message.build());
        request.execute().await.map_err(io::Error::other)
    }

    /// Takes the address from the interface.
    pub async fn release(&self, lan: &Lan, address: IpAddr) {
        let message = message_about(lan, address).build();
        // After an error, the address is gone already, or will expire.
        let _ = self.kernel.address().del(message).execute().await;
    }
}

fn message_about(lan: &Lan, address: IpAddr) -> AddressMessageBuilder<IpAddr> {
    AddressMessageBuilder::<IpAddr>::new()
        .ifindex(lan.index)
        .address(address, IpNet::from(address).prefix_len())
}

/// Whether answers would leave by another card of this LAN, whose cable is out. The kernel keeps using the routes of such a card.
fn has_dead_route(all: &Interfaces, subnet: IpNet, floating: IpAddr) -> bool {
    let has = |one: &Interface, address: IpAddr| {
        one.floating.contains(&address) || one.subnets.iter().any(|own| own.addr() == address)
    };
    let neighbour = subnet
        .hosts()
        .skip(1)
        .find(|host| *host != floating && !all.values().any(|one| has(one, *host)));
    let source = neighbour
        .and_then(|neighbour| source::towards((neighbour, 9).into()))
        .filter(|source| subnet.contains(source));
    source.is_some_and(|source| {
        all.values()
            .filter(|one| has(one, source))
            .all(|one| one.mac.is_none())
    })
}
