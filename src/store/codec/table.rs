//! Tables: the files of a checkpoint that hold its records, in revision order. A table is a sequence of
//! [blocks](super::block), each of which ends with an index of entries.
//!
//! An entry has a record's fields and key, and either its value or the summary of a large one. So a start reads only the
//! indexes, whose positions are in the [manifest](super::manifest).

use serde::{Deserialize, Serialize};

use super::blob::Blob;
use super::mirror::Mirror;
use super::wire_types::FieldsV1;
use super::{CodecError, decode_first, encode_into};
use crate::types::{KeyValue, KeyValueFields, Revision, Summary};

const SUBJECT: &str = "table index";

/// Fields, key and value.
type EntryV1<'a> = (FieldsV1, Blob<'a>, ValueV1<'a>);

#[derive(Serialize, Deserialize)]
enum ValueV1<'a> {
    Inline(#[serde(borrow)] Blob<'a>),
    Raw { length: u32, checksum: u32, hash: [u64; 2] },
    Packed { length: u32, checksum: u32, hash: [u64; 2] },
}

/// A record in an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a> {
    pub fields: KeyValueFields,
    pub key: &'a [u8],
    /// Empty if the value is large.
    pub inline: &'a [u8],
    pub large: Option<Summary>,
    /// Whether the large value is in a pack.
    pub is_packed: bool,
}

/// Appends the entry of `record` to an index.
pub(crate) fn encode_entry(record: &KeyValue, is_packed: bool, index: &mut Vec<u8>) {
    record.verify_head();
    let value = match record.summary() {
        None => ValueV1::Inline(Blob(record.inline_value())),
        Some(Summary { length, checksum, hash }) if is_packed => ValueV1::Packed { length, checksum, hash },
        Some(Summary { length, checksum, hash }) => ValueV1::Raw { length, checksum, hash },
    };
    encode_into::<EntryV1<'_>>(index, &(FieldsV1::of(&record.fields()), Blob(record.key()), value));
}

/// Takes the first entry off `index`.
pub(crate) fn decode_entry<'a>(index: &mut &'a [u8]) -> Result<Entry<'a>, CodecError> {
    let ((fields, key, value), used) = decode_first::<EntryV1<'_>>(SUBJECT, index)?;
    *index = &index[used..];
    let is_packed = matches!(value, ValueV1::Packed { .. });
    let (inline, large) = match value {
        ValueV1::Inline(value) => (value.0, None),
        ValueV1::Raw { length, checksum, hash } | ValueV1::Packed { length, checksum, hash } => {
            (&[][..], Some(Summary { length, checksum, hash }))
        }
    };
    Ok(Entry { fields: fields.restore(), key: key.0, inline, large, is_packed })
}

/// A list of revisions in about two bytes each.
#[derive(Clone, Debug, Default)]
pub(crate) struct Revisions {
    /// For each revision, its distance from the last one in main and sub-revisions.
    bytes: Vec<u8>,
    last: Revision,
}

impl Revisions {
    pub fn push(&mut self, revision: Revision) {
        let main = revision.main.wrapping_sub(self.last.main);
        let sub = revision.sub.wrapping_sub(if main == 0 { self.last.sub } else { 0 });
        encode_into(&mut self.bytes, &(main, sub));
        self.last = revision;
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The revisions in `bytes`, up to the first that does not decode.
    pub fn decode(mut bytes: &[u8]) -> impl Iterator<Item = Revision> {
        let mut last = Revision::default();
        std::iter::from_fn(move || {
            let list = Some(bytes).filter(|bytes| !bytes.is_empty())?;
            let ((main, sub), used): ((i64, u32), _) = decode_first("revisions", list).ok()?;
            bytes = &bytes[used..];
            let sub = sub.wrapping_add(if main == 0 { last.sub } else { 0 });
            last = Revision { main: last.main.wrapping_add(main), sub };
            Some(last)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let records = [&b"value"[..], &[7; 600]].map(|value| KeyValue::new(fields, b"key", value));
        let mut index = Vec::new();
        records.iter().for_each(|record| encode_entry(record, false, &mut index));
        let hex: String = index.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "fb5802010406011204036b6579000576616c7565\
             fb5802010406011204036b657901fb5802fcf987b79afd2650c3b5ee81b1a7fde6dd76be78864e0a"
        );
        let mut rest = &index[..];
        assert_eq!(
            decode_entry(&mut rest),
            Ok(Entry { fields, key: b"key", inline: b"value", large: None, is_packed: false })
        );
        assert_eq!(
            decode_entry(&mut rest),
            Ok(Entry { fields, key: b"key", inline: b"", large: records[1].summary(), is_packed: false })
        );
        assert!(rest.is_empty() && decode_entry(&mut rest).is_err());
    }

    #[test]
    fn revisions_round_trip() {
        let all = [(2, 0), (2, 1), (3, 7), (i64::MAX, u32::MAX), (i64::MIN, 3), (i64::MIN, 0)];
        let (all, mut list) = (all.map(|(main, sub)| Revision { main, sub }), Revisions::default());
        all.iter().for_each(|revision| list.push(*revision));
        assert!(Revisions::decode(list.bytes()).eq(all));
    }
}
