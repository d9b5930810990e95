//! The mutants of a member's start, its directories and its log.

mutants! {
    /// A file whose lookup fails counts as missing.
    FailedLookupMeansMissing => "failed-lookup-means-missing", "directories", ["cluster:runbook", "raft:recovery-keeps-acknowledged"];
    /// The copy of a log is refused once an interrupted start has become its owner. Etched had this bug.
    OwnerRecordCompared => "owner-record-compared", "copied-log-interrupted", ["cluster:runbook"];
    /// A field of a log event that is called `level` repeats that key of its line.
    FieldHidesLevel => "field-hides-level", "users", ["cluster:log"];
    /// A refused member removes its log first, so a crash meanwhile leaves a damaged directory. Etched had this bug.
    RefusedMemberRemovedUnordered => "refused-member-removed-unordered", "power-cut-in-a-refusal", ["watch:progress", "cluster:liveness"];
}
