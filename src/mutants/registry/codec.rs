//! The mutants of the encodings.

mutants! {
    /// A logged permission to write is applied as one to read and write.
    /// Known to break `auth:permissions-enforced`.
    WritePermissionAlsoReads => "write-permission-also-reads", "users", [];
    /// A logged compare of a create revision is applied to the modification revision.
    /// Known to break `kv:correct-revision`.
    LoggedCompareOfOtherRevision => "logged-compare-of-other-revision", "everything", [];
    /// A delete that has gone through the log returns no previous records.
    /// Known to break `kv:correct-response`.
    LoggedDeleteWithoutPrevKv => "logged-delete-without-prev-kv", "everything", [];
    /// A put that keeps the value of its key clears the value once it has gone through the log.
    /// Known to break `watch:reliable`.
    LoggedPutDropsValue => "logged-put-drops-value", "everything", [];
}
