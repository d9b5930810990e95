//! The mutants of the watch hub.

mutants! {
    /// A lagging watcher silently skips compacted revisions instead of being cancelled (etcd #17529).
    LaggingWatcherSkipsCompaction => "lagging-watcher-skips-compaction", "everything", [
        "watch:reliable", "watch:resumable", "watch:bookmarkable",
    ];
    /// A watch from a past revision starts one revision too late.
    WatchStartOffByOne => "watch-start-off-by-one", "calm", ["watch:resumable", "watch:bookmarkable"];
    /// After a snapshot, watchers start again at their start revision (etcd #15271).
    SnapshotRewindsWatchers => "snapshot-rewinds-watchers", "watch-across-a-snapshot", [
        "watch:unique", "watch:ordered", "watch:bookmarkable", "watch:cancel",
    ];
    /// Some events are published twice (etcd #17247).
    EventPublishedTwice => "event-published-twice", "calm", ["watch:unique"];
    /// After a snapshot, watches from a future revision start at once (etcd #20221).
    SnapshotLowersFutureStart => "snapshot-lowers-future-start", "everything", ["watch:future-start"];
    /// After a snapshot, watchers miss the events that it contains (etcd #8411, #8427, #9281).
    SnapshotForgetsWatchers => "snapshot-forgets-watchers", "everything", [
        "watch:reliable", "watch:resumable", "watch:bookmarkable", "watch:progress",
    ];
    /// Cancelling a watch drops queued events that a queued progress notification covers.
    CancelDropsWhatProgressSpeaksOf => "cancel-drops-what-progress-speaks-of", "watchers", [
        "watch:bookmarkable",
    ];
    /// A lagging watcher gets the events that its filters exclude. Known to break `watch:filter`.
    CatchUpIgnoresFilters => "catch-up-ignores-filters", "watchers", [];
}
