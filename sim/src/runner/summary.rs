//! The summary of a sweep: failures, faults and counters.

use std::collections::BTreeMap;
use std::fmt::Write;

use etched_testkit::histogram::Histogram;
use serde::{Deserialize, Serialize};
use sim_workloads::counters::{Counter, Counters};
use sim_workloads::faults::FaultKind;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::runbook::Runbook;

use super::availability::AvailabilityReport;
use super::coverage::Coverage;
use super::unjudged::Unjudged;
use super::verdict::Verdict;

/// Sweeps with fewer seeds may miss any event by chance.
const MIN_SEEDS: u64 = 20;

/// Sums over the seeds of one sweep.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub seeds: u64,
    /// Failed seeds by check.
    failed: BTreeMap<String, Vec<u64>>,
    /// Seeds that failed as the scenario expects, by check.
    expected: BTreeMap<String, Vec<u64>>,
    faults: BTreeMap<FaultKind, FaultCount>,
    pub simulated_ms: u64,
    counters: Counters,
    #[serde(default)]
    availability: AvailabilityReport,
    #[serde(default)]
    unjudged: Unjudged,
    pub coverage: Coverage,
    pub histogram: Histogram,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct FaultCount {
    seeds: u64,
    times: u64,
}

impl Summary {
    /// Adds one seed.
    pub fn add(&mut self, scenario: &Scenario, verdict: &Verdict) {
        self.seeds += 1;
        if !verdict.is_good() {
            let failed = if is_expected(scenario, verdict) { &mut self.expected } else { &mut self.failed };
            failed.entry(verdict.checker.clone()).or_default().push(verdict.seed);
        }
        for (kind, times) in &verdict.struck {
            let count = self.faults.entry(*kind).or_default();
            count.seeds += 1;
            count.times += times;
        }
        self.simulated_ms += verdict.simulated_ms;
        self.counters.add_all(&verdict.counters);
        self.availability.add(&verdict.availability);
        self.unjudged.add(verdict);
        self.coverage.add(verdict);
        self.histogram.add_all(&verdict.histogram);
    }

    /// Adds the seeds of another sweep.
    pub fn merge(&mut self, other: &Summary) {
        self.seeds += other.seeds;
        for (to, from) in [(&mut self.failed, &other.failed), (&mut self.expected, &other.expected)] {
            from.iter().for_each(|(checker, seeds)| to.entry(checker.clone()).or_default().extend(seeds));
        }
        for (kind, count) in &other.faults {
            let sum = self.faults.entry(*kind).or_default();
            sum.seeds += count.seeds;
            sum.times += count.times;
        }
        self.simulated_ms += other.simulated_ms;
        self.counters.add_all(&other.counters);
        self.availability.add(&other.availability);
        self.unjudged.merge(&other.unjudged);
        self.coverage.merge(&other.coverage);
        self.histogram.add_all(&other.histogram);
    }

    /// The number of failed seeds.
    pub fn failures(&self) -> usize {
        self.failed.values().map(Vec::len).sum()
    }

    /// The number of seeds that failed as expected.
    pub fn expected_failures(&self) -> usize {
        self.expected.values().map(Vec::len).sum()
    }

    /// Whether the sweep has enough seeds to miss nothing by chance.
    pub fn is_large(&self) -> bool {
        self.seeds >= MIN_SEEDS
    }

    /// The first counter that is too low for the sweep to prove much, or too many unknown outcomes.
    pub fn too_rare(&self, scenario: &Scenario) -> Option<String> {
        let [operations, unknown] =
            [Counter::Operations, Counter::UnknownOutcomes].map(|counter| self.counters.get(counter));
        if self.seeds >= MIN_SEEDS && unknown * 100 > operations * scenario.max_unknown_percent {
            return Some(format!("more than {} % of all outcomes are unknown", scenario.max_unknown_percent));
        }
        let too_rare = |(counter, per_seed): &(Counter, f64)| {
            self.counters.get(*counter) < (self.seeds as f64 * per_seed) as u64
        };
        let (counter, per_seed) = required(scenario).into_iter().find(too_rare)?;
        self.is_large().then(|| format!("fewer than {per_seed} {counter} a seed"))
    }

    /// The summary as text.
    pub fn text(&self, name: &str) -> String {
        let mut text = String::new();
        // Writing into a string cannot fail.
        for (kind, count) in &self.faults {
            let _ = writeln!(text, "  {kind:14} in {:5} seeds, {:6} times", count.seeds, count.times);
        }
        for (outcome, by_checker) in [("failed", &self.failed), ("expected:", &self.expected)] {
            for (checker, seeds) in by_checker {
                let _ = writeln!(text, "  {outcome} {checker:34} {} seeds: {seeds:?}", seeds.len());
            }
        }
        let (seeds, failures, seconds) = (self.seeds, self.failures(), self.simulated_ms / 1000);
        let _ = writeln!(text, "  {}", self.counters);
        let _ = writeln!(text, "{}", self.availability);
        text += &self.unjudged.to_string();
        let _ = writeln!(
            text,
            "  {} coverage probes hit ({} coverage)",
            self.coverage.len(),
            crate::build_info::program()
        );
        let _ = write!(text, "{name}: {seeds} seeds, {failures} failed, {seconds} simulated seconds");
        text
    }
}

/// Whether a failure is the one that its scenario expects.
pub fn is_expected(scenario: &Scenario, verdict: &Verdict) -> bool {
    let expected = scenario.expected_failure.as_ref();
    expected.is_some_and(|expected| expected.invariants.contains(&verdict.checker))
}

/// The counters that the clients of a scenario must raise, with their least mean a seed.
fn required(scenario: &Scenario) -> Vec<(Counter, f64)> {
    let follows = |runbook| u32::from(scenario.runbooks.contains(&runbook));
    let has = |kind| u32::from(scenario.faults.contains_key(&kind));
    let groups: [(u32, f64, &[Counter]); _] = [
        (scenario.stops_members.into(), 2.0, &[Counter::GracefulStops, Counter::StoppedWaiters]),
        (has(FaultKind::Housekeeping), 2.0, &[Counter::ChoresDone, Counter::MistakesRefused]),
        (has(FaultKind::Diverge), 0.2, &[Counter::ExcludedMembers]),
        (has(FaultKind::SplitData), 0.2, &[Counter::CorruptAlarms]),
        (scenario.clients, 20.0, &[Counter::Operations]),
        (scenario.watchers, 5.0, &[Counter::WatchEvents]),
        (
            scenario.lease_holders,
            0.25,
            &[Counter::LeasesGranted, Counter::LeasesRenewed, Counter::LeasesRevoked, Counter::LeasesExpired],
        ),
        (scenario.backup_clients, 1.0, &[Counter::SnapshotFilesJudged]),
        (scenario.runbooks.len() as u32, 1.0, &[Counter::RestoredStates, Counter::MistakesRefused]),
        (
            follows(Runbook::RestoreBackup),
            0.5,
            &[Counter::DisastersSurvived, Counter::RestoredTimes, Counter::BackupLagsJudged],
        ),
        (follows(Runbook::Recover), 0.5, &[Counter::DisastersSurvived, Counter::LogsRepaired]),
        (scenario.mistakes.len() as u32, 1.0, &[Counter::MistakesMade, Counter::QuorumsJudged]),
        (scenario.space_fillers, 2.0, &[Counter::RefusalsForSpace]),
        (scenario.election_observers, 0.1, &[Counter::ElectionsWon, Counter::LeadersObserved]),
        (scenario.retrying_writers, 0.1, &[Counter::RetriedWrites]),
        (
            if scenario.auth_stays_disabled { 0 } else { scenario.auth_users },
            1.0,
            &[
                Counter::AuthChanges,
                Counter::RequestsRefused,
                Counter::WatchesRefused,
                Counter::AuthorizedWrites,
            ],
        ),
    ];
    let operators: [(u32, f64, &[Counter]); 3] = [
        (scenario.reconfigures.into(), 3.0, &[Counter::MemberChanges, Counter::MemberChangesRefused]),
        (scenario.downgrades.into(), 5.0, &[Counter::DowngradeRequests]),
        (
            scenario.encrypted.into(),
            20.0,
            &[Counter::CertificatesAccepted, Counter::CertificatesRefused, Counter::ChainsTried],
        ),
    ];
    let probes: [(u32, f64, &[Counter]); 3] = [
        (scenario.gateway.into(), 20.0, &[Counter::GatewayCalls]),
        (scenario.monitors, 1.0, &[Counter::HealthChecksJudged, Counter::MetricsPagesJudged]),
        (scenario.drill.is_some().into(), 1.0, &[Counter::DrillsCompleted]),
    ];
    let present = groups.into_iter().chain(operators).chain(probes).filter(|(clients, ..)| *clients > 0);
    present.flat_map(|(_, per_seed, counters)| counters.iter().map(move |it| (*it, per_seed))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario_files;

    #[test]
    fn counts_faults_by_seed_and_failures_by_checker() {
        let scenario = scenario_files::load("partitions").expect("committed");
        let mut summary = Summary::default();
        summary.add(
            &scenario,
            &Verdict { code: 11, checker: "kv:correct-response".into(), seed: 1, ..Verdict::default() },
        );
        summary.add(&scenario, &Verdict { struck: [(FaultKind::Partition, 2)].into(), ..Verdict::default() });
        let text = summary.text("partitions");
        assert!(text.contains("failed kv:correct-response") && text.contains("2 seeds, 1 failed"), "{text}");
        assert!(text.contains("  partition ") && !text.contains("isolate"), "{text}");
    }

    #[test]
    fn a_sweep_with_too_few_events_is_reported() {
        let scenario = scenario_files::load("leases").expect("committed");
        let sweep = |counters: &Counters, seeds: u64| {
            let mut summary = Summary::default();
            let verdict = Verdict { counters: counters.clone(), ..Verdict::default() };
            (0..seeds).for_each(|_| summary.add(&scenario, &verdict));
            summary.too_rare(&scenario)
        };
        let counters = |without: Counter| {
            let required = required(&scenario).into_iter().filter(|(counter, _)| *counter != without);
            Counters::from_iter(required.map(|(counter, _)| (counter, 100)))
        };
        assert_eq!(sweep(&counters(Counter::RetriedWrites), 20), None);
        let without_expired = counters(Counter::LeasesExpired);
        assert_eq!(sweep(&without_expired, 20).as_deref(), Some("fewer than 0.25 leases expired a seed"));
        assert_eq!(sweep(&without_expired, 19), None);
    }
}
