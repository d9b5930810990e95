//! Leases as rows of a checkpoint and in snapshot streams.
//!
//! ```text
//! 0        4
//! | crc32c | id, ttl, deadline |
//! ```

use super::mirror::{Mirror, mirror};
use super::{CodecError, checked, decode_exact, encode_checked};
use crate::types::LeaseRecord;

const SUBJECT: &str = "lease row";

mirror! {
    /// Wire form of [`LeaseRecord`].
    pub(super) struct LeaseV1 for LeaseRecord {
        id: i64,
        ttl: i64,
        deadline: Option<u64>,
    }
}

/// Encodes a lease as a row of a checkpoint.
pub fn encode(lease: &LeaseRecord) -> Vec<u8> {
    let mut buffer = Vec::new();
    encode_checked(&mut buffer, &LeaseV1::of(lease));
    buffer
}

/// Decodes the row that fills `bytes` exactly.
pub fn decode(bytes: &[u8]) -> Result<LeaseRecord, CodecError> {
    decode_exact::<LeaseV1>(SUBJECT, checked(SUBJECT, bytes)?).map(Mirror::restore)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let hex = |lease: &LeaseRecord| -> String {
            encode(lease).iter().map(|byte| format!("{byte:02x}")).collect()
        };
        let fresh = LeaseRecord { id: -2, ttl: 60, deadline: None };
        assert_eq!(hex(&fresh), "367407a8037800");
        let lease = LeaseRecord { id: i64::MIN, ttl: 1, deadline: Some(1050) };
        assert_eq!(hex(&lease), "411bda1afdffffffffffffffff0201fb1a04");
        for lease in [fresh, lease] {
            let row = encode(&lease);
            assert_eq!(decode(&row), Ok(lease));
            for bit in 0..row.len() * 8 {
                let mut bad = row.clone();
                bad[bit / 8] ^= 1 << (bit % 8);
                assert!(decode(&bad).is_err());
            }
        }
    }
}
