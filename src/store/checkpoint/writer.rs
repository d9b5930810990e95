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
use crate::store::codec::manifest::BlockRef;
use crate::store::codec::table::{Revisions, encode_entry};
use crate::types::{KeyValue, Place, Reads, Revision};

/// The parts of a table at which the values and the index of a block are full. A start reads each index by itself.
const VALUES_PART: u64 = 16;
const INDEX_PART: u64 = 256;
const MIN_BLOCK_BYTES: u64 = 256;
/// Bytes that are collected for one write.
const BUFFER_BYTES: usize = 256 * 1024;

/// Bytes between two syncs, while there is time and while there is none. A sync of the log waits for what the
/// same disk has received before it, so that must be little.
pub(super) const SMALL_STEP_BYTES: u64 = 1 << 20;
pub(super) const LARGE_STEP_BYTES: u64 = 8 << 20;

/// The block that is being filled.
#[derive(Default)]
struct OpenBlock {
    value_bytes: u64,
    index: Vec<u8>,
    revisions: Revisions,
    weight: u64,
    live: Live,
    placed: Vec<(KeyValue, Place)>,
}

pub(super) struct TableWriter<R: Runtime> {
    folder: Arc<Folder<R>>,
    /// Full and synced.
    full: Vec<Table>,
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
    pub fn new(folder: Arc<Folder<R>>, current: Option<Table>, step_bytes: u64) -> Self {
        let (full, full_bytes, block, buffer, unsynced_bytes, placed) = Default::default();
        let last = current.as_ref().map(|table| *table.revisions().end());
        TableWriter {
            folder,
            full,
            full_bytes,
            current,
            descriptor: None,
            block,
            buffer,
            unsynced_bytes,
            step_bytes,
            is_save: false,
            bypasses_page_cache: false,
            last,
            placed,
        }
    }

    /// A writer for a whole store. It reuses a few pages of the page cache instead of displacing all others.
    pub fn for_bulk(folder: Arc<Folder<R>>) -> Self {
        TableWriter { bypasses_page_cache: true, ..TableWriter::new(folder, None, LARGE_STEP_BYTES) }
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
        if record.summary().is_none() {
            return self.push(record, &[]);
        }
        self.push(record, &record.fetch(Reads::Blocking).map_err(CheckpointError::unread)?)
    }

    /// Appends a record with the bytes `large` for its large value.
    pub fn push(&mut self, record: &KeyValue, large: &[u8]) -> Result<(), CheckpointError> {
        assert!(
            self.last.replace(record.revision()) < Some(record.revision()),
            "tables are in revision order"
        );
        assert_eq!(
            large.len(),
            record.summary().map_or(0, |it| it.length as usize),
            "a value has its length"
        );
        let table = match &mut self.current {
            Some(table) => table,
            none => {
                none.insert(Table { claim: self.folder.create(Kind::Table)?, length: 0, blocks: Vec::new() })
            }
        };
        let block = &mut self.block;
        if record.summary().is_some() {
            let place = table.claim.open.place(record.revision().main, table.length + block.value_bytes);
            block.placed.push((record.clone(), place));
            block.value_bytes += large.len() as u64;
            self.buffer.extend_from_slice(large);
        }
        encode_entry(record, &mut block.index);
        block.revisions.push(record.revision());
        block.weight += weight(record.data_bytes());
        block.live.add(record);
        let (table_bytes, value_bytes) = (self.folder.table_bytes_after(self.full_bytes), block.value_bytes);
        let is_full = |bytes: u64, part: u64| bytes >= (table_bytes / part).max(MIN_BLOCK_BYTES);
        if is_full(value_bytes, VALUES_PART)
            || is_full(block.index.len() as u64, INDEX_PART)
            || buggify!("short block of a table")
        {
            self.end_block()?;
            if self.current.as_ref().is_some_and(|table| table.length >= table_bytes) {
                self.end_table()?;
            }
        } else if self.buffer.len() >= knob!(BUFFER_BYTES, 300) {
            self.write_buffer(value_bytes)?;
        }
        Ok(())
    }

    /// Writes the buffer, which ends `block_bytes` after the start of the open block.
    fn write_buffer(&mut self, block_bytes: u64) -> Result<(), CheckpointError> {
        let table = self.current.as_ref().expect("a block has a table");
        let (open, bytes) = (&table.claim.open, self.buffer.len() as u64);
        let file = match &mut self.descriptor {
            Some(file) => file,
            none => none.insert(open.descriptor()?),
        };
        if self.is_save && self.folder.activity.is_save_urgent.load(Ordering::Relaxed) {
            self.step_bytes = self.step_bytes.max(LARGE_STEP_BYTES);
        }
        if self.unsynced_bytes >= self.step_bytes {
            open.sync(file)?;
            self.unsynced_bytes = 0;
            if self.bypasses_page_cache {
                file.drop_cache();
            }
        }
        let end = table.length + block_bytes;
        open.length.store(end, Ordering::Relaxed);
        file.write_all_at(end - bytes, &self.buffer).map_err(|error| open.failed(error))?;
        // The disk then works while the next records are encoded. Whole steps, so that no page is written twice.
        let [from, to] = [end - bytes, end].map(|offset| offset - offset % SMALL_STEP_BYTES);
        if from < to && self.step_bytes > SMALL_STEP_BYTES {
            file.start_writeback(from, to - from);
        }
        self.unsynced_bytes += bytes;
        self.buffer.clear();
        Ok(())
    }

    fn end_block(&mut self) -> Result<(), CheckpointError> {
        let OpenBlock { value_bytes, index, revisions, weight, live, placed } =
            std::mem::take(&mut self.block);
        if live.records == 0 {
            return Ok(());
        }
        let (index_bytes, checksum) = (index.len() as u64, crc32c::crc32c(&index));
        self.buffer.extend_from_slice(&index);
        self.write_buffer(value_bytes + index_bytes)?;
        let table = self.current.as_mut().expect("a block has a table");
        let stored =
            BlockRef { offset: table.length, value_bytes, index_bytes, checksum, removed: Bytes::new() };
        table.blocks.push(Block {
            stored,
            revisions: Bytes::copy_from_slice(revisions.bytes()),
            weight,
            live,
        });
        table.length += value_bytes + index_bytes;
        self.placed.extend(placed);
        Ok(())
    }

    fn end_table(&mut self) -> Result<(), CheckpointError> {
        let Some(table) = self.current.take() else { return Ok(()) };
        if let Some(file) = self.descriptor.take() {
            table.claim.open.sync(&file)?;
            self.unsynced_bytes = 0;
        }
        self.full_bytes += table.length;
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
