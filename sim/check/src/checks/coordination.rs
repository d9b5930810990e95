//! Events of leases, locks and elections.

use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::KeyValue;
use etched_proto::v3electionpb::LeaderKey;
use etched_testkit::Request;

use super::Checks;
use crate::election::{Elections, LeaderQuery, ObservedLeaders};
use crate::history::ExpectedEntries;
use crate::lease::{LeaseQuery, Leases};
use crate::lock::{AcquireRequest, Locks};
use crate::operation::OpId;
use crate::response::Recipient;
use crate::violation::Checked;

impl Checks {
    /// A client is about to request the lock `name`, as operation `op`.
    pub fn on_lock_call(&mut self, op: OpId, client: u64, name: &[u8], lease: i64) -> AcquireRequest {
        let request = self.locks.requested(op, name, lease);
        let expected = ExpectedEntries::Lock(request.key().to_vec());
        self.history.call_expecting(op, client, request.join(b""), expected);
        request
    }

    /// The same without a lease. The member grants one of 60 s (etcd:E7).
    pub fn on_lock_call_without_lease(&mut self, op: OpId, client: u64, name: &[u8]) {
        let grant = Request::LeaseGrant(pb::LeaseGrantRequest { id: 0, ttl: 60 });
        self.history.call_expecting(op, client, grant, ExpectedEntries::LockWithoutLease(name.to_vec()));
    }

    /// The client acquired the lock: the response has its key and the fencing token.
    pub fn on_lock_return(&mut self, request: &AcquireRequest, key: &[u8], token: i64) -> Checked {
        let checked = self.locks.granted(&self.history, request, key, token);
        self.record(checked)
    }

    /// A write that is guarded by the token of a lock took effect at `revision`.
    pub fn on_fenced_write(&mut self, name: &[u8], token: i64, revision: i64) -> Checked {
        let checked = self.locks.guarded_write(name, token, revision);
        self.record(checked)
    }

    /// A client is about to campaign with `value`, as operation `op`.
    pub fn on_campaign_call(
        &mut self,
        op: OpId,
        client: u64,
        name: &[u8],
        lease: i64,
        value: &[u8],
    ) -> AcquireRequest {
        let request = self.locks.requested(op, name, lease);
        let expected =
            ExpectedEntries::Campaign { key: request.key().to_vec(), value: value.to_vec(), lease };
        self.history.call_expecting(op, client, request.join(value), expected);
        request
    }

    /// The candidate won: the response has its key and the fencing token.
    pub fn on_campaign_return(
        &mut self,
        request: &AcquireRequest,
        leader: &LeaderKey,
        value: &[u8],
    ) -> Checked {
        let granted = request.check_leader_key(leader);
        let granted =
            granted.and_then(|()| self.locks.granted(&self.history, request, &leader.key, leader.rev));
        let checked = granted.and_then(|()| self.elections.won(&self.history, request, value));
        self.record(checked)
    }

    /// A leader whose key was created at revision `created` proclaimed a value at a revision. Without a
    /// value: the client was refused because it is not leader, or it has resigned.
    pub fn on_proclaim_return(&mut self, key: &[u8], created: i64, value: Option<(&[u8], i64)>) -> Checked {
        let checked = self.elections.proclaimed(&self.history, key, created, value);
        self.record(checked)
    }

    /// The write `op` of a lock client or a leader was confirmed with a response of `revision`.
    pub fn on_write_confirmed(&mut self, op: OpId, revision: i64) -> Checked {
        let checked = self.history.confirmed(op, revision);
        self.record(checked)
    }

    /// A client is about to query the leader of the election `name`.
    pub fn on_leader_call(&self, name: &[u8]) -> LeaderQuery {
        LeaderQuery::new(&self.history, name)
    }

    /// The response to the query: the leader's record and the revision of the response, or no leader.
    pub fn on_leader_return(&mut self, query: &LeaderQuery, response: Option<(&KeyValue, i64)>) -> Checked {
        let checked = self.elections.leader_returned(&self.history, query, response);
        self.record(checked)
    }

    /// An observer received the leader's record at `revision`.
    pub fn on_observe_response(
        &mut self,
        observed: &mut ObservedLeaders,
        kv: &KeyValue,
        revision: i64,
    ) -> Checked {
        let checked = self.elections.observed(&self.history, observed, kv, revision);
        self.record(checked)
    }

    /// A client is about to send a keep-alive.
    pub fn on_keep_alive_call(&mut self, id: i64) -> LeaseQuery {
        self.leases.keep_alive_sent(&self.history, id)
    }

    /// The response to a keep-alive: the TTL in seconds, 0 if the lease was not found.
    pub fn on_keep_alive_return(&mut self, query: &LeaseQuery, ttl: i64) -> Checked {
        let checked = self.leases.keep_alive_returned(query, ttl);
        if self.divergence.may_mislead() { Ok(()) } else { self.record(checked) }
    }

    /// From now on, more leases or keys may be due at once than one tick expires.
    pub fn allow_short_ticks(&mut self) {
        self.leases.has_short_ticks = true;
    }

    /// A client is about to query the TTL of a lease.
    pub fn on_time_to_live_call(&self, id: i64) -> LeaseQuery {
        self.leases.query(&self.history, id)
    }

    /// The response to the query. `local_ns` returns a node's own clock now.
    pub fn on_time_to_live_return(
        &mut self,
        query: &LeaseQuery,
        with_keys: bool,
        response: &pb::LeaseTimeToLiveResponse,
        local_ns: impl Fn(u32) -> u64,
    ) -> Checked {
        let checked = self.leases.time_to_live_returned(&self.history, query, with_keys, response, local_ns);
        if self.divergence.may_mislead() { Ok(()) } else { self.record(checked) }
    }

    /// A member's list of leases.
    pub fn on_lease_list_return(
        &mut self,
        recipient: &Recipient,
        response: &pb::LeaseLeasesResponse,
    ) -> Checked {
        let entries = self.headers.process_of(recipient).published_entries();
        let checked = self.leases.listed(response, entries);
        self.record(checked)
    }

    /// The elections.
    pub fn elections(&self) -> &Elections {
        &self.elections
    }

    /// The locks.
    pub fn locks(&self) -> &Locks {
        &self.locks
    }

    /// The leases.
    pub fn leases(&self) -> &Leases {
        &self.leases
    }
}
