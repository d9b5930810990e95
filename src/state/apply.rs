//! Applying one command.

use super::client_table::ClientKey;
use super::digest;
use super::resolve::Resolved;
use super::{Applied, State};
use crate::state::members::Members;
use crate::state::mvcc::{Change, Write};
use crate::types::{
    Command, DeleteRangeRequest, DeleteRangeResponse, Envelope, Error, Event, KeyValue, PutRequest,
    PutResponse, Reads, Response, Unread,
};

impl State {
    /// Applies one command. An error means that the command changed nothing. It may read values, like
    /// [`KeyValue::value`].
    pub fn apply(&mut self, envelope: &Envelope) -> Applied {
        let mut applied = self.apply_deferring(envelope);
        applied.read_ranges();
        applied
    }

    /// Like [`State::apply`], but does not read large ranges of transactions.
    pub fn apply_deferring(&mut self, envelope: &Envelope) -> Applied {
        self.try_apply(envelope).unwrap_or_else(|unread| panic!("{unread}"))
    }

    /// The same, but fails without a change if a value cannot be read. Blocks.
    pub(crate) fn try_apply(&mut self, envelope: &Envelope) -> Result<Applied, Unread> {
        let resolved = self.resolve(envelope, Reads::Blocking)?;
        Ok(self.apply_resolved(envelope, &resolved))
    }

    /// The same without any read.
    pub(crate) fn apply_resolved(&mut self, envelope: &Envelope, resolved: &Resolved) -> Applied {
        if let Some(applied) = self.unexecuted(envelope) {
            return applied;
        }
        let (numbered, mut events) = (self.number_of(envelope), Vec::new());
        let mut write = match &envelope.command {
            Command::Txn(request) if request.has_ranges() => Write::deferring(),
            _ => Write::default(),
        };
        let response = self.execute(envelope, resolved, &mut write, &mut events);
        let ranges = write.take_deferred();
        // Either a tick has added the events or `write` has them. Those of a large delete are not copied.
        let committed = self.commit(write);
        assert!(events.is_empty() || committed.is_empty(), "a command commits by itself or not at all");
        let events = if events.is_empty() { committed } else { events };
        if let (Some((client, sequence)), Ok(response)) = (numbered, &response) {
            self.store_outcome(client, sequence, &envelope.command, response);
        }
        Applied { response, revision: self.revision(), events, ranges }
    }

    /// The outcome of a command that is not executed: it is not permitted, is a repetition, or an alarm refuses it.
    pub(super) fn unexecuted(&self, envelope: &Envelope) -> Option<Applied> {
        if let Err(error) = self.permit(envelope) {
            return Some(self.refused(error));
        }
        let repeated = self
            .number_of(envelope)
            .and_then(|(client, sequence)| self.repeated_write(client, sequence, &envelope.command));
        repeated.or_else(|| self.refuse_by_alarm(&envelope.command).err().map(|error| self.refused(error)))
    }

    /// The client and the sequence number of a numbered write.
    fn number_of(&self, envelope: &Envelope) -> Option<(ClientKey, u64)> {
        let (client, sequence) = envelope.client?;
        let user = match self.is_numbered_in_format_1(envelope) {
            true => super::format_1::ANY_USER,
            false => envelope.caller.map_or(0, |caller| caller.user),
        };
        Some(((user, client), sequence))
    }

    fn refused(&self, error: Error) -> Applied {
        let (events, ranges) = (Vec::new(), Vec::new());
        Applied { response: Err(error), revision: self.revision(), events, ranges }
    }

    /// Executes a command. The caller commits the changes in `write`. A command that commits by itself
    /// adds its events to `events`.
    fn execute(
        &mut self,
        Envelope { command, caller, .. }: &Envelope,
        resolved: &Resolved,
        write: &mut Write,
        events: &mut Vec<Event>,
    ) -> Result<Response, Error> {
        match command {
            Command::Put(request) => {
                self.check_put(request)?;
                self.require_room_for_put(request)?;
                self.put(request, resolved, write).map(Response::Put)
            }
            Command::DeleteRange(request) => Ok(Response::DeleteRange(self.delete_range(request, write))),
            Command::Txn(request) => self.txn(request, resolved, write).map(Response::Txn),
            Command::Compaction(request) => self.compact(request.revision),
            Command::Publish(member) => self.change_members(|members| {
                members.publish(member);
                Ok(())
            }),
            Command::LeaseGrant { id, ttl } => self.grant(*id, *ttl, *caller),
            Command::LeaseRevoke { id } => self.revoke(*id, write),
            Command::LeaseTick(tick) => self.tick(tick, events),
            Command::Auth(command) => self.auth(command),
            Command::Members(change) => {
                self.change_members(|members| members.change(change))?;
                self.end_alarms_of_removed_members();
                Ok(Response::Members(self.members.iter().cloned().collect()))
            }
            Command::RaiseLevel(level) => {
                self.raise_level(*level);
                Ok(Response::Done)
            }
            Command::RaiseRevision(raise) => {
                self.raise_revision(*raise);
                Ok(Response::Done)
            }
            Command::Downgrade(step) => self.step_downgrade(*step),
            Command::Acknowledged(indexes) => self.change_members(|members| {
                indexes.iter().for_each(|(member, index)| members.acknowledge(*member, *index));
                Ok(())
            }),
            Command::Rule(change) => self.change_rule(change),
            Command::Alarm(change) => self.change_alarms(*change),
            Command::Settings(record) => {
                self.change_safeguards(|safeguards| safeguards.settings = Some((**record).clone()));
                Ok(Response::Done)
            }
        }
    }

    /// Ends `write` and returns its events.
    pub(super) fn commit(&mut self, write: Write) -> Vec<Event> {
        self.store.commit(&write);
        for change in &write.changes {
            self.track_change(change);
        }
        write.changes.into_iter().map(|change| self.event(change)).collect()
    }

    /// Updates quotas, leases (etcd:P8, etcd:L13) and digest for a changed key.
    fn track_change(&mut self, change: &Change) {
        self.quotas.count(change);
        if let Some(replaced) = &change.replaced {
            replaced.verify_head();
            self.leases.detach(replaced);
            self.accumulators.remove(digest::record(replaced));
        }
        let hash = digest::record(&change.record);
        if !change.record.is_tombstone() {
            assert!(self.leases.attach(&change.record), "a put was checked against its lease");
            self.accumulators.add(hash);
        }
        self.accumulators.chain_event(hash);
    }

    fn event(&self, change: Change) -> Event {
        let main = change.record.revision().main;
        match change.replaced {
            // The transaction changed the key twice. Watchers get the record from before it (etcd:W17).
            Some(replaced) if replaced.revision().main == main => self.store.event(&change.record),
            replaced => Event { kv: change.record, prev_kv: replaced },
        }
    }

    /// etcd:P2, then etcd:P5 (also etcd:T12).
    pub(super) fn check_put(&self, request: &PutRequest) -> Result<(), Error> {
        if request.lease != 0 && self.leases.get(request.lease).is_none() {
            return Err(Error::LeaseNotFound);
        }
        let needs_key = request.ignore_value || request.ignore_lease;
        if needs_key && self.store.get(&request.key).is_none() {
            return Err(Error::KeyNotFound);
        }
        Ok(())
    }

    /// Executes a put that passed [`State::check_put`]. Errors: KeyNotFound, if the same transaction has
    /// deleted the key since that check.
    pub(super) fn put(
        &mut self,
        request: &PutRequest,
        resolved: &Resolved,
        write: &mut Write,
    ) -> Result<PutResponse, Error> {
        let needs_key = request.ignore_value || request.ignore_lease;
        let current: Option<KeyValue> =
            (needs_key || request.prev_kv).then(|| self.store.get(&request.key).cloned()).flatten();
        match &current {
            None if needs_key => return Err(Error::KeyNotFound),
            // Its value or lease may go into the new record.
            Some(record) if needs_key => record.verify_head(),
            _ => {}
        }
        let kept =
            current.as_ref().filter(|_| request.ignore_value).map(|record| resolved.kept_value(record));
        let value = kept.as_deref().unwrap_or(&request.value);
        let kept_lease =
            current.as_ref().filter(|_| request.ignore_lease).map(|record| record.fields().lease);
        self.store.put(write, &request.key, value, kept_lease.unwrap_or(request.lease));
        Ok(PutResponse { prev_kv: current.filter(|_| request.prev_kv) })
    }

    pub(super) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
        write: &mut Write,
    ) -> DeleteRangeResponse {
        let records: Vec<KeyValue> = self.store.live(&request.range).cloned().collect();
        write.changes.reserve(records.len());
        for record in &records {
            self.store.delete_live(write, record.clone());
        }
        mutant!(EmptyDeleteTakesRevision => self.store.advance_if_empty(&records, write));
        let deleted = i64::try_from(records.len()).unwrap_or(i64::MAX);
        DeleteRangeResponse { deleted, prev_kvs: if request.prev_kv { records } else { Vec::new() } }
    }

    fn compact(&mut self, revision: i64) -> Result<Response, Error> {
        self.store.compact(revision)?;
        self.accumulators.chain_compaction(revision);
        Ok(Response::Done)
    }

    /// Changes the member list and updates the digest. An error means that nothing changed.
    fn change_members(
        &mut self,
        change: impl FnOnce(&mut Members) -> Result<(), Error>,
    ) -> Result<Response, Error> {
        let before = digest::members(&self.members);
        let changed = change(&mut self.members);
        self.accumulators.remove(before);
        self.accumulators.add(digest::members(&self.members));
        changed.map(|()| Response::Done)
    }
}
