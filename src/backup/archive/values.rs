//! The large values of a replay. Most are not kept in memory: a record remembers the object that has its value, which is
//! downloaded again if the value is needed.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::names::{History, Object, Section};
use super::objects::Archive;
use super::pace::{Failure, Pace, Step, Unpaced};
use crate::state::Logged;
use crate::state::reads_values;
use crate::store::codec::log::piece;
use crate::store::codec::{logged_in, snapshot};
use crate::types::{Command, CompareTarget, Event, KeyValue, Place, Reads, Value, ValueFile};

/// The first values of a replay stay in memory up to this size, and so do the last ones that were downloaded again.
pub(crate) const RESIDENT_BYTES: u64 = if cfg!(any(test, mutants)) { 2048 } else { 16 << 20 };

/// The offset of a place in this file is an index into [`ArchivedValues::objects`].
struct Backup;

impl ValueFile for Backup {
    fn path(&self) -> &str {
        "the backup"
    }

    fn read(&self, _offset: u64, _buffer: &mut [u8]) -> io::Result<()> {
        Err(io::ErrorKind::WouldBlock.into())
    }
}

/// Values by their checksums.
#[derive(Default)]
struct Candidates {
    values: BTreeMap<u32, Vec<Bytes>>,
    bytes: u64,
}

impl Candidates {
    fn add(&mut self, value: Bytes) {
        self.bytes += value.len() as u64;
        self.values.entry(crc32c::crc32c(&value)).or_default().push(value);
    }

    fn find(&self, record: &KeyValue) -> Option<&Bytes> {
        self.values.get(&record.summary()?.checksum)?.iter().find(|value| record.has_value(value))
    }
}

pub(crate) struct ArchivedValues {
    history: History,
    objects: Vec<(Section, Object)>,
    file: Arc<dyn ValueFile>,
    /// Bytes that may still stay in memory. With `u64::MAX`, no record gets a place.
    room: u64,
    /// The values of the object that was last downloaded again. A restore asks for them in order.
    downloaded: Candidates,
    /// The values that log entries have needed. They tend to need the same ones again.
    needed: Candidates,
}

impl ArchivedValues {
    pub(super) fn new(history: History, resident_bytes: u64) -> Self {
        let (objects, downloaded, needed) = Default::default();
        ArchivedValues { history, objects, file: Arc::new(Backup), room: resident_bytes, downloaded, needed }
    }

    /// The next records come from this object.
    pub(super) fn enter(&mut self, section: Section, object: Object) {
        self.objects.push((section, object));
    }

    /// Frees the value of a record of the current object.
    pub(super) fn release(&mut self, record: &KeyValue) {
        let offset = self.objects.len().checked_sub(1).expect("a record comes from an object") as u64;
        self.release_to(record, Place { file: self.file.clone(), offset });
    }

    fn release_to(&mut self, record: &KeyValue, place: Place) {
        let Some(summary) = record.summary().filter(|_| self.room < u64::MAX) else { return };
        assert!(record.settle(place), "a record is released once");
        match self.room.checked_sub(summary.length.into()) {
            Some(room) => self.room = room,
            None => record.evict(),
        }
    }

    /// Frees the values that `command`, which is in the current object, has written.
    pub(super) fn release_written(&mut self, command: &Command, events: &[Event]) {
        let given = reads_values(command).then(|| values_in(command));
        for Event { kv, prev_kv } in events.iter().filter(|event| event.kv.summary().is_some()) {
            if given.as_ref().is_none_or(|given| given.iter().any(|value| kv.has_value(value))) {
                self.release(kv);
            } else if let Some(place) = prev_kv.as_ref().and_then(KeyValue::place) {
                // The put has kept the value.
                self.release_to(kv, place);
            }
        }
    }

    /// Brings the value of `record`, which `command` needs, into memory if that takes no download. A value that only
    /// has the same hashes would lead to another digest than that of the next mark.
    pub(super) fn fill_for(&mut self, command: &Command, record: &KeyValue) -> bool {
        if self.needed.bytes > RESIDENT_BYTES {
            self.needed = Candidates::default();
        }
        if self.needed.find(record).is_none() {
            self.downloaded.find(record).into_iter().for_each(|value| self.needed.add(value.clone()));
        }
        let given = values_in(command).into_iter().find(|value| record.has_value(value));
        given.or_else(|| self.needed.find(record)).inspect(|value| fill(record, value)).is_some()
    }

    /// Brings the values of `records` into memory until they are evicted.
    pub async fn fill(&mut self, archive: &Archive, records: &[KeyValue]) -> Result<(), Failure> {
        for record in records {
            if record.fetch(Reads::Cached).is_ok() {
                continue;
            }
            match self.downloaded.find(record) {
                Some(value) => fill(record, value),
                None => fill(record, self.download(archive, record, &Unpaced).await?),
            }
        }
        Ok(())
    }

    /// Downloads the object with the value of `record` again.
    pub(super) async fn download(
        &mut self,
        archive: &Archive,
        record: &KeyValue,
        pace: &impl Pace,
    ) -> Result<&Bytes, Failure> {
        sometimes!("a replay downloads a value again");
        let (section, object) = self.objects[record.place().expect("it was released").offset as usize];
        let content = archive.read(self.history, section, object).await?;
        let step = Step { read_bytes: content.len() as u64, extra_bytes: 0 };
        self.downloaded =
            pace.run(step, move || Ok(candidates_in(object, content.into()).unwrap_or_default())).await?;
        let changed = || format!("{}/{section}/{object} has changed while the backup was read", self.history);
        self.downloaded.find(record).ok_or_else(|| Failure::Damaged(changed()))
    }
}

fn fill(record: &KeyValue, value: &[u8]) {
    assert!(record.fill(&record.loaded(Value::Borrowed(value))), "only a released value is filled");
}

/// `None` if the object is corrupt.
fn candidates_in(object: Object, content: Bytes) -> Option<Candidates> {
    let mut candidates = Candidates::default();
    let mut add = |value: &[u8]| candidates.add(Bytes::copy_from_slice(value));
    match object {
        Object::Base { .. } => {
            snapshot::rows_in(&content).ok()?.iter().for_each(|record| add(record.value()))
        }
        Object::Log { .. } => {
            for entry in piece::decode(&content).ok()?.entries {
                logged_in(&entry.payload)
                    .ok()?
                    .and_then(Logged::v3)
                    .iter()
                    .flat_map(|it| values_in(&it.command))
                    .for_each(|it| add(it));
            }
        }
    }
    Some(candidates)
}

/// The values that `command` puts or compares.
fn values_in(command: &Command) -> Vec<&Bytes> {
    let mut values: Vec<&Bytes> = command.puts().into_iter().map(|put| &put.value).collect();
    for compare in command.transactions().into_iter().flat_map(|txn| &txn.compare) {
        if let CompareTarget::Value(value) = &compare.target {
            values.push(value);
        }
    }
    values
}
