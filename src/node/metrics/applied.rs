//! Counts operations on keys and leases as etcd's store does, where a compare and a previous value are ranges too.

use crate::metrics::{Counter, Histogram, Page};
use crate::state::Applied;
use crate::types::{
    Command, DeleteRangeRequest, Event, PutRequest, RequestOp, Response, ResponseOp, TxnRequest, TxnResponse,
};

/// Counts since the start of the member.
pub struct AppliedCounts {
    puts: Counter,
    put_bytes: Counter,
    deletes: Counter,
    ranges: Counter,
    /// Passes over the store with more than one operation.
    txns: Counter,
    granted_leases: Counter,
    revoked_leases: Counter,
    expired_leases: Counter,
    /// Granted TTLs in seconds.
    ttls: Histogram,
}

impl Default for AppliedCounts {
    fn default() -> Self {
        AppliedCounts {
            puts: Counter::default(),
            put_bytes: Counter::default(),
            deletes: Counter::default(),
            ranges: Counter::default(),
            txns: Counter::default(),
            granted_leases: Counter::default(),
            revoked_leases: Counter::default(),
            expired_leases: Counter::default(),
            ttls: Histogram::doubling(1.0, 24),
        }
    }
}

/// The operations of one of etcd's passes over its store. A transaction that writes makes two: it checks, then executes.
#[derive(Default)]
struct Pass {
    ranges: usize,
    puts: usize,
    put_bytes: usize,
    deletes: usize,
}

impl Pass {
    fn put(mut self, put: &PutRequest) -> Pass {
        self.ranges += usize::from(reads_previous(put));
        self.puts += 1;
        self.put_bytes += put.key.len() + put.value.len();
        self
    }

    fn delete(mut self, delete: &DeleteRangeRequest) -> Pass {
        self.ranges += usize::from(delete.prev_kv);
        self.deletes += 1;
        self
    }

    /// Adds the branches that were executed, and what precedes them to `checks`.
    fn txn(mut self, txn: &TxnRequest, response: &TxnResponse, checks: &mut usize, reads: bool) -> Pass {
        *checks += txn.compare.len();
        let branch = if response.succeeded { &txn.success } else { &txn.failure };
        for (op, response) in branch.iter().zip(&response.responses) {
            self = match (op, response) {
                (RequestOp::Put(put), _) => {
                    *checks += usize::from(reads_previous(put));
                    self.put(put)
                }
                (RequestOp::DeleteRange(delete), _) => self.delete(delete),
                (RequestOp::Txn(txn), ResponseOp::Txn(_, response)) => self.txn(txn, response, checks, reads),
                (RequestOp::Range(_) | RequestOp::Txn(_), _) => {
                    Pass { ranges: self.ranges + usize::from(reads), ..self }
                }
            };
        }
        self
    }
}

fn reads_previous(put: &PutRequest) -> bool {
    put.prev_kv || put.ignore_value || put.ignore_lease
}

impl AppliedCounts {
    /// Counts a command that was applied. Only the member that has proposed it reads its ranges, or counts its expiries.
    pub fn count(&self, command: &Command, applied: &Applied, is_own: bool) {
        let Ok(response) = &applied.response else { return };
        match (command, response) {
            (Command::Put(put), _) => self.add(Pass::default().put(put)),
            (Command::DeleteRange(delete), _) => self.add(Pass::default().delete(delete)),
            (Command::Txn(txn), Response::Txn(response)) => {
                let mut checks = 0;
                self.add(Pass::default().txn(txn, response, &mut checks, is_own));
                self.add(Pass { ranges: checks, ..Pass::default() });
            }
            (Command::LeaseGrant { ttl, .. }, _) => {
                self.granted_leases.increment();
                self.ttls.observe(*ttl as f64);
            }
            (Command::LeaseRevoke { .. }, _) => {
                self.revoked_leases.increment();
                self.count_leased_keys(&applied.events);
            }
            (Command::LeaseTick(_), Response::LeaseTick(tick)) => {
                self.revoked_leases.add_size(tick.expired.len());
                self.expired_leases.add_size(if is_own { tick.expired.len() } else { 0 });
                self.count_leased_keys(&applied.events);
            }
            _ => {}
        }
    }

    pub fn count_range(&self) {
        self.ranges.increment();
    }

    /// Counts a transaction that only reads.
    pub fn count_read_txn(&self, txn: &TxnRequest, response: &TxnResponse) {
        let mut compares = 0;
        let pass = Pass::default().txn(txn, response, &mut compares, true);
        self.add(Pass { ranges: pass.ranges + compares, ..pass });
    }

    /// The keys of each ended lease are deleted in one pass, and have one revision.
    fn count_leased_keys(&self, mut events: &[Event]) {
        while let Some(first) = events.first() {
            let deletes =
                events.partition_point(|event| event.kv.revision().main == first.kv.revision().main);
            self.add(Pass { deletes, ..Pass::default() });
            events = &events[deletes..];
        }
    }

    fn add(&self, Pass { ranges, puts, put_bytes, deletes }: Pass) {
        let txns = usize::from(ranges + puts + deletes > 1);
        let counters = [&self.ranges, &self.puts, &self.put_bytes, &self.deletes, &self.txns];
        for (counter, amount) in counters.into_iter().zip([ranges, puts, put_bytes, deletes, txns]) {
            if amount > 0 {
                counter.add_size(amount);
            }
        }
    }

    /// Adds the counters to the page.
    pub fn add_to(&self, page: &mut Page) {
        page.counter("etcd_mvcc_range_total", "Ranges read, including compares and previous values.")
            .value(self.ranges.get());
        page.counter("etcd_mvcc_txn_total", "Passes over the store with more than one operation.")
            .value(self.txns.get());
        page.counter("etcd_mvcc_put_total", "Puts, those of transactions included.").value(self.puts.get());
        page.counter("etcd_mvcc_delete_total", "Deletes, those of transactions and leases included.")
            .value(self.deletes.get());
        page.gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of all keys and values put.")
            .value(self.put_bytes.get());
        page.counter("etcd_debugging_lease_granted_total", "Leases granted.")
            .value(self.granted_leases.get());
        page.counter("etcd_debugging_lease_revoked_total", "Leases revoked or expired.")
            .value(self.revoked_leases.get());
        page.counter(
            "etcd_debugging_server_lease_expired_total",
            "Leases that this member has expired as the leader.",
        )
        .value(self.expired_leases.get());
        page.histogram("etcd_debugging_lease_ttl_total", "Granted TTLs in seconds.")
            .distribution(&[], &self.ttls);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::state::State;
    use crate::types::{DeleteRangeRequest, Envelope, KeyRange, LeaseTick, RangeRequest, RequestId};

    #[test]
    fn operations_of_the_executed_branch_count() {
        let range = || KeyRange { key: Bytes::from_static(b"a"), range_end: Bytes::new() };
        let put = || PutRequest { key: range().key, value: Bytes::from_static(b"123"), ..Default::default() };
        let delete = DeleteRangeRequest { range: range(), prev_kv: false };
        let inner = TxnRequest { success: vec![RequestOp::Put(put())], ..TxnRequest::default() };
        let outer = TxnRequest {
            success: vec![
                RequestOp::Txn(inner),
                RequestOp::DeleteRange(delete.clone()),
                RequestOp::Range(RangeRequest::newest(range())),
            ],
            failure: vec![RequestOp::Put(put()), RequestOp::Put(put())],
            ..TxnRequest::default()
        };
        let commands = [
            Command::Put(put()),
            Command::DeleteRange(delete),
            Command::Txn(outer),
            Command::Put(PutRequest { lease: 9, ..put() }),
            Command::LeaseGrant { id: 7, ttl: 60 },
            Command::Put(PutRequest { lease: 7, ..put() }),
            Command::LeaseTick(LeaseTick { term: 1, clock_ms: 1, renewed: vec![7, 8] }),
            Command::LeaseRevoke { id: 7 },
        ];
        let (mut state, counts) = (State::new(), AppliedCounts::default());
        for command in commands {
            let request_id = RequestId::default();
            let envelope = Envelope { request_id, caller: None, client: None, command };
            let applied = state.apply(&envelope);
            counts.count(&envelope.command, &applied, true);
        }
        let found = [&counts.puts, &counts.put_bytes, &counts.deletes, &counts.ranges, &counts.txns];
        assert_eq!(found.map(Counter::get), [3, 12, 3, 1, 1]);
        let leases = [&counts.granted_leases, &counts.revoked_leases];
        assert_eq!(leases.map(Counter::get), [1, 1]);
    }

    #[test]
    fn only_the_proposer_counts_an_expiry() {
        for is_own in [false, true] {
            let (mut state, counts) = (State::new(), AppliedCounts::default());
            let put = |key: &'static str, lease| {
                Command::Put(PutRequest { key: key.into(), lease, ..Default::default() })
            };
            let [one, other] = [7, 8].map(|id| Command::LeaseGrant { id, ttl: 5 });
            let tick = |clock_ms| Command::LeaseTick(LeaseTick { term: 1, clock_ms, renewed: Vec::new() });
            for command in [one, other, put("a", 7), put("b", 7), put("c", 8), tick(1), tick(60_000)] {
                let envelope =
                    Envelope { request_id: RequestId::default(), caller: None, client: None, command };
                counts.count(&envelope.command, &state.apply(&envelope), is_own);
            }
            let found = [&counts.expired_leases, &counts.revoked_leases, &counts.deletes, &counts.txns];
            assert_eq!(found.map(Counter::get), [2 * u64::from(is_own), 2, 3, 1]);
        }
    }
}
