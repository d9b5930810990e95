//! What the schedule is told, and what it asks for.

use std::time::Duration;

use crate::types::{Error, LogPosition};

/// Someone who waits for an [`Action::Answer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller(pub u64);

/// Something that has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The log is replayed.
    Started,
    /// The member stops, and all jobs are cancelled.
    Stop,
    /// The time has come that the schedule has named.
    Timer,

    /// Committed entries are ready to be applied.
    Entries {
        /// Whether the member is short of memory.
        is_memory_tight: bool,
    },
    /// They have waited long for a save.
    SaveIsSlow {
        /// The memory that unsaved values may take meanwhile.
        spare_bytes: u64,
    },
    /// A new reading has found too little memory for the next entry.
    LacksMemory,
    /// The next entry needs a value that cannot be read.
    LacksValue,
    /// The next entry has the memory or the values that it needs.
    Supplied,
    /// The state was copied, and the next entry is applied to the copy.
    Copied,
    /// Entries were applied.
    Applied(Batch),
    /// Some records were examined after a compaction.
    Removed {
        /// Whether any of them was removed.
        has_removed: bool,
        /// Whether others are left.
        has_more: bool,
    },

    /// A snapshot is ready to be installed.
    Snapshot,
    /// The disk has no space for a snapshot.
    SnapshotRefused,
    /// A snapshot up to this position is durable, and has replaced the state.
    Replaced(LogPosition),
    /// Its installation has let go of the old tables.
    Installed,

    /// A caller waits for a save of all that is applied.
    Save(Caller),
    /// A save would help, but nobody waits for it.
    SaveWanted(Urgency),
    /// [`Job::Save`] has taken its view of the state.
    SaveBegan,
    /// It has ended.
    SaveEnded {
        /// False if the disk has refused it.
        is_saved: bool,
        /// The time since it began.
        took: Duration,
    },

    /// A caller waits for a rewrite of all tables with garbage.
    Defragment(Caller),
    /// A caller has stopped waiting.
    Cancelled(Caller),
    /// A table may be worth rewriting or removing.
    TablesChanged,
    /// [`Job::ListTables`] has ended.
    TablesListed {
        /// Above the numbers of all tables.
        below: u64,
    },
    /// [`Job::Rewrite`] has ended.
    RewriteEnded(Rewritten),
    /// [`Job::Sweep`] has ended.
    Swept,

    /// [`Job::Remove`] has ended.
    RemovalEnded,
    /// A corrupt value gives reason to verify all files now.
    DamageSuspected,
    /// [`Job::Scrub`] has ended.
    Scrubbed,

    /// So many placeholders exist. It follows the end of every job.
    PlaceholdersCounted(usize),
    /// [`Job::Tidy`] has ended.
    Tidied,
}

/// Entries that were applied together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The position of the last one.
    pub last: LogPosition,
    /// Their number.
    pub entries: u64,
    /// What they keep in memory until they are saved.
    pub bytes: u64,
    /// Whether one was a compaction.
    pub has_compacted: bool,
    /// Whether one was applied to a copy, which has replaced the state.
    pub has_adopted_copy: bool,
    /// Whether the member is short of memory.
    pub is_memory_tight: bool,
}

/// How much a save is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Only if enough is unsaved to help a write that waits for memory.
    IfItFreesMemory,
    /// Unless the disk has just refused one.
    Soon,
    /// Even then.
    Now,
}

/// How a rewrite has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rewritten {
    /// No table needs one.
    Nothing,
    /// The new tables are durable, and the next save switches to them.
    Copied,
    /// The disk was full, but has the space of the reserve now.
    TookReserve,
    /// These tables have a value that the disk does not return at all, and that no other member has sent.
    Unreadable(Vec<u64>),
    /// The disk has refused the copy of these tables.
    Refused(Vec<u64>),
}

/// Something that must happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Start a job, which reports its end as an event.
    Start(Job),
    /// Wake the applying task, whose wait for a save has ended.
    ResumeApply,
    /// Let the log be purged up to this position.
    Durable(LogPosition),
    /// Answer a caller. Errors: NoSpace, Stopped.
    Answer(Caller, Result<(), Error>),
}

impl Action {
    pub(super) fn answer(caller: Caller, had_space: bool) -> Action {
        Action::Answer(caller, if had_space { Ok(()) } else { Err(Error::NoSpace) })
    }
}

/// Work that takes time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Save the state.
    Save,
    /// Find out which tables exist, so that a defragmentation ends although new ones keep coming.
    ListTables,
    /// Copy the live records of the tables that need it most.
    Rewrite {
        /// For a defragmentation: any garbage is too much in the tables with lower numbers.
        all_below: Option<u64>,
        /// The tables to leave alone.
        skipped: Vec<u64>,
    },
    /// Remove unused files, and set disk space aside.
    Sweep,
    /// Remove compacted records from memory until none is left.
    Remove,
    /// Verify all records and files.
    Scrub,
    /// Remove all placeholders.
    Tidy,
}
