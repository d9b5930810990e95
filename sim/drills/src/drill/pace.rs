//! Requests take the time that distance and bandwidth demand, and little more.

use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::future::{try_join, try_join_all};
use pb::request_op::Request as Op;
use sim_check::Checked;
use sim_workloads::clients::session::CallOptions;
use sim_workloads::clients::transport::plain::{self, HttpClient};
use tonic::Code;

use super::examiner::*;
use super::placement::{leader, move_leader, others, restart, set_distance, set_sync, term};

/// The ms of a range or a delete of a missing key with `bytes` bytes. Both have the same encoding.
async fn time(it: &Examiner, http: &HttpClient, path: &str, bytes: usize) -> Examined<u64> {
    let request = plain::grpc(path, &[], message(&delete(&"k".repeat(bytes))));
    let (reply, took_ms) = it.finish(path, start(http, request)).await?;
    it.expect_status(path, &reply, Code::Ok, "").map(|()| took_ms)
}

/// The longest ms of `count` small requests, which begin at intervals and do not wait for each other.
async fn longest(it: &Examiner, path: &str, count: u64, interval_ms: u64) -> Examined<u64> {
    let http = &it.connect().await?;
    let requests = (0..count).map(|number| async move {
        pause(number * interval_ms).await;
        time(it, http, path, 1).await
    });
    Ok(try_join_all(requests).await?.into_iter().max().unwrap_or(0))
}

/// At a follower, a read and a write take two round trips.
pub async fn distance(it: &mut Examiner) -> Checked {
    let first = it.use_follower()?;
    for round_trip_ms in [400, 800] {
        it.run.members.iter().for_each(|node| set_distance(it, *node, round_trip_ms));
        // This opens the link for forwarded writes.
        longest(it, DELETE, 1, 0).await?;
        for (path, count, interval_ms) in [(RANGE, 50, 37), (DELETE, 3, 2130), (DELETE, 400, 2)] {
            let (what, limit_ms) =
                (format!("the ms of {count} times {path}"), u64::from(round_trip_ms) * 9 / 4);
            it.expect_in(&what, longest(it, path, count, interval_ms).await?, ..limit_ms)?;
        }
        it.expect("the leader", leader(it)?, first)?;
        it.run.members.iter().for_each(|node| set_distance(it, *node, 0));
    }
    pause(3000).await;
    Ok(())
}

/// Large values of a distant client do not wait for flow control.
pub async fn distant_client(it: &mut Examiner) -> Checked {
    it.run.world.net().set_distance(it.node, it.member(), 400);
    let http = it.connect().await?;
    time(it, &http, RANGE, 1).await?;
    let times_ms = try_join_all([(); 2].map(|()| time(it, &http, RANGE, 1_400_000))).await?;
    it.run.world.net().set_distance(it.node, it.member(), 0);
    it.expect_in("the ms of large requests", times_ms.into_iter().max().unwrap_or(0), ..600)
}

/// Other clients offer three seconds' worth of what the links carry.
pub async fn bulk_writer(it: &mut Examiner) -> Checked {
    let set_bandwidth = |rate: Option<u64>| {
        for from in &it.run.members {
            others(it, *from).into_iter().for_each(|to| it.run.world.net().set_bandwidth(*from, to, rate));
            it.set_healthy(*from, rate.is_none());
        }
    };
    set_bandwidth(Some(250_000));
    let first_term = term(it)?;
    let (http, end_ms) = (it.connect().await?, now_ms() + 14_000);
    let (it, http) = (&*it, &http);
    let writer = |number: u64| async move {
        pause(300 * number).await;
        while now_ms() < end_ms {
            time(it, http, DELETE, 40_000).await?;
        }
        Ok(())
    };
    let small = async {
        pause(10_000).await;
        longest(it, DELETE, 10, 300).await
    };
    let (_, longest_ms) = try_join(try_join_all((0..20).map(writer)), small).await?;
    set_bandwidth(None);
    // A write that is sent again after a transfer waits for a second window.
    let terms = term(it)? - first_term + 1;
    it.expect_in("the terms under load", terms, ..=2)?;
    it.expect_in("the ms of a small write", longest_ms, ..1500 * terms)?;
    // The load may have caused a transfer that prevents others.
    restart(it, &it.run.members).await
}

/// A follower whose disk cannot follow a bulk writer still answers small writes. The history checks judge those responses.
pub async fn lagging_member(it: &mut Examiner) -> Checked {
    const SYNC_MS: u64 = 40_000;
    let (leader, slow) = (it.use_follower()?, it.member());
    set_sync(it, slow, Some(SYNC_MS));
    // The leader sends only so many bytes that the follower has not synced.
    while it.view()?.revision() == it.run.checks().revision() {
        it.use_member(leader);
        let http = it.connect().await?;
        try_join_all([(); 3].map(|()| time(it, &http, DELETE, 1_400_000))).await?;
        it.call("a put", Request::Put(put("late", 2000)), "").await?;
        it.use_member(slow);
        pause(300).await;
    }
    // Nor do writes wait until it has saved its vote for a new leader.
    if it.random.coin() {
        move_leader(it, others(it, leader).into_iter().find(|node| *node != slow).expect("three members"))
            .await?;
        it.use_member(slow);
        pause(300).await;
    }
    let (applied, replace) = (it.view()?.revision(), pb::PutRequest { prev_kv: true, ..put("late", 10) });
    let ops = vec![Op::RequestPut(replace.clone()), Op::RequestRange(range("late"))];
    let with_lease = pb::PutRequest { lease: 99, ..put("late", 1) };
    for (what, request, error) in [
        ("a put that returns the old value", Request::Put(replace), ""),
        ("a transaction", Request::Txn(txn(ops, Vec::new())), ""),
        ("a put that fails", Request::Put(with_lease), "etcdserver: requested lease not found"),
        ("a delete", Request::DeleteRange(pb::DeleteRangeRequest { prev_kv: true, ..delete("late") }), ""),
    ] {
        let options = CallOptions { deadline: Some(Duration::from_secs(2)), ..CallOptions::default() };
        it.call_with(what, request, options, error).await?;
    }
    let stale = pb::RangeRequest { serializable: true, ..range("late") };
    let found: pb::RangeResponse = it.unary(RANGE, message(&stale)).await?;
    it.expect("the keys that the lagging member finds after its delete", found.count, 0)?;
    it.expect("the revision that it has applied", it.view()?.revision(), applied)?;
    set_sync(it, slow, None);
    // A sync that has begun takes its time.
    pause(SYNC_MS * 11 / 10).await;
    Ok(())
}
