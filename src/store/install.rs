//! Replaces the state and the checkpoint by a snapshot from another member.

use std::io;
use std::time::Duration;

use bytes::Bytes;

use super::checkpoint::{Changes, CheckpointError, Staged};
use super::freer::drop_apart;
use super::schedule::{Apply, Event, Schedule};
use super::{Milestones, Store};
use crate::runtime::{Observation, Runtime, lock};
use crate::state::State;
use crate::types::{Hold, LogPosition, Steps};

/// Time between attempts to store a snapshot while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);

impl<R: Runtime> Store<R> {
    /// For the task that applies entries. `staged` are the tables with the records of `state`; without them the
    /// checkpoint gets a copy. Errors: the member has stopped.
    pub async fn install(
        &self,
        state: State,
        position: LogPosition,
        membership: Bytes,
        staged: Option<&Staged>,
    ) -> io::Result<()> {
        let applied = self.lock().applied;
        assert!(
            applied.is_none_or(|applied| applied.index < position.index && applied.term <= position.term),
            "a snapshot moves the state forward, but {position:?} does not follow {applied:?}"
        );
        self.step(Event::Snapshot);
        while self.ask(Schedule::apply) == Apply::AwaitsTables {
            self.apply_resumes.notified().await;
        }
        if !self.is_installing() {
            return Err(io::Error::other("the member has stopped while a snapshot waited for a save"));
        }
        let mut tables = self.tables.lock().await;
        let view = state.view();
        // Requests read the old state until the new one is published.
        let old_tables = tables.claims();
        loop {
            let stored = match staged {
                Some(staged) => tables.install(&view, position, membership.clone(), staged).await,
                None => tables.replace(&view, position, membership.clone(), true).await,
            };
            match stored {
                Ok(()) => break,
                Err(error) if error.is_refusal() => self.note_refused_snapshot(&error),
                Err(error) => R::crash(&format!(
                    "the checkpoint cannot store the snapshot at {}: {error}",
                    position.index
                )),
            }
            R::sleep(FULL_DISK_PAUSE).await;
        }
        self.replace_state(state, position, membership);
        drop(old_tables);
        self.step(Event::Installed);
        Ok(())
    }

    /// Notes that a received snapshot has found the disk full.
    pub fn note_refused_snapshot(&self, error: &CheckpointError) {
        if !self.snapshot_lacks_space() {
            tracing::error!(%error, "{}", error.explain("this member cannot catch up"));
        }
        self.step(Event::SnapshotRefused);
    }

    /// Publishes the state of a snapshot that the checkpoint has stored.
    fn replace_state(&self, mut state: State, position: LogPosition, membership: Bytes) {
        let _publishing = lock(&self.publishing);
        state.set_hold(self.activity.garbage.holds.begin_epoch());
        *state.disposal() = self.lock().state.disposal().clone();
        state.disposal().advance(Steps::LONG);
        let (view, digest) = (state.view(), state.digest());
        let mut replaced = {
            let mut replica = self.lock();
            sometimes!("a snapshot is installed while compacted records are removed", self.is_removing());
            sometimes!("a snapshot replaces a state with leases", !replica.state.leases().is_empty());
            self.cluster.applied(state.members(), position.index);
            (replica.applied, replica.membership) = (Some(position), membership);
            (replica.changes, replica.unreported) = (Changes::default(), None);
            self.step(Event::Replaced(position));
            std::mem::replace(&mut replica.state, state)
        };
        replaced.set_hold(Hold::default());
        R::observe(Observation::SnapshotInstalled { position, digest });
        assert!(!self.applied.includes(position.index), "a snapshot is published before its reads wake");
        self.v2_sink.iter().for_each(|sink| sink.publish(view.v2(), view.leases().clock(), None));
        self.sink.installed(view);
        self.sink.skipped(position.index);
        self.milestones.send_if_modified(|last| {
            *last = Milestones { term: position.term, snapshot: Some(position) };
            true
        });
        self.applied.advance(position.index);
        drop_apart::<R>(replaced);
    }
}
