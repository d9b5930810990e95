//! Commands on the wire: the changes to the state that log entries hold.

pub mod envelope;
pub(crate) mod read;
mod request;
mod txn;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::types::{
    AlarmChange, AlarmKind, Command, CompactionRequest, DowngradeStep, LeaseTick, MemberChange, Raise,
};

use super::CodecError;
use super::auth::AuthCommandV1;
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
}

/// Wire form of [`AlarmChange`]. The last two have kind and member. New variants are only added at the end.
#[derive(Serialize, Deserialize)]
enum AlarmChangeV1 {
    Raise(AlarmV1),
    Disarm(i32, u64),
    Clear(i32, u64),
}

/// Wire form of [`DowngradeStep`]. New variants are only added at the end.
#[derive(Serialize, Deserialize)]
enum DowngradeStepV1 {
    Enable(ClusterVersionV1),
    LowerLevel,
    End,
}

impl From<&AlarmChange> for AlarmChangeV1 {
    fn from(change: &AlarmChange) -> Self {
        match *change {
            AlarmChange::Raise(alarm) => AlarmChangeV1::Raise(alarm.into()),
            AlarmChange::Disarm { kind, member } => AlarmChangeV1::Disarm(kind.0, member),
            AlarmChange::Clear { kind, member } => AlarmChangeV1::Clear(kind.0, member),
        }
    }
}

impl From<DowngradeStep> for DowngradeStepV1 {
    fn from(step: DowngradeStep) -> Self {
        match step {
            DowngradeStep::Enable(target) => DowngradeStepV1::Enable(target.into()),
            DowngradeStep::LowerLevel => DowngradeStepV1::LowerLevel,
            DowngradeStep::End => DowngradeStepV1::End,
        }
    }
}

impl From<AlarmChangeV1> for AlarmChange {
    fn from(change: AlarmChangeV1) -> Self {
        match change {
            AlarmChangeV1::Raise(alarm) => AlarmChange::Raise(alarm.into()),
            AlarmChangeV1::Disarm(kind, member) => AlarmChange::Disarm { kind: AlarmKind(kind), member },
            AlarmChangeV1::Clear(kind, member) => AlarmChange::Clear { kind: AlarmKind(kind), member },
        }
    }
}

impl From<DowngradeStepV1> for DowngradeStep {
    fn from(step: DowngradeStepV1) -> Self {
        match step {
            DowngradeStepV1::Enable(target) => DowngradeStep::Enable(target.into()),
            DowngradeStepV1::LowerLevel => DowngradeStep::LowerLevel,
            DowngradeStepV1::End => DowngradeStep::End,
        }
    }
}

/// Wire form of [`MemberChange`]. New variants are only added at the end.
#[derive(Serialize, Deserialize)]
enum MemberChangeV1 {
    Bootstrap(Vec<MemberV1>),
    Add(MemberV1),
    Remove(u64),
    Promote(u64),
    Update(u64, Vec<String>),
    KeepOnly(u64),
    Replace(u64, MemberV1),
}

impl From<&MemberChange> for MemberChangeV1 {
    fn from(change: &MemberChange) -> Self {
        match change {
            MemberChange::Bootstrap(members) => {
                MemberChangeV1::Bootstrap(members.iter().map(MemberV1::from).collect())
            }
            MemberChange::Add(member) => MemberChangeV1::Add(member.into()),
            MemberChange::Remove(id) => MemberChangeV1::Remove(*id),
            MemberChange::Promote(id) => MemberChangeV1::Promote(*id),
            MemberChange::Update { id, peer_urls } => MemberChangeV1::Update(*id, peer_urls.clone()),
            MemberChange::KeepOnly(id) => MemberChangeV1::KeepOnly(*id),
            MemberChange::Replace { lost, member } => MemberChangeV1::Replace(*lost, member.into()),
        }
    }
}

impl From<MemberChangeV1> for MemberChange {
    fn from(change: MemberChangeV1) -> Self {
        match change {
            MemberChangeV1::Bootstrap(members) => {
                MemberChange::Bootstrap(members.into_iter().map(Into::into).collect())
            }
            MemberChangeV1::Add(member) => MemberChange::Add(member.into()),
            MemberChangeV1::Remove(id) => MemberChange::Remove(id),
            MemberChangeV1::Promote(id) => MemberChange::Promote(id),
            MemberChangeV1::Update(id, peer_urls) => MemberChange::Update { id, peer_urls },
            MemberChangeV1::KeepOnly(id) => MemberChange::KeepOnly(id),
            MemberChangeV1::Replace(lost, member) => MemberChange::Replace { lost, member: member.into() },
        }
    }
}

impl<'a> CommandV1<'a> {
    fn new(command: &'a Command) -> Self {
        match command {
            Command::Put(put) => CommandV1::Put(PutV1::new(put)),
            Command::DeleteRange(delete) => CommandV1::DeleteRange(DeleteRangeV1::new(delete)),
            Command::Txn(txn) => CommandV1::Txn(TxnV1::new(txn)),
            Command::Compaction(CompactionRequest { revision, physical }) => {
                CommandV1::Compaction { revision: *revision, physical: *physical }
            }
            Command::Publish(member) => CommandV1::Publish(member.into()),
            Command::LeaseGrant { id, ttl } => CommandV1::LeaseGrant { id: *id, ttl: *ttl },
            Command::LeaseRevoke { id } => CommandV1::LeaseRevoke { id: *id },
            Command::LeaseTick(LeaseTick { term, clock_ms, renewed }) => {
                CommandV1::LeaseTick { term: *term, clock_ms: *clock_ms, renewed: renewed.clone() }
            }
            Command::Auth(command) => CommandV1::Auth(AuthCommandV1::new(command)),
            Command::Members(change) => CommandV1::Members(change.into()),
            Command::Acknowledged(indexes) => CommandV1::Acknowledged(indexes.clone()),
            Command::RaiseLevel(level) => CommandV1::RaiseLevel(*level),
            Command::Alarm(change) => CommandV1::Alarm(change.into()),
            Command::Downgrade(step) => CommandV1::Downgrade((*step).into()),
            Command::Settings(record) => CommandV1::Settings(Box::new(RecordV1::from(&**record))),
            Command::RaiseRevision(Raise { clock_us, by }) => {
                CommandV1::RaiseRevision { clock_us: *clock_us, by: *by }
            }
        }
    }

    fn restore(self, input: &Bytes) -> Result<Command, CodecError> {
        Ok(match self {
            CommandV1::Put(put) => Command::Put(put.restore(input)),
            CommandV1::DeleteRange(delete) => Command::DeleteRange(delete.restore(input)),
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
            CommandV1::Publish(member) => Command::Publish(member.into()),
            CommandV1::LeaseGrant { id, ttl } => Command::LeaseGrant { id, ttl },
            CommandV1::LeaseRevoke { id } => Command::LeaseRevoke { id },
            CommandV1::LeaseTick { term, clock_ms, renewed } => {
                Command::LeaseTick(LeaseTick { term, clock_ms, renewed })
            }
            CommandV1::Auth(command) => Command::Auth(command.restore()),
            CommandV1::Members(change) => Command::Members(change.into()),
            CommandV1::Acknowledged(indexes) => Command::Acknowledged(indexes),
            CommandV1::RaiseLevel(level) => Command::RaiseLevel(level),
            CommandV1::Alarm(change) => Command::Alarm(change.into()),
            CommandV1::Downgrade(step) => Command::Downgrade(step.into()),
            CommandV1::Settings(record) => Command::Settings(Box::new((*record).into())),
            CommandV1::RaiseRevision { clock_us, by } => Command::RaiseRevision(Raise { clock_us, by }),
        })
    }
}
