//! Commands on the wire: the changes to the state that log entries hold.

pub mod envelope;
pub(crate) mod outcome;
pub(crate) mod read;
mod request;
mod txn;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::types::{AlarmChange, Command, CompactionRequest, DowngradeStep, LeaseTick, MemberChange, Raise};

use super::CodecError;
use super::auth::AuthCommandV1;
use super::mirror::{Mirror, mirror};
use super::rules::RuleChangeV1;
use super::settings::RecordV1;
use super::wire_types::{AlarmV1, ClusterVersionV1, MemberV1};

use request::{DeleteRangeV1, PutV1};
use txn::TxnV1;

/// Wire form of [`Command`]. New variants are only added at the end.
#[derive(Serialize, Deserialize)]
enum CommandV1<'a> {
    #[serde(borrow)]
    Put(PutV1<'a>),
    #[serde(borrow)]
    DeleteRange(DeleteRangeV1<'a>),
    #[serde(borrow)]
    Txn(TxnV1<'a>),
    Compaction {
        revision: i64,
        physical: bool,
    },
    /// Never written. Keeps the place of an unused command, because variants are numbered in order.
    Unused(u32),
    Publish(MemberV1),
    LeaseGrant {
        id: i64,
        ttl: i64,
    },
    LeaseRevoke {
        id: i64,
    },
    LeaseTick {
        term: u64,
        clock_ms: u64,
        renewed: Vec<i64>,
    },
    #[serde(borrow)]
    Auth(AuthCommandV1<'a>),
    Members(MemberChangeV1),
    Acknowledged(Vec<(u64, u64)>),
    RaiseLevel(u32),
    Alarm(AlarmChangeV1),
    Downgrade(DowngradeStepV1),
    Settings(Box<RecordV1>),
    RaiseRevision {
        clock_us: u64,
        by: u64,
    },
    #[serde(borrow)]
    Rule(Box<RuleChangeV1<'a>>),
}

mirror! {
    /// Wire form of [`AlarmChange`]. New variants are only added at the end.
    enum AlarmChangeV1 for AlarmChange {
        Raise(alarm: AlarmV1),
        Disarm { kind: i32, member: u64 },
        Clear { kind: i32, member: u64 },
    }
}

mirror! {
    /// Wire form of [`DowngradeStep`]. New variants are only added at the end.
    enum DowngradeStepV1 for DowngradeStep {
        Enable(target: ClusterVersionV1),
        LowerLevel,
        End,
    }
}

mirror! {
    /// Wire form of [`MemberChange`]. New variants are only added at the end.
    enum MemberChangeV1 for MemberChange {
        Bootstrap(members: Vec<MemberV1>),
        Add(member: MemberV1),
        Remove(id: u64),
        Promote(id: u64),
        Update { id: u64, peer_urls: Vec<String> },
        KeepOnly(id: u64),
        Replace { lost: u64, member: MemberV1 },
    }
}

impl<'a> CommandV1<'a> {
    fn new(command: &'a Command) -> Self {
        match command {
            Command::Put(put) => CommandV1::Put(PutV1::of(put)),
            Command::DeleteRange(delete) => CommandV1::DeleteRange(DeleteRangeV1::of(delete)),
            Command::Txn(txn) => CommandV1::Txn(TxnV1::new(txn)),
            Command::Compaction(CompactionRequest { revision, physical }) => {
                CommandV1::Compaction { revision: *revision, physical: *physical }
            }
            Command::Publish(member) => CommandV1::Publish(MemberV1::of(member)),
            Command::LeaseGrant { id, ttl } => CommandV1::LeaseGrant { id: *id, ttl: *ttl },
            Command::LeaseRevoke { id } => CommandV1::LeaseRevoke { id: *id },
            Command::LeaseTick(LeaseTick { term, clock_ms, renewed }) => {
                CommandV1::LeaseTick { term: *term, clock_ms: *clock_ms, renewed: renewed.clone() }
            }
            Command::Auth(command) => CommandV1::Auth(AuthCommandV1::of(command)),
            Command::Members(change) => CommandV1::Members(MemberChangeV1::of(change)),
            Command::Acknowledged(indexes) => CommandV1::Acknowledged(indexes.clone()),
            Command::RaiseLevel(level) => CommandV1::RaiseLevel(*level),
            Command::Alarm(change) => CommandV1::Alarm(AlarmChangeV1::of(change)),
            Command::Downgrade(step) => CommandV1::Downgrade(DowngradeStepV1::of(step)),
            Command::Rule(change) => CommandV1::Rule(Box::new(RuleChangeV1::of(change))),
            Command::Settings(record) => CommandV1::Settings(Box::new(RecordV1::of(record))),
            Command::RaiseRevision(Raise { clock_us, by }) => {
                CommandV1::RaiseRevision { clock_us: *clock_us, by: *by }
            }
        }
    }

    fn restore(self, input: &Bytes) -> Result<Command, CodecError> {
        Ok(match self {
            CommandV1::Put(put) => Command::Put(put.restore_in(input)),
            CommandV1::DeleteRange(delete) => Command::DeleteRange(delete.restore_in(input)),
            CommandV1::Txn(txn) => Command::Txn(txn.restore(input)?),
            CommandV1::Compaction { revision, physical } => {
                Command::Compaction(CompactionRequest { revision, physical })
            }
            CommandV1::Unused(_) => {
                return Err(CodecError::Malformed {
                    subject: "command",
                    reason: "unused variant".to_owned(),
                });
            }
            CommandV1::Publish(member) => Command::Publish(member.restore()),
            CommandV1::LeaseGrant { id, ttl } => Command::LeaseGrant { id, ttl },
            CommandV1::LeaseRevoke { id } => Command::LeaseRevoke { id },
            CommandV1::LeaseTick { term, clock_ms, renewed } => {
                Command::LeaseTick(LeaseTick { term, clock_ms, renewed })
            }
            CommandV1::Auth(command) => Command::Auth(command.restore()),
            CommandV1::Members(change) => Command::Members(change.restore()),
            CommandV1::Acknowledged(indexes) => Command::Acknowledged(indexes),
            CommandV1::RaiseLevel(level) => Command::RaiseLevel(level),
            CommandV1::Alarm(change) => Command::Alarm(change.restore()),
            CommandV1::Downgrade(step) => Command::Downgrade(step.restore()),
            CommandV1::Rule(change) => Command::Rule(Box::new(change.restore())),
            CommandV1::Settings(record) => Command::Settings(Box::new(record.restore())),
            CommandV1::RaiseRevision { clock_us, by } => Command::RaiseRevision(Raise { clock_us, by }),
        })
    }
}
