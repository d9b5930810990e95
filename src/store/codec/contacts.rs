//! The `contacts` file of a data directory: the data directories of other members by member id.

use std::collections::BTreeMap;

use super::frame::{self, Kind};
use super::{CodecError, decode_exact};

/// Encodes the file.
pub fn encode(directories: &BTreeMap<u64, u64>) -> Vec<u8> {
    frame::of(Kind::Contacts, directories)
}

/// Decodes the file.
pub fn decode(bytes: &[u8]) -> Result<BTreeMap<u64, u64>, CodecError> {
    decode_exact("contacts", frame::expect("contacts", Kind::Contacts, bytes)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let bytes = encode(&BTreeMap::from([(1, 300)]));
        let hex: String = bytes[frame::HEAD_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0101fb2c01");
        assert_eq!(decode(&bytes), Ok(BTreeMap::from([(1, 300)])));
    }
}
