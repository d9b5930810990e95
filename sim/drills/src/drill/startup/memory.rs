//! Clusters in which some members have less memory than the others.

use etched::runtime::MachineMemory;
use etched_proto::etcdserverpb as pb;
use pb::kv_client::KvClient;
use sim_check::Checked;

use super::super::alarms::LOOK_MS;
use super::super::examiner::{Examined, Examiner, pause};
use super::program::{Program, expect_words, found};

const MIB: u64 = 1 << 20;
/// Small enough for the store to count as what uses it.
const TOTAL_BYTES: u64 = 2 * MIB;

fn set_available(it: &Examiner, program: &Program, mib: u64) {
    let memory = MachineMemory { total_bytes: TOTAL_BYTES.max(mib * MIB), available_bytes: mib * MIB };
    it.run.world.set_memory(program.host.node, Some(memory));
}

/// Writes 3.6 MB of keys, whose tombstones take 4.5 MB.
async fn fill(it: &Examiner, program: &Program) -> Checked {
    let mut keys = program.keys(it).await?;
    for n in 0..12 {
        let put = keys.put(&format!("k{n:02}{}", "x".repeat(300_000)), "").await;
        it.expect("the error of a put", put.err().map(|error| error.to_string()), None)?;
    }
    Ok(())
}

/// The error of a delete of the keys before `end`, or nothing.
async fn delete(it: &Examiner, program: &Program, end: &'static str) -> Examined<String> {
    let request = pb::DeleteRangeRequest { key: "k".into(), range_end: end.into(), prev_kv: false };
    let deleted = KvClient::new(program.channel(it).await?).delete_range(request).await;
    Ok(deleted.err().map(|status| status.message().to_owned()).unwrap_or_default())
}

/// A member without memory falls behind while the others go on, and returns with its memory. A delete that is too large
/// for it is refused by the others.
pub async fn small_member(it: &mut Examiner) -> Checked {
    let programs = found(it, ["a", "b", "c"]).await?;
    let small = it.random.below(3) as usize;
    let (large, small) = (&programs[(small + 1) % 3], &programs[small]);
    programs.iter().for_each(|program| set_available(it, program, 1000));
    set_available(it, small, 0);
    pause(LOOK_MS).await;
    fill(it, large).await?;
    let has_logged = |words| !small.logged(words).is_null();
    small.until(|| has_logged("not enough memory")).await;
    it.expect("whether the small member waits", has_logged("not enough memory"), true)?;
    set_available(it, small, 100);
    small.until(|| has_logged("memory is available again")).await;
    let last = small.keys(it).await?.range("k11", "l").await.map(|keys| keys.len());
    it.expect("the last key at the small member", last.map_err(|error| error.to_string()), Ok(1))?;
    set_available(it, small, 4);
    expect_words(it, "the error of a large delete", &delete(it, large, "l").await?, "too little memory")?;
    it.expect("the error of a smaller one", delete(it, large, "k06").await?.as_str(), "")
}

/// A snapshot that does not fit is given up, and sent again later.
pub async fn large_snapshot(it: &mut Examiner) -> Checked {
    let (mut voter, mut learner) = (Program::new(it, "voter"), Program::new(it, "learner"));
    voter
        .set("snapshot-count", "5")
        .set("snapshot-catchup-entries", "1")
        .set("strict-reconfig-check", "false");
    voter.start().expect_ready(it).await?;
    fill(it, &voter).await?;
    pause(LOOK_MS).await;
    voter.add(it, &learner, true).await?;
    set_available(it, &learner, 1);
    let members = format!("{},{}", voter.entry(), learner.entry());
    learner.set("initial-cluster", &members).set("initial-cluster-state", "existing").start();
    let has_given_up = || !learner.logged("not enough memory for the leader's snapshot").is_null();
    learner.until(has_given_up).await;
    it.expect("whether the learner gives the snapshot up", has_given_up(), true)?;
    set_available(it, &learner, 100);
    pause(10_000).await;
    learner.expect_ready(it).await
}
