//! Leases as rows of a checkpoint and in snapshot streams.
//!
//! ```text
//! 0        4
//! | crc32c | id, ttl, deadline |
//! ```

use super::mirror::{Mirror, mirror};
use super::{CodecError, decode_exact, encode_into};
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
    let mut buffer = vec![0; 4];
    encode_into(&mut buffer, &LeaseV1::of(lease));
    let crc = crc32c::crc32c(&buffer[4..]);
    buffer[..4].copy_from_slice(&crc.to_le_bytes());
    buffer
}

/// Decodes the row that fills `bytes` exactly.
pub fn decode(bytes: &[u8]) -> Result<LeaseRecord, CodecError> {
    let Some((stored, body)) = bytes.split_first_chunk::<4>() else {
        return Err(CodecError::Short { subject: SUBJECT, needed: 4, found: bytes.len() });
    };
    let (stored, computed) = (u32::from_le_bytes(*stored), crc32c::crc32c(body));
    if stored != computed {
        return Err(CodecError::Checksum { subject: SUBJECT, stored, computed });
    }
    decode_exact::<LeaseV1>(SUBJECT, body).map(Mirror::restore)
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
