//! Files in the format of etcd's storage, which are only read.

use std::io;
use std::path::Path;

use super::host::UtilHost;
use crate::bbolt::Source;
use crate::runtime::BlockFile;

/// A file that is open for reading.
pub(super) struct InputFile<F> {
    file: F,
    length: u64,
}

impl<F: BlockFile> InputFile<F> {
    /// Errors: one line with the path.
    pub fn open(host: &impl UtilHost<File = F>, path: &Path) -> Result<Self, String> {
        let open = || {
            if host.is_dir(path) {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            let file = host.open_file(path)?;
            let length = file.len()?;
            Ok(InputFile { file, length })
        };
        open().map_err(|error: io::Error| format!("cannot read {}: {error}", path.display()))
    }
}

impl<F: BlockFile> Source for InputFile<F> {
    fn file_bytes(&self) -> u64 {
        self.length
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(offset, buffer)
    }
}
