//! Appends records to tables, in bounded memory. Blocking. After an error the writer must be dropped.
//!
//! Tables are synced in steps, because the log's fsyncs wait behind their data. The steps grow while saves or rewrites
//! cannot keep up, and during a catch-up or an import.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::error::CheckpointError;
use super::file::Descriptor;
use super::folder::{Folder, Kind};
use super::layout::{Block, Live, Table, weight};
use crate::runtime::Runtime;
use crate::store::codec::Encoding;
use crate::store::codec::block::{BlockBuilder, MAX_PACKED_BYTES, WholePacks};
use crate::store::codec::manifest::BlockRef;
use crate::store::codec::table::Revisions;
use crate::types::{KeyValue, Place, Reads, Revision, Value};

/// The parts of a table at which a block is full of raw values, of packed records, or of other entries. A start reads each
/// index by itself.
const RAW_PART: u64 = 16;
const PACKED_PART: u64 = 8;
const INDEX_PART: u64 = 256;
const MIN_BLOCK_BYTES: u64 = 256;
/// Bytes that are collected for one write.
const BUFFER_BYTES: usize = 256 * 1024;

/// Bytes between two syncs, while there is time and while there is none. A sync of the log waits for what the
/// same disk has received before it, so that must be little.
pub(super) const SMALL_STEP_BYTES: u64 = 1 << 20;
pub(super) const LARGE_STEP_BYTES: u64 = 8 << 20;

/// The block that is being filled.
struct OpenBlock {
    builder: BlockBuilder,
    revisions: Revisions,
    weight: u64,
    live: Live,
}

impl OpenBlock {
    fn new(encoding: Encoding) -> Self {
        let (revisions, weight, live) = Default::default();
        OpenBlock { builder: BlockBuilder::new(encoding), revisions, weight, live }
    }

    fn is_full(&self, table_bytes: u64) -> bool {
        let fills = |bytes: u64, part: u64| bytes >= (table_bytes / part).max(MIN_BLOCK_BYTES);
        fills(self.builder.raw_bytes(), RAW_PART)
            || fills(self.builder.unpacked_entry_bytes(), INDEX_PART)
            || fills(self.builder.packed_bytes(), PACKED_PART)
            || self.builder.packed_bytes() >= MAX_PACKED_BYTES
    }
}

pub(super) struct TableWriter<R: Runtime> {
    folder: Arc<Folder<R>>,
    /// Full and synced.
    full: Vec<Table>,
    /// Their size without compression.
    full_bytes: u64,
    current: Option<Table>,
    /// Of `current`, once something is written.
    descriptor: Option<Descriptor>,
    block: OpenBlock,
    /// The end of the block, which is not written yet.
    buffer: Vec<u8>,
    unsynced_bytes: u64,
    step_bytes: u64,
    /// Whether this is a save, which takes large steps once it has become urgent.
    is_save: bool,
    /// Whether each step leaves the page cache once it is synced.
    bypasses_page_cache: bool,
    last: Option<Revision>,
    /// The large values of the finished blocks. They can be read, but may not be durable yet.
    pub placed: Vec<(KeyValue, Place)>,
}

impl<R: Runtime> TableWriter<R> {
    /// A writer that begins with `current` if there is one, which must have been created by this process.
    pub fn new(folder: Arc<Folder<R>>, current: Option<Table>, encoding: Encoding, step_bytes: u64) -> Self {
        let (full, full_bytes, buffer, unsynced_bytes, placed) = Default::default();
        let last = current.as_ref().map(|table| *table.revisions().end());
        TableWriter {
            folder,
            full,
            full_bytes,
            current,
            descriptor: None,
            block: OpenBlock::new(encoding),
            buffer,
            unsynced_bytes,
            step_bytes,
            is_save: false,
            bypasses_page_cache: false,
            last,
            placed,
        }
    }

    /// A writer for a whole store, which begins with plain blocks. It reuses a few pages of the page cache instead of displacing all others.
    pub fn for_bulk(folder: Arc<Folder<R>>) -> Self {
        TableWriter {
            bypasses_page_cache: true,
            ..TableWriter::new(folder, None, Encoding::Plain, LARGE_STEP_BYTES)
        }
    }

    /// The writer for a save.
    pub fn for_save(self) -> Self {
        TableWriter { is_save: true, ..self }
    }

    /// The tables that are complete and synced.
    pub fn full(&self) -> &[Table] {
        &self.full
    }

    /// Appends a record, whose value it reads if necessary.
    pub fn add(&mut self, record: &KeyValue) -> Result<(), CheckpointError> {
        self.push(record, value_of(record)?)
    }

    /// The same for several records, in blocks with this `encoding`. It copies the packs that have only their values.
    pub fn add_all(&mut self, records: &[KeyValue], encoding: Encoding) -> Result<(), CheckpointError> {
        if encoding != self.block.builder.encoding() {
            self.end_block()?;
            self.block = OpenBlock::new(encoding);
        }
        if encoding == Encoding::Plain || !WholePacks::may_exist(records) {
            return records.iter().try_for_each(|record| self.add(record));
        }
        let whole = WholePacks::read(records);
        // Two blocks of the sender would otherwise become one of twice the size.
        if self.block.builder.packed_bytes() >= MAX_PACKED_BYTES / 4 {
            self.end_block()?;
        }
        let first = self.block.builder.adopt(&whole);
        for (at, record) in records.iter().enumerate() {
            self.begin(record)?;
            match whole.place_of(at) {
                Some((pack, offset)) => self.block.builder.push_packed(record, first + pack, offset),
                None => self.block.builder.push(record, value_of(record)?, &mut self.buffer),
            }
        }
        self.write_if_full()
    }

    /// Appends a record, whose `value` is only used if it is large.
    pub fn push(&mut self, record: &KeyValue, value: Value<'_>) -> Result<(), CheckpointError> {
        self.begin(record)?;
        self.block.builder.push(record, value, &mut self.buffer);
        self.write_if_full()
    }

    /// The same for a value that is corrupt. A pack would give it a valid checksum, with which it would be copied.
    pub fn push_corrupt(&mut self, record: &KeyValue, value: &[u8]) -> Result<(), CheckpointError> {
        self.begin(record)?;
        self.block.builder.push_raw(record, value, &mut self.buffer);
        self.write_if_full()
    }

    /// Counts a record that is about to enter the block.
    fn begin(&mut self, record: &KeyValue) -> Result<(), CheckpointError> {
        assert!(
            self.last.replace(record.revision()) < Some(record.revision()),
            "tables are in revision order"
        );
        if self.current.is_none() {
            self.current =
                Some(Table { claim: self.folder.create(Kind::Table)?, length: 0, blocks: Vec::new() });
        }
        self.block.revisions.push(record.revision());
        self.block.weight += weight(record.data_bytes());
        self.block.live.add(record);
        Ok(())
    }

    fn write_if_full(&mut self) -> Result<(), CheckpointError> {
        let table_bytes = self.folder.table_bytes_after(self.full_bytes);
        if self.block.is_full(table_bytes) || buggify!("short block of a table") {
            self.end_block()?;
            if self.current.as_ref().is_some_and(|table| table.uncompressed(table.length) >= table_bytes) {
                self.end_table()?;
            }
        } else if self.buffer.len() >= knob!(BUFFER_BYTES, 300) {
            self.write_buffer(self.block.builder.raw_bytes())?;
        }
        Ok(())
    }

    /// Writes the buffer, which ends `block_bytes` after the start of the open block.
    fn write_buffer(&mut self, block_bytes: u64) -> Result<(), CheckpointError> {
        let table = self.current.as_ref().expect("a block has a table");
        let (open, mut end) = (&table.claim.open, table.length + block_bytes - self.buffer.len() as u64);
        let file = match &mut self.descriptor {
            Some(file) => file,
            none => none.insert(open.descriptor()?),
        };
        if self.is_save && self.folder.activity.is_save_urgent.load(Ordering::Relaxed) {
            self.step_bytes = self.step_bytes.max(LARGE_STEP_BYTES);
        }
        for part in self.buffer.chunks(SMALL_STEP_BYTES as usize) {
            if self.unsynced_bytes >= self.step_bytes {
                open.sync(file)?;
                self.unsynced_bytes = 0;
                if self.bypasses_page_cache {
                    file.drop_cache();
                }
            }
            let start = end;
            end += part.len() as u64;
            open.length.store(end, Ordering::Relaxed);
            file.write_all_at(start, part).map_err(|error| open.failed(error))?;
            // The disk then works while the next records are encoded. Whole steps, so that no page is written twice.
            let [from, to] = [start, end].map(|offset| offset - offset % SMALL_STEP_BYTES);
            if from < to && self.step_bytes > SMALL_STEP_BYTES {
                file.start_writeback(from, to - from);
            }
            self.unsynced_bytes += part.len() as u64;
        }
        self.buffer.clear();
        Ok(())
    }

    fn end_block(&mut self) -> Result<(), CheckpointError> {
        let encoding = self.block.builder.encoding();
        let OpenBlock { builder, revisions, weight, live } =
            std::mem::replace(&mut self.block, OpenBlock::new(encoding));
        if live.records == 0 {
            return Ok(());
        }
        let built = builder.finish(&mut self.buffer);
        let (value_bytes, index_bytes, checksum) = (built.value_bytes, built.index_bytes, built.checksum);
        self.write_buffer(value_bytes + index_bytes)?;
        let table = self.current.as_mut().expect("a block has a table");
        let (open, offset) = (&table.claim.open, table.length);
        let place = built.packs.placer(open.clone(), offset);
        built.large.first().inspect(|(record, _)| open.note_value(record.revision().main));
        self.placed.extend(built.large.into_iter().map(|(record, location)| (record, place(location))));
        table.blocks.push(Block {
            stored: BlockRef { offset, value_bytes, index_bytes, checksum, removed: Bytes::new(), encoding },
            plain_bytes: built.plain_bytes,
            revisions: Bytes::copy_from_slice(revisions.bytes()),
            weight,
            live,
        });
        table.length += value_bytes + index_bytes;
        Ok(())
    }

    fn end_table(&mut self) -> Result<(), CheckpointError> {
        let Some(table) = self.current.take() else { return Ok(()) };
        if let Some(file) = self.descriptor.take() {
            table.claim.open.sync(&file)?;
            self.unsynced_bytes = 0;
        }
        self.full_bytes += table.uncompressed(table.length);
        self.full.push(table);
        Ok(())
    }

    /// Makes the content of all tables durable, but not their names. Returns them, and leaves [`TableWriter::placed`].
    pub fn finish(&mut self) -> Result<Vec<Table>, CheckpointError> {
        self.end_block()?;
        self.end_table()?;
        Ok(std::mem::take(&mut self.full))
    }
}

/// The value of `record` if it is large. Blocks.
fn value_of(record: &KeyValue) -> Result<Value<'_>, CheckpointError> {
    match record.summary() {
        None => Ok(Value::Borrowed(&[])),
        Some(_) => record.fetch(Reads::Blocking).map_err(CheckpointError::unread),
    }
}
