//! What a survey has found in a member's folder: plain facts.

use std::io;

use super::recovery::Recovery;
use crate::legacy::format_1;
use crate::node::advice::Damage;
use crate::store::checkpoint::CheckpointError;
use crate::store::codec::CodecError;
use crate::store::codec::identity::Identity;
use crate::store::wal::{Recovered, WalError};
use crate::types::{LogPosition, Member, OpenError};

/// A member's folder.
#[derive(Debug)]
pub struct Inventory {
    /// The folder, for messages.
    pub path: String,
    /// What it holds.
    pub contents: Contents,
}

/// The files in a member's folder, by their format.
#[derive(Debug)]
pub enum Contents {
    /// Format 1, or the refusal of its damage.
    Format1(Result<format_1::Summary, OpenError>),
    /// Format 1 with a log that was just moved to `--wal-dir`. It can be read once the folder has a link to it.
    Format1WithMovedLog,
    /// A migration from format 1 that has passed its point of no return.
    HalfMigrated {
        /// The number of segments that the log must have.
        segments: u64,
    },
    /// Format 2 or later, or nothing at all.
    Current(Box<Files>),
}

/// The files of format 2 or later.
#[derive(Debug)]
pub struct Files {
    /// `None` if the file is missing.
    pub identity: Option<Result<Identity, CodecError>>,
    /// Whether any file has the name of a log segment, a table or a checkpoint.
    pub has_data: bool,
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// What the next start finds in the log.
    pub log: Result<Recovered, WalError>,
    /// False if the log was never opened, or is gone without a trace.
    pub has_segments: bool,
    /// Whether the log is damaged, but only where the checkpoint has its entries.
    pub is_log_mendable: bool,
    /// The newest member list that the files tell. Empty if they tell none.
    pub members: Vec<Member>,
    /// What an offline command has left to the next start.
    pub recovery: io::Result<Option<Recovery>>,
    /// Whether the directory was etcd's.
    pub is_taken_over: bool,
}

/// A checkpoint, which may be missing or damaged.
#[derive(Debug)]
pub struct Checkpoint {
    /// Whether its folder exists. A first start creates that right after the log.
    pub has_folder: bool,
    /// The file that makes the folder a checkpoint.
    pub main_file: Option<&'static str>,
    /// Its last entry, after all that a start reads was verified. `None` without a checkpoint.
    pub applied: Result<Option<LogPosition>, CheckpointError>,
    /// Set if the running member has found a value to be lost.
    pub mark: Option<CheckpointError>,
    /// The last entry according to the manifest or its copy, whatever the state of the tables.
    pub listed: Option<LogPosition>,
    /// What its second copies can make up for, if it needs them.
    pub copies: Result<Option<Copies>, CheckpointError>,
}

/// The second copies of the damaged parts of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copies {
    /// They restore everything.
    Complete,
    /// The damage may also have hit large values, which have no copy.
    WithoutValues,
}

impl Checkpoint {
    /// Why a member cannot run on it.
    pub fn fault(&self) -> Option<&CheckpointError> {
        self.mark.as_ref().or(self.applied.as_ref().err())
    }
}

impl Files {
    /// The first and last of the entries that neither the intact checkpoint nor the intact log has.
    pub fn gap(&self) -> Option<(u64, u64)> {
        let next = self.checkpoint.applied.as_ref().ok()?.map_or(0, |applied| applied.index + 1);
        let purged = self.log.as_ref().ok()?.purged?;
        (purged.index >= next).then_some((next, purged.index))
    }

    /// Whether the checkpoint is faulty, or is missing or too old for the log.
    pub fn needs_checkpoint(&self) -> bool {
        self.checkpoint.fault().is_some() || self.gap().is_some()
    }

    /// The error for a log that is damaged, or that begins after the end of the checkpoint.
    pub(super) fn missing_entries(&self, damage: &Damage) -> Option<OpenError> {
        let has_checkpoint = matches!(self.checkpoint.applied, Ok(Some(_)));
        match &self.log {
            Err(WalError::Deleted { newest: 0, .. }) => Some(damage.no_log(has_checkpoint)),
            Err(error) => Some(damage.log(error)),
            Ok(_) => self.gap().map(|(from, to)| damage.gap(from, to)),
        }
    }

    /// The member, if its identity and its log are intact.
    pub(super) fn member(&self) -> Option<Stored<'_>> {
        let (identity, log) = (self.identity.as_ref()?.as_ref().ok()?, self.log.as_ref().ok()?);
        let applied = self.checkpoint.applied.as_ref().ok().filter(|_| !self.needs_checkpoint());
        let is_own = |member: &&Member| member.id == identity.member_id;
        let (mut members, is_listed) = (self.members.clone(), self.members.iter().any(|it| is_own(&it)));
        if members.is_empty() {
            members.clone_from(&identity.members);
        } else if !is_listed && !self.needs_checkpoint() {
            members.extend(identity.members.iter().find(is_own).cloned());
        }
        Some(Stored { identity, log, applied: applied.copied().flatten(), is_listed, members })
    }
}

/// What a directory says of its member and its cluster.
pub(super) struct Stored<'a> {
    pub identity: &'a Identity,
    pub log: &'a Recovered,
    /// The end of the checkpoint, if the member can run on that.
    pub applied: Option<LogPosition>,
    /// Whether the member is in the member list at the end of the log.
    pub is_listed: bool,
    /// That list, and the member itself.
    members: Vec<Member>,
}

impl Stored<'_> {
    /// The index below which the directory has all entries.
    pub fn held(&self) -> u64 {
        [self.log.last, self.applied].into_iter().flatten().map(|last| last.index + 1).max().unwrap_or(0)
    }

    /// Whether the directory has nothing but the first log entry, which each founder writes by itself.
    pub fn is_blank(&self) -> bool {
        self.held() <= 1 && self.applied.is_none() && self.log.purged.is_none()
    }

    /// Whether the cluster began with this member alone.
    pub fn is_only_founder(&self) -> bool {
        self.identity.is_founder && self.identity.members.len() == 1
    }

    pub fn own(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.id == self.identity.member_id)
    }

    pub fn others(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.id != self.identity.member_id)
    }
}
