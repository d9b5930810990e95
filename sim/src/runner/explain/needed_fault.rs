//! The last fault that a violation needs: without it the same plan passes.

use etched::mutants::Mutant;
use serde_json::Value;
use sim_workloads::faults::TimedFault;
use sim_workloads::scenario::plan::Plan;

use crate::report::NeededFault;
use crate::runner::budget::Budget;
use crate::runner::entry::Entry;
use crate::runner::verdict::{ScriptedFault, UNFINISHED_SCRIPT};

/// Faults that are left out, one by one, the last one first.
const MAX_TRIALS: usize = 12;
/// Time that a trial continues after the violation.
const MARGIN_MS: u64 = 1000;

/// Runs a plan without some of its faults, each time in a process of its own.
pub struct Trials<'a> {
    pub entry: &'a Entry,
    pub mutant: Option<Mutant>,
    /// Time of the violation.
    pub end_ns: u64,
    pub budget: Budget,
}

impl Trials<'_> {
    /// Finds the last fault without which the run passes.
    pub fn find(&self, scripted: &[ScriptedFault]) -> Result<NeededFault, String> {
        let plan = &self.entry.plan;
        let mut calm = Plan { faults: Vec::new(), ..plan.clone() };
        calm.steps.retain(|it| it.step.has_request() || it.step.has_expectation() || it.step.name.is_some());
        calm.steps.iter_mut().for_each(|planned| planned.step.fault = None);
        if !self.budget.is_spent() && self.passes(calm)?.is_none() {
            return Ok(NeededFault::None);
        }
        let of_steps = scripted.iter().map(|fault| (&fault.timed, Some(fault.step)));
        let mut begun: Vec<_> = plan.faults.iter().map(|timed| (timed, None)).chain(of_steps).collect();
        begun.retain(|(timed, _)| timed.at_ms <= self.end_ns / 1_000_000);
        begun.sort_by_key(|(timed, _)| timed.at_ms);
        for (timed, step) in begun.into_iter().rev().take(MAX_TRIALS).take_while(|_| !self.budget.is_spent())
        {
            let mut without = plan.clone();
            match without.steps.iter_mut().find(|planned| Some(planned.number) == step) {
                Some(planned) => planned.step.fault = None,
                None => without.faults.retain(|other| other != timed),
            }
            if let Some(passing) = self.passes(without)? {
                let TimedFault { at_ms, fault, .. } = timed;
                let fault = serde_json::to_value(fault).map_err(|error| error.to_string())?;
                return Ok(NeededFault::Fault { at_ms: *at_ms, fault, passing });
            }
        }
        Ok(NeededFault::Unknown)
    }

    /// Returns the picture of the run if it passes.
    fn passes(&self, plan: Plan) -> Result<Option<Value>, String> {
        let mut trial = Entry { plan, ..self.entry.clone() };
        let end_ms = self.end_ns / 1_000_000 + MARGIN_MS;
        trial.plan.end_ms = Some(trial.plan.end_ms.unwrap_or(u64::MAX).min(end_ms));
        let arguments = ["--picture", "/dev/stdout", "--until-ns", &self.end_ns.to_string()];
        let (verdict, text) = trial.start(self.mutant, &arguments)?.wait_with_text()?;
        // Later steps may wait for an effect of the fault that was left out.
        let passes = verdict.is_good() || verdict.checker == UNFINISHED_SCRIPT;
        Ok(passes.then(|| serde_json::from_str(&text).unwrap_or_default()))
    }
}
