//! The command lines of the members. All flags that are not named here have the product's defaults.

use std::collections::BTreeMap;

use etched::cli::Options;
use sim_check::{AUTH_TOKEN_TTL_MS, PROGRESS_INTERVAL_MS};
use sim_world::{NodeId, World};

use super::{CLIENT_PORT, ClusterOptions, ClusterShape, METRICS_PORT, PEER_PORT, Retention, certificates};

/// Time for each step of a client's handshake.
pub const PREFACE_TIMEOUT_MS: u64 = 5000;

/// Values by the names of flags, without dashes.
pub type Flags = BTreeMap<String, String>;

/// The flags of a member's first start. Sizes are small and times short, so that a run of seconds sees checkpoints,
/// expired tokens and connections that are given up.
pub fn first(world: &World, node: NodeId, members: &[NodeId], options: &ClusterOptions) -> Flags {
    let (shape, url) = (&options.shape, |port| certificates::address(world, node, port));
    let (mode, retention) = match shape.retention {
        Retention::All => ("periodic", "0".to_owned()),
        Retention::Milliseconds(retention_ms) => ("periodic", format!("{retention_ms}ms")),
        Retention::Revisions(kept) => ("revision", kept.to_string()),
    };
    let flags = [
        ("name", node.to_string()),
        ("data-dir", node.mount_point()),
        ("listen-client-urls", url(CLIENT_PORT)),
        ("listen-peer-urls", url(PEER_PORT)),
        ("listen-metrics-urls", format!("http://{}", node.address(METRICS_PORT))),
        ("advertise-client-urls", client_urls(node, false).join(",")),
        ("initial-advertise-peer-urls", url(PEER_PORT)),
        ("initial-cluster", initial_cluster(world, members)),
        ("snapshot-count", options.snapshot_count.to_string()),
        ("snapshot-catchup-entries", options.catchup_entries.to_string()),
        ("max-request-bytes", shape.max_request_bytes.to_string()),
        ("quota-backend-bytes", shape.quota_bytes.to_string()),
        ("compaction-batch-limit", shape.compaction_batch_limit.to_string()),
        ("auto-compaction-mode", mode.to_owned()),
        ("auto-compaction-retention", retention),
        ("watch-progress-notify-interval", format!("{PROGRESS_INTERVAL_MS}ms")),
        ("bcrypt-cost", "4".to_owned()),
        ("auth-token-ttl", (AUTH_TOKEN_TTL_MS / 1000).to_string()),
        ("grpc-keepalive-interval", "4s".to_owned()),
        ("grpc-keepalive-timeout", "2s".to_owned()),
    ];
    let replaces = options.replaces_lost_members.then(|| ("replace-lost-member", "true".to_owned()));
    let log = options.has_log_folder.then(|| ("wal-dir", format!("{}/log/wal", node.mount_point())));
    let capacities = [Some(0), Some(0), Some(500), Some(20_000), None];
    let cache = world.stream("value cache", node.0.into()).pick(&capacities).copied().flatten();
    let cache = cache.map(|bytes| ("value-cache-bytes", bytes.to_string()));
    let all =
        flags.into_iter().chain(cache).chain(replaces).chain(log).chain(certificates::flags(world, node));
    all.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Scales down the settings that have no flag.
pub fn scale_down(options: &mut Options, shape: &ClusterShape) {
    options.node.segment_bytes = shape.segment_bytes;
    options.node.revision_compaction_interval_ms = 1500;
    options.server.preface_timeout_ms = PREFACE_TIMEOUT_MS;
    if let Some(bounds) = shape.bounds {
        options.node.read_budget_bytes = bounds.read_budget_bytes;
        options.node.request_budget_bytes = bounds.request_budget_bytes;
        options.node.transfer_timeout_ms = bounds.transfer_timeout_ms;
    }
}

/// The value of `--initial-cluster`.
pub fn initial_cluster(world: &World, members: &[NodeId]) -> String {
    let member = |node: &NodeId| format!("{node}={}", certificates::address(world, *node, PEER_PORT));
    members.iter().map(member).collect::<Vec<_>>().join(",")
}

/// The client URLs that a member advertises.
pub fn client_urls(node: NodeId, has_moved: bool) -> Vec<String> {
    let mut urls = vec![format!("http://{}", node.address(CLIENT_PORT))];
    urls.extend(has_moved.then(|| format!("http://moved-{}:{CLIENT_PORT}", node.0)));
    urls
}
