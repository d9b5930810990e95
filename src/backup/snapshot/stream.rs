//! The chunks of a snapshot file, made while they are sent.

use super::export::{Export, NEEDED_BYTES, Origin};
use super::hash::FileHash;
use crate::backup::bbolt::Writer;
use crate::state::View;
use crate::types::KeyValue;

/// Length of a chunk (etcd:MA10).
pub(crate) const CHUNK_BYTES: usize = 32 * 1024;

/// The snapshot file of a view. Its memory does not grow with the file.
pub struct SnapshotStream {
    /// `None` once the whole file is in `unsent`.
    export: Option<Export>,
    writer: Writer,
    /// Finished bytes, of which the first `chunked` are in chunks.
    unsent: Vec<u8>,
    chunked: usize,
    /// Number of bytes that are not in a chunk yet, without the hash.
    remaining: u64,
    /// Of all chunks so far. `None` after the chunk with the hash.
    hash: Option<FileHash>,
    held_bytes: usize,
}

/// The result of [`SnapshotStream::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum StreamStep {
    /// The next chunk is not complete yet.
    Working,
    /// The next chunk.
    Chunk {
        /// The data. In the last chunk it is the SHA-256 of all others.
        data: Vec<u8>,
        /// Number of bytes of the file after this chunk.
        remaining: u64,
    },
    /// There are no more chunks.
    End,
}

impl SnapshotStream {
    /// Measures the file of `view`, which walks all records.
    pub fn new(view: View, origin: &Origin) -> SnapshotStream {
        SnapshotStream::of(Export::new(view, origin))
    }

    /// The same for a file that older versions of etcd restore, too.
    pub(crate) fn portable(view: View, origin: &Origin) -> SnapshotStream {
        SnapshotStream::of(Export::new(view, origin).portable())
    }

    fn of(export: Export) -> SnapshotStream {
        let (mut measured, mut measuring) = (export.clone(), Writer::measuring());
        while measured.step(&mut measuring) {}
        let layout = measuring.finish();
        SnapshotStream {
            export: Some(export),
            writer: Writer::new(layout),
            unsent: Vec::new(),
            chunked: 0,
            remaining: layout.file_bytes(),
            hash: Some(FileHash::default()),
            held_bytes: layout.writer_bytes()
                + 2 * CHUNK_BYTES
                + NEEDED_BYTES.min(usize::try_from(layout.file_bytes()).unwrap_or(usize::MAX)),
        }
    }

    /// Length of the file without the hash.
    pub fn remaining_bytes(&self) -> u64 {
        self.remaining
    }

    /// Maximum memory of the stream besides its view.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// The records whose loaded copies [`SnapshotStream::supply`] must get before the next step. After the first call,
    /// steps read no values.
    pub(crate) fn needed(&mut self) -> Vec<KeyValue> {
        self.export.as_mut().map_or_else(Vec::new, Export::needed)
    }

    pub(crate) fn supply(&mut self, loaded: Vec<KeyValue>) {
        assert!(loaded.iter().all(KeyValue::is_loaded), "the records have their values");
        self.export
            .iter_mut()
            .flat_map(|export| &mut export.supplied)
            .for_each(|it| it.extend(loaded.clone()));
    }

    /// Does a bounded amount of work. It may read values, like [`KeyValue::value`].
    pub fn step(&mut self) -> StreamStep {
        let step = self.step_without_hash();
        match &step {
            StreamStep::Working => {}
            StreamStep::Chunk { data, .. } => self.hash.as_mut().expect("the hash comes last").add(data),
            StreamStep::End => {
                let hash = self.hash.take();
                return hash.map_or(step, |hash| StreamStep::Chunk { data: hash.finish(), remaining: 0 });
            }
        }
        step
    }

    /// The same for a caller that hashes the chunks itself. The end comes in place of the hash.
    pub(crate) fn step_without_hash(&mut self) -> StreamStep {
        if self.unsent.len() - self.chunked < CHUNK_BYTES
            && let Some(export) = &mut self.export
        {
            if !export.step(&mut self.writer) {
                self.writer.finish();
                self.export = None;
            }
            self.unsent.drain(..std::mem::take(&mut self.chunked));
            self.unsent.extend(self.writer.take());
            return StreamStep::Working;
        }
        let unsent = &self.unsent[self.chunked..];
        if unsent.is_empty() {
            return StreamStep::End;
        }
        let data = unsent[..unsent.len().min(CHUNK_BYTES)].to_vec();
        self.chunked += data.len();
        self.remaining -= data.len() as u64;
        StreamStep::Chunk { data, remaining: self.remaining }
    }
}
