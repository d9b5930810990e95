//! The page of `/metrics`: the member's counters, and values that are read from its parts. Names, types and labels
//! are etcd's (docs/reference/metrics.md). Metrics that only Etched has begin with `etched_`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Metrics;
use crate::metrics::{Family, Page};
use crate::node::Node;
use crate::runtime::{DROPPED_LOG_LINES, ProcessUsage, Runtime, SideJob};
use crate::state::View;
use crate::transport::tls::{expiries, file_conditions};
use crate::types::limits::ETCD_VERSION;
use crate::types::{ClusterVersion, Gauges};

impl<R: Runtime> Node<R> {
    /// All metrics of this member. Reads files.
    pub fn metrics_page(&self) -> Page {
        let mut page = Page::default();
        let (view, gauges) = (self.view(), self.gauges());
        self.inner.metrics.add_to(&mut page);
        self.inner.consensus.metrics(&mut page);
        self.inner.lessor.metrics(&mut page);
        self.add_settings(&mut page);
        self.add_tenants(&mut page, &view);
        self.inner.v2.iter().for_each(|hub| hub.metrics(&mut page));
        self.add_server(&mut page, &view, &gauges);
        add_store(&mut page, &view, &gauges);
        add_own(&mut page, &gauges);
        self.inner.space.metrics(&mut page);
        self.add_certificates(&mut page);
        if let Some(usage) = R::process_usage() {
            add_process(&mut page, &usage);
        }
        page
    }

    /// Only the metrics of the cluster's settings and of its backup, which cost far less than the whole page.
    #[cfg(mutants)]
    pub fn inspect_settings_page(&self) -> Page {
        let mut page = Page::default();
        self.add_settings(&mut page);
        page
    }

    fn add_certificates(&self, page: &mut Page) {
        let nets = self.secure_nets();
        let help = "Unix time at which the first certificate or CRL of this kind in the flag's file expires.";
        for expiry in expiries(&self.inner.config.certificates, &nets) {
            page.gauge("etched_certificate_expiry_timestamp_seconds", help)
                .labelled(&[("flag", expiry.file.flag), ("kind", expiry.kind.name())], expiry.validity.1);
        }
        for (flag, is_usable) in file_conditions(&nets) {
            page.gauge(
                "etched_tls_file_unusable",
                "1 if the member could not start with the flag's file as it is now.",
            )
            .labelled(&[("flag", flag)], !is_usable);
        }
    }

    fn add_server(&self, page: &mut Page, view: &View, gauges: &Gauges) {
        let id = format!("{:x}", self.inner.member_id);
        page.gauge("etcd_server_id", "The member's id, in the label.").labelled(&[("server_id", &id)], true);
        page.gauge("etcd_server_version", "The version of etcd that the API follows, in the label.")
            .labelled(&[("server_version", ETCD_VERSION)], true);
        let ClusterVersion { major, minor } = self.versions().cluster;
        page.gauge("etcd_cluster_version", "The version of the cluster, in the label.")
            .labelled(&[("cluster_version", &format!("{major}.{minor}"))], true);
        page.gauge(
            "etched_data_differs",
            "1 if this member serves no clients, because its data differs from the others'.",
        )
        .value(self.has_diverged());
        page.gauge("etcd_server_feature_enabled", "1 if the feature gate is on.").labelled(
            &[("name", "InitialCorruptCheck"), ("stage", "ALPHA")],
            self.inner.config.checks_data_first,
        );
        page.gauge("etcd_server_is_learner", "1 if this member is a learner.")
            .value(view.is_learner(self.inner.member_id));
        page.gauge("etcd_server_quota_backend_bytes", "The storage quota.")
            .value(self.inner.config.quota_bytes);
        page.gauge("etcd_server_proposals_pending", "Writes of clients that are not applied yet.")
            .value(gauges.get("node.pending_proposals").unwrap_or(0));
    }
}

impl Metrics {
    fn add_to(&self, page: &mut Page) {
        self.calls.add_to(page);
        self.client_versions.add_to(page);
        self.applied.add_to(page);
        self.requests.add_to(page);
        let [successes, failures] = &self.health;
        page.counter("etcd_server_health_success", "Requests for /health that found the member healthy.")
            .value(successes.get());
        page.counter("etcd_server_health_failures", "Requests for /health that found a fault.")
            .value(failures.get());
        page.gauge(
            "etcd_server_healthcheck",
            "Last result of each check of /livez and /readyz; 1 if it passed.",
        )
        .events(["type", "name"], &self.last_checks);
        page.counter("etcd_server_healthchecks_total", "Checks of /livez and /readyz by result.")
            .events(["type", "name", "status"], &self.checks);
        let failed = "Writes that were refused or had no outcome in time.";
        page.counter("etcd_server_proposals_failed_total", failed).value(self.failed_proposals.get());
        let failed = "Linearizable reads that a change of leader has interrupted.";
        page.counter("etcd_server_read_indexes_failed_total", failed).value(self.failed_read_indexes.get());
        let late = "Linearizable reads that got no read index in time.";
        page.counter("etcd_server_slow_read_indexes_total", late).value(self.late_read_indexes.get());
        page.counter("etcd_debugging_mvcc_events_total", "Events sent to watchers.")
            .value(self.sent_events.get());
        page.histogram("etcd_mvcc_hash_rev_duration_seconds", "Time that a hash of the history takes.")
            .distribution(&[], &self.hash_seconds);
        page.histogram("etcd_mvcc_hash_duration_seconds", "Time that a hash of all records takes.")
            .distribution(&[], &self.full_hash_seconds);
        page.gauge("etcd_disk_defrag_inflight", "1 during a defragmentation.")
            .value(Arc::strong_count(&self.defragmentations) > 1);
        page.histogram("etcd_disk_backend_defrag_duration_seconds", "Time that a defragmentation takes.")
            .distribution(&[], &self.defragment_seconds);
        page.histogram(
            "etcd_disk_backend_snapshot_duration_seconds",
            "Time that a snapshot for a client takes.",
        )
        .distribution(&[], &self.snapshot_seconds);
    }
}

/// The replicated state and its watchers.
fn add_store(page: &mut Page, view: &View, gauges: &Gauges) {
    let bytes = view.size_bytes();
    page.gauge("etcd_mvcc_db_total_size_in_bytes", "Size of all keys and their history.").value(bytes);
    page.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "The same: space is free once it is not used.")
        .value(bytes);
    page.gauge("etcd_debugging_mvcc_current_revision", "The newest revision.").value(view.revision());
    page.gauge("etcd_debugging_mvcc_compact_revision", "The oldest readable revision; -1 for none.")
        .value(view.compact_revision());
    page.gauge("etcd_debugging_mvcc_keys_total", "Keys that exist.").value(view.live_key_count());
    for alarm in view.alarms().iter() {
        let (member, kind) = (format!("{:x}", alarm.member), alarm.kind.to_string());
        page.gauge("etcd_debugging_server_alarms", "1 for each active alarm.")
            .labelled(&[("server_id", &member), ("alarm_type", &kind)], true);
    }
    page.gauge("etcd_debugging_auth_revision", "The revision of users and roles.")
        .value(view.auth().revision());
    let mut gauge = |name, help, gauge| page.gauge(name, help).value(gauges.get(gauge).unwrap_or(0));
    gauge("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.", "watch.streams");
    gauge("etcd_debugging_mvcc_watcher_total", "Watchers.", "watch.watchers");
    let help = "Watchers that catch up from history.";
    gauge("etcd_debugging_mvcc_slow_watcher_total", help, "watch.lagging_watchers");
    gauge("etcd_debugging_mvcc_pending_events_total", "Events that wait to be sent.", "watch.queued_events");
}

/// Metrics that only Etched has.
fn add_own(page: &mut Page, gauges: &Gauges) {
    page.gauge("etched_build_info", "The version of Etched, in the label.")
        .labelled(&[("version", env!("CARGO_PKG_VERSION"))], true);
    for gauge in gauges.iter() {
        let kind = gauge.name.strip_prefix("node.").and_then(|name| name.strip_suffix("_budget_bytes"));
        let Some(kind) = kind else { continue };
        let add = |family: &mut Family, value: usize| family.labelled(&[("budget", kind)], value);
        let help = "Memory held for clients and other members.";
        add(page.gauge("etched_budget_used_bytes", help), gauge.value);
        add(page.gauge("etched_budget_limit_bytes", "Limit of that memory."), gauge.limit);
    }
}

fn add_process(page: &mut Page, usage: &ProcessUsage) {
    let ProcessUsage { cpu_seconds, start_seconds, resident_bytes, virtual_bytes, open_files, .. } = *usage;
    page.counter("process_cpu_seconds_total", "CPU time of the process.").value(cpu_seconds);
    page.counter("etched_log_lines_dropped_total", "Log lines that an output did not take.")
        .value(DROPPED_LOG_LINES.load(Ordering::Relaxed));
    for job in SideJob::ALL {
        for (kind, count) in job.failures() {
            page.counter("etched_side_job_failures_total", "Errors and panics of side jobs.")
                .labelled(&[("kind", kind), ("task", job.name())], count);
        }
    }
    page.gauge("process_start_time_seconds", "Unix time at which the process started.").value(start_seconds);
    page.gauge("process_resident_memory_bytes", "Memory in use.").value(resident_bytes);
    page.gauge("process_virtual_memory_bytes", "Address space in use.").value(virtual_bytes);
    for (used, limit) in [("process_open_fds", "process_max_fds"), ("os_fd_used", "os_fd_limit")] {
        page.gauge(used, "Open files and connections.").value(open_files);
        page.gauge(limit, "Limit of open files and connections.").value(usage.max_open_files);
    }
}
