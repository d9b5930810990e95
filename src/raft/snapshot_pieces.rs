//! Collects the records of one snapshot: new ones go to tables, and the others are found among those that the member has.

use crate::runtime::Runtime;
use crate::state::{State, View, resident_bytes};
use crate::store::checkpoint::{CheckpointError, Incoming, Staged};
use crate::store::codec::block_chunk::Packing;
use crate::store::codec::meta::Meta;
use crate::store::codec::resume::{self, Kept};
use crate::store::codec::snapshot::{Receiver, Snapshot};
use crate::store::codec::{CodecError, Encoding};
use crate::types::{KeyValue, LogPosition};

/// Why a transfer ends.
pub(super) enum Failure {
    /// What has arrived so far is still good.
    Refused(String),
    /// The records that the member holds are not the sender's.
    Differs(String),
    Disk(CheckpointError),
}

impl From<CheckpointError> for Failure {
    fn from(error: CheckpointError) -> Self {
        Failure::Disk(error)
    }
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Failure::Refused(reason)
    }
}

impl From<&str> for Failure {
    fn from(reason: &str) -> Self {
        Failure::Refused(reason.to_owned())
    }
}

pub(super) struct Pieces {
    receiver: Receiver,
    /// In the order of their arrival.
    records: Vec<KeyValue>,
    /// The memory of the new ones.
    pub resident_bytes: u64,
    /// Whether the inbox has nothing but what this snapshot builds on.
    is_based: bool,
    /// The snapshot without its records, after its last piece.
    snapshot: Option<Snapshot>,
}

impl Default for Pieces {
    fn default() -> Self {
        let (records, resident_bytes, is_based, snapshot) = Default::default();
        Pieces { receiver: Receiver::new(Packing::Keep), records, resident_bytes, is_based, snapshot }
    }
}

impl Pieces {
    /// The number of records, and what [`Receiver::items`] counts.
    pub fn items(&self) -> u64 {
        (self.records.len() + self.receiver.items()) as u64
    }

    /// Decodes a piece, and returns its new records. `own` is the member's state. Takes long.
    pub fn decode<R: Runtime>(
        &mut self,
        piece: &[u8],
        incoming: &Incoming<R>,
        own: &View,
    ) -> Result<Vec<KeyValue>, Failure> {
        if let Some(kept) = resume::decode_kept(piece) {
            self.keep(kept.map_err(|error| error.to_string())?, incoming, own)?;
            return Ok(Vec::new());
        }
        self.receiver.build_v2_on(own);
        let before = self.receiver.resident_bytes();
        let snapshot = self.receiver.chunk(piece).map_err(|error| error.to_string())?;
        self.resident_bytes += self.receiver.resident_bytes() - before;
        self.snapshot = snapshot.or(self.snapshot.take());
        Ok(self.receiver.take_records())
    }

    /// Takes the place of [`Pieces::decode`] for a chunk of rows that was decoded elsewhere.
    pub fn count(
        &mut self,
        decoded: Result<(Vec<KeyValue>, Encoding), CodecError>,
    ) -> Result<Vec<KeyValue>, Failure> {
        let counted = decoded
            .and_then(|(records, encoding)| self.receiver.count_rows(&records, encoding).map(|()| records));
        counted.map_err(|error| error.to_string().into())
    }

    fn keep<R: Runtime>(&mut self, kept: Kept, incoming: &Incoming<R>, own: &View) -> Result<(), Failure> {
        let first = self.records.len();
        for revision in kept.revisions {
            let is_own = revision.main <= incoming.base();
            sometimes!("a snapshot continues an interrupted one", !is_own);
            let record = if is_own { own.record_at(revision) } else { incoming.record_at(revision) };
            let lacks =
                || Failure::Differs(format!("the member lacks the record at revision {}", revision.main));
            self.records.push(record.ok_or_else(lacks)?.clone());
        }
        if resume::sum(&self.records[first..]) != kept.sum {
            return Err(Failure::Differs("the member has other records than the snapshot".to_owned()));
        }
        sometimes!("a snapshot builds on what the member holds");
        self.is_based = true;
        Ok(())
    }

    /// Whether the sender has passed the lists of kept records without one, so that the inbox must be emptied.
    pub fn begins_afresh(&mut self, new: &[KeyValue]) -> bool {
        (!new.is_empty() || self.snapshot.is_some()) && !std::mem::replace(&mut self.is_based, true)
    }

    /// The meta, from its last piece until the end.
    pub fn meta(&self) -> Option<&Meta> {
        self.receiver.meta()
    }

    pub fn is_complete(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Builds and verifies the state, and makes its tables durable. Blocks.
    pub fn finish<R: Runtime>(
        &mut self,
        announced: Option<LogPosition>,
        incoming: &mut Incoming<R>,
    ) -> Result<(State, Staged), Failure> {
        let snapshot = self.snapshot.take().ok_or("the snapshot ended before its last piece")?;
        if Some(snapshot.meta.applied) != announced {
            let found = snapshot.meta.applied;
            return Err(format!("the snapshot is at {found:?}, but was announced at {announced:?}").into());
        }
        let (records, digest) = (std::mem::take(&mut self.records), snapshot.digest);
        let state = State::restore(snapshot.meta.state, snapshot.leases, records.into_iter())
            .map_err(|error| Failure::Differs(error.to_string()))?
            .with_v2(self.receiver.take_v2().map_err(|error| error.to_string())?);
        if state.digest() != digest {
            return Err(Failure::Differs(format!(
                "the snapshot has digest {:032x}, not {digest:032x}",
                state.digest()
            )));
        }
        if incoming.held().main > state.revision() {
            return Err(Failure::Differs("the member holds newer records than the snapshot".to_owned()));
        }
        Ok((state, incoming.stage()?))
    }

    /// Writes new records. Blocks.
    pub fn add<R: Runtime>(&mut self, new: Vec<KeyValue>, incoming: &mut Incoming<R>) -> Result<(), Failure> {
        let mut last = incoming.held();
        for record in &new {
            if std::mem::replace(&mut last, record.revision()) >= record.revision() {
                return Err(format!("the record at revision {} is out of order", last.main).into());
            }
        }
        incoming.add(&new, self.receiver.encoding())?;
        self.resident_bytes += new.iter().map(resident_bytes).sum::<u64>();
        self.records.extend(new);
        Ok(())
    }
}
