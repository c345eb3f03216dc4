//! Asks and tells a LAN who has an address: ARP for IPv4 (RFC 5227), and neighbour discovery for IPv6 (RFC 4861, 4862).

use std::{
    io::{self, Read},
    net::{IpAddr, Ipv6Addr},
    os::fd::AsRawFd,
};

use nix::{ifaddrs::getifaddrs, sys::socket::bind};
use socket2::{Domain, SockFilter, SockRef, Socket, Type};
use tokio::net::UdpSocket;

use super::Lan;

type Mac = [u8; 6];

const ARP: [u8; 2] = [0x08, 0x06];
const IPV6: [u8; 2] = [0x86, 0xdd];
/// The header of an ARP request for IPv4 on Ethernet. Only its last byte differs in a reply.
const REQUEST: [u8; 8] = [0, 1, 8, 0, 6, 4, 0, 1];
/// The next header and the hop limit of neighbour discovery. A packet that has passed a router has a lower limit.
const ICMP_ON_LINK: [u8; 2] = [58, 255];
const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;
const OVERRIDE: u8 = 0x20;
const TARGET_MAC_OPTION: [u8; 2] = [2, 1];

/// A socket for one address on one LAN.
pub struct Neighbours {
    /// A packet socket. It works like a connected one for UDP, and tokio has no other safe type for it.
    socket: UdpSocket,
    address: IpAddr,
    mac: Mac,
}

impl Neighbours {
    /// Opens the socket.
    ///
    /// # Errors
    /// If the agent is not root, or the interface is gone.
    pub fn open(lan: &Lan, address: IpAddr) -> io::Result<Self> {
        let kind = u16::from_ne_bytes(if address.is_ipv4() { ARP } else { IPV6 });
        let socket = Socket::new(
            Domain::PACKET,
            Type::RAW.nonblocking(),
            Some(i32::from(kind).into()),
        )?;
        let mut links = getifaddrs()?.filter(|one| one.interface_name == lan.name);
        let link = links
            .find_map(|one| one.address?.as_link_addr().copied())
            .ok_or(io::ErrorKind::NotFound)?;
        bind(socket.as_raw_fd(), &link)?;
        socket.attach_filter(&filter(address))?;
        // Frames may have arrived before the filter.
        while (&socket).read(&mut [0]).is_ok() {}
        Ok(Self {
            socket: UdpSocket::from_std(socket.into())?,
            address,
            mac: lan.mac,
        })
    }

    /// Asks whether a device has the address.
    ///
    /// # Errors
    /// If the interface is down.
    pub fn probe(&self) -> io::Result<()> {
        SockRef::from(&self.socket)
            .send(&match self.address {
                IpAddr::V4(address) => arp(self.mac, [0; 4], address.octets()),
                IpAddr::V6(address) => {
                    let group = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0)
                        | Ipv6Addr::from(address.to_bits() & 0xff_ffff);
                    icmp(
                        self.mac,
                        Ipv6Addr::UNSPECIFIED,
                        group,
                        &[&[SOLICITATION, 0, 0, 0, 0, 0, 0, 0], &address.octets()],
                    )
                }
            })
            .map(drop)
    }

    /// Says that this machine has the address.
    ///
    /// # Errors
    /// If the interface is down.
    pub fn announce(&self) -> io::Result<()> {
        SockRef::from(&self.socket)
            .send(&match self.address {
                IpAddr::V4(address) => arp(self.mac, address.octets(), address.octets()),
                IpAddr::V6(address) => {
                    let all_nodes = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
                    icmp(
                        self.mac,
                        address,
                        all_nodes,
                        &[
                            &[ADVERTISEMENT, 0, 0, 0, OVERRIDE, 0, 0, 0],
                            &address.octets(),
                            &TARGET_MAC_OPTION,
                            &self.mac,
                        ],
                    )
                }
            })
            .map(drop)
    }

    /// Waits until a card says that it has the address, and returns that card. Safe to cancel.
    ///
    /// # Errors
    /// If the interface has gone down.
    pub async fn next_owner(&self) -> io::Result<Mac> {
        let mut head = [0; 12];
        self.socket.recv(&mut head).await?;
        let [_, _, _, _, _, _, source @ ..] = head;
        Ok(source)
    }
}

/// A program for the kernel that passes only the frames in which a device claims the address. So the agent parses nothing.
fn filter(address: IpAddr) -> Vec<SockFilter> {
    const LOAD_BYTE: u16 = 0x30;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;
    // Each part has its offset in the frame.
    let parts = match address {
        IpAddr::V4(sender) => vec![(28, sender.octets().to_vec()), (14, REQUEST[..7].to_vec())],
        IpAddr::V6(target) => vec![
            (20, ICMP_ON_LINK.to_vec()),
            (54, vec![ADVERTISEMENT]),
            (62, target.octets().to_vec()),
        ],
    };
    let bytes = parts
        .into_iter()
        .flat_map(|(offset, bytes)| (offset..).zip(bytes));
    let checks = bytes.flat_map(|(offset, byte)| {
        [
            SockFilter::new(LOAD_BYTE, 0, 0, offset),
            SockFilter::new(JUMP_IF_EQUAL, 1, 0, byte.into()),
            SockFilter::new(RETURN, 0, 0, 0),
        ]
    });
    checks
        .chain([SockFilter::new(RETURN, 0, 0, u32::MAX)])
        .collect()
}

fn arp(mac: Mac, sender: [u8; 4], target: [u8; 4]) -> Vec<u8> {
    [
        &[0xff; 6][..],
        &mac,
        &ARP,
        &REQUEST,
        &mac,
        &sender,
        &[0; 6],
        &target,
    ]
    .concat()
}

fn icmp(mac: Mac, source: Ipv6Addr, group: Ipv6Addr, parts: &[&[u8]]) -> Vec<u8> {
    let (source, group, mut message) = (source.octets(), group.octets(), parts.concat());
    let length = (message.len() as u16).to_be_bytes();
    let summed = [
        &source[..],
        &group,
        &length,
        &[0, ICMP_ON_LINK[0]],
        &message,
    ]
    .concat();
    let sum = summed.as_chunks().0.iter().fold(0_u16, |sum, pair| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes(*pair));
        sum + u16::from(carry)
    });
    message[2..4].copy_from_slice(&(!sum).to_be_bytes());
    [
        &[0x33, 0x33][..],
        &group[12..],
        &mac,
        &IPV6,
        &[0x60, 0, 0, 0],
        &length,
        &ICMP_ON_LINK,
        &source,
        &group,
        &message,
    ]
    .concat()
}
