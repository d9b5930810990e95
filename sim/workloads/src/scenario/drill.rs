//! Drills: one client has the cluster to itself, so it knows the one right answer to each request.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use sim_world::NodeId;
use sim_world::rng::RandomStream;

use super::Scenario;
use crate::cluster::{Bounds, ClusterShape};

/// Quotas that one put can fill.
const QUOTAS: RangeInclusive<i64> = 50_000..=1_000_000;

/// The subject of a drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Drill {
    /// Transcripts of the rules of the API.
    Api,
    /// Malformed and oversized requests, plain HTTP, and the metrics that count requests.
    Protocol,
    /// Connections, streams, pings, timeouts and memory budgets.
    Limits,
    /// Alarms of operators, of the quota and of machines.
    Alarms,
    /// What members report while they are cut off, stop and start.
    Outages,
    /// Backups that lose objects, and full disks.
    Repairs,
    /// Membership rules, the peer protocol, compaction schedules and bad disks.
    Replicas,
    /// Further processes: their flags, discovery, starts, logs and ends.
    Startup,
    /// Tables: repairs, lost values, garbage and interrupted transfers.
    Storage,
    /// More data than memory.
    Memory,
    /// Where leadership goes, and what clients get, while members are slow.
    Conditions,
    /// Memory, disk space and metrics over many mostly idle days.
    Age,
    /// The cost of operations at ten times the data or the clients.
    Growth,
    /// Further processes that follow `--members-file`.
    Scaling,
    /// Further processes with quotas, limits, history and undo.
    Tenants,
}

impl Drill {
    fn members(self) -> u32 {
        match self {
            Drill::Api
            | Drill::Protocol
            | Drill::Limits
            | Drill::Startup
            | Drill::Growth
            | Drill::Scaling
            | Drill::Tenants => 1,
            _ => 3,
        }
    }

    /// Whether the drill can run on this cluster. Shrinking tries smaller ones, and the default settings.
    pub fn fits(self, shape: &ClusterShape) -> bool {
        let has_settings = match self {
            Drill::Limits => shape.bounds.is_some(),
            Drill::Alarms => QUOTAS.contains(&shape.quota_bytes),
            Drill::Memory | Drill::Age => shape.memory_bytes.is_some(),
            Drill::Api | Drill::Storage | Drill::Conditions | Drill::Growth | Drill::Scaling => true,
            Drill::Protocol | Drill::Outages | Drill::Repairs | Drill::Replicas | Drill::Startup => true,
            Drill::Tenants => true,
        };
        has_settings && shape.members == self.members()
    }

    /// Refuses a scenario that would disturb the drill.
    pub fn check(self, scenario: &Scenario) -> Result<(), String> {
        let members = self.members();
        let has_quota = scenario.quota_bytes.is_some_and(|quota| QUOTAS.contains(&quota));
        let needs = [
            (scenario.members == Some(members), format!("members = {members}")),
            (!scenario.varied && !scenario.buggify, "varied = false and buggify = false".to_owned()),
            (scenario.clients.max(scenario.watchers) == 0, "clients = 0 and watchers = 0".to_owned()),
            (
                scenario.faults.is_empty() && scenario.steps.is_empty() && !scenario.encrypted,
                "a scenario without faults, steps and TLS".to_owned(),
            ),
            (self != Drill::Alarms || has_quota, "quota_bytes from 50000 to 1000000".to_owned()),
        ];
        needs
            .into_iter()
            .find(|(is_met, _)| !is_met)
            .map_or(Ok(()), |(_, need)| Err(format!("this drill needs {need}")))
    }

    /// Draws the settings that the drill probes. A quarter of the optional flags keep their defaults.
    pub fn vary(self, shape: &mut ClusterShape, random: &mut RandomStream) {
        let mut optional = Vec::new();
        match self {
            Drill::Protocol => {
                shape.max_request_bytes = random.between(8_000, 100_000) as usize;
                optional = vec![
                    // The nested transaction of `counts` needs five.
                    ("max-txn-ops", random.log_uniform(5, 200).to_string()),
                    ("enable-grpc-gateway", (random.below(4) != 0).to_string()),
                    ("enable-pprof", (random.below(4) != 0).to_string()),
                    ("metrics", "extensive".to_owned()),
                    ("enable-distributed-tracing", "true".to_owned()),
                    ("distributed-tracing-address", "collector.test:4317".to_owned()),
                    ("distributed-tracing-service-name", "store".to_owned()),
                    ("distributed-tracing-instance-id", "first".to_owned()),
                    ("distributed-tracing-sampling-rate", (250_000 * random.between(1, 4)).to_string()),
                    ("cors", "https://a.example,http://b.example:8080".to_owned()),
                    ("host-whitelist", format!("a.example,::1,{}", NodeId(1).ip())),
                ];
            }
            Drill::Limits => {
                // It fills the read budget with responses of equal charge. One that reads from disk takes more if it can.
                shape.flags.insert("value-cache-bytes".to_owned(), "-1".to_owned());
                shape.flags.insert("enable-v2".to_owned(), "true".to_owned());
                shape.bounds = Some(Bounds {
                    open_files: random.between(6, 30) + if random.below(5) == 0 { 600 } else { 150 },
                    read_budget_bytes: random.between(1_500_000, 3_000_000) as usize,
                    request_budget_bytes: 16 * random.between(8300, 9000) as usize,
                    transfer_timeout_ms: random.between(1600, 2400),
                });
                for (name, low, high) in
                    [("min-time", 40, 120), ("interval", 1000, 4000), ("timeout", 300, 2500)]
                {
                    shape
                        .flags
                        .insert(format!("grpc-keepalive-{name}"), format!("{}ms", random.between(low, high)));
                }
                optional.push(("max-concurrent-streams", random.between(16, 40).to_string()));
            }
            Drill::Outages => optional.push(("enable-distributed-tracing", "true".to_owned())),
            Drill::Api | Drill::Alarms | Drill::Repairs | Drill::Storage | Drill::Growth => {}
            Drill::Startup | Drill::Scaling | Drill::Tenants => {}
            Drill::Conditions => shape.segment_bytes = 1 << 20,
            Drill::Age => {
                (shape.memory_bytes, shape.segment_bytes) = (Some(256 << 20), 64 << 10);
                // What is meant to fill up does so within the first days.
                shape.flags.insert("value-cache-bytes".to_owned(), "20000".to_owned());
                shape.flags.insert("max-wals".to_owned(), "1".to_owned());
            }
            Drill::Memory => {
                (shape.memory_bytes, shape.segment_bytes) = (Some(random.between(24, 28) << 20), 1 << 20);
                shape.flags.insert("value-cache-bytes".to_owned(), "-1".to_owned());
            }
            Drill::Replicas => shape.compaction_batch_limit = random.between(5, 10) as usize,
        }
        optional.retain(|_| random.below(4) != 0);
        shape.flags.extend(optional.into_iter().map(|(name, value)| (name.to_owned(), value)));
    }
}
