//! `[protocol]` of a plan: the parameters of the protocols, and a switch for each mechanism.

use std::time::Duration;

use serde::Deserialize;
use shoal_membership::Profile;
use shoal_scheduler::{peer::Timing, placement::LoadCaps};

use super::units::Time;

/// `[protocol]`: the parameters that differ from the profile. Each mechanism can be switched off to see its benefit.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Protocol {
    /// SWIM: how often a node probes a member. `lan` 500 ms, `edge` 3 s.
    pub probe_period: Option<Time>,
    /// SWIM: how long a node waits for a direct answer. `lan` 200 ms, `edge` 1.2 s.
    pub probe_timeout: Option<Time>,
    /// SWIM: how many members a node asks to probe a silent member, and to how many it sends each round of gossip.
    /// Default: 3.
    pub indirect_probes: Option<std::num::NonZeroUsize>,
    /// How long a suspect may be silent before it is declared dead. `lan` 1 s, `edge` 10 s.
    pub suspicion: Option<Time>,
    /// How often a suspect is asked directly. `lan` 40 ms, `edge` 200 ms.
    pub ask_every: Option<Time>,
    /// How often a node sends gossip. `lan` 200 ms, `edge` 500 ms.
    pub gossip_every: Option<Time>,
    /// How often a node asks another node for its member list. `lan` 30 s, `edge` 60 s.
    pub announce_every: Option<Time>,
    /// How often a node tries to reach dead members. `lan` 5 s, `edge` 15 s.
    pub announce_to_down_every: Option<Time>,
    /// How late a timer may be before the node accuses others more slowly. `lan` 100 ms, `edge` 500 ms.
    pub lateness_max: Option<Time>,
    /// How late a timer must be before the node concludes that it was paused. `lan` 400 ms, `edge` 2.5 s.
    pub asleep_after: Option<Time>,
    /// Whether Lifeguard's local health is on. Default: true.
    pub local_health: Option<bool>,
    /// Whether suspects are asked directly before they are declared dead. Default: true.
    pub confirm_suspicions: Option<bool>,
    /// Whether suspects are also asked through other members. Default: true.
    pub ask_through_others: Option<bool>,
    /// Whether nodes compare their registries in addition to rumours. Default: true.
    pub anti_entropy: Option<bool>,
    /// Whether placement caps the load of each node. Default: true.
    pub load_cap: Option<bool>,
    /// For this time after its start, a node considers all members alive, even if it has not heard from them yet. `lan`
    /// 5 s, `edge` 30 s.
    pub boot_grace: Option<Time>,
    /// How long a node waits before it takes over a slot that another living node runs. `lan` 10 s, `edge` 60 s.
    /// `0 s` switches the hold-down off.
    pub hold_down: Option<Time>,
    /// How long the root digests of two nodes must differ before they sync. `lan` 150 ms, `edge` 1 s.
    pub sync_delay: Option<Time>,
    /// The mean time between comparisons of member lists. It grows while no member changes. `lan` 5 s, `edge` 20 s.
    pub member_sync_interval: Option<Time>,
    /// How long a node waits for the answer to a question. `lan` 5 s, `edge` 20 s.
    pub question_timeout: Option<Time>,
    /// The time between the first two attempts to reach a member. It doubles with each attempt. `lan` 1 s, `edge` 3 s.
    pub announce_delay: Option<Time>,
}

impl Protocol {
    /// Converts `load_cap` for placement.
    #[must_use]
    pub fn load_caps(&self) -> LoadCaps {
        match self.load_cap {
            Some(false) => LoadCaps::Off,
            _ => LoadCaps::On,
        }
    }

    /// Converts the section for the simulator, for a cluster with this number of nodes.
    ///
    /// # Errors
    /// If times are too short or contradict one another.
    pub fn build(&self, profile: Profile, nodes: usize) -> Result<crate::Protocol, String> {
        let set = |field: &mut Duration, given: Option<Time>| {
            if let Some(Time(time)) = given {
                *field = time;
            }
        };
        let mut swim = shoal_membership::Config::for_profile(profile, nodes);
        set(&mut swim.probe_period, self.probe_period);
        set(&mut swim.probe_timeout, self.probe_timeout);
        set(&mut swim.suspicion, self.suspicion);
        set(&mut swim.ask_every, self.ask_every);
        set(&mut swim.gossip_every, self.gossip_every);
        set(&mut swim.announce_every, self.announce_every);
        set(
            &mut swim.announce_to_down_every,
            self.announce_to_down_every,
        );
        set(&mut swim.lateness_max, self.lateness_max);
        set(&mut swim.asleep_after, self.asleep_after);
        swim.indirect_probes = self.indirect_probes.unwrap_or(swim.indirect_probes);
        swim.local_health = self.local_health.unwrap_or(true);
        swim.ask_through_others = self.ask_through_others.unwrap_or(true);
        swim.confirm_suspicions = self.confirm_suspicions.unwrap_or(true);
        let mut timing = Timing::of(profile);
        set(&mut timing.boot_grace, self.boot_grace);
        set(&mut timing.hold_down, self.hold_down);
        set(&mut timing.sync_delay, self.sync_delay);
        set(&mut timing.member_sync_interval, self.member_sync_interval);
        set(&mut timing.question_timeout, self.question_timeout);
        set(&mut timing.announce_delay, self.announce_delay);
        check_times(&swim, &timing)?;
        Ok(crate::Protocol {
            timing,
            swim: Some(swim),
            anti_entropy: self.anti_entropy.unwrap_or(true),
            load_caps: self.load_caps(),
        })
    }
}

fn check_times(swim: &shoal_membership::Config, timing: &Timing) -> Result<(), String> {
    let times = [
        ("probe_period", swim.probe_period),
        ("probe_timeout", swim.probe_timeout),
        ("suspicion", swim.suspicion),
        ("ask_every", swim.ask_every),
        ("gossip_every", swim.gossip_every),
        ("announce_every", swim.announce_every),
        ("announce_to_down_every", swim.announce_to_down_every),
        ("lateness_max", swim.lateness_max),
        ("asleep_after", swim.asleep_after),
        ("sync_delay", timing.sync_delay),
        ("member_sync_interval", timing.member_sync_interval),
        ("question_timeout", timing.question_timeout),
        ("announce_delay", timing.announce_delay),
    ];
    // With shorter times, the nodes' timers would fire so often that a run never ends.
    let is_too_short = |time: &Duration| *time < Duration::from_millis(1);
    if let Some((name, _)) = times.iter().find(|(_, time)| is_too_short(time)) {
        return Err(format!("protocol.{name}: must be at least 1 ms"));
    }
    if swim.probe_timeout >= swim.probe_period {
        return Err("protocol.probe_timeout: must be less than probe_period".to_owned());
    }
    if swim.asleep_after >= swim.suspicion {
        return Err("protocol.asleep_after: must be less than suspicion".to_owned());
    }
    Ok(())
}
