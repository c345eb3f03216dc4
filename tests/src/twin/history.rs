//! An app and what happens to it. As text, it is the parts, a colon, and the steps: `folder port: begin JOIN restart@2 leave`.

use std::{collections::BTreeSet, fmt, str::FromStr};

use super::{
    dice::Dice,
    parts::{App, PARTS, fits},
    steps::{self, STEPS, Step},
};

/// So many consecutive seeds have the same events, so that they can share a lab.
pub const SEEDS_PER_LAB: u8 = 20;
/// The number of events, apart from a join at the beginning.
const EVENTS: usize = 3;
/// The number of an owner's steps before each event, and after the last one.
const STEPS_IN_A_ROW: usize = 2;

/// An app and its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    pub(crate) app: App,
    pub(crate) steps: Vec<Typed>,
}

/// A step, and the machine on which its owner types it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Typed {
    name: &'static str,
    pub(crate) machine: usize,
}

impl Typed {
    pub(crate) const fn here(name: &'static str) -> Self {
        Self { name, machine: 1 }
    }

    pub(crate) fn step(self) -> &'static Step {
        steps::named(self.name).expect("only known steps are typed")
    }
}

/// What is true of an app between two steps: see `steps.rs`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts(BTreeSet<&'static str>);

impl Facts {
    pub(crate) fn of(app: &App) -> Self {
        Self(app.0.iter().copied().collect())
    }

    pub(crate) fn hold(&self, needs: &str) -> bool {
        fits(needs, |fact| self.0.contains(fact))
    }

    pub(crate) fn allow(&self, typed: Typed) -> bool {
        self.hold(typed.step().needs)
            && (typed.machine == 1 || self.hold("shoal three !edited !profiled"))
    }

    pub(crate) fn change(&mut self, gives: &'static str) {
        for word in gives.split_whitespace() {
            match word.strip_prefix('!') {
                Some(fact) => self.0.remove(fact),
                None => self.0.insert(word),
            };
        }
        // `up` and `start` end these, too.
        for (fact, ending) in [("config-edited", "!edited"), ("halted", "!stopped")] {
            if gives.contains(ending) {
                self.0.remove(fact);
            }
        }
        // Without another machine, data stays where it is.
        if !self.hold("shoal three") {
            self.0.remove("away");
        }
    }
}

impl History {
    /// The history of a seed.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        let mut dice = Dice::new("app", seed);
        let app = App::draw(&mut dice);
        let (mut facts, mut steps) = (Facts::of(&app), Vec::new());
        let mut add = |facts: &mut Facts, typed: Typed| {
            facts.change(typed.step().gives);
            steps.push(typed);
        };
        let (joins_first, events) = events_of(seed / u64::from(SEEDS_PER_LAB));
        if joins_first {
            add(&mut facts, Typed::here("JOIN"));
        }
        let first = [("begin", 3), ("begin-with-compose", 1)].into_iter();
        let first = dice.choose(first).map(Typed::here);
        first.into_iter().for_each(|one| add(&mut facts, one));
        let last = [("leave", 4), ("interrupt-leave", 1)].into_iter();
        for end in events.into_iter().chain(dice.choose(last)) {
            for _ in 0..STEPS_IN_A_ROW {
                let drawn = draw_step(&mut dice, &facts);
                drawn.into_iter().for_each(|one| add(&mut facts, one));
            }
            add(&mut facts, Typed::here(end));
        }
        Self { app, steps }
    }

    /// The steps that concern all apps of a lab.
    pub(crate) fn events(&self) -> Vec<&'static str> {
        let steps = self.steps.iter().map(|one| one.step());
        Vec::from_iter(steps.filter(|one| one.is_event()).map(|one| one.name))
    }
}

/// Whether the cluster has three machines from the beginning, and the later events.
fn events_of(lab: u64) -> (bool, Vec<&'static str>) {
    let mut dice = Dice::new("events", lab);
    let (joins_first, mut drawn) = (dice.below(5) < 3, Vec::new());
    for _ in 0..EVENTS {
        let is_three = joins_first || drawn.contains(&"JOIN");
        let new = (STEPS.iter()).filter(|one| one.is_event() && !drawn.contains(&one.name));
        let possible = new.filter(|one| fits(one.needs, |_| is_three));
        let chosen = dice.choose(possible.map(|one| (one.name, one.weight)));
        drawn.extend(chosen);
    }
    (joins_first, drawn)
}

fn draw_step(dice: &mut Dice, facts: &Facts) -> Option<Typed> {
    let possible = (STEPS.iter()).filter(|one| !one.is_event() && facts.hold(one.needs));
    let step = dice.choose(possible.map(|one| (one, one.weight)))?;
    let anywhere = Typed {
        name: step.name,
        machine: 1 + dice.below(3) as usize,
    };
    Some(match step.is_anywhere && facts.allow(anywhere) {
        true => anywhere,
        false => Typed::here(step.name),
    })
}

impl fmt::Display for Typed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.machine {
            1 => f.write_str(self.name),
            machine => write!(f, "{}@{machine}", self.name),
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.app.0.join(" "))?;
        self.steps.iter().try_for_each(|one| write!(f, " {one}"))
    }
}

/// A word of a history's text that is no part and no step.
#[derive(Debug, PartialEq, Eq)]
pub struct UnknownWord(pub String);

impl FromStr for History {
    type Err = UnknownWord;

    fn from_str(text: &str) -> Result<Self, UnknownWord> {
        let unknown = |word: &str| UnknownWord(word.to_owned());
        let (parts, steps) = text.split_once(':').ok_or_else(|| unknown(text))?;
        let parts = parts.split_whitespace().map(|word| {
            let found = PARTS.iter().find(|one| one.name == word);
            found.map(|one| one.name).ok_or_else(|| unknown(word))
        });
        let steps = steps.split_whitespace().map(|word| {
            let (name, machine) = word.split_once('@').unwrap_or((word, "1"));
            let machine = machine.parse().ok().filter(|one| (1..=3).contains(one));
            let (step, machine) = steps::named(name).zip(machine).ok_or(unknown(word))?;
            let name = step.name;
            Ok(Typed { name, machine })
        });
        Ok(Self {
            app: App(parts.collect::<Result<_, _>>()?),
            steps: steps.collect::<Result<_, _>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_is_read_back_from_its_text() {
        for history in (0..500).map(History::of_seed) {
            assert_eq!(history.to_string().parse(), Ok(history));
        }
        for wrong in [
            "",
            "folder",
            "flder: up",
            "folder: pu",
            "folder: up@4",
            ":up@",
        ] {
            assert!(wrong.parse::<History>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn seeds_draw_every_part_and_every_step() {
        let all = Vec::from_iter((0..500).map(History::of_seed));
        for part in PARTS {
            assert!(
                all.iter().any(|one| one.app.has(part.name)),
                "{}",
                part.name
            );
        }
        for step in STEPS.iter().filter(|one| one.weight > 0) {
            let mut drawn = all.iter().flat_map(|one| &one.steps);
            assert!(drawn.any(|one| one.name == step.name), "{}", step.name);
        }
    }

    #[test]
    fn the_seeds_of_a_lab_have_the_same_events() {
        for seed in 0..500 {
            let first = History::of_seed(seed - seed % u64::from(SEEDS_PER_LAB));
            assert_eq!(History::of_seed(seed).events(), first.events());
        }
    }
}
