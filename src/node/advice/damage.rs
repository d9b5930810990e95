//! Errors for a data directory that cannot be used. It may hold the only copy of the data, so none of them advises to
//! give it up unless the other members have a quorum.

use std::fmt::Display;

use super::{recover, replace, shell_path};
use crate::node::OpenError;
use crate::raft::ConsensusError;
use crate::store::checkpoint::{self, CheckpointError};
use crate::store::codec::CodecError;
use crate::store::wal::{Recovered, WalError};
use crate::types::{Member, truncate_log_command};

const RESTORE: &str =
    "keep the directory and restore a backup (docs/operate/backup.md, \"Restore a cluster\")";

/// Makes the errors of one data directory.
pub(in crate::node) struct Damage {
    /// The data directory.
    pub path: String,
    /// Its member, if that is known.
    pub member: Option<Member>,
}

impl Damage {
    /// For the data directory `path` of an unknown member.
    pub fn of(path: impl Into<String>) -> Self {
        Damage { path: path.into(), member: None }
    }

    /// `alone` is the advice for a member without others.
    fn damaged(&self, fault: &str, alone: &str) -> OpenError {
        let replace = replace(self.member.as_ref());
        OpenError::Damaged(format!(
            "{fault}; if the other members have a quorum, {replace}; otherwise {alone}"
        ))
    }

    fn unusable(&self, part: &str, error: &dyn Display, is_newer_format: bool, alone: &str) -> OpenError {
        let fault = format!("{part} in data directory {} is not usable: {error}", self.path);
        if is_newer_format {
            return OpenError::Damaged(format!("{fault}; start it with the newer build that wrote it"));
        }
        self.damaged(&fault, alone)
    }

    /// The disk refuses an operation on `part`.
    pub fn io(&self, part: &str, error: &dyn Display) -> OpenError {
        OpenError::Disk(format!(
            "cannot open {part} in data directory {}: {error}; check the disk",
            self.path
        ))
    }

    pub fn identity(&self, error: &CodecError) -> OpenError {
        self.unusable("the file identity", error, error.is_newer_format(), &recover(&self.path))
    }

    pub fn no_identity(&self) -> OpenError {
        let fault = format!(
            "data directory {} is incomplete: it has data but no file identity; if a restore or migration was \
             interrupted, repeat it with an empty directory",
            self.path
        );
        self.damaged(&fault, &recover(&self.path))
    }

    pub fn log(&self, error: &WalError) -> OpenError {
        const PART: &str = "the write-ahead log";
        let alone = match error {
            WalError::Io { .. } => return self.io(PART, error),
            WalError::Missing { .. } => self.restore_or_salvage(),
            _ => format!(
                "run {} to continue without the corrupt part, or salvage the entries behind it too \
                 (docs/operate/recover.md, \"Salvage\")",
                truncate_log_command(&self.path)
            ),
        };
        self.unusable(PART, error, error.is_newer_format(), &alone)
    }

    /// The log was truncated, and the member has peers.
    pub fn truncated(&self) -> OpenError {
        let fault = format!(
            "the log in data directory {} was truncated, so the member may have forgotten what it has promised to \
             the others",
            self.path
        );
        self.damaged(&fault, &format!("{}, or continue alone with --force-new-cluster", recover(&self.path)))
    }

    /// No segment of the log is left.
    pub fn no_log(&self, has_checkpoint: bool) -> OpenError {
        let fault =
            format!("the write-ahead log of data directory {} is missing (is its disk mounted?)", self.path);
        let by_force = format!(
            "run {}, then start it with --force-new-cluster to continue alone, \
             without the writes after the checkpoint",
            truncate_log_command(&self.path)
        );
        self.damaged(&fault, if has_checkpoint { &by_force } else { RESTORE })
    }

    /// `log` has the checkpoint's main file, and the member's log if that is intact.
    pub fn checkpoint(&self, error: &CheckpointError, log: Option<(&str, &Recovered)>) -> OpenError {
        const PART: &str = "the checkpoint";
        if error.is_inconclusive() {
            return self.io(PART, error);
        }
        let from_log = log.filter(|(_, log)| log.last.is_some() && log.purged.is_none()).map(|(main, _)| {
            let file = shell_path(format_args!("{}/{}/{main}", self.path, checkpoint::DIRECTORY));
            format!("run 'mv {file} {file}.damaged' and restart: the log still has all writes")
        });
        self.unusable(
            PART,
            error,
            error.is_newer_format(),
            &from_log.unwrap_or_else(|| self.restore_or_salvage()),
        )
    }

    /// The log begins after the end of the checkpoint.
    pub fn gap(&self, from: u64, to: u64) -> OpenError {
        let fault = format!(
            "the checkpoint in data directory {} is missing or older than its log: neither has entries \
             {from} to {to}",
            self.path
        );
        self.damaged(&fault, &self.restore_or_salvage())
    }

    fn restore_or_salvage(&self) -> String {
        format!("{RESTORE}, or to salvage what is intact, {}", recover(&self.path))
    }
}

impl From<ConsensusError> for OpenError {
    fn from(error: ConsensusError) -> Self {
        match &error {
            ConsensusError::Disk(_) => OpenError::Disk(error.to_string()),
            ConsensusError::Unusable(reason) => Damage::of(String::new()).damaged(reason, RESTORE),
        }
    }
}
