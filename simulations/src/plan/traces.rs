//! Gives a plan the traces that it names, and turns them into what a run needs.

use std::borrow::Cow;

use super::{PlacementPlan, Plan, PlanError, PowerChange, Rule};
use crate::{
    placement::Packing,
    traces::{Library, Outage},
};

impl Plan {
    pub(super) fn check_traces(&self) -> Result<(), PlanError> {
        let wrong = |section: &str, what| PlanError::new(format!("{section}: {what}"));
        self.check_workload()
            .map_err(|what| wrong("workload", what))?;
        let failures = self.failures.as_ref().map_or(Ok(()), |one| one.check());
        failures.map_err(|what| wrong("failures", what))
    }

    /// Reads the files of `[workload]` and `[failures]`, and that of a Python rule. A plan that names files can't run without this.
    ///
    /// # Errors
    /// If a trace can't be read, is not valid, or is too large for the run.
    pub fn read_traces(&mut self, library: &mut Library) -> Result<(), PlanError> {
        let selection = self.workload.as_ref().map(|one| one.selection(self));
        if let Some((workload, selection)) = self.workload.as_mut().zip(selection) {
            workload.read = Some(library.workload(&selection).map_err(PlanError::new)?);
        }
        if let Some(failures) = &mut self.failures
            && let Some(file) = failures.file(self.duration.0)
        {
            failures.read = Some(library.failures(&file).map_err(PlanError::new)?);
        }
        let extras = &mut self.sweep.extras;
        if let Some(Rule::Python(function)) = &mut extras.other_rule {
            (function.file, function.code) =
                library.code(&function.file).map_err(PlanError::new)?;
        }
        if extras.own_detector.is_some() || matches!(extras.other_rule, Some(Rule::Own(..))) {
            library.this_program().map_err(PlanError::new)?;
        }
        // A plan that is too large is refused now, not in each of its runs.
        self.outages(0).map_err(PlanError::new)?;
        self.packing(0).map(drop).map_err(PlanError::new)
    }

    /// Whether the results depend on files: traces, or the code of a rule.
    pub(crate) fn needs_files(&self) -> bool {
        self.workload.is_some() || self.failures.is_some() || self.has_own_rule()
    }

    pub(super) fn has_own_rule(&self) -> bool {
        self.extras().own_detector.is_some()
            || matches!(self.rule(), Rule::Own(..) | Rule::Python(_))
    }

    /// The outages of `[failures]` with this seed. They are the same in a placement study and in a running cluster.
    ///
    /// # Errors
    /// If the trace was not read, or if there are too many outages.
    pub fn outages(&self, seed: u64) -> Result<Vec<Outage>, String> {
        let Some(failures) = &self.failures else {
            return Ok(Vec::new());
        };
        let outages = failures
            .build()
            .and_then(|failures| failures.outages(self.machines(), self.duration.0, seed));
        outages.map_err(|what| format!("failures: {what}"))
    }

    /// The plan, with the outages of this seed added to its churn.
    pub(crate) fn with_outages(&self, seed: u64) -> Result<Cow<'_, Self>, String> {
        let mut plan = Cow::Borrowed(self);
        for outage in self.outages(seed)? {
            let machine = outage.machine;
            let changes = [(outage.from, false), (outage.until, true)];
            let changes = changes.map(|(at, is_up)| PowerChange { at, machine, is_up });
            plan.to_mut().churn.trace.0.extend(changes);
        }
        Ok(plan)
    }

    /// The placement study of the plan's workload. `None` unless the plan has both `[placement]` and `[workload]`.
    pub(crate) fn packing(&self, seed: u64) -> Result<Option<Packing>, String> {
        let (Some(placement), Some(workload)) = (&self.placement, &self.workload) else {
            return Ok(None);
        };
        let (nodes, duration) = (self.cluster.nodes, self.duration.0);
        let packing = Packing {
            fit: placement.fit.unwrap_or_default(),
            load_caps: self.protocol.load_caps(),
            workload: workload.tasks()?.clone(),
            sizes: workload.sizes(nodes),
            duration,
            outages: match self.failures {
                Some(_) => self.outages(seed)?,
                None => Packing::losses(placement.losses, nodes, duration, seed),
            },
            seed,
        };
        packing.check_size()?;
        Ok(Some(packing))
    }

    /// Checks that a placement study has only settings of its kind: with a workload, or without.
    pub(super) fn check_packing(&self, placement: &PlacementPlan) -> Result<(), String> {
        let usual = PlacementPlan::default();
        let for_workloads = PlacementPlan {
            fit: placement.fit,
            losses: placement.losses,
            ..usual.clone()
        };
        let wrong = match (&self.workload, &self.failures) {
            (None, None) if placement.fit.is_none() => return Ok(()),
            (None, _) => "fit and [failures] need the section [workload]",
            _ if self.duration.0.is_zero() => "a study of a [workload] needs a duration",
            _ if *placement != for_workloads || self.extras().other_rule.is_some() => {
                "with a [workload], only fit and losses can be set; fit chooses the rule"
            }
            (_, Some(_)) if placement.losses != usual.losses => "set either losses or [failures]",
            _ => return Ok(()),
        };
        Err(format!("placement: {wrong}"))
    }
}
