//! What a recovery leaves to the next start of the member: to raise the revision, by the clock of that moment. The command
//! that writes the directory cannot do that, because the directories of one cluster are written at different times.

use std::io::{self, ErrorKind};

use crate::node::advice::Damage;
use crate::node::{NodeConfig, OpenError};
use crate::raft::{Start, begin_restored};
use crate::runtime::{Disk, File, OpenMode, Runtime, names_in, replace_file};
use crate::store::codec::identity::Identity;
use crate::store::wal::{self, Wal};
use crate::types::limits::SAFEGUARDS_LEVEL;
use crate::types::{Command, DowngradeStep, Raise};

/// In the log's folder, so that it moves with the log.
const FILE: &str = "recovery.due";

/// A recovery that the next start completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The directory is new. Its cluster raises the revision by at least this much, or keeps it.
    Restored(Option<u64>),
    /// The log has lost its end. Only a member that is alone may continue unasked.
    Truncated {
        /// Whether the member is its whole cluster.
        is_alone: bool,
    },
}

impl Recovery {
    /// The file, from the member's folder.
    pub(super) const PATH: &str = "wal/recovery.due";

    fn encode(self) -> String {
        match self {
            Recovery::Restored(None) => "restored\n".to_owned(),
            Recovery::Restored(Some(by)) => format!("restored {by}\n"),
            Recovery::Truncated { is_alone: false } => "truncated\n".to_owned(),
            Recovery::Truncated { is_alone: true } => "truncated alone\n".to_owned(),
        }
    }

    fn decode(text: &str) -> Option<Recovery> {
        match text.strip_suffix('\n')? {
            "restored" => Some(Recovery::Restored(None)),
            "truncated" => Some(Recovery::Truncated { is_alone: false }),
            "truncated alone" => Some(Recovery::Truncated { is_alone: true }),
            line => Some(Recovery::Restored(Some(line.strip_prefix("restored ")?.parse().ok()?))),
        }
    }

    /// Notes it in the data directory `disk`.
    pub(crate) async fn write(self, disk: &impl Disk) -> io::Result<()> {
        replace_file(&disk.subdirectory(wal::DIRECTORY), FILE, self.encode().into_bytes()).await
    }

    /// The recovery that is due in the data directory `disk`. Removes the note of a member that was replaced.
    pub(super) async fn due(disk: &impl Disk) -> Result<Option<Recovery>, OpenError> {
        let (log, failed) =
            (disk.subdirectory(wal::DIRECTORY), |error| Damage::of(disk.display()).io(Self::PATH, &error));
        let due = Recovery::read(&log).await.map_err(failed)?;
        if due.is_none() && names_in(&log, "").await.map_err(failed)?.iter().any(|name| name == FILE) {
            remove(disk).await.map_err(failed)?;
        }
        Ok(due)
    }

    /// The recovery that is noted in the folder `log`. Without a log, it is that of a member that was replaced.
    pub(super) async fn read(log: &impl Disk) -> io::Result<Option<Recovery>> {
        let names = names_in(log, "").await?;
        let has_log = names.iter().any(|name| wal::parse_segment_name(name).is_some());
        if !has_log || !names.iter().any(|name| name == FILE) {
            return Ok(None);
        }
        let bytes = log.open(FILE, OpenMode::Read).await?.read_at(0, 64).await?;
        let decoded = str::from_utf8(&bytes).ok().and_then(Recovery::decode);
        decoded.map(Some).ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "it is corrupt"))
    }
}

/// Prepares the log of a restored member, unless it goes on alone. Returns the recovery if it is still due.
pub(super) async fn begin<R: Runtime>(
    due: Option<Recovery>,
    start: &Start,
    (disk, wal): (&R::Disk, &Wal<R>),
    identity: &Identity,
) -> Result<Option<Recovery>, OpenError> {
    let (Some(Recovery::Restored(by)), Start::Bootstrap(_)) = (due, start) else { return Ok(due) };
    let begun = begin_restored(wal, (identity.member_id, &identity.members), by.map(raise::<R>)).await;
    begun.map_err(|error| Damage::of(disk.display()).io("the write-ahead log", &error))?;
    end(due, disk).await.map(|()| None)
}

/// The log has the raise, so no later start repeats it.
pub(in crate::node) async fn end(due: Option<Recovery>, disk: &impl Disk) -> Result<(), OpenError> {
    if due.is_none() {
        return Ok(());
    }
    remove(disk).await.map_err(|error| Damage::of(disk.display()).io(Recovery::PATH, &error))
}

/// The commands with which a member goes on alone. It is its whole cluster, so it needs nobody's consent to the level.
pub(in crate::node) fn commands_alone<R: Runtime>(
    config: &NodeConfig,
    due: Option<Recovery>,
) -> Vec<Command> {
    if config.newest_level < SAFEGUARDS_LEVEL || mutant!(ForcedClusterKeepsRevision) {
        return Vec::new();
    }
    let by = if let Some(Recovery::Restored(Some(by))) = due { by } else { 0 };
    vec![Command::Downgrade(DowngradeStep::End), Command::RaiseLevel(SAFEGUARDS_LEVEL), raise::<R>(by)]
}

fn raise<R: Runtime>(by: u64) -> Command {
    tracing::info!("raising the revision after a recovery, so that clients resync");
    Command::RaiseRevision(Raise::at(R::wall_time().0, by))
}

async fn remove(disk: &impl Disk) -> io::Result<()> {
    disk.remove(Recovery::PATH).await?;
    disk.sync_dir(wal::DIRECTORY).await
}
