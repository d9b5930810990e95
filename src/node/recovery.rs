//! What a recovery leaves to the next start of the member: to raise the revision, by the clock of that moment. The command
//! that writes the directory cannot do that, because the directories of one cluster are written at different times.

use std::io::{self, ErrorKind};

use super::advice::Damage;
use super::{NodeConfig, OpenError};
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
pub(crate) enum Recovery {
    /// The directory is new. Its cluster raises the revision by at least this much, or keeps it.
    Restored(Option<u64>),
    /// The log has lost its end. Only a member that is alone may continue unasked.
    Truncated { is_alone: bool },
}

impl Recovery {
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
    pub async fn write(self, disk: &impl Disk) -> io::Result<()> {
        replace_file(&disk.subdirectory(wal::DIRECTORY), FILE, self.encode().into_bytes()).await
    }

    /// The recovery that is due in the data directory `disk`. Errors: also a truncated log that needs the operator's
    /// word.
    pub(super) async fn due(disk: &impl Disk, config: &NodeConfig) -> Result<Option<Recovery>, OpenError> {
        let damage = Damage::of(disk.display());
        match Recovery::read(disk).await.map_err(|error| damage.io(&path(), &error))? {
            Some(Recovery::Truncated { is_alone: false }) if !config.force_new_cluster => {
                Err(damage.truncated())
            }
            due => Ok(due),
        }
    }

    async fn read(disk: &impl Disk) -> io::Result<Option<Recovery>> {
        let names = names_in(disk, wal::DIRECTORY).await?;
        if !names.iter().any(|name| name == FILE) {
            return Ok(None);
        }
        if !names.iter().any(|name| wal::parse_segment_name(name).is_some()) {
            // It belongs to a member that was replaced.
            return remove(disk).await.map(|()| None);
        }
        let bytes = disk.open(&path(), OpenMode::Read).await?.read_at(0, 64).await?;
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
pub(super) async fn end(due: Option<Recovery>, disk: &impl Disk) -> Result<(), OpenError> {
    if due.is_none() {
        return Ok(());
    }
    remove(disk).await.map_err(|error| Damage::of(disk.display()).io(&path(), &error))
}

/// The commands with which a member goes on alone. It is its whole cluster, so it needs nobody's consent to the level.
pub(super) fn commands_alone<R: Runtime>(config: &NodeConfig, due: Option<Recovery>) -> Vec<Command> {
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

fn path() -> String {
    format!("{}/{FILE}", wal::DIRECTORY)
}

async fn remove(disk: &impl Disk) -> io::Result<()> {
    disk.remove(&path()).await?;
    disk.sync_dir(wal::DIRECTORY).await
}
