//! Takes one app through its history on both sides, and judges each step.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use crate::Said;

use super::{
    accepted,
    history::{Facts, History, Typed},
    home::Home,
    judge::{Aspect, Difference, Moment, Sight, compare},
    registry::{Release, Releases},
    report::Outcome,
    side::{Ledger, Side},
    starts,
    steps::Cost,
};

/// Both sides must agree within this time after a step. It is shorter than the interval of the slow health check.
const SETTLING_MAX: Duration = Duration::from_secs(45);
/// The same, after machines were off.
const RECOVERY_MAX: Duration = Duration::from_secs(150);
/// They must agree for so long.
const AGREEMENT: Duration = Duration::from_secs(2);
/// An outage may be this much longer than under Compose. Labs are busy, so this finds only waits for a timer. `benches/outages.rs` measures.
const OUTAGE_MARGIN: Duration = Duration::from_secs(40);
const CRASHES_FOR_ALARM: u64 = 8;
const FIRST_PORT: u16 = 20_000;

pub(crate) struct Pair<'a> {
    home: &'a Home,
    name: String,
    /// Shoal's, and Compose's.
    pub(crate) sides: [Side<'a>; 2],
    pub(crate) has_no_visitors: AtomicBool,
}

/// What changes from step to step.
pub(crate) struct Progress {
    pub(crate) facts: Facts,
    releases: Releases,
    /// The last run of the ledger's program on each side.
    runs: [String; 2],
    /// Whether Shoal last ran it on another machine than the first.
    was_away: bool,
}

/// A step whose commands have ended.
pub(crate) struct Taken {
    pub(crate) typed: Typed,
    pub(crate) began: Instant,
    pub(crate) said: [Said; 2],
    /// How many seconds of writes it may lose, as `status` has said before.
    pub(crate) forecast: Option<Duration>,
}

impl<'a> Pair<'a> {
    pub(crate) fn new(home: &'a Home, index: u16, history: &History) -> (Self, Progress) {
        let name = format!("twin{index:02}");
        let side =
            |is_control| Side::new(home, &name, &history.app, FIRST_PORT + index, is_control);
        let pair = Self {
            home,
            sides: [side(false), side(true)],
            name,
            has_no_visitors: AtomicBool::new(false),
        };
        let mut progress = Progress {
            facts: Facts::of(&history.app),
            releases: Releases::default(),
            runs: Default::default(),
            was_away: false,
        };
        pair.publish(&mut progress, Release::Good);
        (pair, progress)
    }

    fn publish(&self, progress: &mut Progress, release: Release) {
        let has_two = progress.facts.hold("two-platforms");
        (self.home.registry).publish(&self.name, has_two, &mut progress.releases, release);
    }

    fn on_both<T: Send>(&self, work: impl Fn(&Side<'_>) -> T + Sync) -> [T; 2] {
        thread::scope(|scope| {
            let threads = self.sides.each_ref().map(|side| scope.spawn(|| work(side)));
            threads.map(|one| {
                one.join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })
    }

    /// Call this before an event.
    pub(crate) fn begin(&self, typed: Typed) -> Taken {
        for side in &self.sides {
            side.was_unhealthy.store(false, Relaxed);
            // The ledger shows this kill only at its next start, which may be many steps later.
            let loses_power = matches!(typed.step().name, "POWER-CUT" | "BLACKOUT");
            side.known_kills.fetch_add(loses_power.into(), Relaxed);
        }
        let is_cut = typed.step().name == "POWER-CUT";
        Taken {
            typed,
            began: Instant::now(),
            said: Default::default(),
            forecast: is_cut.then(|| self.forecast()).flatten(),
        }
    }

    fn forecast(&self) -> Option<Duration> {
        let (_, status) = self
            .home
            .lab
            .api(1)
            .request("GET", "/shoal/v1/status", None)
            .ok()?;
        let first = status["Machines"]
            .as_array()?
            .iter()
            .find(|one| one["Name"] == "m1")?;
        let mut comebacks = first["Comebacks"].as_array()?.iter();
        let own = comebacks.find(|one| one["App"] == self.name)?;
        own["LostWrites"].as_u64().map(Duration::from_secs)
    }

    pub(crate) fn take(&self, typed: Typed, number: usize, progress: &mut Progress) -> Taken {
        let step = typed.step();
        if let Some(release) = step.release {
            self.publish(progress, release);
        }
        self.has_no_visitors.store(step.is_unvisited, Relaxed);
        let mut taken = self.begin(typed);
        taken.said = self.on_both(|side| side.take(typed, number, &progress.facts));
        if step.release == Some(Release::Bad) {
            // The makers mend their release.
            let mend = Typed::here("pull-and-up");
            self.publish(progress, Release::Good);
            self.on_both(|side| side.take(mend, number, &progress.facts));
        }
        self.has_no_visitors.store(false, Relaxed);
        taken
    }

    pub(crate) fn judge(&self, mut taken: Taken, progress: &mut Progress) -> Outcome {
        let (step, mut before) = (taken.typed.step(), progress.facts.clone());
        let is_dropped = |side: &Side<'_>| side.has_dropped_sidecar(&before);
        if step.is_event() && self.sides.iter().any(is_dropped) {
            before.change("dropped-sidecar");
        }
        if step.name == "JOIN" && before.hold("shoal made copies") {
            // The join has announced this restart.
            taken.said[0] = self.sides[0].sh(1, "until_restores_are_on", 0, &before);
        }
        progress.facts.change(step.gives);
        let mut moment = Moment {
            step: step.name,
            before: &before,
            after: &progress.facts.clone(),
        };
        let mut said = taken.said.each_ref().map(|said| said.status);
        let other_containers = accepted::other_containers(&moment);
        if other_containers.is_some() {
            let up = Typed::here(if before.hold("profiled") {
                "up-with-profile"
            } else {
                "up"
            });
            let typed = self.on_both(|side| side.take(up, 0, moment.after));
            said = [0, 1].map(|side| said[side] | typed[side].status);
            progress.facts.change(up.step().gives);
            moment.after = &progress.facts;
        }
        let limit = match step.is_event() && step.cost == Cost::Any {
            true => RECOVERY_MAX,
            false => SETTLING_MAX,
        };
        let (mut differences, ledgers) = self.settle(&moment, limit);
        differences.extend(other_containers.map(|name| Difference {
            aspect: Aspect::Engines,
            shoal: String::new(),
            compose: String::new(),
            accepted_as: Some(name),
        }));
        let outages = (self.sides.each_ref()).map(|side| side.client.outage_since(taken.began));
        let mut sights = said.map(|status| {
            let words = if status == 0 { "success" } else { "failure" };
            Sight::from([(Aspect::ExitStatus, words.to_owned())])
        });
        self.add_costs(&mut sights, &taken, outages, &ledgers, &progress.runs);
        let mut after = moment.after.clone();
        if let Some(ledger) = &ledgers[0]
            && std::mem::replace(&mut progress.was_away, !ledger.is_at_home)
            && ledger.is_at_home
        {
            after.change("came-home");
        }
        moment.after = &after;
        for (index, ledger) in ledgers.into_iter().enumerate() {
            if let Some(ledger) = ledger {
                let is_shoal = index == 0
                    && (moment.before.hold("shoal")
                        || (moment.before.hold("made") && after.hold("shoal")));
                self.add_ledger(&mut sights[index], (index, is_shoal), &ledger, &taken);
                progress.runs[index] = ledger.last_start;
            } else {
                progress.runs[index].clear();
            }
        }
        differences.extend(compare(&moment, &sights[0], &sights[1]));
        let outcome = Outcome {
            step: taken.typed.to_string(),
            outages,
            differences,
            said: taken.said,
        };
        self.tell(&outcome, taken.began);
        outcome
    }

    fn tell(&self, outcome: &Outcome, began: Instant) {
        let faults = String::from_iter(outcome.faults().map(|one| format!("; {one}")));
        let [ours, theirs] = outcome.outages;
        eprintln!(
            "{} {}: {:.0?}, outage {ours:.1?} and {theirs:.1?}{faults}",
            self.name,
            outcome.step,
            began.elapsed()
        );
    }

    /// Looks until the sides agree, and returns the differences that are left.
    fn settle(
        &self,
        moment: &Moment<'_>,
        limit: Duration,
    ) -> (Vec<Difference>, [Option<Ledger>; 2]) {
        let (began, mut agreed_since) = (Instant::now(), None);
        loop {
            let [(mut shoal, ours), (mut compose, theirs)] =
                self.on_both(|side| side.look(moment.after));
            self.add_alarms(&mut shoal, &mut compose, moment.after);
            let is_late = began.elapsed() > limit;
            let agree = |all: &[Difference]| all.iter().all(|one| one.accepted_as.is_some());
            let is_calm = !compose[&Aspect::Engines].contains("starting")
                && agree(&compare(moment, &shoal, &compose));
            agreed_since = is_calm.then(|| agreed_since.unwrap_or_else(Instant::now));
            if is_late || agreed_since.is_some_and(|since| since.elapsed() >= AGREEMENT) {
                let [listed, expected] = self.on_both(|side| side.ps(moment.after));
                shoal.insert(Aspect::Ps, listed);
                compose.insert(Aspect::Ps, expected);
                let differences = compare(moment, &shoal, &compose);
                if is_late || agree(&differences) {
                    return (differences, [ours, theirs]);
                }
            }
            thread::sleep(AGREEMENT / 2);
        }
    }

    fn add_alarms(&self, shoal: &mut Sight, compose: &mut Sight, facts: &Facts) {
        let (mut alarms, crashes) = (self.sides[0].alarms(), self.sides[1].crashes());
        let is_crashing = crashes.is_some_and(|count| count >= CRASHES_FOR_ALARM);
        if crashes.is_some() && !is_crashing {
            // An alarm about a crash loop that has just begun is right, but not due yet.
            alarms.retain(|one| !one.contains("_crash "));
        }
        let is_unhealthy = compose[&Aspect::Engines].contains("(unhealthy)");
        let is_wrong = facts.hold("shoal") && (is_unhealthy || is_crashing);
        let expected = if is_wrong { "an alarm" } else { "no alarm" };
        compose.insert(Aspect::Alarm, expected.to_owned());
        let found = match (alarms.is_empty(), is_wrong) {
            (true, _) => "no alarm".to_owned(),
            (false, true) => expected.to_owned(),
            (false, false) => alarms.join("; "),
        };
        shoal.insert(Aspect::Alarm, found);
    }

    /// Adds what Shoal's side has cost more than Compose's.
    fn add_costs(
        &self,
        sights: &mut [Sight; 2],
        taken: &Taken,
        outages: [Duration; 2],
        ledgers: &[Option<Ledger>; 2],
        runs: &[String; 2],
    ) {
        let cost = taken.typed.step().cost;
        let mut add = |aspect, values: [String; 2]| {
            for (sight, value) in sights.iter_mut().zip(values) {
                sight.insert(aspect, value);
            }
        };
        let restarted = [0, 1].map(|index| {
            let ledger = ledgers[index].as_ref().filter(|_| !runs[index].is_empty());
            ledger.map(|one| one.last_start != runs[index])
        });
        if cost != Cost::Any && (ledgers[1].as_ref()).is_some_and(|one| one.last_start != runs[1]) {
            starts::note(outages[1]);
        }
        // A restart that only Shoal makes is held against those that Compose has made of other apps meanwhile.
        let usual = match restarted {
            [Some(true), Some(false)] => outages[1].max(starts::slowest_since(taken.began)),
            _ => outages[1],
        };
        let answers = ledgers.iter().all(Option::is_some);
        if answers && cost != Cost::Any && outages[0] > usual + OUTAGE_MARGIN {
            let shown = [outages[0], usual].map(|one| format!("{one:.0?}"));
            add(Aspect::Outage, shown);
        }
        if cost == Cost::AsCompose && restarted == [Some(true), Some(false)] {
            add(Aspect::Restart, ["a restart", "none"].map(str::to_owned));
        }
        let unhealthy = self
            .sides
            .each_ref()
            .map(|side| side.was_unhealthy.load(Relaxed));
        if cost != Cost::Any && unhealthy == [true, false] && !self.sides[1].fails_checks {
            add(
                Aspect::UnhealthyMoment,
                unhealthy.map(|one| one.to_string()),
            );
        }
    }

    /// `is_shoal`: whether Shoal ran the app before the step, or has taken its containers over. Then a loss is a difference even if Compose loses writes, too.
    fn add_ledger(
        &self,
        sight: &mut Sight,
        (index, is_shoal): (usize, bool),
        ledger: &Ledger,
        taken: &Taken,
    ) {
        let side = &self.sides[index];
        let allowed = taken.forecast.filter(|_| index == 0);
        let is_foreseen = |at: Instant| {
            allowed.is_some_and(|time| taken.began.saturating_duration_since(at) <= time)
        };
        let lost = match ledger
            .lost
            .iter()
            .filter(|(_, at)| !is_foreseen(*at))
            .count()
        {
            0 => "none".to_owned(),
            count if is_shoal => format!("{count} of {}", side.client.acknowledged().len()),
            _ => "some".to_owned(),
        };
        side.client.forget(&ledger.lost);
        sight.insert(Aspect::LostWrites, lost);
        let is_unclean = side.known_kills.swap(ledger.kills, Relaxed) < ledger.kills;
        // It is no fault to stop more gently than Compose.
        sight.insert(Aspect::UncleanStop, (is_unclean && index == 0).to_string());
    }
}
