//! Locks. A client waits in the queue with its lease, writes under the guard of its fencing token, sometimes
//! after a pause that is longer than the lease, and releases the lock or keeps it until its lease ends.

use std::time::Duration;

use bytes::Bytes;
use etched::runtime::{Either, Runtime, select, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::v3lockpb::lock_client::LockClient;
use etched_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use etched_testkit::{Request, Response};
use sim_check::{AcquireRequest, Awaited, OpId, Outcome, created_at};
use sim_world::SimRuntime;

use super::LeaseHolder;
use crate::clients::session::Metadata;
use crate::run_context::ExpectedResponse;
use crate::timeline::ClientCall;

/// Names of the locks.
pub const LOCKS: [&str; 2] = ["lock/1", "lock/2"];
/// Greatest time in a queue, without the constant part.
const QUEUE_TIMEOUT_MS: u64 = 6000;
/// Time in a queue after the faults.
const LAST_QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

impl LeaseHolder {
    /// Waits for a lock with lease `id` and works under it.
    pub(super) async fn lock(&mut self, id: i64, ttl_ms: u64) {
        let name = *self.random.pick(&LOCKS).unwrap_or(&LOCKS[0]);
        let Some((mut key, mut token)) = self.take_lock(name, id, ttl_ms).await else { return };
        for _ in 0..self.random.below(4) {
            match self.random.below(6) {
                0 => self.pause_beyond(ttl_ms).await,
                1 | 2 => self.keep_alive(id).await,
                3 => {
                    // The owner gets the same token again, unless its lease has ended.
                    let Some(again) = self.take_lock(name, id, ttl_ms).await else { return };
                    (key, token) = again;
                }
                _ => SimRuntime::sleep(Duration::from_millis(self.random.below(300))).await,
            }
            self.guarded_write(name, &key, token).await;
        }
        match self.random.below(4) {
            0 => {}
            1 => self.revoke(id).await,
            _ => self.unlock(&key).await,
        }
    }

    /// Waits for a lock. Returns the client's key and its fencing token.
    pub(super) async fn take_lock(&mut self, name: &str, id: i64, ttl_ms: u64) -> Option<(Bytes, i64)> {
        let (wanted, response) = self.acquire_lock(name, id, ttl_ms).await?;
        let token = response.header.as_ref().map_or(0, |header| header.revision);
        self.session.run.check(|checks| checks.on_lock_return(&wanted, &response.key, token));
        Some((response.key, token))
    }

    pub(super) async fn acquire_lock(
        &mut self,
        name: &str,
        id: i64,
        ttl_ms: u64,
    ) -> Option<(AcquireRequest, LockResponse)> {
        let channel = self.session.connect().await?;
        let op = self.session.next_op();
        let wanted = self.session.run.checks().on_lock_call(op, self.session.client, name.as_bytes(), id);
        let queue_timeout = self.draw_queue_timeout();
        let _expected = self.expect_first_place(&wanted);
        let request = LockRequest { name: name.as_bytes().to_vec().into(), lease: id };
        let mut client = LockClient::new(channel);
        let call = || {
            ClientCall::new(format!("lock {name} with lease {id}")).with_queue(name.as_bytes()).with_lease(id)
        };
        let exchange = self.session.exchange(op, call);
        let response = exchange.response(client.lock(Metadata::new(op).request(request)));
        let response = self.wait_in_queue(op, id, ttl_ms, queue_timeout, response).await?;
        Some((wanted, response))
    }

    /// Requests a lock that is taken, without a lease, and gives up. The member must revoke the lease that it has
    /// granted, which would outlast the run.
    pub(super) async fn give_up_without_lease(&mut self, name: &str) {
        let Some(channel) = self.session.connect().await else { return };
        let op = self.session.next_op();
        self.session.run.checks().on_lock_call_without_lease(op, self.session.client, name.as_bytes());
        let request = LockRequest { name: name.as_bytes().to_vec().into(), lease: 0 };
        let mut client = LockClient::new(channel);
        let call = || ClientCall::new(format!("lock {name} without a lease")).with_queue(name.as_bytes());
        let response =
            self.session.exchange(op, call).response(client.lock(Metadata::new(op).request(request)));
        timeout::<SimRuntime, _>(Duration::from_millis(self.random.log_uniform(1, 300)), response).await;
        self.session.run.check(|checks| checks.on_return(op, Outcome::Unknown));
    }

    /// Time after which the client leaves the queue. In the last round it stays.
    pub(super) fn draw_queue_timeout(&mut self) -> Duration {
        if self.is_impatient {
            return Duration::from_millis(20 + self.random.below(300));
        }
        let timeout_ms = 500 + self.random.below(QUEUE_TIMEOUT_MS);
        if self.session.run.is_last_round() { LAST_QUEUE_TIMEOUT } else { Duration::from_millis(timeout_ms) }
    }

    /// Reports that the client waits for its place at the head of a queue.
    pub(super) fn expect_first_place(&self, wanted: &AcquireRequest) -> ExpectedResponse {
        let (client, member) = (self.session.client, self.session.member());
        self.session.run.expect(client, member, Awaited::Acquire(wanted.clone()))
    }

    /// A long pause, like that of a garbage collection. The lease may end during it.
    pub(super) async fn pause_beyond(&mut self, ttl_ms: u64) {
        // Several in a row would use up the time for the recovery.
        if !self.session.run.is_over() {
            SimRuntime::sleep(Duration::from_millis(ttl_ms + self.random.below(2000))).await;
        }
    }

    /// Waits for the response to operation `op`, which queues with lease `id`.
    pub(super) async fn wait_in_queue<T>(
        &mut self,
        op: OpId,
        id: i64,
        ttl_ms: u64,
        queue_timeout: Duration,
        response: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    ) -> Option<T> {
        let mut response = Box::pin(timeout::<SimRuntime, _>(queue_timeout, response));
        // Without keep-alives the client may lose its position in the queue.
        let is_last_round = self.session.run.is_last_round();
        let keeps_alive = self.random.below(4) != 0;
        let response = loop {
            match select(&mut response, SimRuntime::sleep(Duration::from_millis(ttl_ms * 2 / 5))).await {
                Either::First(response) => break response,
                Either::Second(()) if self.session.run.is_over() && !is_last_round => break None,
                Either::Second(()) if keeps_alive => self.keep_alive(id).await,
                Either::Second(()) => {}
            }
        };
        // The log shows whether the client is in the queue.
        self.session.run.check(|checks| checks.on_return(op, Outcome::Unknown));
        match response {
            Some(response) => response.ok().map(tonic::Response::into_inner),
            None => {
                self.change_member();
                None
            }
        }
    }

    /// Writes in a transaction that requires the lock's key.
    pub(super) async fn guarded_write(&mut self, name: &str, key: &[u8], token: i64) {
        let (guarded, value) = (format!("guarded/{name}").into_bytes(), token.to_string().into_bytes());
        let put = pb::PutRequest { key: guarded.into(), value: value.into(), ..Default::default() };
        let put = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) };
        let (compare, success) = (vec![created_at(key, token)], vec![put]);
        let txn = Request::Txn(pb::TxnRequest { compare, success, failure: Vec::new() });
        if let Some(Response::Txn(response)) = self.call(txn).await
            && response.succeeded
        {
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            self.session.run.check(|checks| checks.on_fenced_write(name.as_bytes(), token, revision));
        }
    }

    pub(super) async fn unlock(&mut self, key: &[u8]) {
        let Some(channel) = self.session.connect().await else { return };
        let op = self.session.next_op();
        let delete = pb::DeleteRangeRequest { key: key.to_vec().into(), ..Default::default() };
        self.session.run.checks().on_call(op, self.session.client, Request::DeleteRange(delete));
        let mut client = LockClient::new(channel);
        let request = UnlockRequest { key: key.to_vec().into() };
        // The response does not say whether the key existed, so the checks take the outcome from the log.
        let call = || ClientCall::new(format!("unlock {}", key.escape_ascii())).writing(key);
        let response = client.unlock(Metadata::new(op).request(request));
        let response = self.session.write_by_service(op, call, response).await;
        if !matches!(response, Some(Ok(_))) {
            self.change_member();
        }
    }
}
