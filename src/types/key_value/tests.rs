//! Records keep their parts, and notice changes of their memory.

use super::*;

const LARGE_VALUE_BYTES: usize = INLINE_BYTES as usize;

#[test]
fn every_flipped_bit_is_found() {
    let fields = KeyValueFields { create_revision: 3, mod_revision: 7, version: 2, ..Default::default() };
    for length in [0, 1, 100, 700, LARGE_VALUE_BYTES, 2 * LARGE_VALUE_BYTES] {
        let record = KeyValue::new(fields, b"key", &vec![5; length]);
        record.verify();
        let bits = 8 * (ExtraFields::BYTES + 3 + length);
        for bit in (0..bits).step_by(1 + length / 500) {
            assert!(!record.with_flipped_bit(bit).is_intact(), "bit {bit} of {length} bytes");
        }
    }
}

#[test]
fn a_record_returns_its_parts() {
    let plain = KeyValueFields { create_revision: 7, mod_revision: 7, version: 1, ..Default::default() };
    let variants = [
        plain,
        KeyValueFields { create_revision: 3, version: 2, previous: 3, ..plain },
        KeyValueFields { sub: 1, previous: 7, ..plain },
        KeyValueFields { lease: i64::MIN, ..plain },
        KeyValueFields { previous: 2, previous_sub: u32::MAX, ..plain },
        KeyValueFields { create_revision: 0, version: 0, ..plain },
        KeyValueFields { create_revision: i64::MAX, mod_revision: i64::MIN, ..plain },
        KeyValueFields::default(),
    ];
    for fields in variants {
        let long = [3; LARGE_VALUE_BYTES];
        let short = &long[1..];
        for (key, value) in [
            (&b"k"[..], &b"value"[..]),
            (b"", b""),
            (&[1; 300], &[2; 300]),
            (b"k", short),
            (b"", &long),
            (&long, &long),
        ] {
            let record = KeyValue::new(fields, key, value);
            assert_eq!((record.fields(), record.key(), record.value()), (fields, key, value));
            assert_eq!(record.revision(), Revision { main: fields.mod_revision, sub: fields.sub });
            assert_eq!(record.data_bytes(), key.len() + value.len());
            assert_eq!(record, KeyValue::new(fields, key, value));
        }
    }
    assert_ne!(KeyValue::new(plain, b"k", b""), KeyValue::new(variants[1], b"k", b""));
}
