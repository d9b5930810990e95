//! The program's configuration, from flag values: conversions, and checks across several flags.

mod auth_token;
mod initial_cluster;
mod listeners;
mod senseless;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

pub use initial_cluster::other_own_urls;

use super::backup::BackupOptions;
use super::discovery::{self, Discovery};
use super::log::{self, LogSettings};
use super::values::{FlagValues, Problems};
use super::{duration, feature_gates, member_list, spans, takeover, tls, urls};
use crate::api::ServerOptions;
use crate::node::{AutoCompaction, InitialMember, NodeConfig};
use crate::transport::tls::TlsSettings;
use crate::types::{Url, limits};

/// The program's configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// For the node.
    pub node: NodeConfig,
    /// For the API layer.
    pub server: ServerOptions,
    /// Where the other members of a new cluster are found, if it is not in the flags.
    pub discovery: Option<Discovery>,
    /// The continuous backup.
    pub backup: Option<BackupOptions>,
    /// Number of threads for client connections. Without any, the main thread serves them.
    pub connection_threads: usize,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The directory for the write-ahead log, if it is not in the data directory.
    pub wal_dir: Option<PathBuf>,
    /// Addresses (`host:port` or `https://host:port`) to listen on for clients.
    pub listen_client: Vec<String>,
    /// Addresses to listen on for clients that use HTTP but not gRPC.
    pub listen_client_http: Vec<String>,
    /// Addresses to listen on for metrics and health checks.
    pub listen_metrics: Vec<String>,
    /// Certificates for clients.
    pub client_tls: TlsSettings,
    /// Years for which automatic certificates are valid.
    pub self_signed_years: i64,
    /// The log.
    pub log: LogSettings,
    /// The file for observations, if any.
    pub trace_file: Option<PathBuf>,
    /// Messages for the log about the configuration, one line each.
    pub warnings: Vec<String>,
    /// The flags that differ from the defaults, for the log.
    pub settings: String,
}

/// Errors: all problems, one line each with the flag and the remedy.
///
/// `is_initialized` tells whether a data directory belongs to a member already. Then the flags for a new cluster are
/// ignored, wrong ones included, as in etcd.
#[cfg(any(test, mutants))]
pub fn parse(
    values: &FlagValues,
    is_initialized: impl FnOnce(&Path) -> bool,
) -> Result<Options, Vec<String>> {
    parse_for(values, crate::runtime::Machine::processors(&crate::os::OsHost), is_initialized)
}

/// [`parse`] for a machine with so many processors.
pub fn parse_for(
    values: &FlagValues,
    processors: usize,
    is_initialized: impl FnOnce(&Path) -> bool,
) -> Result<Options, Vec<String>> {
    let mut problems = values.problems.clone();
    let mut warnings = values.warnings.clone();
    let data_dir = data_dir(values);
    let (initial_cluster, discovery) = if is_initialized(&data_dir) {
        (Vec::new(), None)
    } else {
        let members = initial_cluster::members(values, &mut problems).unwrap_or_default();
        (members, discovery::from_flags(values, &mut problems))
    };
    let listen = listeners::addresses(values, &mut problems);
    let mut client_tls = tls::for_clients(values, &data_dir, &mut problems);
    let mut node =
        NodeConfig { listen_peer: listen.peer, ..node_config(values, initial_cluster, &mut problems) };
    auth_token::configure(&mut node, values, &mut problems);
    node.peer_tls = tls::for_members(values, &data_dir, &node.listen_peer, &mut problems);
    tls::check_initial_cluster(&node, &mut problems);
    warnings.extend(tls::warnings(&listen.client, "listen-client-urls"));
    warnings.extend(tls::warnings(&node.listen_peer, "listen-peer-urls"));
    let at_a_time = processors.div_ceil(2);
    (node.hashes_at_a_time, node.slow_reads_at_a_time) = (at_a_time, at_a_time);
    (client_tls.handshakes_at_a_time, node.peer_tls.handshakes_at_a_time) = (at_a_time, at_a_time);
    node.certificates = client_tls.certificates().chain(node.peer_tls.certificates()).cloned().collect();
    senseless::check(values, &mut problems);
    spans::settings(values, &mut problems);
    takeover::check(values, &mut problems);
    let options = Options {
        node,
        server: server_options(values, &mut problems),
        discovery,
        backup: BackupOptions::from_flags(values, &mut problems),
        connection_threads: connection_threads(values, processors),
        wal_dir: path(values, "wal-dir"),
        listen_client: listen.client,
        listen_client_http: listen.client_http,
        listen_metrics: listen.metrics,
        client_tls,
        self_signed_years: or_default(values.number("self-signed-cert-validity"), 1),
        log: log::settings(values, &mut problems, &mut warnings),
        trace_file: path(values, "trace-file"),
        warnings,
        settings: values.settings(),
        data_dir,
    };
    problems.or(options)
}

/// The number of threads for client connections. With few processors a thread costs more than it gives: two threads
/// that talk to each other need a quarter more time for a put than one (docs/reference/performance.md).
fn connection_threads(values: &FlagValues, processors: usize) -> usize {
    let by_processors = match processors {
        0..=2 => 0,
        3 => 1,
        4..=7 => 2,
        _ => 4,
    };
    let given: i64 = values.number("connection-threads");
    usize::try_from(given).unwrap_or(by_processors)
}

fn node_config(
    values: &FlagValues,
    initial_cluster: Vec<InitialMember>,
    problems: &mut Problems,
) -> NodeConfig {
    if values.text("name").is_empty() {
        // A member without a name counts as not started (etcd:CL7).
        problems.add("--name is empty; set it with --name=NAME".to_owned());
    }
    let (heartbeat_interval_ms, election_timeout_ms) = raft_intervals(values, problems);
    let defaults = NodeConfig::new(values.text("name"), initial_cluster);
    NodeConfig {
        joins_existing_cluster: values.text("initial-cluster-state") == "existing",
        founding_wait_ms: initial_cluster::founding_wait_ms(values),
        force_new_cluster: values.is_on("force-new-cluster"),
        replace_lost_member: values.is_on("replace-lost-member"),
        members_file: member_list::file(values),
        enables_auth: values.is_on("enable-auth"),
        strict_reconfig_check: values.is_on("strict-reconfig-check"),
        max_learners: values.number("max-learners"),
        auto_leader_transfer: values.is_on("auto-leader-transfer"),
        value_cache_bytes: values.text("value-cache-bytes").parse().ok(),
        leader_priority: values.text("leader-priority").parse().unwrap_or(0),
        ends_backup: values.text("backup-url") == urls::NO_BACKUP,
        sync: !values.is_on("unsafe-no-fsync"),
        checks_data_first: feature_gates::checks_data_first(values.text("feature-gates")),
        downgrade_check_ms: values.milliseconds("downgrade-check-time"),
        initial_cluster_token: values.text("initial-cluster-token").to_owned(),
        advertise_client_urls: urls::sorted(values.text("advertise-client-urls")),
        heartbeat_interval_ms,
        election_timeout_ms,
        snapshot_count: or_default(values.number("snapshot-count"), defaults.snapshot_count),
        catchup_entries: or_default(values.number("snapshot-catchup-entries"), defaults.catchup_entries),
        max_wals: values.number("max-wals"),
        quota_bytes: or_default(values.number("quota-backend-bytes"), limits::QUOTA_BYTES),
        max_txn_ops: values.number("max-txn-ops"),
        max_request_bytes: values.number("max-request-bytes"),
        slow_request_ms: slow_ms(values, "warning-unary-request-duration", limits::SLOW_REQUEST_MS),
        slow_apply_ms: slow_ms(values, "warning-apply-duration", limits::SLOW_APPLY_MS),
        auto_compaction: auto_compaction(values, problems),
        compaction_batch_limit: or_default(
            values.number("compaction-batch-limit"),
            limits::COMPACTION_BATCH_LIMIT,
        ),
        compaction_sleep_ms: or_default(
            values.milliseconds("compaction-sleep-interval"),
            limits::COMPACTION_SLEEP_MS,
        ),
        progress_interval_ms: progress_interval_ms(values),
        extensive_metrics: values.text("metrics") == "extensive",
        ..defaults
    }
}

/// The time after which work is logged as slow. Rounded down, so that nothing slow is left out.
fn slow_ms(values: &FlagValues, flag: &str, default: u64) -> u64 {
    let given = duration::parse(values.text(flag)).filter(|time| !time.is_zero());
    given.map_or(default, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

/// `value`, or `default` if it is 0.
fn or_default<T: Default + PartialEq>(value: T, default: T) -> T {
    if value == T::default() { default } else { value }
}

fn path(values: &FlagValues, flag: &str) -> Option<PathBuf> {
    values.given(flag).filter(|path| !path.is_empty()).map(PathBuf::from)
}

fn data_dir(values: &FlagValues) -> PathBuf {
    let default = || PathBuf::from(format!("{}.etcd", values.text("name")));
    path(values, "data-dir").unwrap_or_else(default)
}

/// Heartbeat interval and election timeout.
fn raft_intervals(values: &FlagValues, problems: &mut Problems) -> (u64, u64) {
    let flags = ["heartbeat-interval", "election-timeout"];
    let [heartbeat, election]: [u64; 2] = flags.map(|flag| values.number(flag));
    if election < limits::MIN_ELECTION_HEARTBEATS * heartbeat {
        // etcd's message.
        let line = format!(
            "--election-timeout[{election}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat}ms]"
        );
        problems.add_for(&flags, line);
    }
    (heartbeat, election)
}

/// As in etcd, a bare number means hours or revisions; anything else is a duration.
fn auto_compaction(values: &FlagValues, problems: &mut Problems) -> AutoCompaction {
    const FLAGS: [&str; 2] = ["auto-compaction-mode", "auto-compaction-retention"];
    // The longest time of Go.
    const MAX_HOURS: i64 = 2_562_047;
    // A shorter time is a slip for minutes, and would leave watchers no history to resume from.
    const MIN_MS: u64 = 500;
    let [mode, retention] = FLAGS.map(|flag| values.text(flag));
    let expected = match (retention.parse::<i64>(), duration::parse_milliseconds(retention)) {
        (Ok(0), _) | (_, Some(0)) => return AutoCompaction::Off,
        (Ok(revisions @ 1..), _) if mode == "revision" => return AutoCompaction::Revision(revisions),
        _ if mode == "revision" => "a number of revisions with --auto-compaction-mode=revision",
        (Ok(hours @ 1..), _) => {
            return AutoCompaction::Periodic(hours.min(MAX_HOURS).cast_unsigned() * 3_600_000);
        }
        (_, Some(milliseconds @ MIN_MS..)) => return AutoCompaction::Periodic(milliseconds),
        _ => "a number of hours or a duration such as 30m, and at least 500ms",
    };
    problems.add_for(&FLAGS, format!("--{} must be {expected}, not {retention:?}", FLAGS[1]));
    AutoCompaction::Off
}

/// 0 means grpc-go's default, as in etcd.
fn server_options(values: &FlagValues, problems: &mut Problems) -> ServerOptions {
    const GRPC_GO_MIN_TIME_MS: u64 = 300_000;
    let defaults = ServerOptions::default();
    let interval = values.milliseconds("grpc-keepalive-interval");
    let timeout = values.milliseconds("grpc-keepalive-timeout");
    // etcd passes both on to grpc-go or neither.
    let is_set = interval > 0 && timeout > 0;
    ServerOptions {
        max_concurrent_streams: or_default(values.number("max-concurrent-streams"), u32::MAX),
        keep_alive_min_time_ms: or_default(
            values.milliseconds("grpc-keepalive-min-time"),
            GRPC_GO_MIN_TIME_MS,
        ),
        keep_alive_interval_ms: if is_set { interval } else { defaults.keep_alive_interval_ms },
        keep_alive_timeout_ms: if is_set { timeout } else { defaults.keep_alive_timeout_ms },
        has_gateway: values.is_on("enable-grpc-gateway"),
        cors_origins: cors_origins(values, problems),
        has_profiles: values.is_on("enable-pprof"),
        allowed_hosts: values.list("host-whitelist"),
        own_hosts: own_hosts(values),
        ..defaults
    }
}

/// The web sites in `--cors`.
fn cors_origins(values: &FlagValues, problems: &mut Problems) -> Vec<String> {
    let origins = urls::split(values.text("cors"));
    for origin in origins.iter().filter(|origin| *origin != "*") {
        let host = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        if host.is_none_or(|host| host.is_empty() || host.contains('/')) && Url::parse(origin).is_none() {
            problems.add(format!("--cors must be * or origins such as https://example.com, not {origin:?}"));
        }
    }
    origins
}

/// The names by which the member tells clients to reach it.
fn own_hosts(values: &FlagValues) -> Vec<String> {
    let urls = urls::split(values.given("advertise-client-urls").unwrap_or_default());
    urls.iter().map(|url| Url::of_address(url).host().to_owned()).collect()
}

/// etcd:W18.
fn progress_interval_ms(values: &FlagValues) -> u64 {
    let interval = values.milliseconds("watch-progress-notify-interval");
    or_default(interval, limits::PROGRESS_INTERVAL_MS).max(limits::MIN_PROGRESS_INTERVAL_MS)
}
