//! The commands of the v2 API, and its store as a sequence of chunks.
//!
//! Frames have a closed set of kinds, so a chunk is one of leases that lists none. Releases without the v2 API reject
//! what follows that list.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::Blob;
use super::frame::{self, Kind};
use super::mirror::{Mirror, convert, mirror};
use super::{CodecError, decode_exact, encoded};
use crate::state::v2::{
    Action, AuthChange, Caller, Command, Event, Expiry, Head, Method, Node, Path, Permissions, Record, Role,
    Shown, Store, Timer, User, Write,
};
use crate::types::{Digest, RequestId};

const SUBJECT: &str = "v2 data";
/// The first byte of a command in the log. Those of envelopes are lower.
const COMMAND: u8 = 3;
/// The length of an empty list of leases.
const NO_LEASES: u8 = 0;
/// A chunk ends with the record that exceeds this size.
const CHUNK_BYTES: u64 = if cfg!(any(test, mutants)) { 2048 } else { 256 * 1024 };

type List = Option<Vec<String>>;

convert!(Blob<'a> as Path: |path| Blob(path.as_bytes()), |text| Path::clean(text.0));

mirror! {
    struct PermissionsV1 for Permissions {
        read: List,
        write: List,
    }
}

mirror! {
    struct UserV1<'a> for User {
        name: String,
        #[serde(borrow)]
        password_hash: Blob<'a>,
        roles: List,
    }
}

mirror! {
    struct RoleV1 for Role {
        name: String,
        permissions: PermissionsV1,
    }
}

mirror! {
    enum TimerV1 for Timer {
        Imported,
        Pending { ttl_ms: u64 },
        Running { deadline: u64 },
    }
}

mirror! {
    struct ExpiryV1 for Expiry {
        wall_ns: i64,
        timer: TimerV1,
    }
}

mirror! {
    /// New variants of these enums are only added at the end.
    enum CommandV1<'a> for Command {
        Write(#[serde(borrow)] caller: CallerV1<'a>, #[serde(borrow)] write: WriteV1<'a>),
        Auth(#[serde(borrow)] caller: CallerV1<'a>, #[serde(borrow)] change: AuthChangeV1<'a>),
        StartImported { now_ns: i64 },
    }
}

mirror! {
    enum CallerV1<'a> for Caller {
        Guest,
        Unverified,
        User { name: String, #[serde(borrow)] password_hash: Option<Blob<'a>> },
    }
}

mirror! {
    enum MethodV1 for Method {
        Put,
        Post,
        Delete,
    }
}

mirror! {
    struct WriteV1<'a> for Write {
        method: MethodV1,
        #[serde(borrow)]
        path: Blob<'a>,
        value: Blob<'a>,
        expiry: Option<ExpiryV1>,
        has_final_slash: bool,
        is_directory: bool,
        is_recursive: bool,
        is_refresh: bool,
        prev_exist: Option<bool>,
        prev_value: Blob<'a>,
        prev_index: u64,
    }
}

mirror! {
    enum AuthChangeV1<'a> for AuthChange {
        PutUser { #[serde(borrow)] user: UserV1<'a>, grant: Vec<String>, revoke: Vec<String> },
        DeleteUser(name: String),
        AddRole(role: RoleV1),
        UpdateRole { name: String, grant: Option<PermissionsV1>, revoke: Option<PermissionsV1> },
        DeleteRole(name: String),
        Enable(is_enabled: bool),
    }
}

mirror! {
    struct NodeV1<'a> for Node {
        #[serde(borrow)]
        value: Option<Blob<'a>>,
        created: u64,
        modified: u64,
        expiry: Option<ExpiryV1>,
    }
}

mirror! {
    struct ShownV1<'a> for Shown {
        #[serde(borrow)]
        value: Option<Blob<'a>>,
        is_directory: bool,
        created: u64,
        modified: u64,
        expiration_ns: Option<i64>,
        ttl_s: u64,
    }
}

#[derive(Serialize, Deserialize)]
enum RecordV1<'a> {
    /// The first record: index, start of the history, and whether authentication is enabled.
    Head(u64, u64, Option<bool>),
    /// The last record.
    End(Digest),
    Node(#[serde(borrow)] Blob<'a>, NodeV1<'a>),
    Event(u8, Blob<'a>, #[serde(borrow)] ShownV1<'a>, Option<ShownV1<'a>>),
    User(#[serde(borrow)] UserV1<'a>),
    Role(RoleV1),
}

fn malformed(reason: impl Into<String>) -> CodecError {
    CodecError::Malformed { subject: SUBJECT, reason: reason.into() }
}

pub(crate) fn encode_command(id: RequestId, command: &Command) -> Bytes {
    encoded(&(COMMAND, id.member, id.incarnation, id.sequence, CommandV1::of(command))).into()
}

/// `None` if `input` is something else.
pub(super) fn decode_command(input: &[u8]) -> Option<Result<(RequestId, Command), CodecError>> {
    let decoded = decode_exact(SUBJECT, input.strip_prefix(&[COMMAND])?);
    Some(decoded.map(|(member, incarnation, sequence, command)| {
        (RequestId { member, incarnation, sequence }, CommandV1::restore(command))
    }))
}

fn record_v1(record: &Record) -> RecordV1<'_> {
    match record {
        Record::Node(path, node) => RecordV1::Node(Blob::of(path), NodeV1::of(node)),
        Record::Event(it) => RecordV1::Event(
            it.action as u8,
            Blob::of(&it.path),
            ShownV1::of(&it.node),
            Mirror::of(&it.previous),
        ),
        Record::User(user) => RecordV1::User(UserV1::of(user)),
        Record::Role(role) => RecordV1::Role(RoleV1::of(role)),
    }
}

/// The chunks of a store, each a frame. An unused store has none.
pub(crate) fn chunks(store: &Store) -> impl Iterator<Item = Bytes> + Clone + Send + Sync + use<> {
    let (mut head, mut digest) = (Some(store.head()), (!store.is_unused()).then(|| store.digest()));
    let mut records = store.records().peekable();
    std::iter::from_fn(move || {
        digest?;
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while let Some(record) = records.next_if(|_| bytes < CHUNK_BYTES) {
            bytes += record.bytes();
            taken.push(record);
        }
        let head = head.take().map(|it| RecordV1::Head(it.index, it.history_start, it.is_auth_enabled));
        let end = digest.take_if(|_| records.peek().is_none()).map(RecordV1::End);
        let chunk: Vec<RecordV1<'_>> =
            head.into_iter().chain(taken.iter().map(record_v1)).chain(end).collect();
        Some(frame::of(Kind::SnapshotLeases, &(NO_LEASES, chunk)).into())
    })
}

/// Whether the payload of a frame of leases is a chunk.
pub(super) fn is_chunk(payload: &[u8]) -> bool {
    matches!(payload, [NO_LEASES, _, ..])
}

/// Assembles a store from its chunks.
#[derive(Debug, Default)]
pub(crate) struct Assembler {
    store: Option<Store>,
    is_complete: bool,
    /// The store that it will replace.
    pub(super) own: Option<Arc<Store>>,
    /// The memory of what has arrived, without the values that it shares.
    pub(super) new_bytes: u64,
}

impl Assembler {
    /// Adds any number of whole frames.
    pub fn frames(&mut self, mut frames: &[u8]) -> Result<(), CodecError> {
        while !frames.is_empty() {
            let (_, payload, rest) = frame::decode(frames)?;
            self.chunk(payload)?;
            frames = rest;
        }
        Ok(())
    }

    pub(super) fn chunk(&mut self, payload: &[u8]) -> Result<(), CodecError> {
        let (_, records): (u8, Vec<RecordV1<'_>>) = decode_exact(SUBJECT, payload)?;
        records.into_iter().try_for_each(|record| self.add(record).map_err(malformed))
    }

    fn add(&mut self, record: RecordV1<'_>) -> Result<(), String> {
        let store = match (&mut self.store, &record) {
            (None, &RecordV1::Head(index, history_start, is_auth_enabled)) => {
                self.store = Some(Store::begin(Head { index, history_start, is_auth_enabled })?);
                return Ok(());
            }
            (Some(store), _) if !self.is_complete => store,
            _ => return Err("a record is outside the store".to_owned()),
        };
        let mut record = match record {
            RecordV1::Head(..) => return Err("the store begins twice".to_owned()),
            RecordV1::End(digest) => {
                self.is_complete = digest == store.digest();
                return self.is_complete.then_some(()).ok_or_else(|| "its digest does not match".to_owned());
            }
            RecordV1::Node(path, node) => Record::Node(path.restore(), node.restore()),
            RecordV1::Event(action, path, node, previous) => Record::Event(Arc::new(Event {
                action: *Action::ALL.get(usize::from(action)).ok_or("an event has an unknown action")?,
                path: path.restore(),
                node: node.restore(),
                previous: previous.restore(),
            })),
            RecordV1::User(user) => Record::User(user.restore()),
            RecordV1::Role(role) => Record::Role(role.restore()),
        };
        let beside_own = self.own.as_ref().map_or(0, |own| own.share_values(&mut record));
        self.new_bytes += record.bytes() - store.share_values(&mut record).max(beside_own);
        store.add(record)
    }

    /// Without any chunk, the unused store.
    pub fn finish(self) -> Result<Store, CodecError> {
        match self.store {
            Some(_) if !self.is_complete => Err(malformed("its end is missing")),
            store => Ok(store.unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests;
