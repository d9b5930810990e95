//! Recognises, reads and verifies a data directory of format 1. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;

use super::files::{self, IDENTITY};
use super::log::{LogReader, next_index};
use crate::node::advice::{shell_path, truncate_log};
use crate::node::open_error::OpenError;
use crate::runtime::{Disk, Runtime, names_in};
use crate::store::checkpoint::{self, Loaded};
use crate::store::codec::format_1::batch::Segment;
use crate::store::codec::format_1::convert_entry;
use crate::store::codec::format_1::identity::{self, Format, Owner};
use crate::store::codec::log::{HEAD_BYTES, Record};
use crate::store::codec::{CodecError, envelope, membership};
use crate::store::wal::WalError;
use crate::types::{Command, Member, Payload};

const MAX_IDENTITY_BYTES: u32 = 1 << 20;

/// The format of a directory. A new one counts as [`Format::Later`], and so does one that gives no sign of format 1.
pub(super) async fn format<D: Disk>(disk: &D) -> Result<Format, OpenError> {
    let path = disk.display();
    let problem =
        match files::read(disk, IDENTITY, MAX_IDENTITY_BYTES).await.map(|bytes| identity::decode(&bytes)) {
            Ok(Ok(format)) => return Ok(format),
            Ok(Err(error)) => error.to_string(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => "it is missing".to_owned(),
            Err(error) => return Err(OpenError::Disk(format!("cannot read {path}/{IDENTITY}: {error}"))),
        };
    // Whoever opens the log reports a disk that fails.
    for generation in files::generations(disk).await.unwrap_or_default() {
        let head = files::read(disk, &files::segment_path(generation), HEAD_BYTES as u32).await;
        if (Segment { generation, bytes: &head.unwrap_or_default() }).head_at(0).is_some() {
            return Err(OpenError::Damaged(format!(
                "{path}/{IDENTITY} is not usable: {problem}; the directory has format 1 and is unchanged; the build \
                 that wrote it recreates this one file if it is missing, so start that build once without the file"
            )));
        }
    }
    Ok(Format::Later)
}

/// A verified directory.
pub(super) struct OldDirectory {
    pub(super) owner: Owner,
    pub(super) checkpoint: Option<Loaded>,
    /// The segments of the log.
    pub(super) generations: Vec<u64>,
    /// Whether the log ends with an incomplete batch.
    pub(super) is_torn: bool,
    /// Empty if the first start ended before it wrote the first entry.
    pub(super) voters: BTreeSet<u64>,
    /// Peer URLs of the members that have published themselves.
    published: BTreeMap<u64, Vec<String>>,
}

impl OldDirectory {
    pub(super) async fn read<R: Runtime>(disk: &R::Disk, owner: Owner) -> Result<Self, OpenError> {
        let path = disk.display();
        let generations =
            files::current_generations(disk).await.map_err(|error| unreadable(&path, &error))?;
        let checkpoint = read_checkpoint::<R>(disk).await?;
        let (mut voters, mut published) = (BTreeSet::new(), BTreeMap::new());
        if let Some(Loaded { state, membership, .. }) = &checkpoint {
            voters = voters_of(membership).map_err(|error| damaged(&path, &error, ""))?;
            published.extend(state.members().iter().map(|member| (member.id, member.peer_urls.clone())));
        }
        let log = LogReader::read(disk, &generations, |record| {
            let Record::Entry(entry) = record else { return Ok(()) };
            match convert_entry(entry, &[])?.payload {
                Payload::Blank => {}
                Payload::Membership(membership) => voters = voters_of(&membership)?,
                Payload::Command(command) => {
                    if let Command::Publish(member) = envelope::decode(&command)?.command {
                        published.insert(member.id, member.peer_urls);
                    }
                }
            }
            Ok(())
        });
        let log = log.await.map_err(|error| unusable_log(&path, &error))?;
        let (from, to) =
            (next_index(checkpoint.as_ref().map(|loaded| loaded.applied)), next_index(log.purged));
        if from < to {
            let problem = format!("entries {from} to {} are neither in the log nor in a checkpoint", to - 1);
            return Err(damaged(&path, &problem, ""));
        }
        Ok(OldDirectory { owner, checkpoint, generations, is_torn: log.torn_at.is_some(), voters, published })
    }

    /// Fails if the log is gone. The first start created the checkpoint's folder right after the log.
    pub(super) async fn require_log<D: Disk>(&self, disk: &D) -> Result<(), OpenError> {
        let path = disk.display();
        let names = names_in(disk, "").await.map_err(|error| unreadable(&path, &error))?;
        if !self.generations.is_empty() || !names.iter().any(|name| name == checkpoint::DIRECTORY) {
            return Ok(());
        }
        let word = shell_path(&path);
        let last_resort = format!(
            "; otherwise 'etched util recover {word} --data-dir=NEW', with the member's --name and \
             --initial-* flags, creates a new cluster with its checkpoint"
        );
        Err(damaged(
            &path,
            &"its write-ahead log is missing",
            if self.checkpoint.is_some() { &last_resort } else { "" },
        ))
    }

    /// The voters as the first log entry of format 2 lists them. `given` has further peer URLs by member id.
    pub(super) fn members(&self, given: BTreeMap<u64, Vec<String>>) -> Vec<Member> {
        let member = |id: &u64| {
            let mut peer_urls = self.published.get(id).or(given.get(id)).cloned().unwrap_or_default();
            peer_urls.sort();
            Member { id: *id, peer_urls, ..Member::default() }
        };
        if self.voters.is_empty() {
            given.keys().map(member).collect()
        } else {
            self.voters.iter().map(member).collect()
        }
    }
}

fn voters_of(encoded: &[u8]) -> Result<BTreeSet<u64>, CodecError> {
    Ok(membership::decode(encoded)?.configs.into_iter().flatten().collect())
}

async fn read_checkpoint<R: Runtime>(disk: &R::Disk) -> Result<Option<Loaded>, OpenError> {
    let path = disk.display();
    let names = names_in(disk, checkpoint::DIRECTORY).await.map_err(|error| unreadable(&path, &error))?;
    if !names.iter().any(|name| name == checkpoint::FILE) {
        return Ok(None);
    }
    match checkpoint::format_1::read::<R>(disk.subdirectory(checkpoint::DIRECTORY)).await {
        Ok(loaded) => Ok(Some(loaded)),
        Err(error) if error.is_io() => Err(unreadable(&path, &error)),
        Err(error) => Err(damaged(&path, &error, "")),
    }
}

pub(super) fn unusable_log(path: &str, error: &WalError) -> OpenError {
    match error {
        WalError::Io { .. } => unreadable(path, error),
        WalError::Corrupt { .. } => damaged(
            path,
            error,
            &format!("; otherwise run {} to continue without the corrupt part", truncate_log(path)),
        ),
        _ => damaged(path, error, ""),
    }
}

pub(super) fn unreadable(path: &str, error: &dyn Display) -> OpenError {
    OpenError::Disk(format!("cannot read data directory {path}: {error}; check the disk"))
}

pub(super) fn damaged(path: &str, problem: &dyn Display, last_resort: &str) -> OpenError {
    OpenError::Damaged(format!(
        "data directory {path} has format 1 and is corrupt: {problem}; it is unchanged, so keep it; if a \
         majority of its cluster is healthy, upgrade those members and replace this one \
         (docs/operate/members.md); on a single member, restore a copy of the directory{last_resort}"
    ))
}
