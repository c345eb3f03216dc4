//! What a run uses of Shoal. Each seed draws a subset, because some features hide the bugs of others ("Swarm Testing",
//! Groce et al., 2012).

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Case;
use crate::streams;

/// A feature, a layout of machines, or a family of faults. All runs have services and updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Feature {
    /// There are only two machines.
    Pair,
    /// Most machines have a router with NAT of their own.
    Nat,
    /// There are a head office, and shops of two or three boxes behind slow uplinks.
    Zones,
    /// Some machines are workers from the start.
    Workers,
    /// Nodes are demoted and promoted.
    Roles,
    /// Jobs.
    Jobs,
    /// Secrets.
    Secrets,
    /// Singletons.
    Singletons,
    /// An app has a volume, which users move.
    Volumes,
    /// An app has a volume with copies.
    Copies,
    /// Each zone has a floating address.
    Floating,
    /// Blackouts, and outages of a switch or an uplink.
    Outages,
    /// Engines and disks fail while their agents live.
    Sickness,
    /// Single faults hit the healthy cluster before the random ones begin.
    Drills,
    /// The volume with copies is mirrored, and users turn that off and on. It needs three managers on one LAN.
    Mirror,
    /// The mirrored app has two services, each with a volume of its own.
    TwoVolumes,
    /// The second service of an app depends on the first, so they start and stop in order.
    Dependencies,
    /// A machine with data loses its network for a while, before the random faults begin.
    Breaks,
    /// Two apps as `compose up --copies 2` deploys them. Users update, undo, restore and remove them, and machines reboot.
    Projects,
    /// A second cluster follows: machines of different sizes, whose memory can run out. Alone, this feature leaves out the first.
    Memory,
    /// Another cluster follows, whose machines are upgraded or rebooted in turn. Alone, this feature leaves out the first.
    Rounds,
    /// Nodes evict members that are silent for a minute.
    Evictions,
    /// Another cluster follows, whose app is taken down, moved, restored and returned to its folder. Alone, this feature leaves out the first.
    DataLife,
}

pub(super) type Features = BTreeSet<Feature>;

impl Feature {
    /// The features of a cluster on one LAN whose services have no data.
    pub const STATELESS: &[Self] = &[Self::Roles, Self::Jobs, Self::Secrets, Self::Singletons];

    /// The features that a case's seed draws.
    #[must_use]
    pub fn drawn(case: &Case) -> Vec<Self> {
        let mut rng = ChaCha8Rng::seed_from_u64(streams::features(case.seed));
        let layout = match rng.random_range(0..20) {
            _ if case.machines == Some(2) => Some(Self::Pair),
            // Somebody must be left to remove a hostile member.
            0..3 if case.machines.is_none() && !case.lies.is_any() => Some(Self::Pair),
            3..6 => Some(Self::Nat),
            6..10 => Some(Self::Zones),
            _ => None,
        };
        let shares = [
            (Self::Workers, 0.25),
            (Self::Roles, 0.5),
            (Self::Jobs, 0.5),
            (Self::Secrets, 0.5),
            (Self::Singletons, 0.6),
            (Self::Volumes, 0.4),
            (Self::Copies, 0.5),
            (Self::Floating, 0.3),
            (Self::Outages, 0.5),
            (Self::Sickness, 0.5),
            (Self::Drills, 0.7),
        ];
        let drawn = shares
            .into_iter()
            .filter(|(_, share)| rng.random_bool(*share));
        let mut all: Vec<Self> = layout
            .into_iter()
            .chain(drawn.map(|(feature, _)| feature))
            .collect();
        let can_mirror =
            layout.is_none() && all.contains(&Self::Copies) && !all.contains(&Self::Workers);
        all.extend((can_mirror && rng.random_bool(0.6)).then_some(Self::Mirror));
        all.extend(
            (all.contains(&Self::Mirror) && rng.random_bool(0.5)).then_some(Self::TwoVolumes),
        );
        all.extend(rng.random_bool(0.3).then_some(Self::Dependencies));
        all.extend((all.contains(&Self::Copies) && rng.random_bool(0.3)).then_some(Self::Breaks));
        all.extend((!case.lies.is_any() && rng.random_bool(0.25)).then_some(Self::Projects));
        all.extend((!case.lies.is_any() && rng.random_bool(0.05)).then_some(Self::Memory));
        all.extend((!case.lies.is_any() && rng.random_bool(0.1)).then_some(Self::Rounds));
        all.extend((!case.lies.is_any() && rng.random_bool(0.1)).then_some(Self::Evictions));
        all.extend((!case.lies.is_any() && rng.random_bool(0.1)).then_some(Self::DataLife));
        all
    }
}
