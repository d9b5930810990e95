//! Reads and writes the objects of a backup.

use std::io;
use std::sync::{Arc, Mutex};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::key::{self, BackupKey};
use super::names::{History, Object, Section};
use super::object_store::ObjectStore;
use crate::runtime::{Runtime, lock};
use crate::store::codec::frame;
use crate::store::codec::log::piece::{self, LogPiece};
use crate::types::LogPosition;

/// Clusters with the same id that one place tells apart.
const MAX_BEGINNINGS: u64 = 1 << 20;

/// Longer than any object of a backup.
pub(crate) const MAX_OBJECT_BYTES: usize = frame::MAX_PAYLOAD_BYTES + frame::HEAD_BYTES;

/// A backup. Its objects have checksums, and are encrypted if there is a key.
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    key: Option<BackupKey>,
    /// See [`Archive::with_other_keys`].
    other_keys: Vec<Option<BackupKey>>,
    salts: Mutex<ChaCha8Rng>,
}

/// The newest part of a cluster's backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The newest history.
    pub history: History,
    /// Its newest section.
    pub section: Section,
    /// Position of the last entry. `None` if the history cannot be continued, because it is damaged, or encrypted with
    /// another key.
    pub position: Option<LogPosition>,
    /// Whether the section has its whole base.
    pub has_base: bool,
    /// Pieces of the log in the section.
    pub pieces: usize,
}

/// How an object is encrypted, compared with the keys of an [`Archive`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seal {
    /// Like the objects that are written now.
    Current,
    /// With one of the other keys.
    Other,
    /// With a key that is missing.
    Locked,
    /// Not at all, although there is a key.
    Cleartext,
}

/// Whether a cluster with the id `own` may be saved under `saved`; see [`Archive::beginnings`].
pub(crate) fn is_id_of(saved: u64, own: u64) -> bool {
    saved.wrapping_sub(own) < MAX_BEGINNINGS
}

/// Whether the parts of a base are complete.
pub(super) fn has_base(objects: &[Object]) -> bool {
    let parts = objects.iter().filter_map(|object| match object {
        Object::Base { part, is_last } => Some((*part, *is_last)),
        Object::Log { .. } => None,
    });
    let last = parts.clone().find_map(|(part, is_last)| is_last.then_some(part));
    last.is_some_and(|last| (0..=last).all(|part| parts.clone().any(|(found, _)| found == part)))
}

/// The place of an object in the store.
fn path(history: History, section: Section, object: Object) -> String {
    format!("{history}/{section}/{object}")
}

pub(super) fn is_unusable(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
}

impl Archive {
    /// The backup in `store`.
    pub fn new<R: Runtime>(store: Arc<dyn ObjectStore>, key: Option<BackupKey>) -> Self {
        Archive { store, key, other_keys: Vec::new(), salts: Mutex::new(R::rng("backup salts")) }
    }

    /// Also reads objects with these keys. `None` stands for cleartext, which anyone could have written.
    pub fn with_other_keys(self, other_keys: Vec<Option<BackupKey>>) -> Self {
        Archive { other_keys, ..self }
    }

    pub(crate) fn is_encrypting(&self) -> bool {
        self.key.is_some()
    }

    /// All histories, by cluster and number.
    pub async fn histories(&self) -> io::Result<Vec<History>> {
        Ok(self.store.list("").await?.iter().filter_map(|name| History::parse(name)).collect())
    }

    /// The sections of a history, by index.
    pub async fn sections(&self, history: History) -> io::Result<Vec<Section>> {
        let names = self.store.list(&history.to_string()).await?;
        Ok(names.iter().filter_map(|name| Section::parse(name)).collect())
    }

    /// The sections of several histories, in order.
    pub(crate) async fn sections_of(&self, histories: &[History]) -> io::Result<Vec<(History, Section)>> {
        let mut all = Vec::new();
        for history in histories {
            all.extend(self.sections(*history).await?.into_iter().map(|section| (*history, section)));
        }
        Ok(all)
    }

    /// Whether `folder` lists nothing, in a store whose folders exist only through their objects.
    pub(super) async fn is_empty_in_bucket(&self, folder: &str) -> io::Result<bool> {
        Ok(!self.store.may_be_unmounted() && self.store.list(folder).await?.is_empty())
    }

    /// The objects of a section: first its base, then its log.
    pub async fn objects(&self, history: History, section: Section) -> io::Result<Vec<Object>> {
        let names = self.store.list(&format!("{history}/{section}")).await?;
        Ok(names.iter().filter_map(|name| Object::parse(name)).collect())
    }

    /// Whether the base of a section is complete.
    pub async fn has_base(&self, history: History, section: Section) -> io::Result<bool> {
        Ok(has_base(&self.objects(history, section).await?))
    }

    /// Stores an object durably.
    pub async fn write<R: Runtime>(
        &self,
        history: History,
        section: Section,
        object: Object,
        mut content: Vec<u8>,
    ) -> io::Result<()> {
        let name = path(history, section, object);
        if let Some(key) = self.key.clone() {
            let mut salt = [0; key::SALT_BYTES];
            lock(&self.salts).fill_bytes(&mut salt);
            let named = name.clone();
            let encrypted = R::spawn_blocking("encrypt", move || key.encrypt(&named, salt, &content));
            content = encrypted.await.map_err(io::Error::other)??;
        }
        self.store.put(&name, content).await
    }

    /// The content of an object. An object that is damaged, or encrypted with another key, is an error of kind
    /// `InvalidData`.
    pub async fn read(&self, history: History, section: Section, object: Object) -> io::Result<Vec<u8>> {
        let name = path(history, section, object);
        let unusable = |reason: &str| {
            let message = format!("backup object {name} is not usable: {reason}");
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        let content = self.store.get(&name).await?;
        self.open(&name, content).map_err(|error| unusable(&error.to_string()))
    }

    /// Tries each key.
    fn open(&self, name: &str, content: Vec<u8>) -> io::Result<Vec<u8>> {
        let keys = || [&self.key].into_iter().chain(&self.other_keys);
        if !key::is_encrypted(&content) && keys().any(Option::is_none) {
            return Ok(content);
        }
        let mut opened = Err(io::Error::other("it is encrypted; specify its key"));
        for key in keys().flatten() {
            opened = opened.or_else(|_| key.decrypt(name, &content));
        }
        opened
    }

    /// How a section was begun, by its first object. `None` if that is missing or damaged.
    pub(crate) async fn seal_of(&self, history: History, section: Section) -> io::Result<Option<Seal>> {
        let Some(first) = self.objects(history, section).await?.into_iter().next() else { return Ok(None) };
        let name = path(history, section, first);
        let content = match self.store.get(&name).await {
            Err(error) if is_unusable(&error) => return Ok(None),
            content => content?,
        };
        Ok(match (key::is_sealed(&content), &self.key) {
            (false, _) if key::is_encrypted(&content) || frame::decode(&content).is_err() => None,
            (false, None) => Some(Seal::Current),
            (true, Some(key)) if key.decrypt(&name, &content).is_ok() => Some(Seal::Current),
            (is_sealed, _) => Some(match self.open(&name, content) {
                Ok(_) => Seal::Other,
                Err(_) if is_sealed => Seal::Locked,
                Err(_) => Seal::Cleartext,
            }),
        })
    }

    /// Whether the newest intact section of a cluster is encrypted with a key that is missing here.
    pub(crate) async fn is_locked(&self, cluster_id: u64) -> io::Result<bool> {
        for history in self.histories().await?.into_iter().rev().filter(|it| it.cluster_id == cluster_id) {
            for section in self.sections(history).await?.into_iter().rev() {
                if let Some(seal) = self.seal_of(history, section).await? {
                    return Ok(seal == Seal::Locked);
                }
            }
        }
        Ok(false)
    }

    /// A piece of the log, or the head of a base.
    pub async fn read_piece(
        &self,
        history: History,
        section: Section,
        object: Object,
    ) -> io::Result<LogPiece> {
        let content = self.read(history, section, object).await?;
        let corrupt = |error: &dyn std::fmt::Display| {
            let message = format!("backup object {} is corrupt: {error}", path(history, section, object));
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        let piece = piece::decode(&content).map_err(|error| corrupt(&error))?;
        let named = match object {
            Object::Log { first, last } => (first.checked_sub(1), last),
            Object::Base { .. } => (Some(section.index), section.index),
        };
        if (Some(piece.previous.index), piece.last().index) != named {
            return Err(corrupt(&"it has other log entries than its name says"));
        }
        Ok(piece)
    }

    /// Removes an object.
    pub async fn delete(&self, history: History, section: Section, object: Object) -> io::Result<()> {
        self.store.delete(&path(history, section, object)).await
    }

    /// Removes the folder of a section without objects.
    pub async fn delete_section(&self, history: History, section: Section) -> io::Result<()> {
        self.store.delete(&format!("{history}/{section}")).await
    }

    /// Removes the folder of a history without sections.
    pub async fn delete_history(&self, history: History) -> io::Result<()> {
        self.store.delete(&history.to_string()).await
    }

    #[cfg(test)]
    pub async fn end(&self, cluster_id: u64) -> io::Result<Option<End>> {
        match self.beginnings(cluster_id).await?.first() {
            Some(history) => self.end_of(*history).await.map(Some),
            None => Ok(None),
        }
    }

    /// The newest history under each ID of a cluster, from the last ID to the first.
    ///
    /// A cluster that begins anew with the same flags has the same ID. It is saved under the next ID, so that it neither
    /// hides nor removes the backup of the lost one.
    pub(crate) async fn beginnings(&self, cluster_id: u64) -> io::Result<Vec<History>> {
        let mut histories = self.histories().await?;
        histories.retain(|history| is_id_of(history.cluster_id, cluster_id));
        histories.reverse();
        histories.dedup_by_key(|history| history.cluster_id);
        Ok(histories)
    }

    /// The end of a history.
    pub(crate) async fn end_of(&self, history: History) -> io::Result<End> {
        for section in self.sections(history).await?.into_iter().rev() {
            let objects = self.objects(history, section).await?;
            // The head of the base comes before all logs.
            let last = objects.iter().copied().max_by_key(|object| match object {
                Object::Log { last, .. } => (1, *last),
                Object::Base { part, .. } => (0, u64::MAX - u64::from(*part)),
            });
            let Some(last) = last else { continue };
            let position = match self.read_piece(history, section, last).await {
                Ok(piece) => Some(piece.last()),
                Err(error) if is_unusable(&error) => {
                    tracing::warn!(%error, "the backup cannot be continued");
                    None
                }
                Err(error) => return Err(error),
            };
            let pieces = objects.iter().filter(|object| matches!(object, Object::Log { .. })).count();
            return Ok(End { history, section, position, has_base: has_base(&objects), pieces });
        }
        // An empty folder has the number of a history that was removed, or never began.
        let section = Section { index: 0, revision: 0, time_ms: 0 };
        Ok(End { history, section, position: None, has_base: false, pieces: 0 })
    }
}
