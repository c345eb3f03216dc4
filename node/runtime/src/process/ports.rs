//! Chooses the ports on which tasks listen.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{Ipv4Addr, TcpListener, UdpSocket},
    sync::{Mutex, MutexGuard, PoisonError},
};

use shoal_scheduler::spec::{PortConfig, Protocol, PublishMode};

use super::folder::PortRecord;

/// How many ports to try for one target port before the task is refused.
const TRIES: usize = 64;

/// The error if no port could be found for a task.
#[derive(Debug, thiserror::Error)]
#[error("no free port on this node for target port {target}: {cause}")]
pub(super) struct NoPort {
    target: u16,
    cause: io::Error,
}

/// The ports of all plain processes of this node. No two tasks have the same port of the same protocol.
#[derive(Default)]
pub(super) struct Ports(Mutex<BTreeSet<(u16, Protocol)>>);

impl Ports {
    fn taken(&self) -> MutexGuard<'_, BTreeSet<(u16, Protocol)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Chooses a free port for each target port, and reserves it. In mode `host`, takes the published port if the spec
    /// names one. A program listens on one port for each target. So all protocols and both modes of a target get the
    /// same port.
    pub(super) fn choose(&self, wanted: &[PortConfig]) -> Result<Vec<PortRecord>, NoPort> {
        // For each target port, the port that the spec names or that was chosen for it.
        let mut chosen: BTreeMap<u16, u16> = BTreeMap::new();
        for config in wanted.iter().filter(|config| host_port(config) > 0) {
            let port = chosen.entry(config.target_port);
            port.or_insert(config.published_port);
        }
        let mut ports: Vec<PortRecord> = Vec::new();
        for config in wanted {
            let (target, protocol) = (config.target_port, config.protocol);
            let known = match host_port(config) {
                0 => chosen.get(&target).copied(),
                port => Some(port),
            };
            let record = |host| PortRecord {
                target,
                host,
                protocol,
            };
            if known.is_some_and(|host| ports.contains(&record(host))) {
                continue;
            }
            let host = match known {
                Some(port) => self.take_one(port, protocol).map(|()| port),
                None => self.choose_one(protocol),
            };
            let host = host.map_err(|cause| {
                self.release(&ports);
                NoPort { target, cause }
            })?;
            chosen.entry(target).or_insert(host);
            ports.push(record(host));
        }
        Ok(ports)
    }

    /// Reserves a port that no task has, for any protocol.
    fn choose_one(&self, protocol: Protocol) -> io::Result<u16> {
        let mut last = io::Error::from(io::ErrorKind::AddrInUse);
        for _ in 0..TRIES {
            match free_port() {
                Ok(port) => {
                    let mut taken = self.taken();
                    if !taken.iter().any(|(known, _)| *known == port) {
                        taken.insert((port, protocol));
                        return Ok(port);
                    }
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn take_one(&self, port: u16, protocol: Protocol) -> io::Result<()> {
        let bound = match protocol {
            Protocol::Udp => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).map(drop),
            Protocol::Tcp | Protocol::Sctp => {
                TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map(drop)
            }
        };
        let is_ours = bound.is_ok() && self.taken().insert((port, protocol));
        is_ours
            .then_some(())
            .ok_or_else(|| io::Error::other(format!("port {port} is already in use")))
    }

    /// Reserves the ports of an adopted task.
    pub(super) fn take(&self, ports: &[PortRecord]) {
        let ports = ports.iter().map(|port| (port.host, port.protocol));
        self.taken().extend(ports);
    }

    /// Releases the ports of a task.
    pub(super) fn release(&self, ports: &[PortRecord]) {
        let mut taken = self.taken();
        for port in ports {
            taken.remove(&(port.host, port.protocol));
        }
    }
}

/// The port that the task must have on this node. 0: any port.
fn host_port(config: &PortConfig) -> u16 {
    match config.publish_mode {
        PublishMode::Host => config.published_port,
        PublishMode::Ingress => 0,
    }
}

/// A port that is free for both TCP and UDP.
fn free_port() -> io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    let port = listener.local_addr()?.port();
    UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port))?;
    Ok(port)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(target_port: u16, protocol: Protocol) -> PortConfig {
        PortConfig {
            target_port,
            protocol,
            ..PortConfig::default()
        }
    }

    /// Port 80 of a task, published in mode `host` at this port.
    fn in_mode_host(published_port: u16, protocol: Protocol) -> PortConfig {
        PortConfig {
            publish_mode: PublishMode::Host,
            published_port,
            ..wanted(80, protocol)
        }
    }

    #[test]
    fn no_port_is_chosen_twice() {
        let ports = Ports::default();
        let mut seen = BTreeSet::new();
        for _ in 0..200 {
            let chosen = ports.choose(&[wanted(80, Protocol::Tcp), wanted(81, Protocol::Tcp)]);
            for port in chosen.unwrap() {
                assert!(seen.insert(port.host));
            }
        }
    }

    #[test]
    fn in_mode_host_only_the_published_port_is_used() {
        let ports = Ports::default();
        let published = Ports::default().choose_one(Protocol::Tcp).unwrap();
        let both = [Protocol::Tcp, Protocol::Udp].map(|one| in_mode_host(published, one));
        let chosen = ports.choose(&both).unwrap();
        assert_eq!((chosen[0].host, chosen[1].host), (published, published));
        let error = ports.choose(&both).unwrap_err();
        assert!(error.to_string().contains("is already in use"), "{error}");
        ports.release(&chosen);
        let other = TcpListener::bind((Ipv4Addr::UNSPECIFIED, published)).unwrap();
        assert!(ports.choose(&both).is_err());
        drop(other);
        assert!(ports.choose(&both).is_ok());
    }

    #[test]
    fn a_target_that_is_published_in_both_modes_has_one_port() {
        let ports = Ports::default();
        let published = Ports::default().choose_one(Protocol::Tcp).unwrap();
        let mut both = [
            wanted(80, Protocol::Tcp),
            in_mode_host(published, Protocol::Tcp),
        ];
        for _ in 0..2 {
            let chosen = ports.choose(&both).unwrap();
            let hosts: Vec<u16> = chosen.iter().map(|port| port.host).collect();
            assert_eq!(hosts, [published]);
            ports.release(&chosen);
            both.reverse();
        }
    }

    #[test]
    fn two_tasks_can_have_the_same_port_with_different_protocols() {
        let ports = Ports::default();
        let published = Ports::default().choose_one(Protocol::Tcp).unwrap();
        let choose = |protocol| ports.choose(&[in_mode_host(published, protocol)]);
        let tcp = choose(Protocol::Tcp).unwrap();
        let udp = choose(Protocol::Udp).unwrap();
        assert_eq!((tcp[0].host, udp[0].host), (published, published));
        ports.release(&tcp);
        assert!(choose(Protocol::Udp).is_err(), "another task still has it");
        assert!(choose(Protocol::Tcp).is_ok());
    }

    #[test]
    fn protocols_of_a_target_share_a_port() {
        let ports = Ports::default();
        let chosen = ports
            .choose(&[wanted(53, Protocol::Tcp), wanted(53, Protocol::Udp)])
            .unwrap();
        assert_eq!(chosen.len(), 2);
        assert_eq!(chosen[0].host, chosen[1].host);
        ports.release(&chosen);
        assert!(ports.taken().is_empty());
    }
}
