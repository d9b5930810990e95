//! Counts of events in a run, by name. They show whether a run or a sweep did enough to prove something.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use serde::{Deserialize, Serialize};

/// A counted event. The name in JSON is the variant's in snake case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Counter {
    /// Requests of clients that ended, with or without a response.
    Operations,
    /// Operations whose client does not know the outcome.
    UnknownOutcomes,
    /// Numbered writes that were answered at a retry.
    RetriedWrites,
    /// Stops that were held to the limits of a cluster without faults.
    GracefulStops,
    /// Calls of Lock and Campaign that these stops ended.
    StoppedWaiters,
    /// Members that were excluded for their wrong data.
    ExcludedMembers,
    /// Alarms CORRUPT that were raised because no majority had the same data.
    CorruptAlarms,
    /// Tasks of an operator at the directories of a member.
    ChoresDone,
    WatchEvents,
    LeasesGranted,
    /// Renewals by keep-alives.
    LeasesRenewed,
    LeasesRevoked,
    LeasesExpired,
    LocksTaken,
    ElectionsWon,
    /// Leaders and values that observers of elections received.
    LeadersObserved,
    /// Applied changes of users, roles and permissions.
    AuthChanges,
    /// Requests that were refused because of their user.
    RequestsRefused,
    /// Watches that were refused because of their user.
    WatchesRefused,
    /// Applied writes of authenticated users.
    AuthorizedWrites,
    /// Signed tokens that clients changed or signed themselves.
    TokensAltered,
    /// Completed replacements of the key that signs tokens.
    KeyRotations,
    /// Requests whose user was that of a certificate.
    CertificateLogins,
    /// Handshakes that a member rightly completed.
    CertificatesAccepted,
    /// Clients that a member rightly refused in a handshake.
    CertificatesRefused,
    /// Servers that a member dialled and rightly refused.
    ServersRefused,
    /// Certificate chains whose verdict was compared with that of Go.
    ChainsTried,
    CaRotations,
    MemberChanges,
    MemberChangesRefused,
    DowngradeRequests,
    /// Writes of clients that fill the quota which were refused because it was used up.
    RefusalsForSpace,
    /// Errors that do not follow from the data, and whose cause was checked.
    RefusalsJudged,
    /// Responses of the JSON gateway.
    GatewayCalls,
    /// Health checks and statuses that were compared with the truth.
    HealthChecksJudged,
    /// Those that rightly reported a problem.
    ProblemsReported,
    /// Pages of metrics that were compared with the truth.
    MetricsPagesJudged,
    /// Answers that a drill compared with the expected ones.
    DrillAnswers,
    /// Drills whose exercises all fit into the run.
    DrillsCompleted,
    /// Earlier revisions that were restored from the continuous backup.
    RestoredRevisions,
    /// Times that were restored from it.
    RestoredTimes,
    /// Moments at which its lag was judged.
    BackupLagsJudged,
    SnapshotFilesJudged,
    /// Data directories that a command wrote and that were compared with the model.
    RestoredStates,
    /// Clusters that went on after a disaster.
    DisastersSurvived,
    /// Logs with uncommitted entries that `etched util recover` read.
    UncommittedLogsRecovered,
    LogsRepaired,
    /// Wrong commands and starts.
    MistakesRefused,
    /// Mistakes of the careless operator.
    MistakesMade,
    /// Clients that the settings exclude, and that got nothing.
    StrangersTurnedAway,
    /// Times that a quorum of healthy members had to serve.
    QuorumsJudged,
}

/// Counts by counter. Absent counters are 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Counters(BTreeMap<Counter, u64>);

impl Counters {
    /// Adds `count` to a counter.
    pub fn add(&mut self, counter: Counter, count: u64) {
        if count > 0 {
            *self.0.entry(counter).or_default() += count;
        }
    }

    /// Adds all counts of `other`.
    pub fn add_all(&mut self, other: &Counters) {
        for (counter, count) in &other.0 {
            self.add(*counter, *count);
        }
    }

    /// The count of one counter.
    pub fn get(&self, counter: Counter) -> u64 {
        self.0.get(&counter).copied().unwrap_or(0)
    }
}

impl FromIterator<(Counter, u64)> for Counters {
    fn from_iter<I: IntoIterator<Item = (Counter, u64)>>(counts: I) -> Self {
        let mut counters = Counters::default();
        counts.into_iter().for_each(|(counter, count)| counters.add(counter, count));
        counters
    }
}

/// The name in words: `leases granted`.
impl fmt::Display for Counter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, letter) in format!("{self:?}").char_indices() {
            if letter.is_uppercase() && at > 0 {
                f.write_char(' ')?;
            }
            f.write_char(letter.to_ascii_lowercase())?;
        }
        Ok(())
    }
}

/// `12 operations, 3 watch events`.
impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (counter, count)) in self.0.iter().enumerate() {
            let separator = if number == 0 { "" } else { ", " };
            write!(f, "{separator}{count} {counter}")?;
        }
        Ok(())
    }
}
