//! Sizes of generated requests: long values, odd keys, transactions up to the limit of operations.

use etched_proto::etcdserverpb as pb;
use pb::request_op::Request as Op;

use super::{Generator, Hint};
use crate::noise;

/// The limit of operations in a transaction, at its default (etcd:T1).
const MAX_TXN_OPS: u64 = 128;
/// From this length on, every third value does not compress.
const NOISY_BYTES: usize = 128;

/// Sizes of values and transactions.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// Of 1000 values, the number that are longer than a few bytes. Short lengths are the most frequent.
    pub long_values_per_mille: u32,
    /// Maximum length of a value.
    pub max_value_bytes: u64,
    /// Of 1000 transactions, the number with many operations, up to one more than the limit.
    pub long_txns_per_mille: u32,
}

impl Default for Sizes {
    fn default() -> Self {
        Sizes { long_values_per_mille: 50, max_value_bytes: 1000, long_txns_per_mille: 5 }
    }
}

/// Keys that differ in their last bytes, contain separators of ranges, or are long.
pub fn odd_keys() -> Vec<Vec<u8>> {
    let mut keys: Vec<Vec<u8>> = vec![vec![0, 0], vec![0, 0xff], vec![0xfe, 0xff], vec![0xff; 300]];
    for name in ["a\0", "a\0\0", "a/", "a0", "a//", "b/\u{1f980}", "b/x\n", "c\\", "c\"", " ", "A", "B"] {
        keys.push(name.as_bytes().to_vec());
    }
    keys.extend([b"a\xff".to_vec(), b"b\xff\xff".to_vec(), b"c\x80".to_vec()]);
    keys.extend([127, 128, 129, 2000].map(|length| vec![b'b'; length]));
    keys
}

impl Generator {
    /// A value. Most differ from all others of this generator, some are empty or equal.
    pub(super) fn value(&mut self) -> Vec<u8> {
        self.values += 1;
        let mut value = match self.below(20) {
            0 => Vec::new(),
            1 => b"same".to_vec(),
            _ => format!("v{}", self.values).into_bytes(),
        };
        if self.chance(self.sizes.long_values_per_mille) {
            let length = self.length(self.sizes.max_value_bytes);
            if self.values.is_multiple_of(3) && length >= NOISY_BYTES {
                value.extend(noise(self.values, length - value.len()));
            }
            value.resize(length.max(value.len()), b'.');
        }
        value
    }

    /// A value that a key may have.
    pub(super) fn known_value(&mut self) -> Vec<u8> {
        match self.below(8) {
            0 => Vec::new(),
            1 | 2 => b"same".to_vec(),
            3 => format!("v{}", self.below(self.values + 1)).into_bytes(),
            _ => format!("v{}", (self.values + 1).saturating_sub(self.below(12))).into_bytes(),
        }
    }

    /// A length up to `max`. Each power of two is as likely as the next.
    fn length(&mut self, max: u64) -> usize {
        let power = self.below(u64::from(u64::BITS - max.leading_zeros()) + 1);
        let (low, high) = (1u64 << power >> 1, 1u64 << power);
        (low + self.below(high - low)).min(max) as usize
    }

    /// A transaction of puts and ranges: of up to the limit of operations, and rarely of one more.
    pub(super) fn long_txn(&mut self, hint: &Hint) -> pb::TxnRequest {
        let count = match self.below(8) {
            0 => MAX_TXN_OPS + 1,
            1 | 2 => MAX_TXN_OPS,
            _ => self.length(MAX_TXN_OPS) as u64,
        };
        let lease = self.lease_id(hint, 200);
        let success = self.long_branch(count, lease, 950);
        let failure = self.long_branch(count / 2, lease, 500);
        pb::TxnRequest { compare: vec![self.compare(hint)], success, failure }
    }

    /// Operations on successive keys. Most of the keys do not exist.
    fn long_branch(&mut self, count: u64, lease: i64, put_per_mille: u32) -> Vec<pb::RequestOp> {
        let first = self.below(2 * MAX_TXN_OPS);
        let mut ops = Vec::new();
        for number in first..first + count {
            let key = format!("c/{number:03}").into_bytes().into();
            let request = if self.chance(put_per_mille) {
                let (value, prev_kv) = (self.value().into(), self.chance(200));
                Op::RequestPut(pb::PutRequest { key, value, lease, prev_kv, ..Default::default() })
            } else {
                Op::RequestRange(pb::RangeRequest { key, ..Default::default() })
            };
            ops.push(pb::RequestOp { request: Some(request) });
        }
        ops
    }
}
