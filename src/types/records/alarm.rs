//! Alarms: problems of a member that stop writes in the whole cluster (etcd:MA1–MA5).

use std::fmt;

/// The kind of an alarm: a number of etcd's API. Clients may also raise alarms whose number has no meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AlarmKind(pub i32);

impl AlarmKind {
    /// No alarm; in a query, every kind.
    pub const NONE: AlarmKind = AlarmKind(0);
    /// There is no space left for data: writes that need some are refused (etcd:MA4).
    pub const NO_SPACE: AlarmKind = AlarmKind(1);
    /// Members have different data: all writes are refused (etcd:MA5).
    pub const CORRUPT: AlarmKind = AlarmKind(2);
}

impl fmt::Display for AlarmKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            AlarmKind::NONE => f.write_str("NONE"),
            AlarmKind::NO_SPACE => f.write_str("NOSPACE"),
            AlarmKind::CORRUPT => f.write_str("CORRUPT"),
            AlarmKind(other) => other.fmt(f),
        }
    }
}

/// Who has raised an alarm, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AlarmCause {
    /// An operator, who also ends the alarm.
    Operator,
    /// The member itself, because its quota is used up. It ends the alarm once data was deleted.
    Quota,
    /// The member itself, because its machine runs short of memory.
    Memory,
    /// The member itself, because its disk is nearly full. The others can go on without it, so this alarm alone
    /// does not stop writes while they are a quorum.
    Disk,
}

/// An active alarm. A member has at most one of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Alarm {
    /// The kind.
    pub kind: AlarmKind,
    /// The member with the problem. Operators may name any number.
    pub member: u64,
    /// The cause.
    pub cause: AlarmCause,
}

/// In the form of etcd's status (etcd:MA6).
impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.member != 0 {
            write!(f, "memberID:{} ", self.member)?;
        }
        write!(f, "alarm:{}", self.kind)
    }
}

/// A change of the alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmChange {
    /// Raises an alarm, or changes its cause. An operator's alarm keeps its cause.
    Raise(Alarm),
    /// An operator ends an alarm, whatever its cause (etcd:MA3).
    Disarm {
        /// The kind.
        kind: AlarmKind,
        /// The member.
        member: u64,
    },
    /// A member ends an alarm that a member has raised. An operator's alarm stays.
    Clear {
        /// The kind.
        kind: AlarmKind,
        /// The member.
        member: u64,
    },
}
