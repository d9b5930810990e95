//! The commands of the v2 API, and its store as a sequence of chunks.
//!
//! Frames have a closed set of kinds, so a chunk is one of leases that lists none. Releases without the v2 API reject
//! what follows that list.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::Blob;
use super::frame::{self, Kind};
use super::{CodecError, decode_exact, encode_into};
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
type PermissionsV1 = (List, List);
/// Name, hash and roles.
type UserV1<'a> = (String, Blob<'a>, List);

#[derive(Serialize, Deserialize)]
enum TimerV1 {
    Imported,
    Pending(u64),
    Running(u64),
}

type ExpiryV1 = Option<(i64, TimerV1)>;

/// New variants of these enums are only added at the end.
#[derive(Serialize, Deserialize)]
enum CommandV1<'a> {
    Write(#[serde(borrow)] CallerV1<'a>, #[serde(borrow)] WriteV1<'a>),
    Auth(#[serde(borrow)] CallerV1<'a>, #[serde(borrow)] AuthChangeV1<'a>),
    StartImported(i64),
}

#[derive(Serialize, Deserialize)]
enum CallerV1<'a> {
    Guest,
    Unverified,
    User(String, #[serde(borrow)] Option<Blob<'a>>),
}

#[derive(Serialize, Deserialize)]
enum MethodV1 {
    Put,
    Post,
    Delete,
}

#[derive(Serialize, Deserialize)]
struct WriteV1<'a> {
    method: MethodV1,
    #[serde(borrow)]
    path: Blob<'a>,
    value: Blob<'a>,
    expiry: ExpiryV1,
    /// A final slash, directory, recursive and refresh.
    flags: [bool; 4],
    previous: (Option<bool>, Blob<'a>, u64),
}

#[derive(Serialize, Deserialize)]
enum AuthChangeV1<'a> {
    PutUser(#[serde(borrow)] UserV1<'a>, Vec<String>, Vec<String>),
    DeleteUser(String),
    AddRole(String, PermissionsV1),
    UpdateRole(String, Option<PermissionsV1>, Option<PermissionsV1>),
    DeleteRole(String),
    Enable(bool),
}

/// Value, whether it is a directory, both indexes, expiration and TTL.
type ShownV1<'a> = (Option<Blob<'a>>, bool, u64, u64, Option<i64>, u64);

#[derive(Serialize, Deserialize)]
enum RecordV1<'a> {
    /// The first record: index, start of the history, and whether authentication is enabled.
    Head(u64, u64, Option<bool>),
    /// The last record.
    End(Digest),
    Node(#[serde(borrow)] Blob<'a>, Option<Blob<'a>>, u64, u64, ExpiryV1),
    Event(u8, Blob<'a>, #[serde(borrow)] ShownV1<'a>, Option<ShownV1<'a>>),
    User(#[serde(borrow)] UserV1<'a>),
    Role(String, PermissionsV1),
}

fn malformed(reason: impl Into<String>) -> CodecError {
    CodecError::Malformed { subject: SUBJECT, reason: reason.into() }
}

fn expiry_v1(expiry: Option<Expiry>) -> ExpiryV1 {
    expiry.map(|Expiry { wall_ns, timer }| match timer {
        Timer::Imported => (wall_ns, TimerV1::Imported),
        Timer::Pending { ttl_ms } => (wall_ns, TimerV1::Pending(ttl_ms)),
        Timer::Running { deadline } => (wall_ns, TimerV1::Running(deadline)),
    })
}

fn expiry(expiry: ExpiryV1) -> Option<Expiry> {
    expiry.map(|(wall_ns, timer)| match timer {
        TimerV1::Imported => Expiry { wall_ns, timer: Timer::Imported },
        TimerV1::Pending(ttl_ms) => Expiry { wall_ns, timer: Timer::Pending { ttl_ms } },
        TimerV1::Running(deadline) => Expiry { wall_ns, timer: Timer::Running { deadline } },
    })
}

fn user_v1(user: &User) -> UserV1<'_> {
    (user.name.clone(), Blob(&user.password_hash), user.roles.clone())
}

fn user((name, hash, roles): UserV1<'_>) -> User {
    User { name, password_hash: hash.0.to_vec(), roles }
}

fn permissions_v1(permissions: &Permissions) -> PermissionsV1 {
    (permissions.read.clone(), permissions.write.clone())
}

fn permissions((read, write): PermissionsV1) -> Permissions {
    Permissions { read, write }
}

impl<'a> CallerV1<'a> {
    fn new(caller: &'a Caller) -> Self {
        match caller {
            Caller::Guest => CallerV1::Guest,
            Caller::Unverified => CallerV1::Unverified,
            Caller::User { name, password_hash } => {
                CallerV1::User(name.clone(), password_hash.as_deref().map(Blob))
            }
        }
    }

    fn restore(self) -> Caller {
        match self {
            CallerV1::Guest => Caller::Guest,
            CallerV1::Unverified => Caller::Unverified,
            CallerV1::User(name, hash) => {
                Caller::User { name, password_hash: hash.map(|hash| hash.0.to_vec()) }
            }
        }
    }
}

impl<'a> WriteV1<'a> {
    fn new(write: &'a Write) -> Self {
        WriteV1 {
            method: match write.method {
                Method::Put => MethodV1::Put,
                Method::Post => MethodV1::Post,
                Method::Delete => MethodV1::Delete,
            },
            path: Blob(write.path.as_bytes()),
            value: Blob(&write.value),
            expiry: expiry_v1(write.expiry),
            flags: [write.has_final_slash, write.is_directory, write.is_recursive, write.is_refresh],
            previous: (write.prev_exist, Blob(&write.prev_value), write.prev_index),
        }
    }

    fn restore(self) -> Write {
        let [has_final_slash, is_directory, is_recursive, is_refresh] = self.flags;
        Write {
            method: match self.method {
                MethodV1::Put => Method::Put,
                MethodV1::Post => Method::Post,
                MethodV1::Delete => Method::Delete,
            },
            path: Path::clean(self.path.0),
            has_final_slash,
            value: self.value.0.into(),
            expiry: expiry(self.expiry),
            is_directory,
            is_recursive,
            is_refresh,
            prev_exist: self.previous.0,
            prev_value: self.previous.1.0.to_vec(),
            prev_index: self.previous.2,
        }
    }
}

impl<'a> AuthChangeV1<'a> {
    fn new(change: &'a AuthChange) -> Self {
        match change {
            AuthChange::PutUser { user, grant, revoke } => {
                Self::PutUser(user_v1(user), grant.clone(), revoke.clone())
            }
            AuthChange::DeleteUser(name) => Self::DeleteUser(name.clone()),
            AuthChange::AddRole(role) => Self::AddRole(role.name.clone(), permissions_v1(&role.permissions)),
            AuthChange::UpdateRole { name, grant, revoke } => Self::UpdateRole(
                name.clone(),
                grant.as_ref().map(permissions_v1),
                revoke.as_ref().map(permissions_v1),
            ),
            AuthChange::DeleteRole(name) => Self::DeleteRole(name.clone()),
            AuthChange::Enable(is_enabled) => Self::Enable(*is_enabled),
        }
    }

    fn restore(self) -> AuthChange {
        match self {
            Self::PutUser(given, grant, revoke) => AuthChange::PutUser { user: user(given), grant, revoke },
            Self::DeleteUser(name) => AuthChange::DeleteUser(name),
            Self::AddRole(name, given) => AuthChange::AddRole(Role { name, permissions: permissions(given) }),
            Self::UpdateRole(name, grant, revoke) => AuthChange::UpdateRole {
                name,
                grant: grant.map(permissions),
                revoke: revoke.map(permissions),
            },
            Self::DeleteRole(name) => AuthChange::DeleteRole(name),
            Self::Enable(is_enabled) => AuthChange::Enable(is_enabled),
        }
    }
}

pub(crate) fn encode_command(id: RequestId, command: &Command) -> Bytes {
    let command = match command {
        Command::Write(caller, write) => CommandV1::Write(CallerV1::new(caller), WriteV1::new(write)),
        Command::Auth(caller, change) => CommandV1::Auth(CallerV1::new(caller), AuthChangeV1::new(change)),
        Command::StartImported { now_ns } => CommandV1::StartImported(*now_ns),
    };
    let mut buffer = vec![COMMAND];
    encode_into(&mut buffer, &(id.member, id.incarnation, id.sequence, command));
    buffer.into()
}

/// `None` if `input` is something else.
pub(super) fn decode_command(input: &[u8]) -> Option<Result<(RequestId, Command), CodecError>> {
    let decoded = decode_exact(SUBJECT, input.strip_prefix(&[COMMAND])?);
    Some(decoded.map(|(member, incarnation, sequence, command)| {
        let command = match command {
            CommandV1::Write(caller, write) => Command::Write(caller.restore(), write.restore()),
            CommandV1::Auth(caller, change) => Command::Auth(caller.restore(), change.restore()),
            CommandV1::StartImported(now_ns) => Command::StartImported { now_ns },
        };
        (RequestId { member, incarnation, sequence }, command)
    }))
}

fn shown_v1(it: &Shown) -> ShownV1<'_> {
    (it.value.as_deref().map(Blob), it.is_directory, it.created, it.modified, it.expiration_ns, it.ttl_s)
}

fn shown((value, is_directory, created, modified, expiration_ns, ttl_s): ShownV1<'_>) -> Shown {
    Shown { value: value.map(|value| value.0.into()), is_directory, created, modified, expiration_ns, ttl_s }
}

fn record_v1(record: &Record) -> RecordV1<'_> {
    match record {
        Record::Node(path, Node { value, created, modified, expiry }) => RecordV1::Node(
            Blob(path.as_bytes()),
            value.as_deref().map(Blob),
            *created,
            *modified,
            expiry_v1(*expiry),
        ),
        Record::Event(it) => {
            let previous = it.previous.as_ref().map(shown_v1);
            RecordV1::Event(it.action as u8, Blob(it.path.as_bytes()), shown_v1(&it.node), previous)
        }
        Record::User(user) => RecordV1::User(user_v1(user)),
        Record::Role(role) => RecordV1::Role(role.name.clone(), permissions_v1(&role.permissions)),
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
        let mut buffer = frame::begin(Kind::SnapshotLeases);
        encode_into(&mut buffer, &(NO_LEASES, chunk));
        Some(frame::finish(buffer).into())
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
            RecordV1::Node(path, value, created, modified, given) => {
                let value = value.map(|value| value.0.into());
                Record::Node(Path::clean(path.0), Node { value, created, modified, expiry: expiry(given) })
            }
            RecordV1::Event(action, path, node, previous) => Record::Event(Arc::new(Event {
                action: *Action::ALL.get(usize::from(action)).ok_or("an event has an unknown action")?,
                path: Path::clean(path.0),
                node: shown(node),
                previous: previous.map(shown),
            })),
            RecordV1::User(given) => Record::User(user(given)),
            RecordV1::Role(name, given) => Record::Role(Role { name, permissions: permissions(given) }),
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
