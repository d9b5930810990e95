//! Records of the file of `--trace-file` (docs/internals/format.md). Production writes them on the path of every put, so all
//! numbers have a fixed width and nothing is compressed.
//!
//! ```text
//! 0        4        8      16
//! | length | crc32c | time | event ...
//! ```
//! The length and checksum cover the time and the event. The kinds of event are process start (0), lost records (1),
//! observation (2) and the state with which a file continues `FILE.old` (3). Zeros follow the last record.

use crate::runtime::{LogFingerprint, Observation, Role};
use crate::types::{Error, LogPosition, Member, RequestId, Vote};

/// Length and checksum.
const HEAD_BYTES: usize = 8;
/// Greatest length of a record after its head.
const MAX_BODY_BYTES: usize = 16 * 1024 * 1024;

/// What a record says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceEvent {
    /// A process began to write.
    Began {
        /// Id of the machine's start. Times of one start of a machine are on one clock.
        boot: u128,
        /// The wall clock, in ns since 1970.
        wall_ns: u64,
    },
    /// This number of records is missing here.
    Lost(u64),
    /// The member reported an observation.
    Observed(Observation),
    /// The file continues another one. The member's state, as [`Observation::Recovered`].
    Continued(Observation),
}

/// A record with the machine's monotonic time, in ns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceRecord {
    /// The time.
    pub time_ns: u64,
    /// The event.
    pub event: TraceEvent,
}

/// Appends the record of a process that begins to write.
pub fn begin(buffer: &mut Vec<u8>, time_ns: u64, boot: u128, wall_ns: u64) {
    record(buffer, time_ns, 0, |body| (boot, wall_ns).write(body));
}

/// Appends a record that says that `count` records are missing.
pub fn lost(buffer: &mut Vec<u8>, time_ns: u64, count: u64) {
    record(buffer, time_ns, 1, |body| count.write(body));
}

/// Appends the record of an observation.
pub fn observed(buffer: &mut Vec<u8>, time_ns: u64, observation: &Observation) {
    record(buffer, time_ns, 2, |body| write_observation(observation, body));
}

/// Appends the record of the state with which a file continues another one.
pub fn continued(buffer: &mut Vec<u8>, time_ns: u64, state: &Observation) {
    record(buffer, time_ns, 3, |body| write_observation(state, body));
}

fn record(buffer: &mut Vec<u8>, time_ns: u64, kind: u8, write: impl FnOnce(&mut Vec<u8>)) {
    let head = buffer.len();
    buffer.extend_from_slice(&[0; HEAD_BYTES]);
    time_ns.write(buffer);
    kind.write(buffer);
    write(buffer);
    let body = head + HEAD_BYTES;
    let length = u32::try_from(buffer.len() - body).unwrap_or(u32::MAX);
    let checksum = crc32c::crc32c(&buffer[body..]);
    buffer[head..head + 4].copy_from_slice(&length.to_le_bytes());
    buffer[head + 4..body].copy_from_slice(&checksum.to_le_bytes());
}

/// Takes the next record from the front of `input`. `None` at the end, and at a record that was not written whole.
pub fn next_record(input: &mut &[u8]) -> Option<TraceRecord> {
    let mut rest = *input;
    let length = u32::read(&mut rest)? as usize;
    let checksum = u32::read(&mut rest)?;
    let mut body = rest.get(..length).filter(|_| (1..=MAX_BODY_BYTES).contains(&length))?;
    if crc32c::crc32c(body) != checksum {
        return None;
    }
    let time_ns = u64::read(&mut body)?;
    let event = match u8::read(&mut body)? {
        0 => {
            let (boot, wall_ns) = Field::read(&mut body)?;
            TraceEvent::Began { boot, wall_ns }
        }
        1 => TraceEvent::Lost(u64::read(&mut body)?),
        2 => TraceEvent::Observed(read_observation(&mut body)?),
        3 => TraceEvent::Continued(read_observation(&mut body)?),
        _ => return None,
    };
    *input = &rest[length..];
    body.is_empty().then_some(TraceRecord { time_ns, event })
}

/// A value in a record.
trait Field: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(input: &mut &[u8]) -> Option<Self>;
}

macro_rules! numbers {
    ($($Number:ty)*) => {
        $(impl Field for $Number {
            fn write(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_le_bytes());
            }
            fn read(input: &mut &[u8]) -> Option<Self> {
                let (bytes, rest) = input.split_first_chunk()?;
                *input = rest;
                Some(<$Number>::from_le_bytes(*bytes))
            }
        })*
    };
}

numbers! { u8 u32 u64 i64 u128 }

impl Field for bool {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        u8::read(input).map(|byte| byte != 0)
    }
}

impl<T: Field> Field for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        self.is_some().write(out);
        self.iter().for_each(|value| value.write(out));
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        if bool::read(input)? { T::read(input).map(Some) } else { Some(None) }
    }
}

impl<T: Field> Field for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        (self.len() as u64).write(out);
        self.iter().for_each(|value| value.write(out));
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        (0..u64::read(input)?).map(|_| T::read(input)).collect()
    }
}

impl<A: Field, B: Field> Field for (A, B) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        Some((A::read(input)?, B::read(input)?))
    }
}

impl Field for String {
    fn write(&self, out: &mut Vec<u8>) {
        (self.len() as u64).write(out);
        out.extend_from_slice(self.as_bytes());
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        String::from_utf8(Vec::read(input)?).ok()
    }
}

impl Field for Role {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        let roles = [Role::Learner, Role::Follower, Role::Candidate, Role::Leader];
        roles.get(usize::from(u8::read(input)?)).copied()
    }
}

impl Field for Error {
    fn write(&self, out: &mut Vec<u8>) {
        self.text().to_owned().write(out);
    }
    fn read(input: &mut &[u8]) -> Option<Self> {
        Error::from_text(&String::read(input)?)
    }
}

macro_rules! structs {
    ($($Struct:ident { $($field:ident),* })*) => {
        $(impl Field for $Struct {
            fn write(&self, out: &mut Vec<u8>) {
                $(self.$field.write(out);)*
            }
            fn read(input: &mut &[u8]) -> Option<Self> {
                Some($Struct { $($field: Field::read(input)?),* })
            }
        })*
    };
}

structs! {
    LogPosition { term, leader, index }
    Vote { term, voted_for, committed }
    RequestId { member, incarnation, sequence }
    LogFingerprint { position, hash }
    Member { id, name, peer_urls, client_urls, is_learner, directory, acknowledged }
}

/// The kinds of observations with their numbers in a record. A number is never used again.
macro_rules! observations {
    (
        structs { $($(#[$only:meta])? $struct_number:literal $Struct:ident { $($field:ident),* })* }
        tuples { $($tuple_number:literal $Tuple:ident)* }
        units { $($unit_number:literal $Unit:ident)* }
    ) => {
        fn write_observation(observation: &Observation, out: &mut Vec<u8>) {
            match observation {
                $($(#[$only])? Observation::$Struct { $($field),* } => {
                    out.push($struct_number);
                    $($field.write(out);)*
                })*
                $(Observation::$Tuple(value) => {
                    out.push($tuple_number);
                    value.write(out);
                })*
                $(Observation::$Unit => out.push($unit_number),)*
            }
        }

        fn read_observation(input: &mut &[u8]) -> Option<Observation> {
            Some(match u8::read(input)? {
                $($(#[$only])? $struct_number => Observation::$Struct { $($field: Field::read(input)?),* },)*
                $($tuple_number => Observation::$Tuple(Field::read(input)?),)*
                $($unit_number => Observation::$Unit,)*
                _ => return None,
            })
        }
    };
}

observations! {
    structs {
        1 Recovered { member, incarnation, applied, digest, last_log, vote }
        2 RoleChanged { term, role, leader }
        3 VoteGranted { term, candidate }
        4 Diverged { index }
        5 Applied { position, hash, request_id, revision, digest }
        6 Published { revision }
        7 Answered { request_id }
        8 ReadIndex { read, index }
        9 Proposed { request_id, trace }
        10 SnapshotInstalled { position, digest }
        11 Checkpointed { position, digest }
        12 Compacted { index, revision }
        13 AlarmsChanged { index, no_space, corrupt }
        14 LeaseGranted { index, id }
        15 CallerRefused { index, error }
        16 LeaseTicked { index, term, clock_ms, renewed, expired }
        17 ReadBegan { read }
        18 WaitEnded { index }
        #[cfg(mutants)]
        19 Previewed { position, request_id, revision }
        #[cfg(mutants)]
        20 TransferBegan { successor }
        #[cfg(mutants)]
        21 KeepAliveAnswered { id, ttl }
        #[cfg(mutants)]
        22 RevisionRaised { index, revision, auth_revision }
        #[cfg(mutants)]
        23 ExpiryRoundEnded { took_ms }
    }
    tuples {
        32 Appended
        33 Synced
        34 Truncated
        35 Purged
        36 VoteSaved
        37 AppendAcknowledged
        38 Membership
        39 Committed
    }
    units {
        64 Replaced
        65 Serving
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observations() -> Vec<Observation> {
        let position = LogPosition { term: 3, leader: 7, index: 12 };
        let request_id = RequestId { member: 7, incarnation: 2, sequence: 9 };
        let member =
            Member { id: 7, name: "a".into(), peer_urls: vec!["http://b".into()], ..Member::default() };
        let vote = Vote { term: 3, voted_for: Some(7), committed: true };
        vec![
            Observation::Recovered {
                member: 7,
                incarnation: 2,
                applied: None,
                digest: 1 << 100,
                last_log: Some(position),
                vote: Some(vote),
            },
            Observation::Appended(vec![LogFingerprint { position, hash: u64::MAX }]),
            Observation::Applied {
                position,
                hash: 5,
                request_id: Some(request_id),
                revision: -1,
                digest: Some(3),
            },
            Observation::Membership(vec![member]),
            Observation::CallerRefused { index: 4, error: Error::PermissionDenied },
            Observation::RoleChanged { term: 3, role: Role::Leader, leader: Some(7) },
            Observation::Serving,
        ]
    }

    #[test]
    fn records_are_read_as_they_were_written() {
        let mut file = Vec::new();
        begin(&mut file, 1, 2, 3);
        observations().iter().for_each(|observation| observed(&mut file, 4, observation));
        lost(&mut file, 5, 6);
        let mut input = file.as_slice();
        let records: Vec<TraceRecord> = std::iter::from_fn(|| next_record(&mut input)).collect();
        let seen = observations().into_iter().map(TraceEvent::Observed).map(|event| (4, event));
        let began = TraceEvent::Began { boot: 2, wall_ns: 3 };
        let all = [(1, began)].into_iter().chain(seen).chain([(5, TraceEvent::Lost(6))]);
        assert!(records.into_iter().map(|record| (record.time_ns, record.event)).eq(all));
        assert!(input.is_empty());
    }

    #[test]
    fn a_torn_record_ends_the_trace() {
        let mut file = Vec::new();
        begin(&mut file, 1, 2, 3);
        let whole = file.len();
        observed(&mut file, 4, &observations()[0]);
        for end in whole..file.len() {
            for filler in [0, 0xff] {
                let mut torn = file[..end].to_vec();
                torn.resize(file.len() + 64, filler);
                let mut input = torn.as_slice();
                assert!(next_record(&mut input).is_some());
                // The last byte of the record may equal the filler.
                assert!(torn[..file.len()] == file || next_record(&mut input).is_none(), "{end}");
            }
        }
    }
}
