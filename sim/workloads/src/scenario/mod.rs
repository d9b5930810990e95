//! The input of a run: a scenario from its file, and the plan that a seed draws from it.

pub mod client_fault;
pub mod drill;
pub mod environment;
pub mod exemptions;
pub mod mistake;
pub mod plan;
pub mod routes;
pub mod runbook;
pub mod script;
pub(crate) mod shape;
pub mod timing;
pub mod variation;

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use etched::mutants::Mutant;
use serde::{Deserialize, Serialize};
use toml::Spanned;

use crate::faults::FaultKind;
use crate::names;
use script::{PlannedStep, Step};

/// One scenario. Times are milliseconds of true (virtual) time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// One line for `cargo sim list`.
    #[serde(default)]
    pub about: String,
    /// Members of the cluster. Without this number each seed has one of `sizes`.
    #[serde(default)]
    pub members: Option<u32>,
    #[serde(default = "default_sizes")]
    pub sizes: Vec<u32>,
    /// Clients that read and write.
    #[serde(default = "default_clients")]
    pub clients: u32,
    /// Clients that watch.
    #[serde(default)]
    pub watchers: u32,
    /// Whether some watchers request progress and cancel a watch in one frame while events arrive.
    #[serde(default)]
    pub hasty_watchers: bool,
    /// Clients that hold leases.
    #[serde(default)]
    pub lease_holders: u32,
    /// Whether lease holders also request locks without a lease, after the faults.
    #[serde(default)]
    pub locks_without_lease: bool,
    /// Clients that number their writes and retry each until its outcome is known.
    #[serde(default)]
    pub retrying_writers: u32,
    /// Clients that write until there is no space, and then make some.
    #[serde(default)]
    pub space_fillers: u32,
    /// Storage quota of all members, if it is not the default.
    #[serde(default)]
    pub quota_bytes: Option<i64>,
    /// Whether some clients use the JSON gateway in all seeds.
    #[serde(default)]
    pub gateway: bool,
    /// Clients that read health checks and metrics in all seeds.
    #[serde(default)]
    pub monitors: u32,
    /// A drill, whose client replaces all others.
    #[serde(default)]
    pub drill: Option<drill::Drill>,
    /// Clients that observe elections. Without them no lease holder campaigns.
    #[serde(default)]
    pub election_observers: u32,
    /// Clients that save snapshots.
    #[serde(default)]
    pub backup_clients: u32,
    /// Whether the members save a continuous backup in all seeds.
    #[serde(default)]
    pub continuous_backup: bool,
    /// Time between two uploads to the backup, from 50 to 5000, if the seed does not draw it.
    #[serde(default)]
    pub backup_interval_ms: Option<u32>,
    /// With any of these, the cluster is lost at the end of the phase with faults. Each seed has an operator follow one of
    /// them, and goes on with the new cluster.
    #[serde(default)]
    pub runbooks: Vec<runbook::Runbook>,
    /// Weights of the mistakes of a careless operator, who replaces the usual cluster, clients and faults.
    #[serde(default)]
    pub mistakes: BTreeMap<mistake::MistakeKind, u32>,
    /// Clients that authenticate. If there are any, one more client administers users and roles.
    #[serde(default)]
    pub auth_users: u32,
    /// Whether authentication stays disabled, because other clients have no users.
    #[serde(default)]
    pub auth_stays_disabled: bool,
    /// Operations a second of each client.
    #[serde(default = "default_rate")]
    pub rate: u32,
    /// Weights of their operations, if they are not the usual ones.
    #[serde(default)]
    pub workload: Option<plan::Workload>,
    /// Weights of what lease holders do with a lease, if they are not the usual ones.
    #[serde(default)]
    pub lease_fates: Option<BTreeMap<plan::LeaseFate, u32>>,
    /// Length of the phase with faults.
    #[serde(default = "default_duration_ms")]
    pub duration_ms: u64,
    /// Time after that phase in which the cluster must recover. With `replaces_lost_members`, it grows with the
    /// election timeout.
    #[serde(default = "default_liveness_ms")]
    pub liveness_ms: u64,
    /// Whether each seed leaves some kinds of faults and operations out.
    #[serde(default)]
    pub swarm: bool,
    /// Whether each seed varies the members' settings and the clients' behaviour.
    #[serde(default = "yes")]
    pub varied: bool,
    /// Whether varied seeds also have distant members, and disks, links or CPUs that stay slow.
    #[serde(default = "yes")]
    pub lasting_conditions: bool,
    /// Variations that all seeds have.
    #[serde(default)]
    pub variations: Vec<variation::Variation>,
    /// Variations that no seed draws.
    #[serde(default)]
    pub excluded_variations: Vec<variation::Variation>,
    /// Whether the buggify sites of the product may fire.
    #[serde(default = "yes")]
    pub buggify: bool,
    /// Buggify sites that are active in all seeds.
    #[serde(default)]
    pub buggify_sites: Vec<String>,
    /// Greatest value at which a machine's monotonic clock starts.
    #[serde(default = "default_uptime_ms")]
    pub max_uptime_ms: u32,
    /// The script as it stands in the file.
    #[serde(default, rename = "step")]
    pub steps: Vec<Spanned<Step>>,
    /// How often the script runs.
    #[serde(default)]
    pub rounds: Option<NonZeroU16>,
    /// The script with its repetitions written out.
    #[serde(skip)]
    pub script: Vec<PlannedStep>,
    /// The bug that a scenario of the corpus brings out.
    #[serde(default)]
    pub regression: Option<Regression>,
    /// Applied entries between checkpoints.
    #[serde(default = "default_snapshot_count")]
    pub snapshot_count: u64,
    /// Entries kept behind a checkpoint.
    #[serde(default = "default_catchup_entries")]
    pub catchup_entries: u64,
    /// Time of a sync of every disk until the end of the run, if it is not the usual one.
    #[serde(default)]
    pub sync_ms: Option<u64>,
    /// Time from which `sync_ms` holds.
    #[serde(default)]
    pub sync_from_ms: u64,
    /// Bandwidth of all links between members in all phases.
    #[serde(default)]
    pub link_bytes_per_second: Option<u64>,
    /// What distance adds to a round trip between any two members, in all phases.
    #[serde(default)]
    pub round_trip_ms: Option<u32>,
    /// A known weakness that the scenario shows.
    #[serde(default)]
    pub expected_failure: Option<ExpectedFailure>,
    /// Greatest delay of a member's first start.
    #[serde(default)]
    pub stagger_ms: u64,
    /// Whether, in half of the seeds, one member is first started with another initial cluster.
    #[serde(default)]
    pub misconfigured_member: bool,
    /// Whether members find each other by discovery instead of `--initial-cluster`.
    #[serde(default)]
    pub discovery: bool,
    /// Whether members die between the write of their identity file and their first vote.
    #[serde(default)]
    pub bootstrap_deaths: bool,
    /// Whether members that lost their data are replaced at their own request.
    #[serde(default)]
    pub replaces_lost_members: bool,
    /// Whether a client replaces members by new ones with empty disks.
    #[serde(default)]
    pub replaces_members: bool,
    /// Whether an operator changes the membership in all ways, with mistakes.
    #[serde(default)]
    pub reconfigures: bool,
    /// Whether a client takes members back to the previous version, and forward again.
    #[serde(default)]
    pub downgrades: bool,
    /// Whether all connections have TLS. Then an operator rotates CAs, certificates and revocation lists, and tries
    /// the members with right and wrong certificates.
    #[serde(default)]
    pub encrypted: bool,
    /// Whether an operator stops and restarts members, and holds each stop to the limits of a cluster without faults.
    #[serde(default)]
    pub stops_members: bool,
    /// What the checks do not demand, each with its reason.
    #[serde(default)]
    pub exemptions: BTreeMap<exemptions::Exemption, String>,
    /// Greatest share of operations whose client may not know the outcome, over a sweep.
    #[serde(default = "default_unknown_percent")]
    pub max_unknown_percent: u64,
    /// Flags of all members, by their names without dashes.
    #[serde(default)]
    pub flags: BTreeMap<String, String>,
    /// Mean time between two faults of a kind. Absent kinds never happen.
    #[serde(default)]
    pub faults: BTreeMap<FaultKind, u64>,
    /// The same for faults between a program and the members, which only `chaos -- COMMAND` injects. Without the table,
    /// a scenario with other faults has all kinds.
    #[serde(default)]
    pub client_faults: Option<BTreeMap<client_fault::ClientFault, u64>>,
    /// The scenario's share of the CPU time of `fuzz`.
    #[serde(default = "default_fuzz_weight")]
    pub fuzz_weight: u32,
    /// Clients that write and read keys of the v2 API. Two more watch them. Needs the flag `enable-v2`.
    #[serde(default)]
    pub v2_clients: u32,
}

impl Default for Scenario {
    fn default() -> Self {
        parse("").expect("every key is optional")
    }
}

/// A weakness of Etched that is known and not repaired yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpectedFailure {
    /// The invariants that runs may violate.
    pub invariants: Vec<String>,
    pub reason: String,
}

/// A bug that was fixed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Regression {
    /// Id of the mutant that has the bug.
    mutant: String,
    /// A run with the mutant must violate one of these invariants.
    pub violates: Vec<String>,
}

impl Regression {
    pub fn mutant(&self) -> Result<Mutant, String> {
        Mutant::find(&self.mutant)
            .ok_or_else(|| names::unknown("mutant", &self.mutant, Mutant::all().map(|known| known.id())))
    }
}

fn default_clients() -> u32 {
    2
}

fn default_fuzz_weight() -> u32 {
    1
}

fn default_rate() -> u32 {
    10
}

fn default_duration_ms() -> u64 {
    20_000
}

fn default_liveness_ms() -> u64 {
    30_000
}

fn default_uptime_ms() -> u32 {
    3_600_000
}

fn yes() -> bool {
    true
}

fn default_unknown_percent() -> u64 {
    100
}

fn default_snapshot_count() -> u64 {
    100
}

fn default_sizes() -> Vec<u32> {
    vec![1, 3, 3, 3, 5]
}

fn default_catchup_entries() -> u64 {
    20
}

/// Reads a scenario's text. An unknown key is an error that names its line.
pub fn parse(text: &str) -> Result<Scenario, String> {
    let mut scenario: Scenario = toml::from_str(text).map_err(|error| error.to_string())?;
    if scenario.members.iter().chain(&scenario.sizes).any(|members| !(1..=9).contains(members)) {
        return Err("members must be 1 to 9, also in sizes".to_string());
    }
    if scenario.drill.is_some() || !scenario.steps.is_empty() {
        // Unless the file says otherwise, nothing unusual happens besides the drill or the script.
        let keys: toml::Table = toml::from_str(text).map_err(|error| error.to_string())?;
        scenario.varied &= keys.contains_key("varied");
        scenario.buggify &= keys.contains_key("buggify");
        // Random clients would delete the keys that the steps expect.
        let expects_response = |step: &Step| step.has_request() && step.has_expectation();
        if !keys.contains_key("clients") && scenario.steps.iter().map(Spanned::get_ref).any(expects_response)
        {
            scenario.clients = 0;
        }
    }

    scenario.drill.map_or(Ok(()), |drill| drill.check(&scenario))?;
    let has_own_requests =
        scenario.drill.is_some() || scenario.steps.iter().any(|step| step.get_ref().has_request());
    if (scenario.clients.max(scenario.auth_users) == 0 && !has_own_requests) || scenario.rate == 0 {
        return Err("rate must be at least 1, and so must clients or auth_users unless steps send requests"
            .to_string());
    }
    scenario.check_exemptions()?;
    check_limits(&scenario)?;
    if let Some(kind) = scenario.faults.keys().find(|kind| kind.needs_script()) {
        return Err(format!("`{kind}` cannot be in [faults]; use it in a [[step]]"));
    }
    check_runbooks(&scenario)?;
    check_mistakes(&scenario)?;
    if !scenario.steps.is_empty() {
        let members = *scenario.members.get_or_insert(3);
        scenario.script =
            script::expand(text, &scenario.steps, scenario.rounds, members, scenario.duration_ms)?;
    }
    if scenario.stops_members && !(scenario.faults.is_empty() && scenario.steps.is_empty()) {
        return Err("stops_members needs a cluster without faults or steps; with them, use the fault `stop`"
            .to_string());
    }
    Ok(scenario)
}

/// Refuses runbooks that would have nothing to restore, or that meet other members than the first.
fn check_runbooks(scenario: &Scenario) -> Result<(), String> {
    use runbook::Runbook::{RestoreBackup, RestoreSnapshot, StartEmpty};
    let changes_members = scenario.replaces_members
        || scenario.replaces_lost_members
        || scenario.reconfigures
        || scenario.misconfigured_member;
    let problem = scenario.runbooks.iter().find_map(|runbook| match runbook {
        RestoreSnapshot if scenario.backup_clients == 0 => {
            Some("restore_snapshot needs backup_clients = 1 or more")
        }
        RestoreBackup | StartEmpty if !scenario.continuous_backup => {
            Some("restore_backup and start_empty need continuous_backup = true")
        }
        _ => changes_members.then_some("remove the keys that replace or misconfigure members"),
    });
    problem.map_or(Ok(()), |problem| Err(format!("runbooks: {problem}")))
}

/// Refuses what the careless operator would ignore.
fn check_mistakes(scenario: &Scenario) -> Result<(), String> {
    let Scenario { about, members, sizes, fuzz_weight, mistakes, .. } = scenario.clone();
    if mistakes.is_empty() {
        return Ok(());
    }
    let fixed = Scenario { clients: 1, varied: false, buggify: false, ..Scenario::default() };
    if *scenario != (Scenario { about, members, sizes, fuzz_weight, mistakes, ..fixed }) {
        return Err(
            "[mistakes] needs clients = 1, varied = false and buggify = false, and allows no other keys \
                    than about, members, sizes and fuzz_weight"
                .to_owned(),
        );
    }
    match scenario.mistakes.values().any(|weight| *weight > 0) {
        true => Ok(()),
        false => Err("[mistakes] needs a weight of at least 1".to_owned()),
    }
}

/// Refuses numbers with which no run could work.
fn check_limits(scenario: &Scenario) -> Result<(), String> {
    const DAY_MS: u64 = 86_400_000;
    let sum = |weights: Vec<u32>| weights.into_iter().map(u64::from).sum::<u64>();
    let workload = scenario.workload.map(|of| vec![of.put, of.range, of.delete_range, of.txn, of.compact]);
    let fates = scenario.lease_fates.as_ref().map(|fates| fates.values().copied().collect());
    let limits = [
        (
            "duration_ms",
            Some(scenario.duration_ms),
            0..=if scenario.drill.is_some() { 366 * DAY_MS } else { DAY_MS },
        ),
        ("liveness_ms", Some(scenario.liveness_ms), 0..=DAY_MS),
        ("stagger_ms", Some(scenario.stagger_ms), 0..=DAY_MS),
        ("backup_interval_ms", scenario.backup_interval_ms.map(u64::from), 50..=5000),
        ("sync_ms", scenario.sync_ms, 0..=DAY_MS),
        ("sync_from_ms", Some(scenario.sync_from_ms), 0..=DAY_MS),
        ("link_bytes_per_second", scenario.link_bytes_per_second, 1..=1_000_000_000_000),
        ("round_trip_ms", scenario.round_trip_ms.map(u64::from), 1..=10_000),
        ("each time in [faults]", scenario.faults.values().copied().max(), 0..=1000 * DAY_MS),
        (
            "each time in [client_faults]",
            scenario.client_faults.iter().flatten().map(|(_, ms)| *ms).max(),
            0..=1000 * DAY_MS,
        ),
        ("v2_clients", Some(scenario.v2_clients.into()), 0..=100),
        ("fuzz_weight", Some(scenario.fuzz_weight.into()), 0..=1000),
        ("the sum of workload", workload.map(sum), 1..=1_000_000),
        ("the sum of lease_fates", fates.map(sum), 1..=1_000_000),
    ];
    match limits.iter().find(|(_, value, range)| value.is_some_and(|value| !range.contains(&value))) {
        Some((what, _, range)) => Err(format!("{what} must be {} to {}", range.start(), range.end())),
        None => Ok(()),
    }
}
