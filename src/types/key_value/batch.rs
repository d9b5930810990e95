//! Reads the saved values of several records, with one system call for those that lie side by side.

use std::ops::Range;
use std::sync::Arc;

use super::large::SharedBytes;
use super::{KeyValue, Place, Reads, Unread, Value, ValueFile, read_ahead};

/// Values that are at most this far apart are read together. Copying a longer gap costs more than another call.
const MAX_GAP_BYTES: u64 = 4096;
/// The most that is read together, through a buffer.
const MAX_RUN_BYTES: u64 = 64 * 1024;

/// Values that are read together.
struct Run {
    file: Arc<dyn ValueFile>,
    bytes: Range<u64>,
    /// A range of [`ValueBatch::offsets`].
    values: Range<usize>,
}

/// Records whose values are being read.
pub(crate) struct ValueBatch {
    /// Each with its loaded copy, once there is one.
    records: Vec<(KeyValue, Option<KeyValue>)>,
    /// The offset of a value, its position in `records` and its length, in the order of the runs.
    offsets: Vec<(u64, usize, usize)>,
    /// What is not read yet.
    runs: Vec<Run>,
    buffer: Vec<u8>,
}

impl ValueBatch {
    pub fn new(records: Vec<KeyValue>) -> Self {
        let mut places: Vec<(Place, usize)> =
            records.iter().enumerate().filter_map(|(at, record)| Some((record.place()?, at))).collect();
        places.sort_by_cached_key(|(place, at)| place.order(records[*at].revision()));
        let (mut runs, mut offsets) = (Vec::<Run>::new(), Vec::with_capacity(places.len()));
        for (Place { file, offset }, at) in places {
            let (end, next) = (offset + records[at].value_len() as u64, offsets.len());
            match runs.last_mut() {
                Some(run)
                    if Arc::ptr_eq(&run.file, &file)
                        && (run.bytes.start..=run.bytes.end + MAX_GAP_BYTES).contains(&offset)
                        && end - run.bytes.start <= MAX_RUN_BYTES =>
                {
                    (run.bytes.end, run.values.end) = (run.bytes.end.max(end), next + 1);
                }
                _ => runs.push(Run { file, bytes: offset..end, values: next..next + 1 }),
            }
            offsets.push((offset, at, records[at].value_len()));
        }
        ValueBatch {
            records: records.into_iter().map(|it| (it, None)).collect(),
            offsets,
            runs,
            buffer: Vec::new(),
        }
    }

    /// What reading it will decompress.
    pub fn packed_bytes(&self) -> usize {
        let packs = self.runs.chunk_by(|left, right| Arc::ptr_eq(&left.file, &right.file));
        let cold = packs.filter_map(|runs| runs[0].file.as_pack()).filter(|pack| !pack.is_cached());
        cold.map(|pack| pack.id.summary.plain_bytes as usize).sum()
    }

    /// Reads from the operating system's cache until that lacks something. Returns whether all values are read, so that
    /// [`ValueBatch::finish`] does not block.
    pub fn read_cached(&mut self) -> bool {
        let mut runs = std::mem::take(&mut self.runs);
        let read = runs.iter().take_while(|run| self.read(run, ValueFile::read_if_cached)).count();
        self.runs = runs.split_off(read);
        self.records.iter().all(|(_, loaded)| loaded.is_some())
    }

    /// The loaded copies, in the order of the records. Blocks.
    pub fn finish(mut self) -> Vec<Result<KeyValue, Unread>> {
        let runs = std::mem::take(&mut self.runs);
        let waiting = runs.iter().flat_map(|run| &self.offsets[run.values.clone()]);
        read_ahead(waiting.map(|(_, at, _)| &self.records[*at].0));
        // A single raw value is read below, as are those that have moved or are corrupt, which get their own errors there.
        for run in runs.iter().filter(|run| run.values.len() > 1 || run.file.as_pack().is_some()) {
            self.read(run, |file, offset, buffer| file.read(offset, buffer).is_ok());
        }
        let load =
            |(record, loaded): (KeyValue, Option<_>)| loaded.map_or_else(|| record.load(Reads::Blocking), Ok);
        self.records.into_iter().map(load).collect()
    }

    /// Takes the values of `run` whose checksums are right. False if `read` fails.
    fn read(&mut self, run: &Run, read: fn(&(dyn ValueFile + 'static), u64, &mut [u8]) -> bool) -> bool {
        let length = (run.bytes.end - run.bytes.start) as usize;
        let mut take = |at: usize, value: Box<[u8]>| {
            let (record, loaded) = &mut self.records[at];
            record.verify_head();
            if record.summary().is_some_and(|summary| summary.matches(&value)) {
                *loaded = Some(record.loaded(Value::Shared(SharedBytes::new(value))));
            }
        };
        let values = &self.offsets[run.values.clone()];
        if let [(offset, at, _)] = *values {
            let mut value = vec![0; length].into_boxed_slice();
            return read(&*run.file, offset, &mut value).then(|| take(at, value)).is_some();
        }
        self.buffer.resize(self.buffer.len().max(length), 0);
        if !read(&*run.file, run.bytes.start, &mut self.buffer[..length]) {
            return false;
        }
        sometimes!("adjacent values are read together");
        for &(offset, at, length) in values {
            take(at, self.buffer[(offset - run.bytes.start) as usize..][..length].into());
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Mutex;

    use super::*;
    use crate::types::KeyValueFields;

    const VALUE_BYTES: usize = 4000;

    /// The bytes of each value are its number.
    #[derive(Default)]
    struct Table {
        cached_values: u64,
        corrupt_byte: Option<u64>,
        calls: Mutex<Vec<&'static str>>,
    }

    impl Table {
        fn fill(&self, call: &'static str, offset: u64, buffer: &mut [u8]) {
            self.calls.lock().expect("no panic").push(call);
            for (at, byte) in (offset..).zip(buffer) {
                *byte = (at / VALUE_BYTES as u64) as u8 ^ u8::from(self.corrupt_byte == Some(at));
            }
        }
    }

    impl ValueFile for Table {
        fn path(&self) -> &str {
            "table"
        }

        fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
            self.fill("read", offset, buffer);
            Ok(())
        }

        fn read_if_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
            self.fill("try", offset, buffer);
            offset + buffer.len() as u64 <= self.cached_values * VALUE_BYTES as u64
        }

        fn read_ahead(&self, _: Range<u64>) {
            self.calls.lock().expect("no panic").push("hint");
        }
    }

    /// Whether the values with these `numbers` are read at once, the numbers of those that fail, and the calls.
    fn read(table: Table, numbers: &[u8]) -> (bool, Vec<u8>, String) {
        let table = Arc::new(table);
        let stored = |number: &u8| {
            let fields = KeyValueFields { mod_revision: i64::from(*number) + 2, ..Default::default() };
            let summary = KeyValue::new(fields, b"key", &[*number; VALUE_BYTES]).summary().expect("large");
            let place = Place { file: table.clone(), offset: u64::from(*number) * VALUE_BYTES as u64 };
            KeyValue::stored(fields, b"key", summary, place)
        };
        let mut batch = ValueBatch::new(numbers.iter().map(stored).collect());
        let (is_complete, mut failed) = (batch.read_cached(), Vec::new());
        for (number, loaded) in numbers.iter().zip(batch.finish()) {
            match loaded {
                Ok(loaded) => assert_eq!(loaded.value(), [*number; VALUE_BYTES]),
                Err(unread) => failed.extend(unread.is_damage().then_some(*number)),
            }
        }
        (is_complete, failed, table.calls.lock().expect("no panic").join(" "))
    }

    #[test]
    fn neighbours_in_any_order_take_one_call() {
        let cached = || Table { cached_values: 200, ..Table::default() };
        assert_eq!(read(cached(), &[3, 1, 2, 5, 1]), (true, vec![], "try".into()));
        assert_eq!(read(cached(), &[100, 1, 2]), (true, vec![], "try try".into()));
        assert_eq!(read(cached(), &(0..32).collect::<Vec<_>>()), (true, vec![], "try try".into()));
    }

    #[test]
    fn only_what_is_not_cached_is_announced() {
        let table = Table { cached_values: 10, ..Table::default() };
        assert_eq!(read(table, &[1, 50, 51, 100]), (false, vec![], "try try hint hint read read".into()));
    }

    #[test]
    fn a_corrupt_value_does_not_fail_its_neighbours() {
        let table = Table { cached_values: 10, corrupt_byte: Some(9000), ..Table::default() };
        assert_eq!(read(table, &[1, 2, 3]), (false, vec![2], "try read".into()));
    }
}
