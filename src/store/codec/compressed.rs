//! Bytes that are stored compressed if that is worth it: the index of a block, or a piece of the backup's log.
//!
//! ```text
//! 0              4
//! | plain length | zstd frame ... |      or      | 0 | the bytes as they are ... |
//! ```

use std::borrow::Cow;

use super::CodecError;
use crate::state::View;
use crate::types::compression::{Effort, compress, decompress, is_compressible};
use crate::types::limits::COMPRESSION_LEVEL;

/// How tables, snapshots and backups are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    /// Format 3.
    #[default]
    Plain,
    /// Format 4.
    Compressed,
}

impl Encoding {
    /// The best one that all members understand, and will after a downgrade.
    pub fn of(view: &View) -> Encoding {
        if view.usable_level() >= COMPRESSION_LEVEL { Encoding::Compressed } else { Encoding::Plain }
    }
}

pub(super) fn encode_into(buffer: &mut Vec<u8>, plain: &[u8], effort: Effort) {
    let stored =
        is_compressible(plain).then(|| compress(plain, effort)).filter(|stored| stored.len() < plain.len());
    let length = stored.as_ref().map_or(0, |_| plain.len() as u32);
    buffer.extend_from_slice(&length.to_le_bytes());
    buffer.extend_from_slice(stored.as_deref().unwrap_or(plain));
}

pub(super) fn decode<'a>(subject: &'static str, bytes: &'a [u8]) -> Result<Cow<'a, [u8]>, CodecError> {
    let short = CodecError::Short { subject, needed: 4, found: bytes.len() };
    let (length, stored) = bytes.split_first_chunk().ok_or(short)?;
    match u32::from_le_bytes(*length) {
        0 => Ok(stored.into()),
        length => decompress(stored, length as usize)
            .map(Cow::Owned)
            .map_err(|error| CodecError::Malformed { subject, reason: error.to_string() }),
    }
}
