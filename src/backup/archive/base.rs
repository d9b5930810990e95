//! Reads a base.

use std::fmt::Display;
use std::io;

use futures_util::{StreamExt, stream};

use super::names::{History, Object, Section};
use super::objects::{Archive, is_unusable};
use super::pace::{Failure, Pace, Step};
use super::replay::{Goal, Replay};
use super::values::ArchivedValues;
use crate::state::v2;
use crate::state::{State, StateMeta};
use crate::store::codec::frame;
use crate::store::codec::log::piece::{LogPiece, Mark};
use crate::store::codec::snapshot::{Receiver, Snapshot};
use crate::types::KeyValue;

/// Memory that a record or a lease takes in the indexes of a state while they are built.
const INDEX_BYTES: u64 = 128;
/// The part with the position and the mark.
pub(super) const HEAD: Object = Object::Base { part: 0, is_last: false };

fn damaged(section: Section, error: &dyn Display) -> Failure {
    Failure::Damaged(format!("the base snapshot at revision {} is corrupt: {error}", section.revision))
}

/// Begins a replay with the base of `section`, which keeps `resident_bytes` of large values in memory.
pub(super) async fn read_base<P: Pace>(
    archive: &Archive,
    history: History,
    section: Section,
    goal: Goal,
    resident_bytes: u64,
    pace: &P,
) -> Result<Replay, Failure> {
    let mut parts = archive.objects(history, section).await?;
    parts.retain(|object| matches!(object, Object::Base { part: 1.., .. }));
    let head = archive.read_piece(history, section, HEAD).await?;
    let mut contents =
        stream::iter(parts.clone()).map(|part| archive.read(history, section, part)).buffered(P::READS);
    let values = ArchivedValues::new(history, resident_bytes);
    let mut base = Base { receiver: Receiver::default(), records: Vec::new(), values, snapshot: None };
    for part in parts {
        let content = contents.next().await.expect("one for each part")?;
        let step = Step { read_bytes: content.len() as u64, extra_bytes: 0 };
        base.values.enter(section, part);
        base = pace.run(step, move || base.receive(section, &content)).await?;
    }
    let Base { records, values, snapshot, mut receiver } = base;
    let v2 = receiver.take_v2().map_err(|error| damaged(section, &error))?;
    let snapshot = Snapshot { records, ..snapshot.ok_or_else(|| damaged(section, &"it is truncated"))? };
    let extra_bytes =
        (snapshot.records.len() + snapshot.leases.len() + receiver.items()) as u64 * INDEX_BYTES;
    pace.run(Step { read_bytes: 0, extra_bytes }, move || {
        assemble(section, &head, (snapshot, v2), goal, values)
    })
    .await
}

/// The parts so far.
struct Base {
    receiver: Receiver,
    records: Vec<KeyValue>,
    values: ArchivedValues,
    /// Without its records, after the last part.
    snapshot: Option<Snapshot>,
}

impl Base {
    fn receive(mut self, section: Section, mut part: &[u8]) -> Result<Base, Failure> {
        while !part.is_empty() {
            let (_, _, after) = frame::decode(part).map_err(|error| damaged(section, &error))?;
            let (chunk, after) = part.split_at(part.len() - after.len());
            self.snapshot = self.receiver.chunk(chunk).map_err(|error| damaged(section, &error))?;
            self.records.extend(
                self.receiver.take_records().into_iter().inspect(|record| self.values.release(record)),
            );
            part = after;
        }
        Ok(self)
    }
}

fn assemble(
    section: Section,
    head: &LogPiece,
    (snapshot, v2): (Snapshot, v2::Store),
    goal: Goal,
    values: ArchivedValues,
) -> Result<Replay, Failure> {
    let mark = head.marks.first().copied().ok_or_else(|| damaged(section, &"it records no log position"))?;
    let position = snapshot.meta.applied;
    let state = State::restore(snapshot.meta.state, snapshot.leases, snapshot.records.into_iter())
        .map_err(|error| damaged(section, &error))?
        .with_v2(v2);
    let found = Mark { index: position.index, revision: state.revision(), digest: state.digest(), ..mark };
    if found != mark || position != head.previous || snapshot.digest != mark.digest {
        return Err(damaged(section, &"it does not match the member's state"));
    }
    Ok(Replay::new(goal, state, position, mark, values))
}

/// The state of a base without its records and leases. `None` if that part is missing or damaged.
pub(super) async fn read_meta(
    archive: &Archive,
    history: History,
    section: Section,
) -> io::Result<Option<StateMeta>> {
    let mut receiver = Receiver::default();
    for part in 1.. {
        let Some(content) = read_part(archive, history, section, part).await? else { break };
        match receiver.read_meta(&content) {
            Ok(None) => {}
            read => return Ok(read.ok().flatten().map(|meta| meta.state)),
        }
    }
    Ok(None)
}

/// `None` if the part is missing or damaged.
async fn read_part(
    archive: &Archive,
    history: History,
    section: Section,
    part: u32,
) -> io::Result<Option<Vec<u8>>> {
    for is_last in [true, false] {
        match archive.read(history, section, Object::Base { part, is_last }).await {
            Err(error) if is_unusable(&error) => {}
            read => return read.map(Some),
        }
    }
    Ok(None)
}
