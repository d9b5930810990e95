//! Alarms are raised when they are due and only then, refuse the right requests, and end (docs/operate/space.md).

use std::collections::BTreeSet;

use etched::runtime::MachineMemory;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::future::try_join_all;
use pb::alarm_request::AlarmAction::{self, Activate, Deactivate, Get};
use pb::request_op::Request as Op;
use sim_check::{Checked, NO_SPACE, store_size};
use sim_workloads::clients::monitor::Probe;
use sim_workloads::clients::session::CallOptions;
use sim_workloads::clients::transport::plain;
use tonic::Code;
use tonic::body::Body;

use super::examiner::*;

const NOSPACE: i32 = 1;
const CORRUPT: i32 = 2;
const CORRUPT_CLUSTER: &str = "etcdserver: corrupt cluster";
/// Time in which a member looks at its machine and has its finding committed.
pub const LOOK_MS: u64 = 1150;
/// What the quota counts for a record with a key of one byte, and what it demands for the put, besides the value.
const RECORD_BYTES: usize = 129;
const PUT_BYTES: usize = 257;

/// Kind and member.
type Alarm = (i32, u64);

fn request(action: AlarmAction, (alarm, member_id): Alarm) -> Body {
    message(&pb::AlarmRequest { action: action.into(), member_id, alarm })
}

async fn alarm(it: &Examiner, action: AlarmAction, alarm: Alarm) -> Examined<BTreeSet<Alarm>> {
    let response: pb::AlarmResponse = it.unary(ALARM, request(action, alarm)).await?;
    Ok(response.alarms.iter().map(|alarm| (alarm.alarm, alarm.member_id)).collect())
}

/// Expects NOSPACE for exactly these members.
pub async fn expect_full(it: &Examiner, when: &str, members: &[u64]) -> Checked {
    let expected = members.iter().map(|member| (NOSPACE, *member)).collect();
    it.expect(&format!("the alarms {when}"), alarm(it, Get, (0, 0)).await?, expected)
}

/// Expects puts to fail with `error`, the other requests to behave accordingly, and the member to say so.
async fn expect_refusals(it: &mut Examiner, error: &str) -> Checked {
    let of_all = if error == CORRUPT_CLUSTER { error } else { "" };
    let nested = txn(vec![], vec![Op::RequestTxn(txn(vec![], vec![Op::RequestPut(put("x", 1))]))]);
    let lease = 100 + it.session.sequence() as i64;
    let cases = [
        ("a put", Request::Put(put("x", 1)), error),
        ("a transaction with a put", Request::Txn(nested), error),
        ("a grant", grant(lease, 5), error),
        (
            "a revocation",
            revoke(lease),
            if error == NO_SPACE { "etcdserver: requested lease not found" } else { error },
        ),
        ("a delete", Request::DeleteRange(delete("missing")), of_all),
        (
            "a transaction that deletes",
            Request::Txn(txn(vec![Op::RequestDeleteRange(delete("missing"))], vec![])),
            of_all,
        ),
        ("a range", Request::Range(range("x")), ""),
    ];
    for (what, request, error) in cases {
        it.call(what, request, error).await?;
    }
    if error == CORRUPT_CLUSTER {
        compact(it, error).await?;
    }
    for probe in [it.monitor.draw_health_check(), it.monitor.draw_health_check(), Probe::Status] {
        it.probe(probe).await?;
    }
    Ok(())
}

pub async fn compact(it: &mut Examiner, error: &str) -> Checked {
    let revision = it.run.checks().revision();
    it.call("a compaction", Request::Compact(pb::CompactionRequest { revision, physical: false }), error)
        .await
}

/// The size of the model's store.
fn size(it: &Examiner) -> usize {
    let checks = it.run.checks();
    store_size(checks.history().model(), checks.history().model().compact_revision()) as usize
}

/// Ends all shortages and leases. Then follows etcd's runbook for a full store: delete, compact, defragment, disarm.
pub async fn clear(it: &mut Examiner) -> Checked {
    for node in &it.run.members {
        it.run.world.set_memory(*node, None);
        it.run.world.disk(*node).report_free(None);
    }
    disarm(it, CORRUPT).await?;
    let leases: Vec<i64> = it.run.checks().history().model().leases().collect();
    for lease in leases {
        it.call("a revocation", revoke(lease), "").await?;
    }
    let (all, before) =
        (pb::DeleteRangeRequest { range_end: "\0".into(), ..delete("\0") }, it.run.checks().revision());
    it.call("a delete", Request::DeleteRange(all), "").await?;
    if it.run.checks().revision() > before {
        compact(it, "").await?;
    }
    it.unary::<()>("/etcdserverpb.Maintenance/Defragment", message(&())).await?;
    disarm(it, 0).await
}

/// `etcdctl alarm disarm`, for one kind or for all.
async fn disarm(it: &Examiner, kind: i32) -> Checked {
    change_all(it, Deactivate, alarm(it, Get, (kind, 0)).await?).await
}

async fn change_all(it: &Examiner, action: AlarmAction, alarms: BTreeSet<Alarm>) -> Checked {
    let http = it.connect().await?;
    let calls: Vec<_> =
        alarms.into_iter().map(|alarm| http.fetch(plain::grpc(ALARM, &[], request(action, alarm)))).collect();
    let replies = it.wait("changes of alarms", try_join_all(calls)).await?;
    replies.iter().try_for_each(|reply| it.expect_status("a change of an alarm", reply, Code::Ok, ""))
}

/// etcd:MA1–MA5.
pub async fn by_operator(it: &mut Examiner) -> Checked {
    let (members, mut active) = ([it.id_of(it.member()), 77], BTreeSet::new());
    for step in 0..16 {
        let drawn = (
            [0, NOSPACE, NOSPACE, CORRUPT, 7][it.random.below(5) as usize],
            members[it.random.below(2) as usize],
        );
        let (action, is_concerned) = if it.random.below(4) < if active.contains(&drawn) { 3 } else { 1 } {
            (Deactivate, active.remove(&drawn))
        } else {
            active.extend((drawn.0 != 0).then_some(drawn));
            (Activate, drawn.0 != 0)
        };
        let expected = is_concerned.then_some(drawn).into_iter().collect();
        it.expect(
            &format!("the response to {action:?} of {drawn:?}"),
            alarm(it, action, drawn).await?,
            expected,
        )?;
        it.session.next_member();
        if step == 10 {
            // No member ends an operator's alarm.
            pause(LOOK_MS).await;
            it.scrape().await?;
        }
        let of_kind = |kind| {
            active.iter().copied().filter(|alarm| kind == 0 || alarm.0 == kind).collect::<BTreeSet<_>>()
        };
        for kind in [0, NOSPACE, CORRUPT] {
            it.expect(
                &format!("the alarms of kind {kind}"),
                alarm(it, Get, (kind, 5)).await?,
                of_kind(kind),
            )?;
        }
        let error = [(CORRUPT, CORRUPT_CLUSTER), (NOSPACE, NO_SPACE)]
            .into_iter()
            .find(|(kind, _)| !of_kind(*kind).is_empty());
        expect_refusals(it, error.map_or("", |(_, error)| error)).await?;
    }
    disarm(it, 0).await
}

/// The quota and its 95 %, to the byte.
pub async fn quota(it: &mut Examiner) -> Checked {
    let (quota, own) = (it.shape.quota_bytes as usize, [it.id_of(it.member())]);
    for (base, alarms) in [(quota / 100 * 95 - 1, &[][..]), (quota / 100 * 95, &own)] {
        clear(it).await?;
        it.call("a put", Request::Put(put("b", 0)), "").await?;
        compact(it, "").await?;
        it.call("a put", Request::Put(put("a", base - size(it) - RECORD_BYTES)), "").await?;
        // The more expensive branch of a transaction counts.
        let is_txn = it.random.coin();
        let write = |bytes| match is_txn {
            true => {
                Request::Txn(txn(vec![Op::RequestPut(put("b", bytes))], vec![Op::RequestPut(put("b", 1))]))
            }
            false => Request::Put(put("b", bytes)),
        };
        it.call("a write that reaches the quota", write(quota - base - PUT_BYTES), NO_SPACE).await?;
        expect_full(it, &format!("after a refusal at {base} of {quota} bytes"), alarms).await?;
        disarm(it, 0).await?;
        it.call("the largest write that fits", write(quota - base - PUT_BYTES - 1), "").await?;
        it.call("a grant that fits", grant(50, 60), "").await?;
        expect_full(it, "just below the quota", &[]).await?;
        it.call("a grant that does not fit", grant(51, 60), NO_SPACE).await?;
        expect_full(it, "of a full store", &own).await?;
        it.call("a revocation", revoke(50), "").await?;
        it.call("a delete", Request::DeleteRange(delete("b")), "").await?;
        expect_refusals(it, NO_SPACE).await?;
        compact(it, "").await?;
        let status: pb::StatusResponse = it.unary(STATUS, message(&())).await?;
        it.expect("size and quota", [status.db_size as usize, status.db_size_quota as usize], [base, quota])?;
        pause(LOOK_MS).await;
        expect_full(it, &format!("back at {base} of {quota} bytes"), alarms).await?;
    }
    clear(it).await
}

/// A numbered write is not refused in advance, so the store outgrows the quota. The operator disarms too early at first.
pub async fn runbook(it: &mut Examiner) -> Checked {
    let excess = put("a", it.shape.quota_bytes as usize + 1 - size(it) - RECORD_BYTES);
    it.session
        .call_with(Request::Put(excess), CallOptions { write_number: Some((1, 1)), ..CallOptions::default() })
        .await;
    pause(300).await;
    it.expect_in("the alarms of a store above its quota", alarm(it, Get, (NOSPACE, 0)).await?.len(), 1..)?;
    disarm(it, 0).await?;
    pause(LOOK_MS).await;
    expect_full(it, "before the next write", &[]).await?;
    expect_refusals(it, NO_SPACE).await?;
    expect_full(it, "after it", &[it.id_of(it.member())]).await?;
    clear(it).await?;
    expect_refusals(it, "").await
}

/// Low memory stops writes once the other members are no quorum.
pub async fn memory(it: &mut Examiner) -> Checked {
    let (node, own) = (it.member(), it.id_of(it.member()));
    let total = 8 * it.cluster.node(node).map_or(0, |open| open.inspect_resident_bytes());
    let (low, enough) = (total / 5, total / 5 * 3 / 2);
    it.set_healthy(node, false);
    let steps = [
        (total + 8, 0, false),
        (total, low, false),
        (total, low - 1, true),
        (total, enough - 1, true),
        (total, enough, false),
    ];
    for (total_bytes, available_bytes, is_short) in steps {
        let memory = MachineMemory { total_bytes, available_bytes };
        it.run.world.set_memory(node, Some(memory));
        pause(LOOK_MS).await;
        let when = format!("with {memory:?} and a store of {} bytes", total / 8);
        expect_full(it, &when, is_short.then_some(own).as_slice()).await?;
        if available_bytes == low - 1 {
            let other = it.run.members.iter().copied().find(|other| *other != node).unwrap_or(node);
            it.call("a put", Request::Put(put("x", 1)), "").await?;
            it.set_healthy(other, false);
            it.run
                .world
                .set_memory(other, Some(MachineMemory { total_bytes: total / 2, available_bytes: 0 }));
            pause(LOOK_MS).await;
            expect_refusals(it, NO_SPACE).await?;
            it.run.world.set_memory(other, None);
            pause(LOOK_MS).await;
            it.set_healthy(other, true);
            // The member raises it again.
            disarm(it, 0).await?;
        }
    }
    it.run.world.set_memory(node, None);
    // Until the member measures again, its budgets are those of a machine without free memory.
    pause(LOOK_MS).await;
    it.set_healthy(node, true);
    expect_refusals(it, "").await
}

/// Full disks stop writes once the other members are no quorum.
pub async fn disks(it: &mut Examiner) -> Checked {
    let (low, mut nodes) = (2 * it.shape.segment_bytes, it.run.members.clone());
    nodes.remove(it.random.below(3) as usize);
    let (ids, enough) = ([it.id_of(nodes[0]), it.id_of(nodes[1])], low * 3 / 2);
    // The reserve counts as free. It follows the size of the checkpoint, so that must be current and small.
    clear(it).await?;
    for node in &nodes {
        it.use_member(*node);
        it.settle().await?;
        it.unary::<()>("/etcdserverpb.Maintenance/Defragment", message(&())).await?;
    }
    nodes.iter().for_each(|node| it.set_healthy(*node, false));
    for (free, full) in
        [([low - 1, low], 1), ([enough - 1, low - 1], 2), ([0, enough], 1), ([u64::MAX; 2], 0)]
    {
        for (disk, free) in nodes.iter().map(|node| it.run.world.disk(*node)).zip(free) {
            disk.report_free(Some(free.saturating_sub(disk.file_bytes("member/checkpoint/reserve"))));
        }
        pause(LOOK_MS).await;
        expect_full(it, &format!("with {free:?} bytes free"), &ids[..full]).await?;
        expect_refusals(it, if full == 2 { NO_SPACE } else { "" }).await?;
    }
    nodes.iter().for_each(|node| it.set_healthy(*node, true));
    Ok(())
}

/// After ten seconds the leader ends the alarm of a member that is down, but no other alarm.
pub async fn lost_member(it: &mut Examiner) -> Checked {
    let (leader, lost) = (it.use_follower()?, it.member());
    let other = it.run.members.iter().copied().find(|node| ![leader, lost].contains(node)).unwrap_or(leader);
    let ids = [77, it.id_of(other), it.id_of(lost)];
    it.use_member(leader);
    for node in [lost, other] {
        it.set_healthy(node, false);
        it.run.world.disk(node).report_free(Some(0));
    }
    alarm(it, Activate, (NOSPACE, ids[0])).await?;
    pause(LOOK_MS).await;
    it.cluster.start_at(lost, it.run.world.now_ns() + 12_500_000_000);
    it.run.world.kill(lost);
    it.run.world.disk(lost).report_free(None);
    pause(9900).await;
    expect_full(it, "just before ten seconds without a member", &ids).await?;
    pause(2500).await;
    expect_full(it, "after them", &ids[..2]).await?;
    it.run.world.disk(other).report_free(None);
    it.settle().await?;
    it.use_member(lost);
    pause(LOOK_MS).await;
    expect_full(it, "after the member's restart", &ids[..1]).await?;
    it.set_healthy(lost, true);
    it.set_healthy(other, true);
    disarm(it, 0).await
}

/// There are 1,000 alarms at most, and always room for a first NOSPACE. Expensive, so in few seeds.
pub async fn most(it: &mut Examiner) -> Checked {
    if it.random.below(10) != 0 {
        return Ok(());
    }
    change_all(it, Activate, (1..=1000).map(|member| (7, member)).collect()).await?;
    for excess in [(7, 1001), (8, 1)] {
        let reply = it.grpc(ALARM, &[], request(Activate, excess)).await?;
        it.expect_status("one alarm too many", &reply, Code::Unknown, TOO_MANY)?;
    }
    change_all(it, Activate, [(7, 1000), (NOSPACE, 1)].into()).await?;
    disarm(it, 0).await
}
