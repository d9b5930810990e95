//! Reads a base.

use std::fmt::Display;
use std::io;

use futures_util::{StreamExt, stream};

use super::names::{History, Object, Section};
use super::objects::{Archive, is_unusable};
use super::pace::{Failure, Pace, Step};
use super::replay::{Goal, Replay};
use crate::codec::frame;
use crate::codec::log::piece::{LogPiece, Mark};
use crate::codec::snapshot::{self, Receiver, Snapshot};
use crate::state::{State, StateMeta};

/// Memory that a record or a lease takes in the indexes of a state while they are built.
const INDEX_BYTES: u64 = 128;
/// The part with the position and the mark.
pub(super) const HEAD: Object = Object::Base { part: 0, is_last: false };

fn damaged(section: Section, error: &dyn Display) -> Failure {
    Failure::Damaged(format!("the base snapshot at revision {} is corrupt: {error}", section.revision))
}

/// Begins a replay with the base of `section`.
pub(super) async fn read_base<P: Pace>(
    archive: &Archive,
    history: History,
    section: Section,
    goal: Goal,
    pace: &P,
) -> Result<Replay, Failure> {
    let mut parts = archive.objects(history, section).await?;
    parts.retain(|object| matches!(object, Object::Base { part: 1.., .. }));
    let head = archive.read_piece(history, section, HEAD).await?;
    let mut parts = stream::iter(parts).map(|part| archive.read(history, section, part)).buffered(P::READS);
    let (mut receiver, mut snapshot) = (Receiver::default(), None);
    while let Some(part) = parts.next().await {
        let part = part?;
        let step = Step { read_bytes: part.len() as u64, extra_bytes: 0 };
        (receiver, snapshot) = pace.run(step, move || receive(section, receiver, &part)).await?;
    }
    let snapshot = snapshot.ok_or_else(|| damaged(section, &"it is truncated"))?;
    let extra_bytes = (snapshot.records.len() + snapshot.leases.len()) as u64 * INDEX_BYTES;
    pace.run(Step { read_bytes: 0, extra_bytes }, move || assemble(section, &head, snapshot, goal)).await
}

/// Adds a part. Returns the snapshot after the last one.
fn receive(
    section: Section,
    mut receiver: Receiver,
    mut part: &[u8],
) -> Result<(Receiver, Option<Snapshot>), Failure> {
    let mut snapshot = None;
    while !part.is_empty() {
        let (_, _, after) = frame::decode(part).map_err(|error| damaged(section, &error))?;
        let (chunk, after) = part.split_at(part.len() - after.len());
        snapshot = receiver.chunk(chunk).map_err(|error| damaged(section, &error))?;
        part = after;
    }
    Ok((receiver, snapshot))
}

fn assemble(section: Section, head: &LogPiece, snapshot: Snapshot, goal: Goal) -> Result<Replay, Failure> {
    let mark = head.marks.first().copied().ok_or_else(|| damaged(section, &"it records no log position"))?;
    let position = snapshot.meta.applied;
    let state = State::restore(snapshot.meta.state, snapshot.leases, snapshot.records.into_iter())
        .map_err(|error| damaged(section, &error))?;
    let found = Mark { index: position.index, revision: state.revision(), digest: state.digest(), ..mark };
    if found != mark || position != head.previous || snapshot.digest != mark.digest {
        return Err(damaged(section, &"it does not match the member's state"));
    }
    Ok(Replay::new(goal, state, position, mark))
}

/// The state of a base without its records and leases. `None` if that part is missing or damaged.
pub(super) async fn read_meta(
    archive: &Archive,
    history: History,
    section: Section,
) -> io::Result<Option<StateMeta>> {
    for is_last in [true, false] {
        match archive.read(history, section, Object::Base { part: 1, is_last }).await {
            Ok(part) => return Ok(snapshot::first_meta(&part).ok().map(|meta| meta.state)),
            Err(error) if is_unusable(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}
