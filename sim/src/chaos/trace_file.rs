//! Reads a member's trace without the space that is reserved behind its records, which is most of the file.

use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

#[expect(clippy::disallowed_types, reason = "the trace of a real process is a real file")]
type File = std::fs::File;

/// The bytes of the records from `offset` on. The last one may be torn.
pub fn read_from(path: &Path, offset: u64) -> io::Result<Vec<u8>> {
    const CHECKSUM_BYTES: u64 = 4;
    let (mut file, mut bytes, mut length) = (BufReader::new(File::open(path)?), Vec::new(), [0; 4]);
    file.seek(SeekFrom::Start(offset))?;
    while file.read_exact(&mut length).is_ok() && length != [0; 4] {
        bytes.extend_from_slice(&length);
        file.by_ref().take(CHECKSUM_BYTES + u64::from(u32::from_le_bytes(length))).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

/// Frees the reserved space. The member must not run.
pub fn trim(path: &Path) -> Result<(), String> {
    let trim = || File::options().write(true).open(path)?.set_len(read_from(path, 0)?.len() as u64);
    match trim() {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("cannot trim {}: {error}", path.display()))
        }
        _ => Ok(()),
    }
}
