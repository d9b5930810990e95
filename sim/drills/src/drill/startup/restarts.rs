//! Members that stop or return while the cluster has another problem.

use etched_proto::etcdserverpb as pb;
use futures_util::stream::{self, StreamExt};
use pb::kv_client::KvClient;
use pb::maintenance_client::MaintenanceClient;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use sim_check::Checked;
use tonic::Code;

use super::super::examiner::{Examined, Examiner, delete, now_ms, pause, range};
use super::program::{Program, found};

/// Half of the election timeout.
const HANDOVER_MS: u64 = 100;

/// Whether the last role in the log is that of the leader.
fn leads(program: &Program) -> bool {
    program.log().iter().rev().find_map(|line| line["role"].as_str()) == Some("Leader")
}

/// A stopping leader hands over to the follower that is up, even if one that is down has the same log.
pub async fn handover(it: &mut Examiner) -> Checked {
    let mut programs = found(it, ["a", "b", "c"]).await?;
    pause(300).await;
    programs.sort_by_key(leads);
    programs.swap(0, it.random.below(2) as usize);
    let [lost, successor, leader] = &programs;
    lost.kill();
    pause(300).await;
    let began_ms = now_ms();
    leader.signal();
    successor.until(|| leads(successor)).await;
    it.expect_in("the ms until the successor leads", now_ms() - began_ms, ..HANDOVER_MS)?;
    leader.expect_success(it).await
}

/// The result of a read at `revision`.
async fn read_at(it: &Examiner, program: &Program, revision: i64) -> Examined<Code> {
    let mut client = KvClient::new(program.channel(it).await?);
    let response = client.range(pb::RangeRequest { revision, ..range("x") }).await;
    Ok(response.map_or_else(|status| status.code(), |_| Code::Ok))
}

/// A member that starts while space is low does not know the age of its revisions, so it keeps them for one period.
pub async fn retention(it: &mut Examiner) -> Checked {
    let mut program = Program::new(it, "a");
    program.set("auto-compaction-retention", "2s").start().expect_ready(it).await?;
    let mut keys = program.keys(it).await?;
    for value in ["1", "2"] {
        it.wait("a put", keys.put("x", value)).await?;
    }
    let mut maintenance = MaintenanceClient::new(program.channel(it).await?);
    it.wait("a checkpoint", maintenance.defragment(pb::DefragmentRequest {})).await?;
    it.run.world.disk(program.host.node).report_free(Some(0));
    program.start().expect_ready(it).await?;
    pause(1200).await;
    it.expect("a read within the retention", read_at(it, &program, 2).await?, Code::Ok)?;
    pause(1400).await;
    it.expect("a read beyond the retention", read_at(it, &program, 2).await?, Code::OutOfRange)
}

/// A survivor goes on alone, even if only its log lists it as a member.
pub async fn forced_cluster(it: &mut Examiner) -> Checked {
    let [mut a, b] = found(it, ["a", "b"]).await?;
    it.wait("a put", a.keys(it).await?.put("x", "")).await?;
    b.kill();
    a.set("force-new-cluster", "true").start().expect_ready(it).await?;
    it.expect("the number of members", a.members(it).await?.members.len(), 1)?;
    let found = it.wait("a range", a.keys(it).await?.range("x", "")).await?;
    it.expect("the number of keys", found.len(), 1)
}

/// A watcher gets the events of a snapshot, however few they are.
pub async fn short_snapshot(it: &mut Examiner) -> Checked {
    let mut programs = found(it, ["a", "b", "c"]).await?;
    for program in &mut programs {
        program.set("snapshot-count", "10").set("snapshot-catchup-entries", "1");
        program.start().expect_ready(it).await?;
    }
    let [a, b, c] = &programs;
    let create = pb::WatchCreateRequest { key: "x".into(), ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut watches = WatchClient::new(c.channel(it).await?);
    let opened = watches.watch(stream::iter([request]).chain(stream::pending()));
    let mut responses = it.wait("a watch", opened).await?.into_inner();
    it.wait("its creation", responses.message()).await?;
    let (mut keys, mut client) = (a.keys(it).await?, KvClient::new(a.channel(it).await?));
    let (net, others) = (it.run.world.net(), [a.host.node, b.host.node]);
    for puts in [1, 2] {
        net.partition(&others, &[c.host.node]);
        pause(1000).await;
        for _ in 0..puts {
            it.wait("a put", keys.put("x", "")).await?;
        }
        for _ in 0..30 {
            it.wait("a delete", client.delete_range(delete("missing"))).await?;
        }
        pause(300).await;
        for node in others {
            net.reset_connections(node, c.host.node);
        }
        net.heal_between(&others, &[c.host.node]);
        let response = it.wait("the events of a snapshot", responses.message()).await?;
        it.expect("the number of events", response.map(|response| response.events.len()), Some(puts))?;
    }
    Ok(())
}
