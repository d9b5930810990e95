//! How often each check gave up or did not apply.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use sim_check::unjudged::note;
use sim_workloads::counters::Counter;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::exemptions::Exemption;

use super::verdict::Verdict;

/// Checks, each with the counter of what it judges.
const SUBJECTS: [(&str, Counter); 19] = [
    ("watch:*", Counter::WatchEvents),
    ("lease:*", Counter::LeasesGranted),
    ("lease:no-early-expiry", Counter::LeasesExpired),
    ("lock:*", Counter::LocksTaken),
    ("election:*", Counter::ElectionsWon),
    ("auth:*", Counter::AuthorizedWrites),
    ("kv:exactly-once", Counter::RetriedWrites),
    ("kv:quota", Counter::RefusalsForSpace),
    ("kv:snapshot", Counter::SnapshotFilesJudged),
    ("kv:backup", Counter::RestoredRevisions),
    ("kv:restore", Counter::RestoredStates),
    ("cluster:health", Counter::HealthChecksJudged),
    ("cluster:metrics", Counter::MetricsPagesJudged),
    ("cluster:refusal-cause", Counter::RefusalsJudged),
    ("cluster:gateway", Counter::GatewayCalls),
    ("cluster:divergence-ends", Counter::ExcludedMembers),
    ("cluster:reconfiguration", Counter::MemberChanges),
    ("cluster:version", Counter::DowngradeRequests),
    ("cluster:valid-certificate", Counter::CertificatesAccepted),
];
const NO_SUBJECT: &str = "did not apply";

/// Completes the verdict of the run of this process.
pub fn add_to(verdict: &mut Verdict, scenario: &Scenario) {
    let unused = SUBJECTS.map(|(invariant, counter)| (invariant, verdict.counters.get(counter) == 0));
    let others = [
        ("v2:*", scenario.v2_clients == 0),
        ("cluster:availability", !verdict.availability.was_judged()),
        ("cluster:response-time", scenario.is_exempt(Exemption::ResponseTimes)),
    ];
    unused
        .iter()
        .chain(&others)
        .filter(|(_, is_unused)| *is_unused)
        .for_each(|(invariant, _)| note(invariant, NO_SUBJECT));
    verdict.unjudged = sim_check::unjudged::all();
}

/// Sums over many runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Unjudged {
    runs: u64,
    notes: BTreeMap<String, u64>,
}

impl Unjudged {
    pub fn add(&mut self, verdict: &Verdict) {
        self.merge(&Unjudged {
            runs: 1,
            notes: verdict.unjudged.iter().map(|note| (note.clone(), 1)).collect(),
        });
    }

    pub fn merge(&mut self, other: &Unjudged) {
        self.runs += other.runs;
        other.notes.iter().for_each(|(note, runs)| *self.notes.entry(note.clone()).or_default() += runs);
    }
}

impl fmt::Display for Unjudged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut unused = Vec::new();
        for (note, runs) in &self.notes {
            match note.strip_suffix(NO_SUBJECT) {
                Some(invariant) => unused.push(format!("{invariant}({runs})")),
                None => writeln!(f, "  in {runs} of {} runs, {note}", self.runs)?,
            }
        }
        match unused.is_empty() {
            true => Ok(()),
            false => writeln!(f, "  {NO_SUBJECT} (in how many of {} runs): {}", self.runs, unused.join(", ")),
        }
    }
}
