//! What a data directory says of its member and its cluster.

use crate::legacy::{format_2, peek_meta};
use crate::node::advice::Damage;
use crate::node::members::identity;
use crate::node::storage::{checkpoint_file, has_any, read_log};
use crate::node::{NodeConfig, OpenError};
use crate::runtime::{Disk, Runtime};
use crate::state::members::Members;
use crate::store::checkpoint::{self, CheckpointError, check_unmarked, peek_manifest};
use crate::store::codec::command_of;
use crate::store::codec::identity::Identity;
use crate::store::wal::scan::Scan;
use crate::store::wal::{self, Recovered};
use crate::types::{Command, LogEntry, LogPosition, Member};

/// A data directory whose parts are intact and fit together, or in which only the checkpoint is corrupt.
pub(super) struct Stored {
    pub identity: Identity,
    pub log: Recovered,
    /// The end of the checkpoint.
    pub applied: Option<LogPosition>,
    /// Whether the member is in the member list at the end of the log.
    pub is_listed: bool,
    /// That list, and the member itself.
    members: Vec<Member>,
    /// Set if the checkpoint is corrupt: the error of a start that cannot rebuild it.
    pub corruption: Option<OpenError>,
}

impl Stored {
    /// `None` if the member begins without files. `is_meant` tells whether the flags describe a member.
    pub async fn read<R: Runtime>(
        disk: &R::Disk,
        log: &R::Disk,
        config: &NodeConfig,
        is_meant: impl Fn(&Member) -> bool,
    ) -> Result<Option<Stored>, OpenError> {
        let Some(identity) = identity::read(disk).await? else {
            return identity::check_new(disk, config).await.map(|()| None);
        };
        if identity.has_old_files {
            return identity::check_unforced(disk, config, false).map(|()| None);
        }
        let own = |members: &[Member]| members.iter().find(|member| member.id == identity.member_id).cloned();
        let damage = |members: &[Member]| {
            let own = own(members).or_else(|| own(&identity.members));
            // Otherwise the directory may be a copy of that of a healthy member.
            let own = own.filter(&is_meant);
            Damage {
                path: disk.display(),
                member: own.map(|own| Member { name: config.name.clone(), ..own }),
            }
        };
        let meta = match check_unmarked(disk).await.and(peek_meta::<R>(disk).await) {
            Ok(meta) => meta,
            Err(error) => {
                return Stored::corrupt::<R>((disk, log), identity.clone(), &error, &damage(&[]))
                    .await
                    .map(Some);
            }
        };
        let applied = meta.as_ref().map(|meta| meta.applied);
        let (listed, removed) =
            meta.map(|it| (it.state.members, it.state.removed_members)).unwrap_or_default();
        let damage = damage(&listed);
        let scan = match read_log::<R>(disk, log, applied, &damage).await {
            Ok(scan) => scan,
            // If the log is intact, the checkpoint is missing or too old for it.
            Err(refusal) => {
                return Stored::without_checkpoint::<R>((disk, log), identity, refusal).await.map(Some);
            }
        };
        if is_log_lost(disk, &scan, applied, &identity, config).await? {
            return Err(damage.no_log(applied.is_some()));
        }
        let mut members = members_after(Members::restore(listed, removed).unwrap_or_default(), &scan.entries);
        let is_listed = own(&members).is_some();
        if members.is_empty() {
            members.clone_from(&identity.members);
        } else if !is_listed {
            members.extend(own(&identity.members));
        }
        Ok(Some(Stored { identity, log: scan.recovered, applied, is_listed, members, corruption: None }))
    }

    /// A directory whose checkpoint has this `error`. Errors: another member's state would not help.
    async fn corrupt<R: Runtime>(
        (disk, log): (&R::Disk, &R::Disk),
        identity: Identity,
        error: &CheckpointError,
        damage: &Damage,
    ) -> Result<Stored, OpenError> {
        let recovered = wal::scan::read::<R>(disk, log, u64::MAX).await.ok().map(|scan| scan.recovered);
        let refusal = damage.checkpoint(error, checkpoint_file(disk).await?.zip(recovered.as_ref()));
        if error.is_corruption() {
            Stored::without_checkpoint::<R>((disk, log), identity, refusal).await
        } else {
            Err(refusal)
        }
    }

    /// Errors: `refusal`, unless the log is intact and a checkpoint of the current format is all that is missing.
    async fn without_checkpoint<R: Runtime>(
        (disk, log): (&R::Disk, &R::Disk),
        identity: Identity,
        refusal: OpenError,
    ) -> Result<Stored, OpenError> {
        if !matches!(refusal, OpenError::Damaged(_)) || checkpoint_file(disk).await? == Some(format_2::FILE) {
            return Err(refusal);
        }
        let damage = Damage::of(disk.display());
        let meta = peek_manifest::<R>(disk).await.map_err(|error| damage.checkpoint(&error, None))?;
        let next = meta.as_ref().map_or(u64::MAX, |meta| meta.applied.index + 1);
        let scan = match wal::scan::read::<R>(disk, log, next).await {
            Ok(scan) if scan.recovered.last.is_some() => scan,
            Err(error) if error.is_inconclusive() => return Err(damage.log(&error)),
            _ => return Err(refusal),
        };
        let listed = meta.and_then(|it| Members::restore(it.state.members, it.state.removed_members).ok());
        let members =
            listed.map_or_else(|| identity.members.clone(), |listed| members_after(listed, &scan.entries));
        let is_listed = members.iter().any(|member| member.id == identity.member_id);
        Ok(Stored {
            identity,
            log: scan.recovered,
            applied: None,
            is_listed,
            members,
            corruption: Some(refusal),
        })
    }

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

async fn is_log_lost(
    disk: &impl Disk,
    scan: &Scan,
    applied: Option<LogPosition>,
    identity: &Identity,
    config: &NodeConfig,
) -> Result<bool, OpenError> {
    if applied.is_some() {
        return Ok(scan.recovered.last.is_none()
            && scan.recovered.vote.is_none()
            && !config.force_new_cluster);
    }
    // A founder creates the checkpoint's folder after its log, and would begin an empty cluster again.
    Ok(!scan.has_segments && identity.is_founder && has_any(disk, &[checkpoint::DIRECTORY]).await?)
}

fn members_after(mut members: Members, entries: &[LogEntry]) -> Vec<Member> {
    for envelope in entries.iter().filter_map(|entry| command_of(&entry.payload).ok().flatten()) {
        match envelope.command {
            // An impossible change has no effect.
            Command::Members(change) => drop(members.change(&change)),
            Command::Publish(member) => members.publish(&member),
            _ => {}
        }
    }
    members.iter().cloned().collect()
}
