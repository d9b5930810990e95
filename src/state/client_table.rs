//! Exactly-once retries. A client that numbers its writes may repeat one whose outcome it does not
//! know. The repetition changes nothing and gets the response of the first attempt.
//!
//! The table has the last successful write of each client. Failed writes are not stored: they changed
//! nothing, so a repetition is a new attempt. When the table is full, the client whose last write is the
//! oldest is evicted. A user with more than half of the clients evicts only its own.

use im::OrdMap;

use super::digest;
use super::fingerprint::fingerprint;
use super::{Applied, State};
use crate::types::limits::{MAX_RETRY_CLIENTS, SAFEGUARDS_LEVEL};
use crate::types::{
    Command, DeleteRangeResponse, Error, Outcome, PutResponse, RequestOp, Response, ResponseOp, RetryRecord,
    TxnRequest, TxnResponse, UserId,
};

/// A client: its user and the id that it chose.
pub(super) type ClientKey = (UserId, u64);

/// The last numbered write of each client. A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientTable {
    clients: OrdMap<ClientKey, RetryRecord>,
    /// Client ids by [`RetryRecord::used`], for each user. Invariant: has the same clients as `clients`.
    by_use: OrdMap<UserId, OrdMap<u64, u64>>,
    /// Invariant: the largest [`RetryRecord::used`].
    last_use: u64,
}

impl ClientTable {
    /// All records, by user and client.
    pub fn iter(&self) -> impl Iterator<Item = &RetryRecord> {
        self.clients.values()
    }

    /// The number of a client's last write.
    pub fn sequence(&self, client: ClientKey) -> Option<u64> {
        self.clients.get(&client).map(|record| record.sequence)
    }

    /// Adds `record`, whose `used` must be new. Returns the record that it replaces or evicts.
    fn insert(&mut self, record: RetryRecord) -> Option<RetryRecord> {
        let (user, client, used) = (record.user, record.client, record.used);
        self.last_use = self.last_use.max(used);
        self.by_use.entry(user).or_default().insert(used, client);
        if let Some(before) = self.clients.insert((user, client), record) {
            self.forget_use(user, before.used);
            return Some(before);
        }
        if self.clients.len() <= MAX_RETRY_CLIENTS {
            return None;
        }
        sometimes!("the table of numbered writes evicts a client");
        let (user, used, client) = self.evictable(user)?;
        self.forget_use(user, used);
        self.clients.remove(&(user, client))
    }

    fn forget_use(&mut self, user: UserId, used: u64) {
        let Some(clients) = self.by_use.get_mut(&user) else { return };
        clients.remove(&used);
        if clients.is_empty() {
            self.by_use.remove(&user);
        }
    }

    /// The client that is evicted after `writer` has added one.
    fn evictable(&self, writer: UserId) -> Option<(UserId, u64, u64)> {
        let oldest = |(user, clients): (&UserId, &OrdMap<u64, u64>)| {
            let oldest = clients.get_min();
            oldest.map(|(used, client)| (*user, *used, *client))
        };
        let own = self.by_use.get(&writer).filter(|clients| clients.len() > MAX_RETRY_CLIENTS / 2);
        match own {
            Some(own) => oldest((&writer, own)),
            None => self.by_use.iter().filter_map(oldest).min_by_key(|(_, used, _)| *used),
        }
    }

    /// Restores the table. Errors: the client of a repeated or invalid record.
    pub fn restore(records: Vec<RetryRecord>) -> Result<Self, i64> {
        let mut table = ClientTable::default();
        let mut uses = std::collections::BTreeSet::new();
        for record in records {
            let client = record.client;
            let is_new = uses.insert(record.used);
            if !is_new || client == 0 || table.insert(record).is_some() {
                return Err(client.cast_signed());
            }
        }
        Ok(table)
    }
}

impl State {
    /// The stored result of a repeated write. `None` if the write is new and must be applied.
    pub(super) fn repeated_write(
        &self,
        client: ClientKey,
        sequence: u64,
        command: &Command,
    ) -> Option<Applied> {
        let record = self.clients.clients.get(&client)?;
        let (response, revision) = match sequence {
            _ if sequence > record.sequence || mutant!(RetryAppliedAgain) => return None,
            _ if sequence < record.sequence => (Err(Error::RetryTooOld), self.revision()),
            _ if record.fingerprint.is_some_and(|stored| stored != fingerprint(command)) => {
                sometimes!("a client reuses the number of a write for another one");
                (Err(Error::RetryMismatch), self.revision())
            }
            _ => (response(command, record).ok_or(Error::RetryMismatch), record.revision),
        };
        Some(Applied { response, revision, events: Vec::new(), ranges: Vec::new() })
    }

    /// Stores the outcome of a client's write.
    pub(super) fn store_outcome(
        &mut self,
        (user, client): ClientKey,
        sequence: u64,
        command: &Command,
        response: &Response,
    ) {
        let Some(outcome) = outcome(response) else { return };
        let (used, revision) = (self.clients.last_use.saturating_add(1), self.revision());
        let fingerprint = (self.level >= SAFEGUARDS_LEVEL).then(|| fingerprint(command));
        let record = RetryRecord { user, client, sequence, used, revision, outcome, fingerprint };
        self.accumulators.add(digest::retry(&record));
        if let Some(removed) = self.clients.insert(record) {
            self.accumulators.remove(digest::retry(&removed));
        }
    }

    /// Leaves no record that an earlier state machine version could not read.
    pub(super) fn forget_fingerprints(&mut self) {
        for (client, record) in self.clients.clients.clone() {
            self.accumulators.remove(digest::retry(&record));
            let record = RetryRecord { fingerprint: None, ..record };
            self.accumulators.add(digest::retry(&record));
            self.clients.clients.insert(client, record);
        }
    }
}

fn outcome(response: &Response) -> Option<Outcome> {
    let deleted = |op: &ResponseOp| match op {
        ResponseOp::DeleteRange(_, response) => Some(response.deleted),
        _ => None,
    };
    Some(match response {
        Response::Put(_) => Outcome::Put,
        Response::DeleteRange(response) => Outcome::DeleteRange(response.deleted),
        Response::Txn(response) => Outcome::Txn {
            succeeded: response.succeeded,
            deleted: response.responses.iter().filter_map(deleted).collect(),
        },
        _ => return None,
    })
}

/// Rebuilds the response of a write. `None` if `command` is a different kind of write.
fn response(command: &Command, record: &RetryRecord) -> Option<Response> {
    match (command, &record.outcome) {
        (Command::Put(_), Outcome::Put) => Some(Response::Put(PutResponse::default())),
        (Command::DeleteRange(_), Outcome::DeleteRange(deleted)) => {
            Some(Response::DeleteRange(delete_response(*deleted)))
        }
        (Command::Txn(txn), Outcome::Txn { succeeded, deleted }) => {
            txn_response(txn, *succeeded, deleted, record.revision).map(Response::Txn)
        }
        _ => None,
    }
}

fn delete_response(deleted: i64) -> DeleteRangeResponse {
    DeleteRangeResponse { deleted, ..DeleteRangeResponse::default() }
}

/// One response for each operation of the branch that ran (etcd:T13).
fn txn_response(txn: &TxnRequest, succeeded: bool, deleted: &[i64], revision: i64) -> Option<TxnResponse> {
    let branch = if succeeded { &txn.success } else { &txn.failure };
    let mut deleted = deleted.iter();
    let mut op_response = |op: &RequestOp| {
        Some(match op {
            RequestOp::Put(_) => ResponseOp::Put(revision, PutResponse::default()),
            RequestOp::DeleteRange(_) => ResponseOp::DeleteRange(revision, delete_response(*deleted.next()?)),
            RequestOp::Range(_) | RequestOp::Txn(_) => return None,
        })
    };
    let responses = branch.iter().map(&mut op_response).collect::<Option<Vec<_>>>()?;
    deleted.next().is_none().then_some(TxnResponse { succeeded, responses })
}
