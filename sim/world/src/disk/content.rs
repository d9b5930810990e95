//! The bytes of one file: durable bytes, current bytes, and the unsynced changes between them.

use std::sync::Arc;

use crate::rng::RandomStream;

const SECTOR_BYTES: usize = 512;

/// The unsynced changes that a power cut loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    All,
    None,
    /// Each sector of each write, and each change of length, is lost or kept.
    Some,
}

#[derive(Clone, Debug)]
enum Change {
    Write { offset: usize, length: usize },
    Length(usize),
}

/// A file.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    /// Shared with the sync hook while it runs.
    durable: Arc<Vec<u8>>,
    now: Vec<u8>,
    pending: Vec<(Change, Vec<u8>)>,
    /// Offsets of damaged bytes that reads do not show yet, because the operating system has cached the right ones.
    cached: Vec<usize>,
}

impl Content {
    /// A file whose bytes are all durable.
    pub fn with_bytes(bytes: Vec<u8>) -> Self {
        Content { now: bytes.clone(), durable: Arc::new(bytes), ..Content::default() }
    }

    pub fn length(&self) -> u64 {
        self.now.len() as u64
    }

    pub fn durable(&self) -> &Arc<Vec<u8>> {
        &self.durable
    }

    /// Damages durable bytes at rest.
    pub fn rot(&mut self, offset: usize, mask: u8) {
        for bytes in [Arc::make_mut(&mut self.durable), &mut self.now] {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= mask;
            }
        }
    }

    /// Damages durable bytes at rest that the operating system has cached. Bytes that it will write anew stay as they are.
    pub fn rot_behind_cache(&mut self, offset: usize, mask: u8) {
        let is_unsynced = self.pending.iter().any(|(change, _)| match change {
            Change::Write { offset: from, length } => (*from..from + length).contains(&offset),
            Change::Length(_) => false,
        });
        if !is_unsynced && let Some(byte) = Arc::make_mut(&mut self.durable).get_mut(offset) {
            *byte ^= mask;
            self.cached.push(offset);
        }
    }

    /// Reads show the disk again, except for unsynced writes.
    pub fn drop_cache(&mut self) {
        for offset in std::mem::take(&mut self.cached) {
            if let (Some(byte), Some(durable)) = (self.now.get_mut(offset), self.durable.get(offset)) {
                *byte = *durable;
            }
        }
    }

    pub fn read(&self, offset: u64, length: usize) -> &[u8] {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(self.now.len());
        &self.now[start..self.now.len().min(start.saturating_add(length))]
    }

    pub fn write(&mut self, offset: u64, data: &[u8]) {
        let offset = usize::try_from(offset).expect("simulated files are small");
        write(&mut self.now, offset, data);
        self.cached.retain(|cached| !(offset..offset + data.len()).contains(cached));
        self.pending.push((Change::Write { offset, length: data.len() }, data.to_vec()));
    }

    pub fn set_length(&mut self, length: u64) {
        let length = usize::try_from(length).expect("simulated files are small");
        self.now.resize(length, 0);
        self.pending.push((Change::Length(length), Vec::new()));
    }

    pub fn sync(&mut self) {
        let durable = Arc::make_mut(&mut self.durable);
        for (change, data) in std::mem::take(&mut self.pending) {
            match change {
                Change::Write { offset, .. } => write(durable, offset, &data),
                Change::Length(length) => durable.resize(length, 0),
            }
        }
    }

    /// A sync failed: each sector was written or not, and a later sync does not write it again. Reads
    /// still return the lost sectors until the power is cut. Changes of the length are kept.
    pub fn fail_sync(&mut self, stream: &mut RandomStream) {
        self.settle(Loss::Some, true, stream);
    }

    /// The power is cut.
    pub fn lose(&mut self, loss: Loss, stream: &mut RandomStream) {
        etched::sometimes!("a power cut meets unsynced writes", !self.pending.is_empty());
        self.settle(loss, false, stream);
        self.now.clone_from(&self.durable);
        self.cached.clear();
    }

    /// Whether all bytes are zero.
    pub fn is_blank(&self) -> bool {
        self.now.iter().all(|byte| *byte == 0)
    }

    /// Whether a power cut would change nothing.
    pub fn is_durable(&self) -> bool {
        self.pending.is_empty() && self.now == *self.durable
    }

    /// Whether all writes are synced, but the cache hides damage.
    pub fn hides_rot(&self) -> bool {
        self.pending.is_empty() && !self.cached.is_empty()
    }

    fn settle(&mut self, loss: Loss, keeps_length: bool, stream: &mut RandomStream) {
        let durable = Arc::make_mut(&mut self.durable);
        for (change, data) in std::mem::take(&mut self.pending) {
            let keep = |stream: &mut RandomStream| match loss {
                Loss::All => false,
                Loss::None => true,
                Loss::Some => stream.coin(),
            };
            match change {
                Change::Length(length) => {
                    if keeps_length || keep(stream) {
                        durable.resize(length, 0);
                    }
                }
                Change::Write { offset, length } => {
                    let mut at = 0;
                    while at < length {
                        // Sectors begin at multiples of their size in the file.
                        let end = length.min(at + SECTOR_BYTES - (offset + at) % SECTOR_BYTES);
                        if keep(stream) {
                            write(durable, offset + at, &data[at..end]);
                        }
                        at = end;
                    }
                }
            }
        }
    }
}

fn write(bytes: &mut Vec<u8>, offset: usize, data: &[u8]) {
    if bytes.len() < offset + data.len() {
        bytes.resize(offset + data.len(), 0);
    }
    bytes[offset..offset + data.len()].copy_from_slice(data);
}
