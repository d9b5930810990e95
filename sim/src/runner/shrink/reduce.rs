//! Reduction of a failing plan. An oracle decides which simpler plans still fail.

use sim_workloads::cluster::ClusterShape;
use sim_workloads::scenario::client_fault::ClientFault;
use sim_workloads::scenario::plan::{NetworkProfile, Plan, Workload};

/// A change that makes a plan simpler, or leaves it as it is.
type Edit = Box<dyn Fn(&mut Plan)>;

/// The faults or the steps of a plan.
type List<T> = fn(&mut Plan) -> &mut Vec<T>;

/// Decides which plans fail.
pub trait Oracle {
    /// The position of the first candidate that fails.
    fn first_failing(&mut self, candidates: &[Plan]) -> Result<Option<usize>, String>;
}

/// A failing plan that becomes simpler step by step.
pub struct Reduction<'a, O> {
    /// The simplest plan so far. Invariant: it fails.
    pub plan: Plan,
    pub oracle: &'a mut O,
}

impl<O: Oracle> Reduction<'_, O> {
    pub fn drop_faults(&mut self) -> Result<(), String> {
        self.drop_items(|plan| &mut plan.faults)
    }

    pub fn drop_steps(&mut self) -> Result<(), String> {
        self.drop_items(|plan| &mut plan.steps)
    }

    pub fn drop_mistakes(&mut self) -> Result<(), String> {
        self.drop_items(|plan| &mut plan.mistakes)
    }

    /// For runs in real time, which are slow: drops the faults of the members, then whole kinds of the program's
    /// faults, and only then single ones.
    pub(crate) fn drop_real_faults(&mut self) -> Result<(), String> {
        let without =
            |kind| -> Edit { Box::new(move |plan| plan.client_faults.retain(|timed| timed.fault != kind)) };
        self.apply(vec![Box::new(|plan| plan.faults.clear())])?;
        self.apply(ClientFault::ALL.into_iter().map(without).collect())?;
        self.drop_items(|plan| &mut plan.client_faults)?;
        self.drop_faults()
    }

    /// Drops all items of a list, then halves, quarters and so on, then single ones until each is necessary.
    fn drop_items<T: Clone + PartialEq + 'static>(&mut self, list: List<T>) -> Result<(), String> {
        let mut size = list(&mut self.plan).len();
        while !list(&mut self.plan).is_empty() {
            let before = list(&mut self.plan).clone();
            self.apply(before.chunks(size).map(|chunk| drop_chunk(list, chunk)).collect())?;
            if size == 1 && *list(&mut self.plan) == before {
                break;
            }
            size = size.div_ceil(2);
        }
        Ok(())
    }

    /// Switches off kinds of clients, then kinds of operations.
    pub fn drop_clients(&mut self) -> Result<(), String> {
        let mut edits: Vec<Edit> = vec![
            Box::new(|plan| plan.leases.clear()),
            Box::new(|plan| plan.without_watchers = true),
            Box::new(|plan| plan.retries = false),
            Box::new(|plan| plan.elections = false),
            Box::new(|plan| plan.users = false),
            Box::new(|plan| plan.variations.clear()),
            drop_operation(|workload| &mut workload.compact),
            drop_operation(|workload| &mut workload.txn),
            drop_operation(|workload| &mut workload.delete_range),
            drop_operation(|workload| &mut workload.range),
            drop_operation(|workload| &mut workload.put),
        ];
        for variation in self.plan.variations.clone() {
            edits.push(Box::new(move |plan| plan.variations.retain(|kept| *kept != variation)));
        }
        for fate in self.plan.leases.keys().copied() {
            edits.push(Box::new(move |plan| plan.leases.retain(|kept, _| *kept != fate)));
        }
        self.apply(edits)
    }

    /// Ends the run at the first of these times that keeps the failure.
    pub fn end_early(&mut self, ends_ms: &[u64]) -> Result<(), String> {
        let end_at = |end_ms: u64| -> Edit {
            Box::new(move |plan| {
                if plan.end_ms.is_none_or(|current| end_ms < current) {
                    plan.end_ms = Some(end_ms);
                }
            })
        };
        self.apply(ends_ms.iter().copied().map(end_at).collect())
    }

    /// Simplifies the members' settings, the network, then the durations and the times of the faults.
    pub fn simplify(&mut self) -> Result<(), String> {
        let mut edits: Vec<Edit> = vec![
            Box::new(|plan| {
                plan.cluster = ClusterShape { members: plan.cluster.members, ..ClusterShape::default() };
            }),
            Box::new(|plan| plan.network = NetworkProfile::Rack),
            Box::new(|plan| plan.routes.clear()),
            Box::new(|plan| plan.environment = Default::default()),
            Box::new(|plan| plan.short_reads_ppm = 0),
            Box::new(|plan| plan.reseeds.clear()),
        ];
        for position in 0..self.plan.faults.len() {
            edits.extend([100, 500, 1000].map(|for_ms| shorten(position, for_ms)));
            edits.extend([1000, 100].map(|step_ms| round_time(position, step_ms)));
        }
        self.apply(edits)
    }

    /// Applies the edits in order, except those that lose the failure.
    fn apply(&mut self, edits: Vec<Edit>) -> Result<(), String> {
        let mut edits = edits.as_slice();
        loop {
            let edited = |edit: &Edit| {
                let mut plan = self.plan.clone();
                edit(&mut plan);
                plan
            };
            let (positions, mut candidates): (Vec<usize>, Vec<Plan>) =
                edits.iter().map(edited).enumerate().filter(|(_, plan)| *plan != self.plan).unzip();
            if candidates.is_empty() {
                return Ok(());
            }
            let Some(found) = self.oracle.first_failing(&candidates)? else { return Ok(()) };
            self.plan = candidates.swap_remove(found);
            edits = &edits[positions[found] + 1..];
        }
    }
}

fn drop_chunk<T: Clone + PartialEq + 'static>(list: List<T>, chunk: &[T]) -> Edit {
    let chunk = chunk.to_vec();
    Box::new(move |plan| list(plan).retain(|item| !chunk.contains(item)))
}

/// Sets the weight of an operation to 0, unless it is the only operation.
fn drop_operation(weight: fn(&mut Workload) -> &mut u32) -> Edit {
    Box::new(move |plan| {
        let mut rest = plan.workload;
        *weight(&mut rest) = 0;
        if rest != Workload::default() {
            plan.workload = rest;
        }
    })
}

fn shorten(position: usize, for_ms: u64) -> Edit {
    Box::new(move |plan| {
        let fault = &mut plan.faults[position];
        fault.for_ms = fault.for_ms.min(for_ms);
    })
}

/// Rounds the time of a fault down, unless that changes the order of the faults.
fn round_time(position: usize, step_ms: u64) -> Edit {
    Box::new(move |plan| {
        let at_ms = plan.faults[position].at_ms / step_ms * step_ms;
        if position == 0 || plan.faults[position - 1].at_ms <= at_ms {
            plan.faults[position].at_ms = at_ms;
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario_files;
    use sim_workloads::faults::Fault;
    use sim_workloads::scenario::plan;

    /// A long plan with all kinds of clients.
    fn long_plan() -> Plan {
        let scenario = scenario_files::load("everything").expect("a scenario");
        let plans = (0..200).map(|seed| plan::draw(&scenario, seed));
        let plan = plans.filter(|plan| !plan.leases.is_empty() && plan.workload.range > 0);
        plan.max_by_key(|plan| plan.faults.len()).expect("a plan")
    }

    /// Plans fail if `fails` says so.
    struct Rule<F> {
        fails: F,
        trials: usize,
    }

    impl<F: Fn(&Plan) -> bool> Oracle for Rule<F> {
        fn first_failing(&mut self, candidates: &[Plan]) -> Result<Option<usize>, String> {
            let found = candidates.iter().position(&self.fails);
            self.trials += found.map_or(candidates.len(), |position| position + 1);
            Ok(found)
        }
    }

    /// The reduced plan and the number of trials.
    fn reduce(plan: Plan, fails: impl Fn(&Plan) -> bool) -> (Plan, usize) {
        let mut rule = Rule { fails, trials: 0 };
        let mut reduction = Reduction { plan, oracle: &mut rule };
        reduction.end_early(&[5000, 20_000]).expect("no error");
        reduction.drop_faults().expect("no error");
        reduction.drop_clients().expect("no error");
        reduction.simplify().expect("no error");
        (reduction.plan, rule.trials)
    }

    #[test]
    fn only_the_necessary_faults_and_clients_remain() {
        let plan = long_plan();
        let count = plan.faults.len();
        assert!(count > 10);
        let needed = [plan.faults[2].fault.clone(), plan.faults[count - 3].fault.clone()];
        let (reduced, trials) = reduce(plan, |plan| {
            let has = |fault: &Fault| plan.faults.iter().any(|timed| timed.fault == *fault);
            needed.iter().all(has) && plan.workload.range > 0
        });
        assert!(reduced.faults.len() <= 2);
        assert!(reduced.faults.iter().all(|fault| fault.for_ms <= 100 && fault.at_ms % 1000 == 0));
        assert!(reduced.leases.is_empty() && reduced.without_watchers && !reduced.retries);
        assert_eq!(reduced.workload, Workload { range: 30, ..Workload::default() });
        assert_eq!((reduced.network, reduced.end_ms), (NetworkProfile::Rack, Some(5000)));
        assert!(trials < 100, "{trials} trials");
    }

    #[test]
    fn a_failure_without_a_cause_in_the_plan_loses_all_faults_at_once() {
        let (reduced, trials) = reduce(long_plan(), |_| true);
        assert!(reduced.faults.is_empty() && reduced.workload != Workload::default());
        assert!(trials < 20, "{trials} trials");
    }

    #[test]
    fn a_plan_whose_every_part_is_necessary_stays_as_it_is() {
        let plan = long_plan();
        assert_eq!(reduce(plan.clone(), |candidate| *candidate == plan).0, plan);
    }
}
