//! The events on the lanes of members and clients, in words.

use std::collections::BTreeMap;

use etched::runtime::{Observation, Role};
use etched::types::{LogPosition, RequestId};
use serde::Serialize;
use sim_check::OpId;
use sim_workloads::timeline::members::Members;
use sim_workloads::timeline::operation::{client, events};
use sim_workloads::timeline::{Event, Recording};
use sim_world::Cause;

use super::last;
use super::names::Names;
use super::peer_message::Weight;

/// Events that a page shows without gaps.
pub const MAX_ROWS: usize = 3000;
/// Notable events, such as elections, that it shows from before those.
const MAX_EARLIER_ROWS: usize = 500;

/// Machine, time, weight, text, and for a sync the time of the write before it.
#[derive(Debug, Serialize)]
pub struct Row(pub u32, pub u64, pub u8, pub String, pub Option<u64>);

/// The last events in order of time.
pub fn rows(recording: &Recording, names: &Names) -> Vec<Row> {
    let mut marks = Marks::default();
    for (time_ns, event) in &recording.events {
        match event {
            Event::Observation { node, observation } => {
                let written_ns = marks.written_before(node.0, *time_ns, observation);
                if let Some((weight, text)) = marks.describe(node.0, observation) {
                    marks.rows.push(Row(node.0, *time_ns, weight as u8, text, written_ns));
                }
            }
            Event::Death { node, cause } if names.is_member(node.0) => {
                marks.rows.push(Row(node.0, *time_ns, Weight::Notable as u8, death(cause), None));
            }
            Event::WatchResponse { stream, response } if !response.events.is_empty() => {
                let Some(node) = names.node(&client(*stream)) else { continue };
                let text = format!("receives on watch {}: {}", response.watch_id, events(&response.events));
                marks.rows.push(Row(node, *time_ns, Weight::Normal as u8, text, None));
            }
            Event::WatchResponse { stream, response } if response.compact_revision > 0 => {
                let Some(node) = names.node(&client(*stream)) else { continue };
                let (id, revision) = (response.watch_id, response.compact_revision);
                let text = format!("loses watch {id} to the compaction to revision {revision}");
                marks.rows.push(Row(node, *time_ns, Weight::Notable as u8, text, None));
            }
            _ => {}
        }
        marks.members.update(event);
    }
    shown(marks.rows)
}

fn shown(mut rows: Vec<Row>) -> Vec<Row> {
    let recent = rows.split_off(rows.len().saturating_sub(MAX_ROWS));
    rows.retain(|row| row.2 == Weight::Notable as u8);
    last(rows, MAX_EARLIER_ROWS).into_iter().chain(recent).collect()
}

fn death(cause: &Cause) -> String {
    match cause {
        Cause::Killed => "is killed".to_string(),
        Cause::PowerCut => "loses power".to_string(),
        Cause::Exited => "exits".to_string(),
        Cause::Crashed(reason) => format!("stops: {reason}"),
        Cause::Panicked(reason) => format!("panics: {reason}"),
    }
}

#[derive(Default)]
struct Marks {
    rows: Vec<Row>,
    members: Members,
    /// The operations of clients by the ids of their requests.
    ops: BTreeMap<RequestId, OpId>,
    /// The time of the last write to the log of each member.
    written: BTreeMap<u32, u64>,
}

fn end_of(position: &Option<LogPosition>) -> u64 {
    position.map_or(0, |position| position.index)
}

impl Marks {
    /// The time of the write that a sync makes durable.
    fn written_before(&mut self, node: u32, time_ns: u64, observation: &Observation) -> Option<u64> {
        match observation {
            Observation::Appended(_) => {
                self.written.insert(node, time_ns);
                None
            }
            Observation::Synced(_) => self.written.get(&node).copied(),
            _ => None,
        }
    }

    /// The client of a request.
    fn client_of(&self, id: &RequestId) -> String {
        self.ops.get(id).map_or("a client".to_string(), |op| client(*op))
    }

    fn describe(&mut self, node: u32, observation: &Observation) -> Option<(Weight, String)> {
        if let Observation::Proposed { request_id, trace: Some(op) } = observation {
            self.ops.insert(*request_id, *op);
        }
        self.cluster_event(node, observation).or_else(|| self.log_event(observation))
    }

    /// Starts, elections, snapshots and other rare events.
    fn cluster_event(&self, node: u32, observation: &Observation) -> Option<(Weight, String)> {
        let text = match observation {
            Observation::Recovered { incarnation, last_log, .. } => {
                format!("starts (start {incarnation}), its log ends at index {}", end_of(last_log))
            }
            Observation::RoleChanged { term, role, leader } => {
                let before = self.members.get(node).map(|member| (member.role, member.term));
                let leader = leader.map(|leader| self.members.name(leader));
                match (role, leader) {
                    (Role::Leader, _) if before != Some((Some(*role), *term)) => {
                        format!("becomes leader of term {term}")
                    }
                    (Role::Leader, _) => return None,
                    (Role::Candidate, _) => format!("starts an election, term {term}"),
                    (_, Some(leader)) => format!("follows {leader}, term {term}"),
                    (_, None) => format!("knows no leader, term {term}"),
                }
            }
            Observation::VoteGranted { term, candidate } => {
                format!("votes for {} in term {term}", self.members.name(*candidate))
            }
            Observation::Truncated(position) => format!("removes the entries after {}", end_of(position)),
            Observation::SnapshotInstalled { position, .. } => {
                format!("installs a snapshot up to index {}", position.index)
            }
            Observation::Replaced => "will return as a new member".to_string(),
            Observation::Diverged { index } => format!("finds its data different at index {index}"),
            Observation::AlarmsChanged { no_space, corrupt, .. } => {
                format!("alarms: no space {no_space}, corrupt {corrupt}")
            }
            _ => return None,
        };
        Some((Weight::Notable, text))
    }

    /// Events of the log, of reads and of leases.
    fn log_event(&self, observation: &Observation) -> Option<(Weight, String)> {
        let text = match observation {
            Observation::Appended(entries) => {
                let (first, last) = (entries.first()?.position.index, entries.last()?.position.index);
                let entries = if first == last { first.to_string() } else { format!("{first} to {last}") };
                format!("writes {entries} to its log, not synced yet")
            }
            Observation::Synced(position) => format!("has its log on disk up to {}", end_of(position)),
            Observation::VoteSaved(vote) => format!("has its vote of term {} on disk", vote.term),
            Observation::AppendAcknowledged(position) => {
                format!("acknowledges the entries up to {} to the leader", position.index)
            }
            Observation::Purged(position) => format!("purges its log up to {}", position.index),
            Observation::Committed(position) => format!("knows that {} is committed", position.index),
            Observation::Applied { position, revision, .. } => {
                format!("applies entry {}, now at revision {revision}", position.index)
            }
            Observation::Answered { request_id } => format!("responds to {}", self.client_of(request_id)),
            Observation::Proposed { request_id, .. } => {
                format!("proposes the write of {}", self.client_of(request_id))
            }
            Observation::ReadBegan { read } => format!("begins linearizable read {read}"),
            Observation::ReadIndex { read, index } => {
                format!("takes read index {} for read {read}", index.unwrap_or(0))
            }
            Observation::Checkpointed { position, .. } => {
                format!("has a checkpoint up to index {} on disk", position.index)
            }
            Observation::Compacted { revision, .. } => format!("compacts up to revision {revision}"),
            Observation::LeaseGranted { id, .. } => format!("grants lease {id}"),
            Observation::LeaseTicked { expired, clock_ms, .. } if !expired.is_empty() => {
                format!("expires the leases {expired:?} at {clock_ms} ms of the lease clock")
            }
            _ => return None,
        };
        Some((Weight::Normal, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_election_outlasts_routine_events() {
        let weight = |time| if time == 1 { Weight::Notable } else { Weight::Normal };
        let rows = (0..MAX_ROWS as u64 + 5).map(|time| Row(1, time, weight(time) as u8, String::new(), None));
        let times: Vec<u64> = shown(rows.collect()).iter().map(|row| row.1).collect();
        assert_eq!((&times[..2], times.len()), (&[1, 5][..], MAX_ROWS + 1));
    }
}
