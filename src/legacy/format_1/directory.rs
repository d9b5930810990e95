//! Recognises, reads and verifies a data directory of format 1. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;

use super::codec::meta;
use super::files::{self, IDENTITY};
use super::log::{LogReader, next_index};
use crate::legacy::format_1::codec::batch::Segment;
use crate::legacy::format_1::codec::convert_entry;
use crate::legacy::format_1::codec::identity::{self, Format, Owner};
use crate::legacy::format_2;
use crate::runtime::{Disk, Runtime, names_in};
use crate::state::members::id;
use crate::store::checkpoint::{self, CheckpointError, Loaded};
use crate::store::codec::log::{HEAD_BYTES, Record};
use crate::store::codec::{CodecError, envelope, membership};
use crate::store::wal::WalError;
use crate::types::OpenError;
use crate::types::{Command, Member, Payload, shell_path, truncate_log_command};

const MAX_IDENTITY_BYTES: u32 = 1 << 20;

/// The format of a directory. A new one counts as [`Format::Later`], and so does one that gives no sign of format 1.
pub(crate) async fn format<D: Disk>(disk: &D) -> Result<Format, OpenError> {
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
pub(crate) struct OldDirectory {
    pub(crate) summary: Summary,
    pub(super) checkpoint: Option<Loaded>,
    /// The segments of the log.
    pub(super) generations: Vec<u64>,
    /// Whether the log ends with an incomplete batch.
    pub(super) is_torn: bool,
}

/// What decides whether a start may migrate a directory.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Its member.
    pub owner: Owner,
    /// Empty if the first start ended before it wrote the first entry.
    pub voters: BTreeSet<u64>,
    /// Peer URLs of the members that have published themselves.
    pub published: BTreeMap<u64, Vec<String>>,
    /// Whether it has a checkpoint.
    pub has_checkpoint: bool,
    /// Whether it has no log, but the checkpoint's folder, which the first start created right after the log.
    pub is_log_lost: bool,
}

impl OldDirectory {
    pub(crate) async fn read<R: Runtime>(disk: &R::Disk, owner: Owner) -> Result<Self, OpenError> {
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
        let names = names_in(disk, "").await.map_err(|error| unreadable(&path, &error))?;
        let is_log_lost = generations.is_empty() && names.iter().any(|name| name == checkpoint::DIRECTORY);
        let summary = Summary { owner, voters, published, has_checkpoint: checkpoint.is_some(), is_log_lost };
        Ok(OldDirectory { summary, checkpoint, generations, is_torn: log.torn_at.is_some() })
    }
}

impl Summary {
    /// The first members, for a start of the member `name` whose flags list `founders`. Format 1 stored the peer URLs of
    /// a member only once it had started, so the flags must name the others. An ID is a hash of the peer URLs, which is
    /// why all members arrive at the same list. Errors: that start must not migrate the directory `path`.
    pub(crate) fn first_members(
        &self,
        path: &str,
        founders: &[Member],
        name: &str,
    ) -> Result<Vec<Member>, OpenError> {
        self.require_log(path)?;
        let owner = self.owner.member_id;
        if let Some(meant) = founders.iter().find(|founder| founder.name == name).map(|own| own.id)
            && meant != owner
            && self.voters.contains(&meant)
        {
            return Err(OpenError::Config(format!(
                "data directory {path} belongs to member {owner:x}, but the flags describe member {meant:x}; start \
                 {name:?} with its own directory"
            )));
        }
        let members = self.members(founders.iter().map(|it| (it.id, it.peer_urls.clone())).collect());
        let known = members.iter().filter(|member| !member.peer_urls.is_empty());
        let known: Vec<u64> = known.map(|member| member.id).collect();
        let is_complete = match self.voters.len() {
            0 => id::cluster_id(&known) == self.owner.cluster_id,
            voters => known.len() == voters,
        };
        if is_complete {
            return Ok(members);
        }
        Err(OpenError::Config(format!(
            "data directory {path} has format 1 and does not hold the peer URLs of all members; start it once with the \
             --initial-cluster and --initial-cluster-token that it was created with"
        )))
    }

    pub(super) fn require_log(&self, path: &str) -> Result<(), OpenError> {
        if !self.is_log_lost {
            return Ok(());
        }
        let word = shell_path(path);
        let last_resort = format!(
            "; otherwise 'etched util recover {word} --data-dir=NEW', with the member's --name and \
             --initial-* flags, creates a new cluster with its checkpoint"
        );
        Err(damaged(
            path,
            &"its write-ahead log is missing",
            if self.has_checkpoint { &last_resort } else { "" },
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
    if !names.iter().any(|name| name == format_2::FILE) {
        return Ok(None);
    }
    // It differs from one of format 2 only in its meta row.
    let folder = disk.subdirectory(checkpoint::DIRECTORY);
    let work = R::spawn_blocking("checkpoint", move || format_2::read(&folder, meta::decode, |_| Ok(())));
    match work.await.unwrap_or(Err(CheckpointError::Stopped)) {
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
            &format!("; otherwise run {} to continue without the corrupt part", truncate_log_command(path)),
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
