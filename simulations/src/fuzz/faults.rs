//! The kinds of faults that can happen in a run.
//!
//! A new fault needs a variant of [`Fault`], also in [`Fault::ALL`] or [`Fault::of`], and a case in one of the functions that
//! [`Fault::strike`] calls. These functions have default cases, so the compiler does not report a missing case. A new
//! fault changes the runs of all seeds.

use shoal_membership::NodeId;

use super::features::{Feature, Features};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A machine loses power: its agent and tasks end.
    PowerCut,
    /// Only the agent is killed.
    AgentKill,
    /// The agent is told to stop and hands its tasks over.
    Leave,
    /// A machine freezes for 1 to 12 s.
    Freeze,
    /// A machine needs 1 to 15 ms for each event.
    SlowMachine,
    /// The machines are split into two groups that can't reach each other.
    Partition,
    /// One machine no longer hears another, but the other still hears it.
    OneWayCut,
    /// Some pairs of machines can't reach each other, though other machines may reach both.
    PartialCut,
    /// 15 or 30 % of all packets are lost.
    Loss,
    /// Packets are lost in bursts: 1 of 50 packets begins a burst of 20 packets on average, 70 % of which are lost.
    Bursts,
    /// One of ten datagrams arrives twice, and one of five is delayed so that others can overtake it.
    Disorder,
    /// Packets take up to 100 ms.
    Latency,
    /// Links carry only 256 kbit/s to 2 Mbit/s.
    ThinLinks,
    /// A machine's address changes.
    Move,
    /// A disk is full.
    FullDisk,
    /// A disk takes up to 2 s for each write.
    SlowDisk,
    /// The agent is killed, and its store is found damaged at the next start.
    StoreLost,
    /// The store is found damaged while the agent runs.
    StoreDamaged,
    /// A machine's disk returns to an earlier state.
    SetBack,
    /// A machine gets an empty disk and has to join as a new node.
    Wipe,
    /// A machine that is not a member asks to join.
    Join,
    /// A member is removed by force, or an attacker signs writes with the old disk of a removed member.
    Removal,
    /// A machine's wall clock jumps to a time up to a day ahead of the true time.
    ClockJump,
    /// A machine's clocks gain or lose up to 1 %.
    ClockDrift,
    /// A task fails by itself.
    TaskFailure,
    /// All machines of a zone lose power.
    Blackout,
    /// No machine of a zone reaches any other machine.
    DeadSwitch,
    /// A zone is cut off from the others.
    DeadUplink,
    /// A container engine dies with its containers.
    DeadEngine,
    /// A disk is full, and the agent notices that.
    SickDisk,
    /// A machine shuts down in order, and says that it reboots.
    Reboot,
}

/// What a fault did, as far as the rules have to know.
pub(super) enum Struck {
    /// Nothing that the rules have to be told: they see the effect themselves.
    Visibly,
    /// A disk lost its data.
    DiskLost(usize),
    /// A disk returned to an earlier state.
    DiskSetBack(usize),
    /// A member was removed.
    Removed(usize, NodeId),
}

impl Fault {
    pub(super) const ALL: [Self; 25] = [
        Self::PowerCut,
        Self::AgentKill,
        Self::Leave,
        Self::Freeze,
        Self::SlowMachine,
        Self::Partition,
        Self::OneWayCut,
        Self::PartialCut,
        Self::Loss,
        Self::Bursts,
        Self::Disorder,
        Self::Latency,
        Self::ThinLinks,
        Self::Move,
        Self::FullDisk,
        Self::SlowDisk,
        Self::StoreLost,
        Self::StoreDamaged,
        Self::SetBack,
        Self::Wipe,
        Self::Join,
        Self::Removal,
        Self::ClockJump,
        Self::ClockDrift,
        Self::TaskFailure,
    ];

    /// The faults that only runs with these features have.
    pub(super) fn of(features: &Features) -> Vec<Self> {
        let all = [
            (Feature::Outages, Self::Blackout),
            (Feature::Outages, Self::DeadSwitch),
            (Feature::Zones, Self::DeadUplink),
            (Feature::Sickness, Self::DeadEngine),
            (Feature::Sickness, Self::SickDisk),
            (Feature::Projects, Self::Reboot),
        ];
        all.into_iter()
            .filter(|(feature, _)| features.contains(feature))
            .map(|(_, fault)| fault)
            .collect()
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Blackout => "blackout",
            Self::Reboot => "reboot",
            Self::DeadSwitch => "dead-switch",
            Self::DeadUplink => "dead-uplink",
            Self::DeadEngine => "dead-engine",
            Self::SickDisk => "sick-disk",
            Self::PowerCut => "power-cut",
            Self::AgentKill => "agent-kill",
            Self::Leave => "leave",
            Self::Freeze => "freeze",
            Self::SlowMachine => "slow-machine",
            Self::Partition => "partition",
            Self::OneWayCut => "one-way-cut",
            Self::PartialCut => "partial-cut",
            Self::Loss => "loss",
            Self::Bursts => "bursts",
            Self::Disorder => "disorder",
            Self::Latency => "latency",
            Self::ThinLinks => "thin-links",
            Self::Move => "move",
            Self::FullDisk => "full-disk",
            Self::SlowDisk => "slow-disk",
            Self::StoreLost => "store-lost",
            Self::StoreDamaged => "store-damaged",
            Self::SetBack => "set-back",
            Self::Wipe => "wipe",
            Self::Join => "join",
            Self::Removal => "removal",
            Self::ClockJump => "clock-jump",
            Self::ClockDrift => "clock-drift",
            Self::TaskFailure => "task-failure",
        }
    }
}
