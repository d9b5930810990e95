//! Stops and restarts in a cluster that already has a problem.

use etched_proto::etcdserverpb as pb;
use pb::kv_client::KvClient;
use pb::maintenance_client::MaintenanceClient;
use tonic::Code;

use super::super::examiner::{Examined, Examiner, now_ms, pause, range};
use super::program::{Program, found};
use crate::check::Checked;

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
