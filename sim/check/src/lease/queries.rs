//! Responses to clients that keep leases alive or ask about them.

use etched_proto::etcdserverpb as pb;

use super::{Leases, atomic};
use crate::history::History;
use crate::operation::Point;
use crate::violation::{Checked, violation};

/// A keep-alive or a query for the TTL of a lease, with the state when it was sent.
#[derive(Clone, Debug)]
pub struct LeaseQuery {
    pub(super) id: i64,
    /// Entries before this index were committed.
    pub(super) next_index: u64,
    /// The latest point of the operations completed before the query.
    completed: Point,
    pub(super) elections: u64,
    /// Index of the grant and number of renewals, if the lease was live.
    pub(super) renewal: Option<(u64, u64)>,
    pub(super) least_remaining: Option<i64>,
    /// Time that the leaders' clocks have certainly counted since the last renewal, in ns.
    pub(super) elapsed_ns: u64,
}

impl Leases {
    /// A client is about to ask about lease `id`.
    pub fn query(&self, history: &History, id: i64) -> LeaseQuery {
        let lease = self.last(id).filter(|lease| lease.ended.is_none());
        let start = lease.and_then(|lease| lease.start);
        LeaseQuery {
            id,
            next_index: self.next_index,
            completed: history.completed_point(),
            elections: self.elections,
            renewal: lease.map(|lease| (lease.granted.index, lease.renewals)),
            least_remaining: lease.and_then(|lease| lease.least_remaining),
            elapsed_ns: start.map_or(0, |start| self.clock.elapsed().at_least - start.at_least),
        }
    }

    /// A client is about to send a keep-alive for lease `id`.
    pub fn keep_alive_sent(&mut self, history: &History, id: i64) -> LeaseQuery {
        *self.keep_alives.entry(id).or_default() += 1;
        self.query(history, id)
    }

    /// The response to a keep-alive: the TTL in seconds, 0 if the lease was not found.
    pub fn keep_alive_returned(&mut self, query: &LeaseQuery, ttl: i64) -> Checked {
        self.keep_alives.entry(query.id).and_modify(|count| *count -= 1);
        self.check_found(query, "keep-alive", (ttl != 0).then_some(ttl))?;
        self.check_renewal_logged(query, ttl)
    }

    /// The response to TimeToLive, with the lease's keys if `with_keys`. `local_ns` returns a node's own
    /// clock now.
    pub fn time_to_live_returned(
        &mut self,
        history: &History,
        query: &LeaseQuery,
        with_keys: bool,
        response: &pb::LeaseTimeToLiveResponse,
        local_ns: impl Fn(u32) -> u64,
    ) -> Checked {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if revision > history.model().revision() || Point::of_read(revision) < query.completed {
            violation!(
                "kv:no-stale-read",
                "the TTL of lease {} is that of revision {revision}, but revision {} had completed before the query",
                query.id,
                query.completed.revision()
            );
        }
        let is_found = response.ttl >= 0;
        let of_missing = pb::LeaseTimeToLiveResponse {
            header: response.header,
            id: query.id,
            ttl: -1,
            ..pb::LeaseTimeToLiveResponse::default()
        };
        if response.id != query.id || (!is_found && *response != of_missing) {
            violation!("lease:stays-alive", "the response to a query for lease {} is {response:?}", query.id);
        }
        self.check_found(query, "time-to-live", is_found.then_some(response.granted_ttl))?;
        if !is_found {
            return Ok(());
        }
        if with_keys {
            atomic::check_keys(history, query.id, revision, &response.keys)?;
        } else if !response.keys.is_empty() {
            violation!("lease:atomic", "a response lists keys of lease {} without a request", query.id);
        }
        self.check_remaining_ttl(query, response.ttl, local_ns)
    }

    /// A member's list of leases, which may be stale. It reflects the first `entries` log entries at least.
    pub fn listed(&self, response: &pb::LeaseLeasesResponse, entries: u64) -> Checked {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        let ids: Vec<i64> =
            response.leases.iter().map(|lease| lease.id).filter(|id| *id != super::PLANTED_LEASE).collect();
        self.check_listed_exist(&ids, revision)?;
        self.check_live_listed(&ids, revision)?;
        self.check_list_order(&ids, entries)
    }
}
