//! Plain values that all modules share: requests, responses, records, log entries, errors, limits.
//!
//! Names are etcd's for etcd's concepts and Raft's for Raft's. No serde here: `store/codec/` has its own
//! structs for the bytes on disk and wire, so these types can change without changing a format.

#[cfg(mutants)]
#[doc(hidden)]
pub mod allocations;
mod auth;
mod command;
pub(crate) mod compression;
mod disposal;
mod error;
mod gauge;
mod hasher;
mod hold;
mod key_range;
mod key_set;
mod key_value;
pub mod limits;
mod log;
mod member;
mod open_error;
mod operation;
mod raise;
mod range_tree;
mod records;
mod request;
mod response;
mod rules;
mod safeguards;
mod settings;
#[cfg(not(threads))]
mod shell;
mod steps;
mod url;

pub use auth::{
    Access, AuthCommand, AuthRecord, Caller, Login, Permission, Role, UNKNOWN_USER, User, UserId,
};
pub use command::{Command, Envelope, LeaseTick, RequestId};
pub(crate) use disposal::{Disposal, Unwanted};
pub use error::{Code, Error};
pub use gauge::{Gauge, Gauges};
pub(crate) use hasher::{Hasher, Subject};
pub(crate) use hold::{Hold, Holds, Removed};
pub use key_range::KeyRange;
pub(crate) use key_range::RangeEnd;
pub use key_set::KeySet;
#[cfg(any(test, mutants))]
pub use key_value::set_inline_bytes;
pub use key_value::{ByKey, DAMAGED_RECORD, Event, KeyValue, KeyValueFields, Revision};
pub(crate) use key_value::{
    Pack, PackCache, PackId, PackSummary, Place, RELEASED, Reads, Summary, Unread, Value, ValueBatch,
    ValueFile, is_unreadable, read_ahead,
};
pub use log::{LogEntry, LogPosition, Payload, Vote};
pub use member::{ClusterVersion, Downgrade, DowngradeStep, Member, MemberChange};
pub use open_error::OpenError;
pub(crate) use operation::Operation;
pub use raise::Raise;
pub(crate) use range_tree::RangeTree;
pub use records::{Alarm, AlarmCause, AlarmChange, AlarmKind, LeaseRecord, Outcome, RetryRecord};
pub use request::{
    CompactionRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest,
    RequestOp, SortOrder, SortTarget, TxnRequest,
};
pub use response::{
    DeleteRangeResponse, LeaseGrantResponse, LeaseTickResponse, LeaseTimeToLiveResponse, PutResponse,
    RangeResponse, Response, ResponseOp, TxnResponse,
};
pub use rules::{Duty, Quota, RuleChange, Rules, Standing, UNLIMITED, UserLimits};
pub use safeguards::Safeguards;
pub use settings::{
    AutoCompaction, BackupEnd, BackupHealth, BackupPolicy, ClusterSettings, KeyId, SettingsRecord,
};
#[cfg(not(threads))]
pub(crate) use shell::{member_add_command, shell_path, shell_word, truncate_log_command};
pub(crate) use steps::Steps;
pub(crate) use url::Url;
#[cfg(not(threads))]
pub(crate) use url::{Security, stored_url};

/// A lease's id; 0 means no lease.
pub type LeaseId = i64;

/// A digest of the replicated state. All members that have applied the same log have the same one.
pub type Digest = u128;
