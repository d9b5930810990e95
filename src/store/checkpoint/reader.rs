//! Reads and verifies the files of a checkpoint. Blocking. Writes nothing.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::error::CheckpointError;
use super::file::OpenFile;
use super::folder::{Folder, Kind, missing, require_length};
use super::layout::{Block, Layout, Live, Table, weight};
use super::leases::SavedLeases;
use super::v2::SavedV2;
use super::{Loaded, MANIFEST, Row};
use crate::runtime::{BlockFile, Disk, OpenMode, Runtime};
use crate::state::State;
use crate::state::v2;
use crate::store::codec::block::{Index, Location};
use crate::store::codec::manifest::{self, BlockRef, LeaseFileRef, Manifest, TableRef};
use crate::store::codec::table::{Entry, Revisions};
use crate::store::codec::v2::Assembler;
use crate::store::codec::{CodecError, frame};
use crate::types::{KeyValue, LeaseRecord, PackId, Revision};

/// A file with its name.
#[derive(Clone, Copy)]
pub(super) struct Named<'a>(pub &'a str, pub &'a dyn BlockFile);

impl Named<'_> {
    fn read(self, offset: u64, length: u64) -> Result<Vec<u8>, CheckpointError> {
        let mut bytes = vec![0; length as usize];
        self.1.read_exact_at(offset, &mut bytes).map_err(|error| CheckpointError::io(self.0, error))?;
        Ok(bytes)
    }

    pub fn read_all(self) -> Result<Vec<u8>, CheckpointError> {
        self.read(0, self.1.len().map_err(|error| CheckpointError::io(self.0, error))?)
    }

    fn read_checked(
        self,
        subject: &'static str,
        offset: u64,
        length: u64,
        stored: u32,
    ) -> Result<Vec<u8>, CheckpointError> {
        let bytes = self.read(offset, length)?;
        self.check(subject, offset, &bytes, stored).map(|()| bytes)
    }

    fn check(
        self,
        subject: &'static str,
        offset: u64,
        bytes: &[u8],
        stored: u32,
    ) -> Result<(), CheckpointError> {
        match crc32c::crc32c(bytes) {
            computed if computed == stored => Ok(()),
            computed => {
                let part = format!("{} at offset {offset}", self.0);
                Err(CheckpointError::corrupt(&part, CodecError::Checksum { subject, stored, computed }))
            }
        }
    }

    /// The file must be long enough, as for all that follow.
    pub fn read_index(self, block: &BlockRef) -> Result<Vec<u8>, CheckpointError> {
        self.read_checked("table index", block.offset + block.value_bytes, block.index_bytes, block.checksum)
    }

    pub fn read_leases(self, stored: LeaseFileRef) -> Result<Vec<LeaseRecord>, CheckpointError> {
        let bytes = self.read_checked("lease file", 0, stored.length, stored.checksum)?;
        manifest::decode_leases(&bytes).map_err(|error| CheckpointError::corrupt(self.0, error))
    }

    /// Verifies a file of leases or of the v2 store, a part at a time.
    pub fn verify(self, stored: LeaseFileRef) -> Result<(), CheckpointError> {
        const PART_BYTES: u64 = 1 << 20;
        let mut computed = 0;
        for offset in (0..stored.length).step_by(knob!(PART_BYTES, 500) as usize) {
            computed = crc32c::crc32c_append(
                computed,
                &self.read(offset, knob!(PART_BYTES, 500).min(stored.length - offset))?,
            );
        }
        let differs = CodecError::Checksum { subject: "file", stored: stored.checksum, computed };
        if computed == stored.checksum { Ok(()) } else { Err(CheckpointError::corrupt(self.0, differs)) }
    }

    /// A frame at a time, because the store alone may fill the memory.
    pub fn read_v2(self, stored: LeaseFileRef) -> Result<v2::Store, CheckpointError> {
        self.verify(stored)?;
        let corrupt = |error| CheckpointError::corrupt(self.0, error);
        let (mut store, mut offset) = (Assembler::default(), 0);
        while offset < stored.length {
            let read = |length: usize| self.read(offset, (length as u64).min(stored.length - offset));
            let head = frame::head(&read(frame::HEAD_BYTES)?).map_err(corrupt)?;
            let whole = read(frame::HEAD_BYTES + head.length)?;
            store.frames(&whole).map_err(corrupt)?;
            offset += whole.len() as u64;
        }
        store.finish().map_err(corrupt)
    }

    /// Passes the index of `block` to `read`.
    fn with_index<T>(
        self,
        block: &BlockRef,
        read: impl FnOnce(&Index<'_>) -> Result<T, CodecError>,
    ) -> Result<T, CheckpointError> {
        let stored = self.read_index(block)?;
        let index = Index::decode(&stored, block.encoding, block.value_bytes);
        index.and_then(|index| read(&index)).map_err(|error| CheckpointError::corrupt(self.0, error))
    }

    fn read_pack(self, PackId { offset, summary, .. }: PackId) -> Result<Vec<u8>, CheckpointError> {
        summary.unpack(&self.read(offset, summary.stored_bytes.into())?).map_err(|error| {
            let error = CodecError::Malformed { subject: "pack", reason: error.to_string() };
            CheckpointError::corrupt(&format!("{} at offset {offset}", self.0), error)
        })
    }

    /// Calls `visit` with each live entry of a block and its value, in the order of their bytes. Returns the block's length
    /// without compression.
    pub fn for_each_value(
        self,
        block: &BlockRef,
        mut visit: impl FnMut(Entry<'_>, Result<&[u8], &CheckpointError>),
    ) -> Result<u64, CheckpointError> {
        self.with_index(block, |index| {
            let (mut large, mut numbers) = (Vec::new(), 0..);
            index.for_each(|entry, location| match location.zip(entry.large) {
                _ if numbers.next().is_some_and(|number| block.is_removed(number)) => {}
                Some((location, summary)) => large.push((location, summary, entry)),
                None => visit(entry, Ok(entry.inline)),
            })?;
            large.sort_by_key(|(location, ..)| *location);
            let packs: Vec<PackId> = index.packs.ids(block.offset).collect();
            // What was read last, with its offset.
            let mut last = (u64::MAX, Ok(Vec::new()));
            for (location, summary, entry) in large {
                let (at, inside) = match location {
                    Location::Raw(offset) => {
                        last = (u64::MAX, self.read(block.offset + offset, summary.length.into()));
                        (block.offset + offset, 0)
                    }
                    Location::Packed { pack, offset } => {
                        let pack = packs[pack as usize];
                        if last.0 != pack.offset {
                            last = (pack.offset, self.read_pack(pack));
                        }
                        (pack.offset, offset as usize)
                    }
                };
                let value = last.1.as_ref().map(|bytes| &bytes[inside..][..summary.length as usize]);
                let checked = value.map_or(Ok(()), |value| self.check("value", at, value, summary.checksum));
                visit(entry, checked.as_ref().and(value));
            }
            Ok(index.plain_block_bytes())
        })
    }
}

/// Opens a file that a manifest lists with `length` bytes.
pub(super) fn open_listed<F: BlockFile>(
    open: impl FnOnce(&str) -> io::Result<F>,
    name: &str,
    length: u64,
) -> Result<F, CheckpointError> {
    let file = open(name).map_err(|error| missing(name, error))?;
    require_length(name, &file, length).map(|()| file)
}

/// The manifest in `folder`, and the checksum of its file.
pub(super) fn read_manifest(folder: &impl Disk) -> Result<(Manifest, u32), CheckpointError> {
    decode_manifest(&open_listed(|name| folder.block_file(name, OpenMode::Read), MANIFEST, 0)?)
}

fn decode_manifest(file: &dyn BlockFile) -> Result<(Manifest, u32), CheckpointError> {
    let bytes = Named(MANIFEST, file).read_all()?;
    let manifest = manifest::decode(&bytes).map_err(|error| CheckpointError::corrupt(MANIFEST, error))?;
    Ok((manifest, crc32c::crc32c(&bytes)))
}

/// Verifies all that a start reads, without decoding a record.
pub(super) fn verify_indexes(folder: &impl Disk, manifest: &Manifest) -> Result<(), CheckpointError> {
    let open = |name: &str, length| open_listed(|name| folder.block_file(name, OpenMode::Read), name, length);
    for table in &manifest.tables {
        let name = Kind::Table.name(table.number);
        let file = open(&name, table.length)?;
        table.blocks.iter().for_each(|it| file.read_ahead(it.offset + it.value_bytes, it.index_bytes));
        table.blocks.iter().try_for_each(|block| Named(&name, &file).read_index(block).map(drop))?;
    }
    for (kind, stored) in [(Kind::Leases, manifest.lease_file), (Kind::V2, manifest.v2_file)] {
        let Some((name, stored)) = stored.map(|stored| (kind.name(stored.number), stored)) else { continue };
        Named(&name, &open(&name, stored.length)?).verify(stored)?;
    }
    Ok(())
}

/// Appends the live records of a block in `open` to `records`. Large values stay on the disk.
pub(super) fn load_block(
    open: &Arc<OpenFile>,
    stored: BlockRef,
    records: &mut Vec<KeyValue>,
) -> Result<Block, CheckpointError> {
    let (mut revisions, mut all, mut live, mut numbers) = (Revisions::default(), 0, Live::default(), 0..);
    let plain_bytes = Named(&open.name, &*open.descriptor()?).with_index(&stored, |index| {
        let place = index.packs.placer(open.clone(), stored.offset);
        index.for_each(|Entry { fields, key, inline, large, .. }, location| {
            revisions.push(Revision { main: fields.mod_revision, sub: fields.sub });
            all += weight(key.len() + large.map_or(inline.len(), |large| large.length as usize));
            let record = match large.zip(location) {
                _ if numbers.next().is_some_and(|number| stored.is_removed(number)) => return,
                Some((summary, location)) => {
                    open.note_value(fields.mod_revision);
                    KeyValue::stored(fields, key, summary, place(location))
                }
                None => KeyValue::new(fields, key, inline),
            };
            live.add(&record);
            records.push(record);
        })?;
        Ok(index.plain_block_bytes())
    })?;
    Ok(Block { stored, plain_bytes, revisions: Bytes::copy_from_slice(revisions.bytes()), weight: all, live })
}

/// The same for whole tables, which it opens.
pub(super) fn load_tables<R: Runtime>(
    folder: &Folder<R>,
    tables: Vec<TableRef>,
    records: &mut Vec<KeyValue>,
) -> Result<Vec<Table>, CheckpointError> {
    let mut loaded = Vec::with_capacity(tables.len());
    for TableRef { number, length, blocks: listed } in tables {
        let (claim, mut blocks) = (folder.open(Kind::Table, number, length)?, Vec::new());
        for stored in listed {
            blocks.extend(Some(load_block(&claim.open, stored, records)?).filter(|it| it.live.records > 0));
        }
        loaded.extend((!blocks.is_empty()).then_some(Table { claim, length, blocks }));
    }
    Ok(loaded)
}

pub(super) fn all_leases(
    in_file: Vec<LeaseRecord>,
    changed: &BTreeMap<i64, Option<LeaseRecord>>,
) -> Vec<LeaseRecord> {
    let mut leases = in_file;
    leases.retain(|lease| !changed.contains_key(&lease.id));
    leases.extend(changed.values().flatten());
    leases.sort_by_key(|lease| lease.id);
    leases
}

/// Loads the checkpoint with `manifest`, and verifies its digest.
pub(super) fn load<R: Runtime>(
    folder: &Folder<R>,
    manifest: Manifest,
) -> Result<(Loaded, Layout, SavedLeases, SavedV2), CheckpointError> {
    let Manifest { meta, tables, lease_file, changed_leases: changed, v2_file } = manifest;
    let (mut saved_v2, mut store) = (SavedV2::default(), v2::Store::default());
    if let Some(stored) = v2_file {
        let claim = folder.open(Kind::V2, stored.number, stored.length)?;
        store = Named(&claim.open.name, &*claim.open.descriptor()?).read_v2(stored)?;
        saved_v2 = SavedV2 { file: Some((stored, claim)), digest: store.digest() };
    }
    let (mut file, mut in_file, mut records) = (None, Vec::new(), Vec::new());
    if let Some(stored) = lease_file {
        let claim = folder.open(Kind::Leases, stored.number, stored.length)?;
        in_file = Named(&claim.open.name, &*claim.open.descriptor()?).read_leases(stored)?;
        file = Some((stored, claim));
    }
    let layout = Layout { tables: load_tables(folder, tables, &mut records)?, revision: meta.state.revision };
    if records.len() as u64 != meta.rows {
        return Err(CheckpointError::Count { recorded: meta.rows, found: records.len() as u64 });
    }
    let state = State::restore(meta.state, all_leases(in_file, &changed), records.into_iter());
    let loaded = Loaded {
        state: state.map_err(CheckpointError::State)?.with_v2(store),
        applied: meta.applied,
        membership: meta.membership,
    };
    Ok((loaded, layout, SavedLeases { file, changed }, saved_v2))
}

/// Calls `visit` for every row of the checkpoint whose files `open` opens, even if it is damaged. Reads all values.
pub(crate) fn read_manifest_rows<F: BlockFile>(
    open: impl Fn(&str) -> io::Result<F>,
    mut visit: impl FnMut(Row),
) -> Result<(), CheckpointError> {
    let (Manifest { meta, tables, lease_file, changed_leases, v2_file }, _) =
        decode_manifest(&open_listed(&open, MANIFEST, 0)?)?;
    visit(Row::Meta(Box::new(meta)));
    let in_file = lease_file.map_or(Ok(Vec::new()), |stored| {
        let name = Kind::Leases.name(stored.number);
        Named(&name, &open_listed(&open, &name, stored.length)?).read_leases(stored)
    });
    let in_file = in_file.map_err(|error| visit(Row::Damaged(error))).unwrap_or_default();
    all_leases(in_file, &changed_leases).into_iter().map(Row::Lease).for_each(&mut visit);
    if let Some((name, stored)) = v2_file.map(|stored| (Kind::V2.name(stored.number), stored)) {
        let read =
            open_listed(&open, &name, stored.length).and_then(|file| Named(&name, &file).read_v2(stored));
        read.err().into_iter().map(Row::Damaged).for_each(&mut visit);
    }
    for table in tables {
        let name = Kind::Table.name(table.number);
        match open_listed(&open, &name, table.length) {
            Ok(file) => {
                table.blocks.iter().for_each(|block| read_block_rows(Named(&name, &file), block, &mut visit))
            }
            Err(error) => visit(Row::Damaged(error)),
        }
    }
    Ok(())
}

fn read_block_rows(file: Named<'_>, block: &BlockRef, visit: &mut impl FnMut(Row)) {
    let mut rows = Vec::new();
    let read = file.for_each_value(block, |Entry { fields, key, .. }, value| {
        let row = match value {
            Ok(value) => Row::Record { record: KeyValue::new(fields, key, value), is_valid: true },
            Err(error) => {
                let key = format!("key \"{}\" at revision {}", key.escape_ascii(), fields.mod_revision);
                let error = CodecError::Malformed { subject: "value", reason: error.to_string() };
                Row::Damaged(CheckpointError::corrupt(&key, error))
            }
        };
        rows.push(((fields.mod_revision, fields.sub), row));
    });
    rows.sort_by_key(|(revision, _)| *revision);
    rows.into_iter().map(|(_, row)| row).chain(read.err().map(Row::Damaged)).for_each(visit);
}
