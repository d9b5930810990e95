//! Members that join and leave a running cluster, with the usual mistakes.

use sim_check::Checked;

use super::super::examiner::{Examined, Examiner, pause};
use super::program::{Program, READY, STOPPING, found};

/// A cluster of one member, and the flags and the ID of a learner that was added to it. They lack
/// `--initial-cluster-state=existing`.
pub async fn added_learner(it: &Examiner) -> Examined<(Program, Program, u64)> {
    let ([founder], mut new) = (found(it, ["a"]).await?, Program::new(it, "b"));
    let id = founder.add(it, &new, true).await?;
    new.set("initial-cluster", &format!("{},{}", founder.entry(), new.entry()));
    Ok((founder, new, id))
}

/// A new member that was first started as a founder discards that cluster, and joins.
pub async fn late_flag(it: &mut Examiner) -> Checked {
    let (founder, mut new, id) = added_learner(it).await?;
    if it.random.coin() {
        new.set("wal-dir", &format!("{}/wal", new.host.node.mount_point()));
    }
    new.start();
    pause(500).await;
    it.expect("the states of the founder of another cluster", new.states(), String::new())?;
    new.set("initial-cluster-state", "existing").start().expect_ready(it).await?;
    it.expect("the level of the discard", new.logged("rejoining")["level"].as_str(), Some("warn"))?;
    expect_joined(it, &founder, id).await
}

pub async fn expect_joined(it: &Examiner, founder: &Program, id: u64) -> Checked {
    let members = founder.members(it).await?.members;
    let name = members.iter().find(|member| member.id == id).map(|member| member.name.as_str());
    it.expect("the name of the new member", name, Some("b"))
}

/// A launcher removes and adds a member before each start. It joins on its old directory, which keeps the old data.
pub async fn added_again(it: &mut Examiner) -> Checked {
    let [a, _b, mut c] = found(it, ["a", "b", "c"]).await?;
    it.wait("a put", c.keys(it).await?.put("key", "value")).await?;
    c.set("initial-cluster-state", "existing");
    for earlier in 1..=2 {
        let (old, _) = c.ids(it).await?;
        c.stop(it).await?;
        a.remove(it, old).await?;
        pause(1000).await;
        c.expect_refusal(it, "add this one first").await?;
        let new = a.add(it, &c, false).await?;
        if it.random.coin() {
            c.start();
            pause(it.random.below(30)).await;
            it.run.world.power_cut(c.host.node);
        }
        c.start().expect_ready(it).await?;
        it.expect("the ID of a member that was added again", c.ids(it).await?.0, new)?;
        it.expect(
            "its number of keys",
            it.wait("a range", c.keys(it).await?.range("key", "")).await?.len(),
            1,
        )?;
        it.expect("the number of old logs in its directory", c.kept_logs(), earlier)?;
    }
    Ok(())
}

/// Copied, lost and removed directories, and a member that was not added.
pub async fn mistakes(it: &mut Examiner) -> Checked {
    let [a, b, mut c] = found(it, ["a", "b", "c"]).await?;
    let (mut new, world) = (Program::new(it, "d"), it.run.world.clone());
    let (ids, disk) = (c.ids(it).await?, world.disk(c.host.node));
    // Until the others have acknowledged that `c` has data.
    pause(500).await;
    let copy = new.host.node;
    world.disk(copy).set_files(&disk.synced_files());
    let distance = |round_trip_ms| world.net().set_distance(copy, c.host.node, round_trip_ms);
    distance(it.random.below(400) as u32);
    new.expect_refusal(it, "belongs to another member").await?;
    distance(0);
    new.set("name", "b").expect_refusal(it, "belongs to another member").await?;
    world.disk(new.host.node).wipe();
    new.set("name", "d").set("initial-cluster-state", "existing");
    let members = [&a, &b, &new].map(Program::entry).join(",");
    new.set("initial-cluster", &members).expect_refusal(it, "add this one first").await?;

    c.stop(it).await?;
    c.kill();
    let data = disk.synced_files();
    disk.wipe();
    c.expect_refusal(it, "has already been bootstrapped").await?;
    disk.set_files(&data);
    c.start().expect_ready(it).await?;
    it.expect("the IDs of a member that has its data again", c.ids(it).await?, ids)?;
    if it.random.coin() {
        a.remove(it, ids.0).await?;
        c.expect_success(it).await?;
        it.expect("the states of a removed member", c.states(), format!("{READY}{STOPPING}"))?;
    } else {
        c.stop(it).await?;
        a.remove(it, ids.0).await?;
    }
    pause(100).await;
    c.expect_refusal(it, "removed").await
}
