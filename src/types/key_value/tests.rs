//! Records keep their parts, and notice changes of their memory.

use super::*;

const LARGE_VALUE_BYTES: usize = INLINE_BYTES as usize;

#[test]
fn every_flipped_bit_is_found() {
    let fields = KeyValueFields { create_revision: 3, mod_revision: 7, version: 2, ..Default::default() };
    let lengths = [0, 1, 100, 700, LARGE_VALUE_BYTES, 2 * LARGE_VALUE_BYTES];
    for (lease, length) in lengths.into_iter().flat_map(|length| [(0, length), (9, length)]) {
        let record = KeyValue::new(KeyValueFields { lease, ..fields }, b"key", &vec![5; length]);
        record.verify();
        let bits = 8 * (record.layout() as usize + 3 + length);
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
        KeyValueFields { create_revision: 1, mod_revision: 1 << 32, previous: 1, version: 2, ..plain },
        KeyValueFields { create_revision: 1, mod_revision: (1 << 32) + 1, previous: 9, version: 2, ..plain },
        KeyValueFields { create_revision: 9, mod_revision: (1 << 32) + 1, previous: 1, version: 2, ..plain },
        KeyValueFields { version: 1 << 32, ..plain },
        KeyValueFields { previous: 8, ..plain },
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

#[test]
fn common_records_have_short_layouts() {
    let first =
        KeyValueFields { create_revision: 1 << 40, mod_revision: 1 << 40, version: 1, ..Default::default() };
    let update = KeyValueFields { mod_revision: (1 << 40) + 9, version: 2, previous: 1 << 40, ..first };
    let layouts = [first, update, KeyValueFields { lease: 7, ..update }]
        .map(|it| KeyValue::new(it, b"k", b"v").layout());
    assert_eq!(layouts, [Layout::None, Layout::Short, Layout::Full]);
}
