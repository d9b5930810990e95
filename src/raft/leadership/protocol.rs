//! What [`super::Leadership`] is told, and what it asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::survey::{Reason, Survey};
pub use crate::raft::health::{Health, Obstacle};
pub use crate::raft::view::Leader;
use crate::runtime::Instant;

#[derive(Clone, Copy, Debug)]
pub struct Timing {
    pub heartbeat: Duration,
    pub election: Duration,
}

impl Timing {
    /// Time between the campaigns of two followers.
    pub fn turn(self) -> Duration {
        self.heartbeat / 5
    }

    /// The longest that a campaign takes.
    pub fn campaign(self) -> Duration {
        self.election / 2
    }
}

/// What a member knows at the moment of a step.
#[derive(Clone, Default)]
pub struct Facts {
    pub health: Health,
    /// The last leader that openraft has reported.
    pub leader: Option<Leader>,
    pub contact: Contact,
    /// A quorum is a majority of each set. A joint membership has two.
    pub voters: Vec<BTreeSet<u64>>,
    pub connected: BTreeSet<u64>,
    pub survey: Survey,
    /// Whether a leader that can serve stays, however slow it is.
    pub is_manual: bool,
    /// The successors that callers are waiting for.
    pub chosen: BTreeSet<u64>,
    pub replication: Replication,
}

impl Facts {
    pub fn is_voter(&self, member: u64) -> bool {
        self.voters.iter().any(|set| set.contains(&member))
    }
}

/// What a follower sees of its leader and of its rivals.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contact {
    /// Arrival of the newest leader's last append. `None` if there was none since this member's start.
    pub heard: Option<Instant>,
    /// Whether the leader has a connection for its heartbeats to this member.
    pub is_called: bool,
    /// Whether this member has applied the leader's removal, and so refuses its messages.
    pub is_removed: bool,
    /// When this member last granted a pre-vote to one whose turn comes earlier.
    pub deferred: Option<Instant>,
}

impl Contact {
    /// Whether `evidence` still holds.
    pub fn bears_out(self, evidence: Evidence) -> bool {
        match evidence {
            Evidence::Refusal => !self.is_called,
            Evidence::Start => self.heard.is_none(),
            Evidence::Removal => self.is_removed,
        }
    }
}

/// How a follower has learned that its leader is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The leader's connection has ended, and its port refuses new ones.
    Refusal,
    /// At this member's start, the leader was down or had restarted too.
    Start,
    Removal,
}

/// What a leader knows of the log, as indexes.
#[derive(Clone, Debug, Default)]
pub struct Replication {
    pub last: u64,
    pub committed: u64,
    /// The last entry that each member has acknowledged.
    pub matched: BTreeMap<u64, u64>,
    pub reaches_quorum: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A timer has fired, or the leader or the chosen successors have changed.
    Tick,
    /// The leader's connection for heartbeats has ended.
    HungUp,
    /// `None` if the call has found out nothing.
    Answered(CallId, Option<bool>),
    /// This member stops, so its best successor must take over at once.
    Yield,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub u64);

/// A question to another member. Each gets one [`Event::Answered`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Would `voter` vote for this member in `term`?
    PreVote { voter: u64, term: u64 },
    /// Has the process that was this leader ended?
    Inquire(Leader),
    /// Does this member's port refuse connections?
    Dial(u64),
    /// Does this member respond?
    Ping(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Call(CallId, Call),
    /// From now on, grant pre-votes in spite of this leader's lease while the evidence holds.
    Suspect(Option<(Leader, Evidence)>),
    /// Start an election at once, unless this leader has been replaced.
    Campaign(Leader),
    /// Whether openraft's timers must not start elections.
    HoldBack(bool),
    /// From now until the next election, the leader refuses writes and sends no heartbeats.
    Transfer {
        to: u64,
        why: Motive,
    },
    /// Let the successor campaign without waiting for the rest of the log of `term`, which may never arrive.
    Urge {
        to: u64,
        term: u64,
    },
    /// Report this in the member's vitals.
    Advertise(Reputation),
}

/// Why a leader hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Motive {
    /// A caller has asked for it.
    Asked,
    Unfit(Obstacle),
    /// Writes do not commit.
    Unable,
    Better(Reason),
}

/// What keeps leadership from moving back and forth.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reputation {
    /// See `Vitals::is_resting`.
    pub rests_until: Option<Instant>,
    /// `Vitals::futile_us`, and until when it counts.
    pub futile: Option<(u64, Instant)>,
}
