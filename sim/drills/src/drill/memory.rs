//! Loads that the manual allows on machines with little memory. The world kills a member that takes more.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::FutureExt;
use futures_util::future::join_all;
use http::Version;
use pb::request_op::Request as Op;
use sim_check::{Checked, Outcome};
use sim_workloads::clients::session::Session;
use sim_workloads::clients::transport::plain::{self, Reply};
use sim_workloads::cluster::CLIENT_PORT;

use super::alarms::{LOOK_MS, clear, compact, expect_full};
use super::compression::text;
use super::examiner::*;
use super::membership::restart;
use super::tables::{all_keys, defragment, filled};

const VALUE_BYTES: usize = 100_000;
/// Keys in a transaction, and the bytes of each. Its tombstone takes as much again.
const KEYS: usize = 128;
const KEY_BYTES: usize = 900;
/// Clients that write at the same time.
const WRITERS: usize = 4;

fn limit(it: &Examiner) -> usize {
    it.shape.memory_bytes.unwrap_or(0) as usize
}

/// A store that is larger than the memory takes writes and reads, restarts, and goes to a member that has missed it.
pub async fn large_values(it: &mut Examiner) -> Checked {
    let (leader, node) = (it.use_follower()?, it.member());
    it.set_healthy(node, false);
    it.cluster.hold(node);
    it.run.world.kill(node);
    it.use_member(leader);
    let compresses = it.random.coin();
    for number in 0..limit(it) * 5 / 4 / VALUE_BYTES {
        let key = format!("key{number}");
        let put = if compresses { text(&key, VALUE_BYTES) } else { filled(&key, number as u8, VALUE_BYTES) };
        it.call("a put", Request::Put(put), "").await?;
    }
    defragment(it).await?;
    it.cluster.release(node);
    it.cluster.start_at(node, 0);
    it.use_member(node);
    it.settle().await?;
    restart(it).await?;
    it.call("a range", Request::Range(all_keys()), "").await?;
    it.unary::<pb::HashKvResponse>("/etcdserverpb.Maintenance/HashKV", message(&())).await?;
    clear(it).await
}

fn key(batch: usize, number: usize) -> String {
    format!("{batch:05}/{number:0>KEY_BYTES$}")
}

/// Unread responses keep one generation of the keys each, which together would not fit. They give way to the writes.
pub async fn old_views(it: &mut Examiner) -> Checked {
    let (http, mut unread) = (it.connect_to(CLIENT_PORT, Version::HTTP_2, 16_000).await?, Vec::new());
    let (batches, is_snapshot) = (limit(it) / 8 / (KEYS * KEY_BYTES), it.random.coin());
    for generation in 0..6 {
        for batch in generation * batches..(generation + 1) * batches {
            let puts = (0..KEYS).map(|number| Op::RequestPut(put(&key(batch, number), 0)));
            it.call("a transaction", Request::Txn(txn(puts.collect(), Vec::new())), "").await?;
        }
        let request = match is_snapshot {
            true => plain::grpc("/etcdserverpb.Maintenance/Snapshot", &[], message(&())),
            false => plain::grpc(RANGE, &[], message(&all_keys())),
        };
        unread.push(it.wait("a response", http.send(request)).await?);
        expect_full(it, "while responses are unread", &[]).await?;
        let all = pb::DeleteRangeRequest { range_end: "\0".into(), ..delete("\0") };
        it.call("a delete", Request::DeleteRange(all), "").await?;
        // A compaction keeps the tombstones of its own revision.
        it.call("a put", Request::Put(put("x", 1)), "").await?;
        compact(it, "").await?;
        pause(LOOK_MS).await;
    }
    let oldest = it.wait("a reset", Reply::read(unread.swap_remove(0)).unit_error()).await?;
    it.expect("whether the oldest response is lost", oldest.is_err(), true)
}

/// Keys fill the memory. Writes are refused in time, so is a delete that does not fit, and the runbook makes room.
pub async fn small_values(it: &mut Examiner) -> Checked {
    let mut writers: Vec<Session> =
        (1..=WRITERS).map(|at| Session::new(&it.run, it.node, 100 + at as u64)).collect();
    let (mut batches, mut is_full) = (0, false);
    while !is_full {
        it.expect_in("the bytes of the keys that were taken", batches * KEYS * KEY_BYTES, ..2 * limit(it))?;
        let writes = writers.iter_mut().zip(batches..).map(|(writer, batch)| {
            let puts = (0..KEYS).map(|number| Op::RequestPut(put(&key(batch, number), 0)));
            writer.call(Request::Txn(txn(puts.collect(), Vec::new())))
        });
        let is_refused = |outcome: &Option<Outcome>| matches!(outcome, Some(Outcome::Failure(it)) if it.text.contains("space"));
        is_full = join_all(writes).await.iter().any(is_refused);
        batches += WRITERS;
    }
    drop(writers);
    let peak = it.run.members.iter().filter_map(|node| it.run.world.peak_memory(*node)).max().unwrap_or(0);
    it.expect_in("the memory at which writes end", peak as usize, limit(it) * 2 / 3..)?;
    pause(LOOK_MS).await;
    let all = pb::DeleteRangeRequest { range_end: "\0".into(), ..delete("\0") };
    let reply = it.grpc(DELETE, &[], message(&all)).await?;
    it.expect_status("a delete of all keys", &reply, tonic::Code::ResourceExhausted, "delete them in steps")?;
    restart(it).await?;
    for batch in (0..batches).step_by(4) {
        let step = pb::DeleteRangeRequest { range_end: key(batch + 4, 0).into(), ..delete(&key(batch, 0)) };
        let before = it.run.checks().revision();
        it.call("a small delete", Request::DeleteRange(step), "").await?;
        if it.run.checks().revision() > before {
            compact(it, "").await?;
        }
        pause(50).await;
    }
    pause(2 * LOOK_MS).await;
    it.call("a put", Request::Put(put("x", 1)), "").await
}
