//! Counts what applied log entries do. Every member applies all entries, so all count the same.

use crate::metrics::{Counter, Histogram, Page};
use crate::state::Applied;
use crate::types::{Command, PutRequest, RequestOp, Response, ResponseOp, TxnRequest, TxnResponse};

/// Counts since the start of the member.
pub struct AppliedCounts {
    puts: Counter,
    put_bytes: Counter,
    deletes: Counter,
    /// Ranges inside of transactions that write.
    pub ranges: Counter,
    /// Transactions with more than one operation.
    pub txns: Counter,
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

impl AppliedCounts {
    /// Counts a command that was applied.
    pub fn count(&self, command: &Command, applied: &Applied) {
        let Ok(response) = &applied.response else { return };
        match (command, response) {
            (Command::Put(put), _) => self.count_put(put),
            (Command::DeleteRange(_), _) => self.deletes.increment(),
            (Command::Txn(txn), Response::Txn(response)) => {
                let operations = self.count_ops(txn, response);
                // As in etcd: a transaction with a single operation counts as that operation.
                self.txns.add_size(usize::from(operations > 1));
            }
            (Command::LeaseGrant { ttl, .. }, _) => {
                self.granted_leases.increment();
                self.ttls.observe(*ttl as f64);
            }
            (Command::LeaseRevoke { .. }, _) => {
                self.revoked_leases.increment();
                self.deletes.add_size(applied.events.len());
            }
            (Command::LeaseTick(_), Response::LeaseTick(tick)) => {
                self.revoked_leases.add_size(tick.expired.len());
                self.expired_leases.add_size(tick.expired.len());
                self.deletes.add_size(applied.events.len());
            }
            _ => {}
        }
    }

    fn count_put(&self, put: &PutRequest) {
        self.puts.increment();
        self.put_bytes.add_size(put.key.len() + put.value.len());
    }

    /// Counts the operations of the branch that was executed. Returns their number.
    fn count_ops(&self, txn: &TxnRequest, response: &TxnResponse) -> usize {
        let branch = if response.succeeded { &txn.success } else { &txn.failure };
        let mut count = 0;
        for (op, response) in branch.iter().zip(&response.responses) {
            count += 1;
            match (op, response) {
                (RequestOp::Put(put), _) => self.count_put(put),
                (RequestOp::DeleteRange(_), _) => self.deletes.increment(),
                (RequestOp::Txn(txn), ResponseOp::Txn(_, response)) => {
                    count += self.count_ops(txn, response).saturating_sub(1);
                }
                (RequestOp::Range(_) | RequestOp::Txn(_), _) => self.ranges.increment(),
            }
        }
        count
    }

    /// Adds the counters to the page, except for those of reads.
    pub fn add_to(&self, page: &mut Page) {
        page.counter("etcd_mvcc_put_total", "Puts, those of transactions included.").value(self.puts.get());
        page.counter("etcd_mvcc_delete_total", "Deletes, those of transactions and leases included.")
            .value(self.deletes.get());
        page.gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of all keys and values put.")
            .value(self.put_bytes.get());
        page.counter("etcd_debugging_lease_granted_total", "Leases granted.")
            .value(self.granted_leases.get());
        page.counter("etcd_debugging_lease_revoked_total", "Leases revoked or expired.")
            .value(self.revoked_leases.get());
        page.counter("etcd_debugging_server_lease_expired_total", "Leases expired.")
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
            counts.count(&envelope.command, &applied);
        }
        let found = [&counts.puts, &counts.put_bytes, &counts.deletes, &counts.ranges, &counts.txns];
        assert_eq!(found.map(Counter::get), [3, 12, 3, 1, 1]);
        let leases = [&counts.granted_leases, &counts.revoked_leases];
        assert_eq!(leases.map(Counter::get), [1, 1]);
    }
}
