//! Traffic between this member and each other one, mostly for metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::metrics::{Counter, Histogram, Page};
use crate::runtime::{Instant, Runtime, lock};

/// The traffic with each member since the start.
pub(in crate::raft) struct TrafficByMember {
    members: Mutex<BTreeMap<u64, Arc<Traffic>>>,
    /// Seconds that receiving and storing a snapshot takes, from whichever member.
    pub saved_snapshots: Histogram,
}

impl Default for TrafficByMember {
    fn default() -> Self {
        TrafficByMember { members: Mutex::default(), saved_snapshots: Histogram::doubling(0.1, 10) }
    }
}

/// The traffic with one member, over all connections.
pub(in crate::raft) struct Traffic {
    pub sent_bytes: Counter,
    pub received_bytes: Counter,
    /// Requests that were not sent, and connections that broke while sending.
    pub failed_sends: Counter,
    /// Connections that ended with a message that this member does not understand.
    pub failed_receives: Counter,
    pub disconnects: Counter,
    /// Seconds between a ping and its reply.
    round_trips: Histogram,
    latency: Mutex<Latency>,
    /// Requests with entries.
    pub sent_appends: Counter,
    pub sent_snapshots: Arc<SnapshotCounts>,
    pub received_snapshots: Arc<SnapshotCounts>,
    /// When the member last forwarded a request to this one.
    last_forward: Mutex<Option<Instant>>,
}

/// The round trips of pings, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Latency {
    pub count: u64,
    pub last: f64,
    pub least: f64,
    pub most: f64,
    pub sum: f64,
    pub sum_of_squares: f64,
}

/// What `/v2/stats` shows of the traffic with one member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkStatistics {
    pub latency: Latency,
    pub sent_appends: u64,
    pub failed_sends: u64,
}

/// Snapshots in one direction.
pub(in crate::raft) struct SnapshotCounts {
    /// Each running transfer holds a clone.
    running: Arc<()>,
    succeeded: Counter,
    failed: Counter,
    seconds: Histogram,
}

/// A running transfer. It counts as failed if it is dropped before [`SnapshotTransfer::succeeded`].
pub(in crate::raft) struct SnapshotTransfer {
    counts: Arc<SnapshotCounts>,
    began: Instant,
    is_complete: bool,
    _running: Arc<()>,
}

impl SnapshotCounts {
    fn new() -> Arc<Self> {
        Arc::new(SnapshotCounts {
            running: Arc::default(),
            succeeded: Counter::default(),
            failed: Counter::default(),
            seconds: Histogram::doubling(0.1, 10),
        })
    }

    /// Counts a transfer that begins.
    pub fn begin<R: Runtime>(self: &Arc<Self>) -> SnapshotTransfer {
        let (counts, _running) = (self.clone(), self.running.clone());
        SnapshotTransfer { counts, began: R::now(), is_complete: false, _running }
    }
}

impl SnapshotTransfer {
    /// Counts the end of the transfer, and returns its time.
    pub fn succeeded<R: Runtime>(mut self) -> Duration {
        self.is_complete = true;
        self.counts.succeeded.increment();
        let took = R::now() - self.began;
        self.counts.seconds.observe_time(took);
        took
    }
}

impl Drop for SnapshotTransfer {
    fn drop(&mut self) {
        if !self.is_complete {
            self.counts.failed.increment();
        }
    }
}

impl TrafficByMember {
    /// The traffic with `member`.
    pub fn of(&self, member: u64) -> Arc<Traffic> {
        lock(&self.members).entry(member).or_default().clone()
    }

    /// Drops the metrics of removed members.
    pub fn forget(&self, is_removed: impl Fn(u64) -> bool) {
        lock(&self.members).retain(|member, _| !is_removed(*member));
    }

    /// Adds the traffic with all members to the page.
    pub fn metrics(&self, page: &mut Page) {
        for (member, traffic) in &*lock(&self.members) {
            traffic.metrics(page, &format!("{member:x}"));
        }
        page.histogram("etcd_snap_db_save_total_duration_seconds", "Time to receive and store a snapshot.")
            .distribution(&[], &self.saved_snapshots);
    }
}

impl Default for Traffic {
    fn default() -> Self {
        Traffic {
            sent_bytes: Counter::default(),
            received_bytes: Counter::default(),
            failed_sends: Counter::default(),
            failed_receives: Counter::default(),
            disconnects: Counter::default(),
            round_trips: Histogram::doubling(0.0001, 16),
            latency: Mutex::default(),
            sent_appends: Counter::default(),
            sent_snapshots: SnapshotCounts::new(),
            received_snapshots: SnapshotCounts::new(),
            last_forward: Mutex::default(),
        }
    }
}

impl Traffic {
    pub fn note_forward(&self, now: Instant) {
        *lock(&self.last_forward) = Some(now);
    }

    pub fn last_forward(&self) -> Option<Instant> {
        *lock(&self.last_forward)
    }

    pub fn note_round_trip(&self, time: Duration) {
        self.round_trips.observe_time(time);
        let (mut it, last) = (lock(&self.latency), time.as_secs_f64() * 1000.0);
        let least = if it.count == 0 { last } else { it.least.min(last) };
        let (sum, sum_of_squares) = (it.sum + last, it.sum_of_squares + last * last);
        *it = Latency { count: it.count + 1, last, least, most: it.most.max(last), sum, sum_of_squares };
    }

    pub fn statistics(&self) -> LinkStatistics {
        let (sent_appends, failed_sends) = (self.sent_appends.get(), self.failed_sends.get());
        LinkStatistics { latency: *lock(&self.latency), sent_appends, failed_sends }
    }

    fn metrics(&self, page: &mut Page, member: &str) {
        let (to, from) = ([("To", member)], [("From", member)]);
        let sent = page.counter("etcd_network_peer_sent_bytes_total", "Bytes sent to the member.");
        sent.labelled(&to, self.sent_bytes.get());
        let received =
            page.counter("etcd_network_peer_received_bytes_total", "Bytes received from the member.");
        received.labelled(&from, self.received_bytes.get());
        let failed =
            page.counter("etcd_network_peer_sent_failures_total", "Messages not sent to the member.");
        failed.labelled(&to, self.failed_sends.get());
        let help = "Connections ended by a message that was not understood.";
        page.counter("etcd_network_peer_received_failures_total", help)
            .labelled(&from, self.failed_receives.get());
        page.histogram("etcd_network_peer_round_trip_time_seconds", "Time between a ping and its reply.")
            .distribution(&to, &self.round_trips);
        self.sent_snapshots.metrics(page, SENT_SNAPSHOTS, to);
        self.received_snapshots.metrics(page, RECEIVED_SNAPSHOTS, from);
    }
}

/// Names of the metrics of snapshots: running, succeeded and failed ones, and their times.
const SENT_SNAPSHOTS: [&str; 4] = [
    "etcd_network_snapshot_send_inflights_total",
    "etcd_network_snapshot_send_success",
    "etcd_network_snapshot_send_failures",
    "etcd_network_snapshot_send_total_duration_seconds",
];
const RECEIVED_SNAPSHOTS: [&str; 4] = [
    "etcd_network_snapshot_receive_inflights_total",
    "etcd_network_snapshot_receive_success",
    "etcd_network_snapshot_receive_failures",
    "etcd_network_snapshot_receive_total_duration_seconds",
];

impl SnapshotCounts {
    fn metrics(&self, page: &mut Page, names: [&'static str; 4], label: [(&str, &str); 1]) {
        let [running, succeeded, failed, seconds] = names;
        let count = Arc::strong_count(&self.running) - 1;
        page.gauge(running, "Transfers of snapshots that are running.").labelled(&label, count);
        page.counter(succeeded, "Complete transfers of snapshots.").labelled(&label, self.succeeded.get());
        page.counter(failed, "Failed transfers of snapshots.").labelled(&label, self.failed.get());
        page.histogram(seconds, "Time of complete transfers.").distribution(&label, &self.seconds);
    }
}
