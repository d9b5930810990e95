//! The manifest of a checkpoint: its state without records, and the files that hold those.
//!
//! ```text
//! 0       4        8
//! | magic | crc32c | (name, content) ... |
//! ```
//!
//! The checksum covers the sections. Later state gets a section of its own: a build refuses a manifest with a name that
//! it does not know, instead of dropping a part of the state.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::Blob;
use super::lease::LeaseV1;
use super::meta::{self, Meta};
use super::mirror::Mirror;
use super::{CodecError, Encoding, checked, decode_exact, decode_unlimited, encode_checked, encoded};
use crate::types::{LeaseId, LeaseRecord};

const SUBJECT: &str = "manifest";
/// The optional sections. The second lists the encoding of each block, if any is compressed, and makes it format 4.
const V2: &str = "v2";
const COMPRESSED: &str = "compressed";
const MAGIC: [u8; 4] = *b"Etc3";

/// A block of a [table](super::table).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BlockRef {
    /// Of its first value.
    pub offset: u64,
    pub value_bytes: u64,
    pub index_bytes: u64,
    /// CRC-32C of the index.
    pub checksum: u32,
    /// A bit for each entry that is no part of the checkpoint any more, lowest first. Missing bits are 0.
    pub removed: Bytes,
    pub encoding: Encoding,
}

impl BlockRef {
    pub fn is_removed(&self, entry: usize) -> bool {
        self.removed.get(entry / 8).is_some_and(|bits| bits >> (entry % 8) & 1 == 1)
    }
}

/// A table. Its file may be longer, and may have blocks that are not listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableRef {
    pub number: u64,
    pub length: u64,
    pub blocks: Vec<BlockRef>,
}

/// A file with all leases, or with the v2 store, at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseFileRef {
    pub number: u64,
    pub length: u64,
    pub checksum: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    pub meta: Meta,
    /// In revision order.
    pub tables: Vec<TableRef>,
    pub lease_file: Option<LeaseFileRef>,
    /// The leases that differ from those in the file; `None` for one that has ended.
    pub changed_leases: BTreeMap<LeaseId, Option<LeaseRecord>>,
    /// `None` while the v2 store is unused.
    pub v2_file: Option<LeaseFileRef>,
}

/// Number, length, and the fields of each block.
type TableV1<'a> = (u64, u64, Vec<(u64, u64, u64, u32, Blob<'a>)>);
type LeasesV1 = (Option<LeaseFileRef>, Vec<(LeaseId, Option<LeaseV1>)>);

pub(crate) fn encode(manifest: &Manifest) -> Vec<u8> {
    let changed = manifest.changed_leases.iter().map(|(id, lease)| (*id, Mirror::of(lease)));
    let leases: LeasesV1 = (manifest.lease_file, changed.collect());
    let mut sections = vec![
        ("meta", meta::encode(&manifest.meta)),
        ("tables", encode_tables(&manifest.tables)),
        ("leases", encoded(&leases)),
    ];
    sections.extend(manifest.v2_file.map(|file| (V2, encoded(&file))));
    sections.extend(encode_encodings(&manifest.tables));
    seal(&sections)
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Manifest, CodecError> {
    let [meta, tables, leases, v2, compressed] = unseal(bytes, ["meta", "tables", "leases", V2, COMPRESSED])?;
    let v2_file = (!v2.is_empty()).then(|| decode_exact(SUBJECT, v2)).transpose()?;
    let (lease_file, changed): LeasesV1 = decode_exact(SUBJECT, leases)?;
    let changed_leases = changed.into_iter().map(|(id, lease)| (id, lease.restore())).collect();
    Ok(Manifest {
        meta: meta::decode(meta)?,
        tables: decode_tables(tables, compressed)?,
        lease_file,
        changed_leases,
        v2_file,
    })
}

/// The list of the tables of an unfinished snapshot, which continue the checkpoint's records up to main revision `base`.
pub(crate) fn encode_incoming(base: i64, tables: &[TableRef]) -> Vec<u8> {
    let mut sections = vec![("base", encoded(&base)), ("tables", encode_tables(tables))];
    sections.extend(encode_encodings(tables));
    seal(&sections)
}

pub(crate) fn decode_incoming(bytes: &[u8]) -> Result<(i64, Vec<TableRef>), CodecError> {
    let [base, tables, compressed] = unseal(bytes, ["base", "tables", COMPRESSED])?;
    Ok((decode_exact(SUBJECT, base)?, decode_tables(tables, compressed)?))
}

pub(crate) fn encode_leases(leases: impl Iterator<Item = LeaseRecord>) -> Vec<u8> {
    encoded(&leases.map(|lease| LeaseV1::of(&lease)).collect::<Vec<_>>())
}

pub(crate) fn decode_leases(bytes: &[u8]) -> Result<Vec<LeaseRecord>, CodecError> {
    let (leases, rest) = decode_unlimited::<Vec<LeaseV1>>("lease file", bytes)?;
    decode_exact::<()>("lease file", rest)?;
    Ok(leases.restore())
}

fn encode_tables(tables: &[TableRef]) -> Vec<u8> {
    let mirror = tables.iter().map(|table| {
        let blocks = table
            .blocks
            .iter()
            .map(|it| (it.offset, it.value_bytes, it.index_bytes, it.checksum, Blob(&it.removed)));
        (table.number, table.length, blocks.collect())
    });
    encoded(&mirror.collect::<Vec<TableV1<'_>>>())
}

fn encode_encodings(tables: &[TableRef]) -> Option<(&'static str, Vec<u8>)> {
    let blocks = tables.iter().flat_map(|table| &table.blocks);
    let compressed: Vec<u8> = blocks.map(|block| u8::from(block.encoding == Encoding::Compressed)).collect();
    compressed.contains(&1).then_some((COMPRESSED, compressed))
}

/// Errors: also blocks that overlap or lie outside their table.
fn decode_tables(bytes: &[u8], compressed: &[u8]) -> Result<Vec<TableRef>, CodecError> {
    let mut compressed = compressed.iter();
    let table = |(number, length, blocks): TableV1<'_>| {
        let mut end = 0;
        let blocks = blocks.into_iter().map(|(offset, value_bytes, index_bytes, checksum, removed)| {
            let is_next = offset >= end;
            end = offset.saturating_add(value_bytes).saturating_add(index_bytes);
            if !is_next || end > length || length > i64::MAX as u64 {
                return Err(malformed(format!("the block at {offset} does not fit into table {number}")));
            }
            Ok(BlockRef {
                offset,
                value_bytes,
                index_bytes,
                checksum,
                removed: Bytes::copy_from_slice(removed.0),
                encoding: if compressed.next() == Some(&1) { Encoding::Compressed } else { Encoding::Plain },
            })
        });
        Ok(TableRef { number, length, blocks: blocks.collect::<Result<_, _>>()? })
    };
    decode_exact::<Vec<TableV1<'_>>>(SUBJECT, bytes)?.into_iter().map(table).collect()
}

fn malformed(reason: String) -> CodecError {
    CodecError::Malformed { subject: SUBJECT, reason }
}

fn seal(sections: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.reserve(4 + sections.iter().map(|(name, content)| 16 + name.len() + content.len()).sum::<usize>());
    encode_checked(
        &mut bytes,
        &sections.iter().map(|(name, content)| (*name, Blob(content))).collect::<Vec<_>>(),
    );
    bytes
}

/// The contents of the sections `names`, which must be all. A missing optional one is empty.
fn unseal<'a, const N: usize>(bytes: &'a [u8], names: [&str; N]) -> Result<[&'a [u8]; N], CodecError> {
    let Some((&magic, rest)) = bytes.split_first_chunk::<4>().filter(|_| bytes.len() >= 8) else {
        return Err(CodecError::Short { subject: SUBJECT, needed: 8, found: bytes.len() });
    };
    if magic != MAGIC {
        return Err(CodecError::Magic { subject: SUBJECT, found: u32::from_le_bytes(magic) });
    }
    let body = checked(SUBJECT, rest)?;
    let mut contents = [None; N];
    let (sections, rest) = decode_unlimited::<Vec<(&str, Blob<'_>)>>(SUBJECT, body)?;
    decode_exact::<()>(SUBJECT, rest)?;
    for (at, (name, content)) in sections.into_iter().enumerate() {
        let unknown = CodecError::Kind { subject: "section of the manifest", found: at as u16, version: 3 };
        contents[names.iter().position(|known| *known == name).ok_or(unknown)?] = Some(content.0);
    }
    match (0..N).find(|at| contents[*at].is_none() && ![V2, COMPRESSED].contains(&names[*at])) {
        Some(missing) => Err(malformed(format!("it has no section {:?}", names[missing]))),
        None => Ok(contents.map(Option::unwrap_or_default)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::State;

    fn sample() -> Manifest {
        let block = BlockRef {
            offset: 5,
            value_bytes: 600,
            index_bytes: 40,
            checksum: 7,
            removed: vec![2].into(),
            encoding: Encoding::Plain,
        };
        let lease = LeaseRecord { id: 4, ttl: 60, deadline: Some(9) };
        Manifest {
            meta: Meta {
                applied: Default::default(),
                membership: "m".into(),
                state: State::new().meta(),
                rows: 1,
            },
            tables: vec![TableRef { number: 3, length: 645, blocks: vec![block] }],
            lease_file: Some(LeaseFileRef { number: 2, length: 11, checksum: 8 }),
            changed_leases: [(4, Some(lease)), (5, None)].into(),
            v2_file: None,
        }
    }

    #[test]
    fn golden() {
        let bytes = encode(&sample());
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "45746333e6c2810a03046d6574612045746368010006001000000000e25503000000016d020101000000000000000106\
             7461626c65730e0103fb85020105fb580228070102066c65617365730d01020b08020801087801090a00"
        );
        assert_eq!(decode(&bytes), Ok(sample()));
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&bad).is_err_and(|error| !error.is_newer_format()), "bit {bit}");
        }
    }

    #[test]
    fn only_a_compressed_block_shuts_earlier_releases_out() {
        let mut manifest = sample();
        let is_format_3 = |it: &Manifest| unseal(&encode(it), ["meta", "tables", "leases", V2]).is_ok();
        assert!(is_format_3(&manifest));
        let table = TableRef { number: 4, ..manifest.tables[0].clone() };
        manifest.tables.push(table);
        manifest.tables[1].blocks[0].encoding = Encoding::Compressed;
        assert!(!is_format_3(&manifest));
        assert_eq!(decode_incoming(&encode_incoming(7, &manifest.tables)), Ok((7, manifest.tables.clone())));
        assert_eq!(decode(&encode(&manifest)), Ok(manifest));
    }

    #[test]
    fn users_and_roles_may_exceed_a_frame() {
        use crate::types::{Access, KeyRange, Permission, Role};

        let key = Bytes::from(vec![b'k'; 4096]);
        let permission = Permission { access: Access::Read, range: KeyRange::new(key.clone(), key) };
        let mut manifest = sample();
        manifest.meta.state.auth.roles.push(Role { name: "r".into(), permissions: vec![permission; 33_000] });
        let bytes = encode(&manifest);
        assert!(bytes.len() > crate::store::codec::frame::MAX_PAYLOAD_BYTES);
        assert_eq!(decode(&bytes).map(|decoded| decoded == manifest), Ok(true));
    }

    #[test]
    fn an_unknown_section_means_a_newer_build() {
        assert!(decode(&seal(&[("v4 keys", Vec::new())])).is_err_and(|error| error.is_newer_format()));
    }

    #[test]
    fn a_block_outside_its_table_is_refused() {
        let mut manifest = sample();
        manifest.tables[0].length -= 1;
        assert!(decode(&encode(&manifest)).is_err());
    }
}
