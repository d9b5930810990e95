//! The file with the generation of the newest segment. It shows after a start whether segments were deleted.

use std::io;

use crate::runtime::{Disk, File, OpenMode};

use super::WalError;
use super::segment::segment_name;

pub const NAME: &str = "newest-segment";

/// The open file. It is written after the first batch of a segment and before any entry in it.
#[derive(Clone)]
pub(super) struct NewestSegment<F: File> {
    file: F,
    /// The generation in the file when it was opened; 0 if there was none.
    generation: u64,
}

impl<F: File> NewestSegment<F> {
    /// Opens the file in the data directory `root`, or creates it. Unreadable content counts as none.
    pub(super) async fn open<D: Disk<File = F>>(root: &D) -> io::Result<Self> {
        Self::read(root.open(NAME, OpenMode::Create).await?).await
    }

    async fn read(file: F) -> io::Result<Self> {
        let bytes = file.read_at(0, 12).await?;
        let generation = bytes.first_chunk::<8>().filter(|number| bytes[8..] == checksum(number));
        Ok(NewestSegment { file, generation: generation.map_or(0, |number| u64::from_le_bytes(*number)) })
    }

    /// Fails if the newest segment is older than the file says. `found` is the newest one in the log's folder.
    pub(super) fn check(&self, found: u64) -> Result<(), WalError> {
        if found < self.generation {
            return Err(WalError::Deleted { file: segment_name(self.generation), newest: found });
        }
        Ok(())
    }

    /// Stores the generation durably. The file has one sector, so a crash leaves the old or the new content.
    pub(super) async fn set(&self, generation: u64) -> io::Result<()> {
        let number = generation.to_le_bytes();
        self.file.write_sync(0, [&number[..], &checksum(&number)].concat()).await
    }
}

/// As [`NewestSegment::check`], without creating the file.
pub(super) async fn verify<D: Disk>(root: &D, found: u64) -> Result<(), WalError> {
    let failed = |error| WalError::io(&root.display(), error);
    match root.open(NAME, OpenMode::Read).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => NewestSegment::read(file.map_err(failed)?).await.map_err(failed)?.check(found),
    }
}

fn checksum(number: &[u8; 8]) -> [u8; 4] {
    crc32c::crc32c(number).to_le_bytes()
}
