//! Decides what one node does next in a round of [maintenance](crate::maintenance). All progress is in the registry, because each step ends the agent.

mod whole;

use std::{collections::BTreeSet, time::Duration};

use self::whole::lack;
use crate::{
    maintenance::{Gate, Report, Round, Setting, Step, WeekTime},
    marks::mark,
    recovery::{DataOverview, Finding},
    view::{ClusterView, NodeStatus},
};

/// A zone must be whole for so long before and after each step. In this time, its nodes also hear of each other's reports.
const STEADY: Duration = Duration::from_secs(15);
/// A step has failed if its zone is not whole again after this time.
const RECOVERY_MAX: Duration = Duration::from_secs(1_800);

/// What the driver knows of its machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Machine {
    /// Monotonic.
    pub now: Duration,
    /// The time in the machine's time zone.
    pub time: WeekTime,
    /// The id of its present boot.
    pub boot: String,
    /// Whether its system asks for a reboot.
    pub wants_reboot: bool,
    /// Whether it has the package that the round has for it.
    pub supply: Supply,
    /// How far the [step](Report::step) of its report is.
    pub progress: Progress,
}

/// Whether a machine has its package.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Supply {
    /// Not yet.
    #[default]
    Missing,
    /// The last attempt to get it has failed, for this reason.
    Failing(String),
    /// It has, and the hash is right.
    Ready,
}

/// How far the driver is with a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// It has not begun.
    #[default]
    Open,
    /// It is at work.
    Running,
    /// The machine runs the new package, or has booted.
    Done,
    /// The machine is as it was before, for this reason.
    Failed(String),
}

/// What the driver must do. It is repeated until it has had its effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Give this to the peer.
    Record(Finding),
    /// Get the package with this hash, if possible from a node of the own zone.
    Fetch(String),
    /// Install the package, or reboot.
    Begin(Step),
}

/// The memory of one run of an agent.
#[derive(Debug, Default)]
pub struct Maintainer {
    /// Since when nothing has been in the way (monotonic).
    clear_since: Option<Duration>,
    /// Since when the driver has been done with the step (monotonic).
    done_since: Option<Duration>,
}

/// One call of [`Maintainer::poll`].
struct Look<'a> {
    view: &'a ClusterView,
    data: &'a DataOverview,
    machine: &'a Machine,
    /// The round, unless it has failed.
    round: Option<Round>,
    report: Report,
    actions: Vec<Action>,
}

impl Maintainer {
    /// Call this every few seconds.
    pub fn poll(
        &mut self,
        view: &ClusterView,
        data: &DataOverview,
        machine: &Machine,
    ) -> Vec<Action> {
        let (state, round) = (&data.maintenance, Round::of(&view.spec));
        let before = state
            .reports
            .get(&view.this_node)
            .cloned()
            .unwrap_or_default();
        let gate = round.as_ref().and_then(|round| gate(view, data, round));
        let mut look = Look {
            view,
            data,
            machine,
            round: round.filter(|round| state.failure(view, round).is_none()),
            report: Report {
                obstacle: None,
                ..before.clone()
            },
            actions: Vec::from_iter(gate.map(|gate| Action::Record(Finding::Gate(gate)))),
        };
        let reboots = look.window(Setting::Reboots);
        // A scheduled reboot that has failed is repeated in the next window.
        look.report
            .failure
            .take_if(|(round, _)| *round == 0 && reboots != Some(true));
        let has_failed = matches!(look.report.failure, Some((0, _)));
        look.report.wants_reboot = machine.wants_reboot && reboots.is_some() && !has_failed;
        let clear_since = self.clear_since.take().unwrap_or(machine.now);
        let is_steady = machine.now.saturating_sub(clear_since) >= STEADY;
        let is_clear = match &before.step {
            Some(step) => self.go_on(&mut look, step, is_steady),
            None => look.begin(is_steady),
        };
        self.clear_since = is_clear.then_some(clear_since);
        self.done_since.take_if(|_| before.step.is_none());
        if look.report != before {
            look.actions
                .push(Action::Record(Finding::Maintained(look.report)));
        }
        look.actions
    }

    /// The hashes of the packages that this node should keep. The head office provides for all shops.
    #[must_use]
    pub fn kept_packages(view: &ClusterView, data: &DataOverview) -> BTreeSet<String> {
        let round = Round::of(&view.spec).unwrap_or_default();
        let remaining = data.maintenance.remaining(view, &round).into_iter();
        remaining
            .filter_map(|node| round.package_for(node).cloned())
            .collect()
    }

    /// Returns whether the zone is whole, while the step waits for its beginning or is done.
    fn go_on(&mut self, look: &mut Look<'_>, step: &Step, is_steady: bool) -> bool {
        let is_wanted =
            step.round == 0 || look.round.as_ref().is_some_and(|one| one.id == step.round);
        let failure = match &look.machine.progress {
            Progress::Open if is_wanted => {
                // A blackout may have come between the decision and the step.
                look.report.obstacle = look.obstacle(step);
                let is_clear = look.report.obstacle.is_none();
                mark!("decided-turn-meets-an-obstacle", !is_clear);
                if is_clear && is_steady {
                    look.actions.push(Action::Begin(step.clone()));
                }
                return is_clear && !is_steady;
            }
            Progress::Running => return false,
            Progress::Open => None,
            Progress::Failed(why) => Some(why.clone()),
            Progress::Done => {
                let since = *self.done_since.get_or_insert(look.machine.now);
                match lack(look.view, look.data) {
                    None if !is_steady => return true,
                    None => {
                        look.report.done = Some(step.round)
                            .filter(|id| *id > 0)
                            .unwrap_or(look.report.done);
                        None
                    }
                    Some(why) if look.machine.now.saturating_sub(since) < RECOVERY_MAX => {
                        look.report.obstacle = Some(why);
                        return false;
                    }
                    Some(why) => Some(format!("half an hour after its turn, {why}")),
                }
            }
        };
        look.report.step = None;
        if let Some(why) = failure {
            look.report.failure = Some((step.round, why));
        }
        false
    }
}

impl Look<'_> {
    fn zone(&self) -> &str {
        self.view.zone_of(self.view.this_node)
    }

    /// Whether a window of this zone is open. `None`: it has none.
    fn window(&self, setting: Setting) -> Option<bool> {
        let (window, _) = setting.window(&self.view.spec, self.zone())?;
        Some(window.contains(self.machine.time))
    }

    /// Returns whether it is this node's turn, and nothing is in the way.
    fn begin(&mut self, is_steady: bool) -> bool {
        let (view, state) = (self.view, &self.data.maintenance);
        if let Some(round) = self
            .round
            .as_ref()
            .filter(|_| keepers_of_gate(view).any(|id| id == view.this_node))
        {
            // The machine that took the order may fail.
            let needed = state
                .remaining(view, round)
                .into_iter()
                .filter_map(|node| round.package_for(node));
            self.actions.extend(
                BTreeSet::from_iter(needed)
                    .into_iter()
                    .cloned()
                    .map(Action::Fetch),
            );
        }
        let Some(step) = self.turn() else {
            return false;
        };
        self.report.obstacle = self.obstacle(&step);
        if let Some(hash) = step
            .package
            .as_ref()
            .filter(|_| self.report.obstacle.is_none())
        {
            match &self.machine.supply {
                Supply::Ready => {}
                supply => {
                    self.actions.push(Action::Fetch(hash.clone()));
                    if let Supply::Failing(why) = supply {
                        self.report.obstacle = Some(format!("it can't get its package: {why}"));
                    }
                    return false;
                }
            }
        }
        let is_clear = self.report.obstacle.is_none();
        self.report.step = (is_clear && is_steady).then_some(step);
        is_clear
    }

    /// The step that this node has to take before any other of its zone.
    fn turn(&self) -> Option<Step> {
        let (view, state, me) = (self.view, &self.data.maintenance, self.view.this_node);
        let is_near =
            |id: &_| view.nodes.get(id).is_some_and(|one| !one.has_left) && !view.is_distant(*id);
        let mut near = state.reports.iter().filter(|(id, _)| is_near(id));
        if near.clone().any(|(_, report)| report.step.is_some()) {
            return None;
        }
        let mut step = Step {
            boot: self.machine.boot.clone(),
            ..Step::default()
        };
        let round = self.round.as_ref().filter(|round| {
            state.is_open(round) || round.first_zone.as_deref() == Some(self.zone())
        });
        if let Some(round) = round
            && let Some(first) = state
                .remaining(view, round)
                .iter()
                .find(|one| is_near(&one.id))
        {
            step.round = round.id;
            // A package that is not in the order can't be fetched, which the report then says.
            step.package = (!round.packages.is_empty())
                .then(|| round.package_for(first).cloned().unwrap_or_default());
            return (first.id == me).then_some(step);
        }
        let first = near.find(|(_, report)| report.wants_reboot)?;
        (*first.0 == me && self.report.wants_reboot && self.window(Setting::Reboots) == Some(true))
            .then_some(step)
    }

    fn obstacle(&self, step: &Step) -> Option<String> {
        let (view, main) = (self.view, self.view.main_zone());
        let mut office = view.nodes.values().filter(|node| node.spec.zone() == main);
        if step.package.as_deref() == Some("") {
            Some("the order has no package for its processor".to_owned())
        } else if self.window(Setting::Hold) == Some(true) {
            Some(format!("zone {} holds updates off now", self.zone()))
        } else if step.round > 0 && office.all(|node| node.status != NodeStatus::Ready) {
            // The round may have failed in another shop meanwhile.
            Some("the head office can't be reached".to_owned())
        } else {
            lack(view, self.data)
        }
    }
}

/// The managers of the head office that are up. The first one writes the gate.
fn keepers_of_gate(view: &ClusterView) -> impl Iterator<Item = shoal_membership::NodeId> {
    let main = view.main_zone();
    let nodes = view
        .nodes
        .values()
        .filter(move |node| node.spec.zone() == main);
    nodes
        .filter(|node| node.status == NodeStatus::Ready && !node.is_demoted)
        .map(|node| node.id)
}

/// The gate, if this node has to change it.
fn gate(view: &ClusterView, data: &DataOverview, round: &Round) -> Option<Gate> {
    let state = &data.maintenance;
    let first = round.first_zone.as_deref();
    if !view.uses_zones() || keepers_of_gate(view).next() != Some(view.this_node) {
        return None;
    }
    let gate = Gate {
        round: round.id,
        is_open: state.is_open(round)
            || state
                .remaining(view, round)
                .iter()
                .all(|node| Some(node.spec.zone()) != first),
        failure: state.failure(view, round),
    };
    (gate != state.gate).then_some(gate)
}
