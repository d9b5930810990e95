//! The mutants of the watch hub.

mutants! {
    /// A lagging watcher silently skips compacted revisions instead of being cancelled (etcd #17529).
    LaggingWatcherSkipsCompaction => "lagging-watcher-skips-compaction", "everything", [
        "watch:reliable", "watch:resumable", "watch:bookmarkable",
    ];
    /// A watch from a past revision starts one revision too late.
    WatchStartOffByOne => "watch-start-off-by-one", "calm", ["watch:resumable", "watch:bookmarkable"];
    /// A requested progress notification is sent while watchers are lagging (etcd #15220).
    ProgressAheadOfEvents => "progress-ahead-of-events", "everything", ["watch:bookmarkable"];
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
    /// A watcher that wants previous records gets the encoding that another watcher without them has used
    /// first. Known to break `watch:prev-kv`.
    PrevKvFromSharedEncoding => "prev-kv-from-shared-encoding", "watchers", [];
    /// Events that are merged into a queued message do not advance the revision of its header.
    /// Known to break `watch:ordered`.
    MergedMessageKeepsHeader => "merged-message-keeps-header", "watchers", [];
    /// A lagging watcher gets the events that its filters exclude. Known to break `watch:filter`.
    CatchUpIgnoresFilters => "catch-up-ignores-filters", "watchers", [];
    /// The search for the watchers of a key leaves out ranges that begin before a shorter range.
    /// Known to break `watch:resumable`.
    IntervalTreePrunedEarly => "interval-tree-pruned-early", "watchers", [];
    /// A watcher that has only the newest revision left to read counts as synced and misses that revision.
    /// Known to break `watch:resumable`.
    CatchUpDropsNewest => "catch-up-drops-newest", "watchers", [];
    /// A progress notification stays queued although the events before it are dropped.
    /// Known to break `watch:bookmarkable`.
    ProgressSurvivesShedding => "progress-survives-shedding", "watchers", [];
    /// After a snapshot, watch streams wait for the next event before they catch up.
    /// Known to break `watch:no-silence`.
    SnapshotWakesNobody => "snapshot-wakes-nobody", "lagging-watchers", [];
    /// A lagging watcher is cancelled although it needs no revision before the compact revision.
    /// Known to break `watch:cancel`.
    WatcherAtCompactRevisionCancelled => "watcher-at-compact-revision-cancelled", "everything", [];
    /// Every third revision wakes no stream. Its events wait for the next one.
    StreamNotWoken => "stream-not-woken", "silence", ["watch:no-silence", "lock:handed-on"];
    /// Later events pass by a watcher that has caught up, as if it still lagged.
    CaughtUpStaysLagging => "caught-up-stays-lagging", "silence", ["watch:no-silence", "watch:progress"];
    /// A progress request gets no response if no watcher of the stream got an event lately.
    IdleProgressIgnored => "idle-progress-ignored", "silence", ["watch:no-silence", "watch:progress"];
    /// A cancelled watch stays registered.
    CancelledWatchStays => "cancelled-watch-stays", "watchers", ["cluster:no-leak"];
}
