//! Draws the number of members and their settings.

use etched::types::limits;
use sim_world::rng::RandomStream;

use super::Scenario;
use super::runbook::Runbook;
use crate::cluster::{ClusterShape, Retention};

/// Draws the number of members, unless the scenario has one, and their settings.
pub fn draw(scenario: &Scenario, mut random: RandomStream) -> ClusterShape {
    let number = *random.pick(&scenario.sizes).unwrap_or(&3);
    let members = scenario.members.unwrap_or(number);
    let quota_bytes = scenario.quota_bytes.unwrap_or(limits::QUOTA_BYTES);
    if let Some(drill) = scenario.drill {
        let mut shape =
            ClusterShape { members, quota_bytes, flags: scenario.flags.clone(), ..ClusterShape::default() };
        drill.vary(&mut shape, &mut random);
        return shape;
    }
    if !scenario.varied {
        let flags = draw_rules(scenario, &mut random).chain(scenario.flags.clone()).collect();
        let mut shape = ClusterShape { members, quota_bytes, flags, ..ClusterShape::default() };
        // So that there are logs of several segments to repair.
        if scenario.runbooks.contains(&Runbook::Recover) && random.coin() {
            shape.segment_bytes = 8 * 1024;
        }
        return shape;
    }
    let limits = [16 * 1024, 64 * 1024, limits::MAX_REQUEST_BYTES];
    // More than a narrow link carries within seconds would only measure the link.
    let most = scenario.link_bytes_per_second.map_or(usize::MAX, |_| limits[0]);
    let retention = match random.below(6) {
        0 | 1 => Retention::Milliseconds(random.between(500, 8000)),
        2 => Retention::Revisions(random.between(1, 300) as i64),
        _ => Retention::All,
    };
    let rules: Vec<_> = draw_rules(scenario, &mut random).collect();
    ClusterShape {
        members,
        quota_bytes,
        max_request_bytes: (*random.pick(&limits).unwrap_or(&limits[0])).min(most),
        segment_bytes: *random.pick(&[8 * 1024, 64 * 1024, 64 * 1024]).unwrap_or(&8192),
        compaction_batch_limit: *random.pick(&[20, 1000, 1000]).unwrap_or(&1000),
        retention,
        bounds: None,
        memory_bytes: None,
        flags: draw_flags(&mut random).chain(rules).chain(scenario.flags.clone()).collect(),
    }
}

/// Flags that seeds vary, with values besides the default.
const VARIED_FLAGS: &[(&str, &[&str])] = &[
    ("compaction-sleep-interval", &["1ms", "0"]),
    ("election-timeout", &["700", "1400"]),
    ("heartbeat-interval", &["70", "140"]),
    ("initial-cluster-token", &["production", "etcd cluster/1"]),
    ("max-wals", &["1", "2"]),
    ("metrics", &["extensive"]),
    ("warning-apply-duration", &["1ms"]),
    ("warning-unary-request-duration", &["1ms"]),
    ("auto-leader-transfer", &["true", "false"]),
];

/// Each flag keeps its default in half of the seeds.
fn draw_flags(random: &mut RandomStream) -> impl Iterator<Item = (String, String)> {
    VARIED_FLAGS.iter().filter_map(|(name, values)| {
        let value = random.pick(values)?;
        random.coin().then(|| (name.to_string(), value.to_string()))
    })
}

/// The flags that restrict changes of the membership.
fn draw_rules(scenario: &Scenario, random: &mut RandomStream) -> impl Iterator<Item = (String, String)> {
    let learners = random.coin().then(|| ("max-learners", random.between(2, 3).to_string()));
    let lenient = (random.below(5) == 0).then(|| ("strict-reconfig-check", "false".to_owned()));
    let rules = learners.into_iter().chain(lenient).filter(|_| scenario.reconfigures);
    rules.map(|(name, value)| (name.to_owned(), value))
}
