//! Byte strings that borrow from the decoder's input, so that decoding can slice instead of copy.

use serde::{Deserialize, Serialize, Serializer};

/// A borrowed byte string: length, then the bytes.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Blob<'a>(#[serde(serialize_with = "serialize")] pub(crate) &'a [u8]);

/// Writes `bytes` in one piece, where serde would write a slice byte by byte.
pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}
