//! Announces a batch of reads. One after the other, each read of a scattered value would wait for the disk's latency.

use std::ops::Range;
use std::sync::Arc;

use super::{KeyValue, Place, ValueFile};

/// Values that are at most this far apart are fetched together, with the garbage between them.
const MAX_GAP_BYTES: u64 = 16 * 1024;

/// Lets the disk fetch the values of `records` that are not in memory. The caller bounds their size. Blocks.
pub(crate) fn read_ahead<'a>(records: impl IntoIterator<Item = &'a KeyValue>) {
    let cold = records.into_iter().filter(|record| record.is_cold());
    let mut places: Vec<_> = cold.filter_map(|record| Some((record.place()?, record))).collect();
    places.sort_by_cached_key(|(place, record)| place.order(record.revision()));
    let mut runs: Vec<(Arc<dyn ValueFile>, Range<u64>)> = Vec::new();
    for (Place { file, offset }, record) in places {
        let (file, bytes) = match file.as_pack() {
            Some(pack) if pack.is_cached() => continue,
            Some(pack) => (pack.file.clone(), pack.extent()),
            None => (file, offset..offset + record.value_len() as u64),
        };
        match runs.last_mut() {
            Some((last, run))
                if Arc::ptr_eq(last, &file)
                    && (run.start..=run.end + MAX_GAP_BYTES).contains(&bytes.start) =>
            {
                run.end = run.end.max(bytes.end);
            }
            _ => runs.push((file, bytes)),
        }
    }
    // The operating system detects a sequential scan by itself, and then reads further ahead than one batch.
    if runs.len() > 1 {
        runs.into_iter().for_each(|(file, run)| file.read_ahead(run));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::types::{KeyValueFields, Summary};

    #[derive(Default)]
    struct Hints(Mutex<Vec<(u64, u64)>>);

    impl ValueFile for Hints {
        fn path(&self) -> &str {
            "hints"
        }

        fn read(&self, _: u64, _: &mut [u8]) -> std::io::Result<()> {
            unreachable!("a hint reads nothing")
        }

        fn read_ahead(&self, bytes: Range<u64>) {
            self.0.lock().expect("no panic").push((bytes.start, bytes.end));
        }
    }

    /// The hints that two files get for values of 1,000 bytes at these `places`.
    fn hints(places: &[(usize, u64)]) -> [Vec<(u64, u64)>; 2] {
        let files = [Arc::new(Hints::default()), Arc::default()];
        let summary = Summary { length: 1000, checksum: 0, hash: [0; 2] };
        let stored = |(file, offset): &(usize, u64)| {
            let place = Place { file: files[*file].clone(), offset: *offset };
            KeyValue::stored(KeyValueFields::default(), b"key", summary, place)
        };
        let mut records: Vec<KeyValue> = places.iter().map(stored).collect();
        records.push(KeyValue::new(KeyValueFields::default(), b"in memory", &[0; 1000]));
        read_ahead(&records);
        files.map(|file| file.0.lock().expect("no panic").clone())
    }

    #[test]
    fn scattered_values_are_announced_in_runs() {
        let places = [(0, 0), (0, 1000), (0, 5000), (1, 6000), (0, 50_000), (0, 90_000), (0, 20_000)];
        let first = vec![(0, 6000), (50_000, 51_000), (90_000, 91_000), (20_000, 21_000)];
        assert_eq!(hints(&places), [first, vec![(6000, 7000)]]);
        assert_eq!(hints(&places[..3]), [vec![], vec![]], "a single run is left to the operating system");
    }
}
