//! What a start needs of the directory that its host has claimed.

use crate::node::members::identity;
use crate::runtime::Disk;
use crate::store::wal;

/// A start's hold on its data directory. Errors are one line with the remedy.
pub trait DataDirectory: Send + 'static {
    /// A folder.
    type Disk: Disk;

    /// The member's files and its log where they are now, for reading.
    fn disks(&self) -> Result<(Self::Disk, Self::Disk), String>;

    /// Puts all files in their places, and returns the member's folder for writing.
    fn arrange(&mut self) -> Result<Self::Disk, String>;

    /// Keeps what the start has created. Otherwise dropping this may remove it.
    fn keep(&mut self) {}

    /// Takes [`DataDirectory::keep`] back, for a refused member that has neither voted for another nor received entries.
    fn give_up(&mut self) {}

    /// Removes a member that has no data from the [arranged](DataDirectory::arrange) directory. After each step the
    /// directory is one that a first start may leave.
    fn discard_member(&mut self) -> impl Future<Output = Result<(), String>> + Send;
}

/// A folder that holds a member's files and its log, and that nobody else has written to.
#[derive(Debug)]
pub struct PlainDirectory<D>(pub D);

impl<D: Disk> DataDirectory for PlainDirectory<D> {
    type Disk = D;

    fn disks(&self) -> Result<(D, D), String> {
        Ok((self.0.clone(), self.0.subdirectory(wal::DIRECTORY)))
    }

    fn arrange(&mut self) -> Result<D, String> {
        Ok(self.0.clone())
    }

    async fn discard_member(&mut self) -> Result<(), String> {
        let removed = identity::discard(&self.0).await;
        removed.map_err(|error| format!("cannot empty data directory {}: {error}", self.0.display()))
    }
}
