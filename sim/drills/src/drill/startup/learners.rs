//! Learners that fill their disk, lose their data, or fall behind.

use sim_check::{Checked, NO_SPACE};

use super::super::alarms::LOOK_MS;
use super::super::examiner::{Examined, Examiner, pause};
use super::program::Program;

fn program(it: &Examiner, name: &str) -> Program {
    let mut program = Program::new(it, name);
    program.set("strict-reconfig-check", "false").set("max-learners", "2");
    program
}

/// Starts a voter and `N` learners.
async fn start<const N: usize>(it: &Examiner, names: [&str; N]) -> Examined<(Program, [Program; N])> {
    let (mut voter, mut learners) = (program(it, "voter"), names.map(|name| program(it, name)));
    voter.set("replace-lost-member", "true").start().expect_ready(it).await?;
    let mut members = voter.entry();
    for learner in &mut learners {
        voter.add(it, learner, true).await?;
        members = format!("{members},{}", learner.entry());
        learner.set("initial-cluster", &members).set("initial-cluster-state", "existing");
        learner.start().expect_ready(it).await?;
    }
    Ok((voter, learners))
}

async fn learner_ids(it: &Examiner, voter: &Program) -> Examined<Vec<u64>> {
    Ok(voter.members(it).await?.members.iter().filter(|it| it.is_learner).map(|it| it.id).collect())
}

/// Only the disks of voters decide whether writes are refused.
pub async fn full_disks(it: &mut Examiner) -> Checked {
    let (voter, [b, c]) = start(it, ["b", "c"]).await?;
    let mut keys = voter.keys(it).await?;
    for (free, error) in [([None, Some(0), Some(0)], None), ([Some(0), None, None], Some(NO_SPACE))] {
        for (program, free) in [&voter, &b, &c].into_iter().zip(free) {
            it.run.world.disk(program.host.node).report_free(free);
        }
        pause(LOOK_MS).await;
        let found = keys.put("x", "").await.err().map(|error| error.to_string());
        it.expect(&format!("the error of a put with {free:?} bytes free"), found.as_deref(), error)?;
    }
    Ok(())
}

/// The replacement of a learner is a learner.
pub async fn lost_data(it: &mut Examiner) -> Checked {
    let (voter, [mut b]) = start(it, ["b"]).await?;
    let before = learner_ids(it, &voter).await?;
    b.kill();
    it.run.world.disk(b.host.node).wipe();
    b.set("replace-lost-member", "true").start().expect_ready(it).await?;
    pause(1000).await;
    let after = learner_ids(it, &voter).await?;
    it.expect(
        &format!("whether {after:?} is one learner other than {before:?}"),
        after.len() == 1 && after != before,
        true,
    )
}

/// A removed member refuses to start, although a member that has fallen behind still welcomes it.
pub async fn stale_welcome(it: &mut Examiner) -> Checked {
    let (voter, [b, mut c]) = start(it, ["b", "c"]).await?;
    let members = voter.members(it).await?.members;
    let id = members.iter().find(|member| member.name == "c").map_or(0, |member| member.id);
    pause(300).await;
    c.kill();
    it.run.world.net().partition(&[voter.host.node], &[b.host.node]);
    voter.remove(it, id).await?;
    c.expect_refusal(it, "removed").await
}
