//! The file `contacts`: the data directory of each member at the first contact with it.
//!
//! A member that returns with another directory has forgotten its votes and acknowledgements. The replicated
//! member list has its directory only after the member has published itself, and this member may lag behind.

use std::collections::BTreeMap;
use std::io;

use crate::runtime::{Disk, File, OpenMode, Runtime, is_refusal, replace_file};
use crate::store::codec::contacts;

const FILE: &str = "contacts";

/// The contacts of one member.
pub(super) struct Contacts<R: Runtime> {
    disk: R::Disk,
    /// Data directories by member. Invariant: the file holds all of them.
    directories: tokio::sync::Mutex<BTreeMap<u64, u64>>,
}

impl<R: Runtime> Contacts<R> {
    /// Reads the file in the data directory `disk`.
    pub async fn open(disk: R::Disk) -> io::Result<Self> {
        let directories = match disk.open(FILE, OpenMode::Read).await {
            Ok(file) => {
                let length = file.len().await?;
                let bytes = file.read_at(0, usize::try_from(length).unwrap_or(usize::MAX)).await?;
                match contacts::decode(&bytes) {
                    Ok(directories) => directories,
                    // The member list has the same facts, except for members that have only just joined.
                    Err(error) => {
                        sometimes!("a start ignores a corrupt file of contacts");
                        tracing::error!(%error, file = FILE, "the file is corrupt and is ignored; check the disk");
                        BTreeMap::new()
                    }
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(error),
        };
        Ok(Contacts { disk, directories: tokio::sync::Mutex::new(directories) })
    }

    /// The stored directory of `member`; 0 if there is none.
    pub async fn directory(&self, member: u64) -> u64 {
        self.directories.lock().await.get(&member).copied().unwrap_or(0)
    }

    /// The first directory of `member`. Stores `directory` if this is the first contact. Errors: the disk refuses that for now.
    pub async fn first(&self, member: u64, directory: u64) -> io::Result<u64> {
        self.store(member, directory, |_| true).await
    }

    /// The same, but `directory` takes the place of an earlier one.
    pub async fn replace(&self, member: u64, directory: u64) -> io::Result<u64> {
        self.store(member, directory, |stored| stored == directory).await
    }

    pub async fn is_empty(&self) -> bool {
        self.directories.lock().await.is_empty()
    }

    async fn store(&self, member: u64, directory: u64, stays: impl Fn(u64) -> bool) -> io::Result<u64> {
        let mut directories = self.directories.lock().await;
        if let Some(stored) = directories.get(&member).copied().filter(|stored| stays(*stored)) {
            return Ok(stored);
        }
        let mut next = directories.clone();
        next.insert(member, directory);
        if let Err(error) = replace_file(&self.disk, FILE, contacts::encode(&next)).await {
            if is_refusal(&error) {
                sometimes!("a member with a full disk meets another for the first time");
                return Err(error);
            }
            R::crash(&format!("{}/{FILE} cannot be written: {error}", self.disk.display()));
        }
        *directories = next;
        Ok(directory)
    }
}
