//! Makes a failing history as short as possible, by dropping its steps and parts.

use super::{history::History, judge::Aspect, parts::PARTS, report::Report, running::in_labs};

/// Drops one step or part after the other while the fault stays. `run` takes histories with the same events through one lab.
pub fn shorten(mut report: Report, run: impl Fn(&[History]) -> Vec<Report>) -> Report {
    let Some(fault) = fault_of(&report) else {
        return report;
    };
    loop {
        let candidates = shorter(&report);
        match in_labs(&candidates)
            .flat_map(&run)
            .find(|one| fault_of(one) == Some(fault.clone()))
        {
            Some(found) => report = found,
            None => return report,
        }
    }
}

/// The step, and what differs first.
fn fault_of(report: &Report) -> Option<(String, Aspect)> {
    let failed = report.failed()?;
    Some((failed.step.clone(), failed.faults().next()?.aspect))
}

/// The histories without the steps after the fault, and without one more thing. Those that drop most come first.
fn shorter(report: &Report) -> Vec<History> {
    let mut history = report.history.clone();
    let judged = report
        .outcomes
        .iter()
        .take_while(|one| one.faults().next().is_none());
    let mut names = judged
        .chain(report.failed())
        .map(|one| &one.step)
        .peekable();
    (history.steps).retain(|one| names.next_if(|name| **name == one.to_string()).is_some());
    let may_go = |index: &usize| !history.steps[*index].step().name.starts_with("begin");
    let droppable = Vec::from_iter((0..history.steps.len().saturating_sub(1)).filter(may_go));
    let (events, own): (Vec<usize>, Vec<usize>) =
        (droppable.iter()).partition(|index| history.steps[**index].step().is_event());
    let without = |dropped: &[usize]| {
        let mut shorter = history.clone();
        for index in dropped.iter().rev() {
            shorter.steps.remove(*index);
        }
        shorter
    };
    let optional = PARTS
        .iter()
        .filter(|part| part.is_optional() && history.app.has(part.name));
    let simpler = optional.map(|part| {
        let mut simpler = history.clone();
        simpler.app.0.retain(|name| *name != part.name);
        simpler
    });
    let mut all = Vec::from_iter((droppable.len() > 1).then(|| without(&droppable)));
    all.extend(events.iter().map(|index| without(&[*index])));
    all.extend((own.len() > 1).then(|| without(&own)));
    all.extend(own.iter().map(|index| without(&[*index])).chain(simpler));
    all.extend((history != report.history).then_some(history));
    all
}

#[cfg(test)]
mod tests {
    use super::{
        super::{judge::Difference, report::Outcome},
        *,
    };

    /// An app with a slow check answers late after a restart, but only with copies.
    fn pretend(history: &History) -> Report {
        let mut has_copies = false;
        let outcomes = history.steps.iter().map(|typed| {
            let step = typed.to_string();
            has_copies |= step == "copies";
            let is_late = has_copies && step == "restart" && history.app.has("slow-check");
            let late = is_late.then(|| Difference {
                aspect: Aspect::Outage,
                shoal: "62s".into(),
                compose: "2s".into(),
                accepted_as: None,
            });
            Outcome {
                step,
                outages: Default::default(),
                differences: Vec::from_iter(late),
                said: Default::default(),
            }
        });
        let (outcomes, history) = (outcomes.collect(), history.clone());
        Report { history, outcomes }
    }

    #[test]
    fn only_the_steps_and_parts_that_the_fault_needs_are_left() {
        let long = "folder port always slow-check sidecar: JOIN begin up copies REBOOT wait restart stop leave";
        let short = shorten(pretend(&long.parse().unwrap()), |all| {
            all.iter().map(pretend).collect()
        });
        assert_eq!(
            short.history.to_string(),
            "folder port slow-check: begin copies restart"
        );
    }
}
