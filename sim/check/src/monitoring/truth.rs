//! What holds for a member between a probe and its response.

use std::time::Duration;

use super::activity::Moment;

/// The state of a member, read from its memory. The checks of the replicated state judge the state itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Condition {
    /// Kinds and members.
    pub alarms: Vec<(i32, u64)>,
    pub members: Vec<u64>,
    pub is_learner: bool,
    /// Whether its data differs from that of the others.
    pub is_excluded: bool,
    pub is_stopping: bool,
    /// Whether it has found its disk hanging. `cluster:hung-disk` judges that.
    pub is_stalled: bool,
    /// Whether it has heard from a leader lately. `cluster:no-leader` judges that.
    pub has_contact: bool,
    pub revision: i64,
    pub compact_revision: i64,
    pub auth_revision: u64,
    pub has_auth: bool,
    pub size_bytes: u64,
    pub quota_bytes: i64,
    /// The Unix times at which its certificates expire, by flag.
    pub certificates: Vec<(&'static str, i64)>,
}

/// A member whose condition was the same from a probe to its response.
#[derive(Clone, Debug)]
pub struct Truth {
    pub sent: Moment,
    pub received: Moment,
    pub condition: Condition,
    /// `None` if it may have changed.
    pub has_leader: Option<bool>,
}

impl Truth {
    /// `None` if the member has changed in between.
    pub fn between(
        (sent, before): (Moment, Condition),
        (received, condition): (Moment, Condition),
    ) -> Option<Truth> {
        let changes = |moment: &Moment| (moment.process.views, moment.process.role_changes);
        let is_unchanged = sent.is_same_process(&received) && changes(&sent) == changes(&received);
        if sent.process.id == 0 || !is_unchanged || before != condition {
            return None;
        }
        let has_leader = if sent.stays_steady(&received) && !condition.is_stopping && !condition.is_excluded {
            Some(true)
        } else {
            (received.since(&sent) < Duration::from_millis(25)).then_some(condition.has_contact)
        };
        Some(Truth { sent, received, condition, has_leader })
    }

    /// Whether the member may say that it has a leader, or that it has none.
    pub fn allows_leader(&self, has_leader: bool) -> bool {
        self.has_leader.is_none_or(|known| known == has_leader)
    }

    /// The names and members of the alarms.
    pub fn alarms(&self) -> impl Iterator<Item = (String, u64)> {
        self.condition.alarms.iter().map(|(kind, member)| match kind {
            1 => ("NOSPACE".to_owned(), *member),
            2 => ("CORRUPT".to_owned(), *member),
            other => (other.to_string(), *member),
        })
    }
}
