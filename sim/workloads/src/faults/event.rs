//! The events that a step or an ambush can wait for.

use etched::runtime::{Observation, Role};
use serde::{Deserialize, Serialize};
use sim_world::Activity;

/// Something that a member has done; see sim/data/steps.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Started,
    Exited,
    Campaigned,
    Voted,
    Elected,
    SentHello,
    /// A part of a long request, other than the last, was sent to a peer.
    SentPart,
    SentAppend,
    SentSnapshot,
    Appended,
    Acknowledged,
    Committed,
    Applied,
    BeganRead,
    GrantedLease,
    ExpiredLease,
    Compacted,
    Checkpointed,
    InstalledSnapshot,
    TruncatedLog,
    PurgedLog,
    RenamedFile,
    SyncedFile,
    /// Another membership has taken effect, committed or not, or the first after a start.
    Reconfigured,
    /// A change of several steps begins with this, such as a checkpoint.
    CreatedFile,
}

/// Events that the product reports by a mark.
pub const MARKS: [(&str, Event); 4] = [
    ("a member sends its hello to a peer", Event::SentHello),
    ("a member sends a part of a request", Event::SentPart),
    ("a leader sends an append with entries", Event::SentAppend),
    ("a leader sends the end of a snapshot", Event::SentSnapshot),
];

impl Event {
    pub fn of(activity: Activity<'_>) -> Option<Event> {
        match activity {
            Activity::Observed(observation) => Event::observed(observation),
            Activity::Marked(mark) => MARKS.iter().find(|(text, _)| *text == mark).map(|(_, event)| *event),
            Activity::Renamed(_) => Some(Event::RenamedFile),
            Activity::Synced(_) => Some(Event::SyncedFile),
            Activity::Exited => Some(Event::Exited),
            Activity::Created => Some(Event::CreatedFile),
            Activity::Warned { .. } | Activity::Removed(_) | Activity::ChangesDisk | Activity::Yielded => {
                None
            }
        }
    }

    fn observed(observation: &Observation) -> Option<Event> {
        Some(match observation {
            Observation::Recovered { .. } => Event::Started,
            Observation::RoleChanged { role: Role::Candidate, .. } => Event::Campaigned,
            Observation::RoleChanged { role: Role::Leader, .. } => Event::Elected,
            Observation::VoteGranted { .. } => Event::Voted,
            Observation::Appended(_) => Event::Appended,
            Observation::AppendAcknowledged(_) => Event::Acknowledged,
            Observation::Committed(_) => Event::Committed,
            Observation::Applied { .. } => Event::Applied,
            Observation::ReadBegan { .. } => Event::BeganRead,
            Observation::LeaseGranted { .. } => Event::GrantedLease,
            Observation::LeaseTicked { expired, .. } if !expired.is_empty() => Event::ExpiredLease,
            Observation::Compacted { .. } => Event::Compacted,
            Observation::Checkpointed { .. } => Event::Checkpointed,
            Observation::SnapshotInstalled { .. } => Event::InstalledSnapshot,
            Observation::Truncated(_) => Event::TruncatedLog,
            Observation::Purged(_) => Event::PurgedLog,
            Observation::Membership(_) => Event::Reconfigured,
            _ => return None,
        })
    }
}
