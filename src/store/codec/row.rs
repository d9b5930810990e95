//! Key-value records as rows of a snapshot stream, and of a checkpoint of format 2.
//!
//! ```text
//! 0        4
//! | crc32c | record ... |
//! ```

use super::blob::Blob;
use super::mirror::Mirror;
use super::wire_types::FieldsV1;
use super::{CodecError, checked, decode_exact, encode_checked};
use crate::types::KeyValue;

const SUBJECT: &str = "record row";

/// Fields, key and value.
type RowV1<'a> = (FieldsV1, Blob<'a>, Blob<'a>);

/// Appends the row of a record to `buffer`. May read its value, like [`KeyValue::value`].
pub fn encode(record: &KeyValue, buffer: &mut Vec<u8>) {
    let value = record.read_or_panic();
    let row: RowV1<'_> = (FieldsV1::of(&record.fields()), Blob(record.key()), Blob(&value));
    encode_checked(buffer, &row);
}

/// Decodes the row that fills `bytes` exactly.
pub fn decode(bytes: &[u8]) -> Result<KeyValue, CodecError> {
    let (fields, Blob(key), Blob(value)): RowV1<'_> = decode_exact(SUBJECT, checked(SUBJECT, bytes)?)?;
    if u32::try_from(key.len()).is_err() {
        let (found, limit) = (key.len(), u32::MAX as usize);
        return Err(CodecError::TooLong { subject: SUBJECT, found, limit });
    }
    Ok(KeyValue::new(fields.restore(), key, value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::KeyValueFields;

    #[test]
    fn golden() {
        let fields = KeyValueFields {
            create_revision: 2,
            mod_revision: 300,
            sub: 1,
            version: 3,
            lease: -1,
            previous: 9,
            previous_sub: 4,
        };
        let record = KeyValue::new(fields, b"key", b"value");
        let mut row = Vec::new();
        encode(&record, &mut row);
        let hex: String = row.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "cca0dee1fb5802010406011204036b65790576616c7565");
        assert_eq!(decode(&row), Ok(record));
        for bit in 0..row.len() * 8 {
            let mut bad = row.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&bad).is_err());
        }
    }
}
