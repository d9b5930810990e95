//! Unusual behaviour of clients. Each seed has some of it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sim_world::rng::RandomStream;

use super::Scenario;

/// One kind of unusual behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Variation {
    /// Values up to the limit of a request; most of them are short.
    LongValues,
    /// Keys that are long or differ in a byte.
    OddKeys,
    /// Transactions up to the limit of operations, and beyond.
    LongTxns,
    /// Requests with a deadline in their metadata, from a millisecond to a minute.
    Deadlines,
    /// Requests and watches that require a leader.
    RequiredLeader,
    /// Ranges that are read with RangeStream.
    StreamedRanges,
    /// A client that writes and reads thousands of records.
    BulkWriter,
    /// A client that calls the maintenance service.
    Operator,
    /// Members that advertise one more client URL from their second start on.
    MovedMembers,
    /// A client that does not finish its requests and does not read responses.
    GreedyClient,
    /// Clients that use the JSON gateway.
    Gateway,
    /// A client that reads health checks and metrics.
    Monitor,
    /// Connections with TLS, on which members and clients show certificates.
    Encrypted,
    /// Members that save a continuous backup.
    Backup,
    /// Members with a `--wal-dir`.
    LogFolder,
    /// Members that log to files.
    LogFiles,
    /// Clients that send each request to the next member, and follow a write at once by a request that depends on it.
    Hopping,
    /// Clients that send only requests that etcd's robustness model knows. No seed draws this.
    PlainRequests,
    /// Clients that give up early and try the same member again, so that entries pile up at a leader that is cut
    /// off. With `replaces_members`, its client abandons changes instead. No seed draws this.
    Impatient,
    /// A client that watches all keys and never reads.
    FrozenWatcher,
    /// A client that keeps a lease alive as etcd's Go client does.
    Session,
    /// Clients that act on the same key, lease, lock or user at the same moment.
    Collisions,
}

/// Each variation with its chance in percent.
const CHANCES: &[(Variation, u64)] = &[
    (Variation::LongValues, 50),
    (Variation::OddKeys, 50),
    (Variation::LongTxns, 40),
    (Variation::Deadlines, 40),
    (Variation::RequiredLeader, 40),
    (Variation::StreamedRanges, 40),
    (Variation::BulkWriter, 15),
    (Variation::Operator, 40),
    (Variation::MovedMembers, 30),
    (Variation::GreedyClient, 20),
    (Variation::Encrypted, 15),
    (Variation::Backup, 30),
    (Variation::Gateway, 20),
    (Variation::Monitor, 40),
    (Variation::LogFolder, 25),
    (Variation::LogFiles, 25),
];

/// Draws the variations of a seed.
pub fn draw(scenario: &Scenario, mut random: RandomStream) -> BTreeSet<Variation> {
    let drawn = CHANCES.iter().filter(|(_, percent)| random.below(100) < *percent);
    let mut drawn: BTreeSet<Variation> = drawn.map(|(variation, _)| *variation).collect();
    // Only with TLS can certificates name users.
    let has_users = scenario.auth_users > 0 && !scenario.auth_stays_disabled;
    drawn.extend((has_users && random.below(4) == 0).then_some(Variation::Encrypted));
    drawn.extend((random.below(4) == 0).then_some(Variation::Hopping));
    drawn.extend((random.below(6) == 0).then_some(Variation::FrozenWatcher));
    drawn.extend((scenario.lease_holders > 0 && random.coin()).then_some(Variation::Session));
    drawn.extend((random.below(3) == 0).then_some(Variation::Collisions));
    drawn.retain(|variation| variation.suits(scenario));
    drawn
}

impl Variation {
    /// Whether a seed of `scenario` may draw it.
    pub fn suits(self, scenario: &Scenario) -> bool {
        // It would give the members the previous version again after a disaster.
        let undoes_upgrade = self == Variation::MovedMembers && !scenario.runbooks.is_empty();
        scenario.varied && !scenario.excluded_variations.contains(&self) && !undoes_upgrade
    }
}
