//! The mutants of a member's start, its directories and its log.

mutants! {
    /// A file whose lookup fails counts as missing.
    FailedLookupMeansMissing => "failed-lookup-means-missing", "directories", ["cluster:runbook", "raft:recovery-keeps-acknowledged"];
    /// A field of a log event that is called `level` repeats that key of its line.
    FieldHidesLevel => "field-hides-level", "users", ["cluster:log"];
    /// The service manager is told that a member is ready before it has joined its cluster.
    ReadyBeforeJoining => "ready-before-joining", "bootstrap", ["cluster:health"];
}
