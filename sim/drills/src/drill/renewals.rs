//! Leases that the leader renews in memory.

use etched::types::limits::MAX_TICK_EXPIRED_KEYS;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::request_op::Request as Op;
use sim_check::Checked;
use sim_workloads::clients::transport::plain;
use tonic::Code;

use super::examiner::*;
use super::placement::{leader, move_leader, others, set_sync};

const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
/// The count of fsyncs would include the purge that follows a periodic checkpoint.
const ENTRIES: &str = "etcd_server_proposals_committed_total";
const ID: i64 = 7;

/// A keep-alive that must be answered at once.
async fn keep_alive(it: &Examiner, ttl: i64) -> Checked {
    let (query, began_ms) = (it.run.checks().on_keep_alive_call(ID), now_ms());
    let response: pb::LeaseKeepAliveResponse =
        it.unary(KEEP_ALIVE, message(&pb::LeaseKeepAliveRequest { id: ID })).await?;
    it.run.checks().on_keep_alive_return(&query, response.ttl)?;
    it.expect("the TTL of a keep-alive", response.ttl, ttl)?;
    it.expect_in("the ms of a keep-alive", now_ms() - began_ms, ..2 * SLACK_MS)
}

async fn time_to_live(it: &Examiner) -> Examined<i64> {
    let request = pb::LeaseTimeToLiveRequest { id: ID, keys: false };
    Ok(it.unary::<pb::LeaseTimeToLiveResponse>(TIME_TO_LIVE, message(&request)).await?.ttl)
}

/// Neither the first keep-alive nor later ones wait for a disk or are logged, and the TTL counts from the last.
pub async fn without_disk(it: &mut Examiner) -> Checked {
    // A new cluster has to reach its newest state machine version.
    pause(2000).await;
    it.run.members.iter().for_each(|node| set_sync(it, *node, Some(1000)));
    it.call("a grant", grant(ID, 6), "").await?;
    let mut before = it.scrape().await?;
    for round in 0..9 {
        keep_alive(it, 6).await?;
        pause(if round % 2 == 0 { 2000 } else { 3000 }).await;
        before =
            if round < 4 { it.scrape().await? } else { it.expect_growth(&before, &[(ENTRIES, 0)]).await? };
    }
    it.run.members.iter().for_each(|node| set_sync(it, *node, None));
    keep_alive(it, 6).await?;
    pause(500).await;
    for left in (-1..6).rev() {
        it.expect("the remaining TTL", time_to_live(it).await?, left)?;
        pause(1000).await;
    }
    keep_alive(it, 0).await
}

/// A follower whose disk takes far longer to save a vote than a request may wait still serves keep-alives and reads.
pub async fn lagging_member(it: &mut Examiner) -> Checked {
    const REQUIRED: Headers<'_> = &[("hasleader", "true")];
    let (old, slow) = (it.use_follower()?, it.member());
    let new = others(it, old).into_iter().find(|node| *node != slow).expect("three members");
    let request = plain::grpc(KEEP_ALIVE, &[REQUIRED[0], ("grpc-timeout", "10S")], endless(""));
    let http = it.connect().await?;
    let stream = start(&http, request);
    set_sync(it, slow, Some(20_000));
    move_leader(it, new).await?;
    it.call("a grant", grant(ID + 1, 20), "").await?;
    it.call("a put", Request::Put(put("lagging", 10)), "").await?;
    let (reply, _) = it.finish("a keep-alive stream", stream).await?;
    it.expect_status("a keep-alive stream that requires a leader", &reply, Code::DeadlineExceeded, "")?;
    it.use_member(slow);
    let reply = it.grpc(KEEP_ALIVE, REQUIRED, message(&pb::LeaseKeepAliveRequest { id: ID })).await?;
    it.expect_status("a keep-alive that requires a leader", &reply, Code::Ok, "")?;
    for serializable in [false, true] {
        let request = pb::RangeRequest { serializable, ..range("lagging") };
        let response: pb::RangeResponse = it.unary(RANGE, message(&request)).await?;
        it.expect("the keys that the lagging member finds", response.count, 1)?;
    }
    let reply = it.grpc("/etcdserverpb.Lease/LeaseLeases", &[("grpc-timeout", "1S")], message(&())).await?;
    it.expect_status("a list of leases that is older than those reads", &reply, Code::DeadlineExceeded, "")?;
    set_sync(it, slow, None);
    // A sync that has begun takes its time.
    pause(22_000).await;
    Ok(())
}

/// Only the first of many elections gives a lease its whole TTL again.
pub async fn dead_client(it: &mut Examiner) -> Checked {
    it.call("a grant", grant(ID, 4), "").await?;
    keep_alive(it, 4).await?;
    let (renewed_ms, term_ms) = (now_ms(), it.random.log_uniform(300, 2000));
    while time_to_live(it).await? >= 0 {
        it.expect_in("the ms since the last keep-alive", now_ms() - renewed_ms, ..term_ms + 9000)?;
        pause(term_ms).await;
        move_leader(it, others(it, leader(it)?)[0]).await?;
    }
    it.expect_in("the ms until the expiry", now_ms() - renewed_ms, 4000..)
}

/// One tick expires only so many keys. The leases that wait for the next one have ended all the same.
pub async fn mass_expiry(it: &mut Examiner) -> Checked {
    const KEYS: usize = 125;
    it.run.checks().allow_short_ticks();
    for lease in ID - 4..=ID {
        it.call("a grant", grant(lease, 4), "").await?;
    }
    for batch in 0..4 * MAX_TICK_EXPIRED_KEYS / KEYS {
        let lease = ID - 1 - (batch % 4) as i64;
        let puts = (0..KEYS)
            .map(|number| Op::RequestPut(pb::PutRequest { lease, ..put(&format!("{batch}/{number}"), 0) }));
        it.call("a transaction", Request::Txn(txn(puts.collect(), Vec::new())), "").await?;
    }
    pause(2500).await;
    it.run.members.iter().for_each(|node| set_sync(it, *node, Some(50)));
    it.use_member(leader(it)?);
    while it.view()?.leases().len() > 3 {
        pause(1).await;
    }
    let query = it.run.checks().on_keep_alive_call(ID);
    let response: pb::LeaseKeepAliveResponse =
        it.unary(KEEP_ALIVE, message(&pb::LeaseKeepAliveRequest { id: ID })).await?;
    it.run.members.iter().for_each(|node| set_sync(it, *node, None));
    it.run.checks().on_keep_alive_return(&query, response.ttl)?;
    it.expect("the TTL of a late keep-alive", response.ttl, 0)
}
