//! Groups of machines behind one router and one uplink.

use std::ops::Range;

use serde::Deserialize;

use super::link::Link;

/// What a router lets in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Nat {
    /// Everything.
    #[default]
    None,
    /// A machine has the same public port for all peers. Two such machines connect if both dial at the same time.
    Cone,
    /// A machine has another public port for each peer. Only its own dials succeed.
    Symmetric,
}

#[derive(Debug, Default)]
pub(crate) struct Sites {
    /// The site of each machine.
    of: Vec<Option<usize>>,
    sites: Vec<(Nat, Option<Link>)>,
    /// For each site, the number of its machines, and the bytes that they have sent and received through its uplink.
    traffic: Vec<(usize, u64)>,
}

impl Sites {
    pub(crate) fn add(&mut self, machines: Range<usize>, nat: Nat, uplink: Option<Link>) {
        self.of.resize(self.of.len().max(machines.end), None);
        self.traffic.push((machines.len(), 0));
        self.of[machines].fill(Some(self.sites.len()));
        self.sites.push((nat, uplink));
    }

    fn site(&self, machine: usize) -> Option<usize> {
        *self.of.get(machine)?
    }

    /// The number of machines in sites.
    pub(crate) fn boxes(&self) -> usize {
        self.of.iter().flatten().count()
    }

    /// The site of a machine, unless the other one is in it, too.
    fn crossed(&self, machine: usize, other: usize) -> Option<&(Nat, Option<Link>)> {
        Some(
            &self.sites[self
                .site(machine)
                .filter(|site| self.site(other) != Some(*site))?],
        )
    }

    /// The router that stands before a machine, as another one sees it.
    pub(crate) fn nat(&self, machine: usize, other: usize) -> Nat {
        self.crossed(machine, other)
            .map_or(Nat::None, |site| site.0)
    }

    /// The sender's uplink, or else the receiver's.
    pub(super) fn uplink(&self, from: usize, to: usize) -> Option<&Link> {
        [(from, to), (to, from)]
            .into_iter()
            .find_map(|(one, other)| self.crossed(one, other)?.1.as_ref())
    }

    pub(super) fn count(&mut self, from: usize, to: usize, bytes: u64, arrive: bool) {
        let (sender, receiver) = (self.site(from), self.site(to));
        if sender != receiver {
            for site in sender.into_iter().chain(receiver.filter(|_| arrive)) {
                self.traffic[site].1 += bytes;
            }
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.traffic.iter().map(|(_, bytes)| bytes).sum()
    }

    /// For each site, the bytes of its uplink divided by its machines.
    pub(crate) fn bytes_per_box(&self) -> impl Iterator<Item = f64> {
        self.traffic
            .iter()
            .map(|(boxes, bytes)| *bytes as f64 / *boxes as f64)
    }

    pub(crate) fn reset_traffic(&mut self) {
        self.traffic.iter_mut().for_each(|(_, bytes)| *bytes = 0);
    }
}
