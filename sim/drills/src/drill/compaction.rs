//! When compactions run, and what they keep (docs/operate/space.md, "Compaction").

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::request_op::Request as Op;
use sim_check::Checked;

use super::examiner::*;
use super::membership::{move_leader, restart};

/// Time between two writes.
const WRITE_MS: u64 = 80;
/// The most by which the client sees a compaction late, or a follower a write.
const LATE_MS: u64 = 150;

/// Time in which the leader learns the members' flags, and tells them the result.
const ROUND_MS: u64 = 2200;

fn compact_revision(it: &Examiner) -> i64 {
    it.run.checks().history().model().compact_revision()
}

/// Restarts the members with these flags, except for the examined one, whose `own` retention must not count.
async fn configure(it: &mut Examiner, mode: &str, retention: &str, own: &str) -> Checked {
    let examined = it.member();
    for node in it.run.members.clone() {
        it.cluster.set_flag(node, "auto-compaction-mode", mode);
        it.cluster.set_flag(
            node,
            "auto-compaction-retention",
            if node == examined { own } else { retention },
        );
        it.use_member(node);
        restart(it).await?;
    }
    pause(ROUND_MS).await;
    it.use_member(examined);
    Ok(())
}

async fn turn_off(it: &mut Examiner) -> Checked {
    configure(it, "periodic", "0", "0").await
}

/// A client that writes steadily to a cluster with a retention period.
struct Writer {
    retention_ms: u64,
    /// The time at which each write was sent, and its revision.
    writes: Vec<(u64, i64)>,
}

impl Writer {
    fn revision_before(&self, age_ms: u64) -> i64 {
        let earlier = self.writes.iter().rfind(|(sent_ms, _)| sent_ms + age_ms <= now_ms());
        earlier.map_or(0, |(_, revision)| *revision)
    }

    async fn write_for(&mut self, it: &mut Examiner, ms: u64) -> Checked {
        let end_ms = now_ms() + ms;
        while now_ms() < end_ms {
            let sent_ms = now_ms();
            it.call("a put", Request::Put(put("x", 1)), "").await?;
            self.writes.push((sent_ms, it.run.checks().revision()));
            pause(WRITE_MS).await;
        }
        Ok(())
    }

    /// Writes until the next compaction, and checks what that keeps. Returns the time until then, or `u64::MAX`.
    async fn next_compaction(&mut self, it: &mut Examiner) -> Examined<u64> {
        let (began_ms, before, retention_ms) = (now_ms(), compact_revision(it), self.retention_ms);
        while compact_revision(it) == before {
            if now_ms() - began_ms > retention_ms * 3 / 2 {
                return Ok(u64::MAX);
            }
            self.write_for(it, 1).await?;
        }
        let oldest = self.revision_before(retention_ms * 11 / 10 + 2 * LATE_MS);
        let what = format!("the compact revision with a retention of {retention_ms} ms");
        it.expect_in(&what, compact_revision(it), oldest..=self.revision_before(retention_ms))?;
        Ok(now_ms() - began_ms)
    }
}

/// etcd:F8. Only the leader compacts, but all members sample the revision ten times in a period.
pub async fn periodic(it: &mut Examiner) -> Checked {
    let (node, period_ms) = (it.member(), it.random.between(1500, 1800));
    let (mut writer, sample_ms) = (Writer { retention_ms: period_ms, writes: Vec::new() }, period_ms / 10);
    let own = if it.random.coin() { "0" } else { "500ms" };
    configure(it, "periodic", &format!("{period_ms}ms"), own).await?;
    let other = it.run.members.iter().copied().find(|other| *other != node).unwrap_or(node);
    move_leader(it, other).await?;
    writer.write_for(it, 2 * period_ms).await?;
    writer.next_compaction(it).await?;
    move_leader(it, node).await?;
    let took_ms = writer.next_compaction(it).await?;
    it.expect_in("the ms until a new leader compacts", took_ms, ..period_ms + sample_ms + LATE_MS)?;
    let took_ms = writer.next_compaction(it).await?;
    it.expect_in(
        "the ms between compactions",
        took_ms,
        period_ms - LATE_MS..period_ms + sample_ms + LATE_MS,
    )?;
    it.set_healthy(node, false);
    it.run.world.disk(node).report_free(Some(0));
    writer.next_compaction(it).await?;
    let took_ms = writer.next_compaction(it).await?;
    it.expect_in("the ms between compactions while space is low", took_ms, ..2 * sample_ms + LATE_MS)?;
    it.run.world.disk(node).report_free(None);
    // The member ends its alarm.
    pause(1000 + LATE_MS).await;
    turn_off(it).await
}

/// etcd:F9.
pub async fn by_revision(it: &mut Examiner) -> Checked {
    let (node, kept) = (it.member(), it.random.between(2, 5) as i64);
    let own = if it.random.coin() { "0" } else { "1" };
    configure(it, "revision", &kept.to_string(), own).await?;
    move_leader(it, node).await?;
    for _ in 0..=kept {
        it.call("a put", Request::Put(put("x", 1)), "").await?;
    }
    // The interval is 1.5 s here, and the member looks every second.
    pause(2000 + LATE_MS).await;
    let revision = it.run.checks().revision();
    it.expect("the number of kept revisions", revision - compact_revision(it), kept)?;
    turn_off(it).await
}

/// etcd:C3, etcd:C5. Nothing remains of deleted keys.
pub async fn physical(it: &mut Examiner) -> Checked {
    const KEYS: u64 = 60;
    let puts = (0..KEYS).map(|number| Op::RequestPut(put(&format!("k{number}"), 1))).collect();
    let all = pb::DeleteRangeRequest { range_end: "\0".into(), ..delete("\0") };
    for write in [Request::Txn(txn(puts, vec![])), Request::DeleteRange(all), Request::Put(put("x", 1))] {
        it.call("a write", write, "").await?;
    }
    let (records, began_ms) = (it.view()?.physical_records(0).count() as u64, now_ms());
    let revision = it.run.checks().revision();
    it.call("a compaction", Request::Compact(pb::CompactionRequest { revision, physical: true }), "").await?;
    let view = it.view()?;
    it.expect(
        "the keys and records in memory",
        (view.key_count(), view.physical_records(0).count()),
        (1, 1),
    )?;
    let pauses_ms = |records| records / it.shape.compaction_batch_limit as u64 * 10;
    it.expect_in(
        "the ms of the removal",
        now_ms() - began_ms,
        pauses_ms(KEYS)..pauses_ms(3 * records) + LATE_MS,
    )
}
