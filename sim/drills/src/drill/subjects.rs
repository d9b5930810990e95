//! The rare branches that exercises exist for. Right answers prove nothing if the member has taken another path.

/// Exercises, each with a coverage probe that it must hit.
pub const ALL: &[(&str, &str)] = &[
    ("absences::v2_permissions", "a member learns of a v2 permission before it denies a write"),
    ("absences::waiters", "a compaction overtakes a client that waits for a lock or observes an election"),
    ("absences::waiters", "a v2 watcher follows a snapshot"),
    ("alarms::lost_member", "the leader ends the alarm of a member that is down"),
    ("backup_policy::odd_leader", "a leader that cannot continue the backup hands over"),
    ("bad_disks::restart_when_full", "the log waits for space on its disk"),
    ("freed_disk::by_deletes", "a full disk takes the reserve"),
    ("joins::added_again", "a removed member that was added again starts on its old directory"),
    ("lagging_reads::permissions", "a token is voided between a change of users and its place in the log"),
    ("locks", "the key of a client is deleted while the client waits for a lock"),
    ("memory::old_views", "a slow response gives up its old view"),
    ("missing_values::slow_reader", "a reader misses a compacted value"),
    ("outages::isolation", "a stream ends because it requires a leader"),
    ("pace::bulk_writer", "a large write waits for earlier ones"),
    ("peer_protocol::hellos", "a member returns with an emptied data directory"),
    ("peer_protocol::receipts", "a member reports that a long request is still arriving"),
    ("peer_snapshots::defects", "a snapshot cannot build on what the member holds"),
    ("placement::partial_partition", "a leader hands over to a better one"),
    ("placement::priority", "a leader hands over to a better one"),
    ("rebuilds::corrupt_files", "a start rebuilds corrupt files"),
    ("rebuilds::deposed_leader", "a rebuilt checkpoint replaces the end of the log"),
    ("renewals::mass_expiry", "a keep-alive arrives after the end of a lease that waits for its expiry"),
    ("repairs::backup", "the backup has lost objects"),
    ("repairs::full_disk", "the log waits for space on its disk"),
    ("scaling::first_login", "a member enables authentication at its start"),
    ("scaling::kept_volumes", "a member in the members file is added at its own request"),
    ("scaling::kept_volumes", "a member that has left the members file is removed"),
    ("scaling::missing_founder", "the members file changes before the cluster begins"),
    ("scaling::restore_once", "a restore yields to a running cluster"),
    ("tables::abandoned_snapshot", "the rest of a snapshot is discarded"),
    ("tables::garbage", "a table is rewritten"),
    ("tables::lost_value", "all copies of a value are corrupt"),
    ("tables::repairs", "a value is repaired with another member's copy"),
    ("tables::resumed_snapshot", "a snapshot continues an interrupted one"),
    ("transactions", "a transaction is rolled back after some of its changes"),
    ("transcripts::large_responses", "a watch response is split into fragments"),
    ("volumes::earlier_cluster", "two members know each other by other data directories"),
    ("volumes::old_copies", "a replacement moves a file of the old member aside"),
    ("volumes::old_majority", "a member withdraws from a quorum of old copies"),
];

pub(super) fn of(exercise: &str) -> impl Iterator<Item = &'static str> {
    ALL.iter().filter(move |(name, _)| *name == exercise).map(|(_, mark)| *mark)
}
