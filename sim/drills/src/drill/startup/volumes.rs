//! Volumes that are wiped, come back or belong to an earlier cluster, and flags that were left on.

use sim_check::Checked;
use sim_world::{DiskControl, Files};

use super::super::examiner::{Examined, Examiner, pause};
use super::program::{Program, READY, expect_words, found, found_with};
use crate::readable::readable;

const REPLACES: &[(&str, &str)] = &[("replace-lost-member", "true")];
const BOOTSTRAPPED: &str = "has already been bootstrapped";
/// Time for several elections, and for all members to dial each other.
const SETTLE_MS: u64 = 4000;

fn disk(program: &Program) -> DiskControl {
    program.host.world.disk(program.host.node)
}

/// Kills the process and gives it another volume. Returns the one that it had.
fn swap(program: &Program, volume: &Files) -> Files {
    program.kill();
    let old = disk(program).synced_files();
    disk(program).set_files(volume);
    old
}

fn wipe(program: &Program) -> Files {
    swap(program, &Files::new())
}

fn serves(program: &Program) -> bool {
    !program.logged("ready to serve").is_null() && program.end().is_none()
}

/// Puts `key`, and waits until the leader has recorded that the members have it.
async fn put(it: &Examiner, program: &Program, key: &str) -> Checked {
    it.wait("a put", program.keys(it).await?.put(key, key)).await?;
    pause(2500).await;
    Ok(())
}

async fn expect_key(it: &Examiner, program: &Program, key: &str) -> Checked {
    program.until(|| serves(program)).await;
    it.expect(&format!("the end of {}", program.flags["name"]), program.end(), None)?;
    let found = it.wait("a range", program.keys(it).await?.range(key, "")).await?;
    it.expect(&format!("the number of keys {key:?} on {}", program.flags["name"]), found.len(), 1)
}

/// Waits until a new member has the data directory, and starts its process. Only that gives up a simulated lock.
async fn restart_replaced(program: &mut Program) -> &mut Program {
    program.until(|| !program.logged("a new member replaces").is_null()).await;
    program.start()
}

/// Whether a file whose path has `folder` holds `text`.
fn holds(program: &Program, folder: &str, text: &str) -> bool {
    let has_text = |bytes: &[u8]| bytes.windows(text.len()).any(|window| window == text.as_bytes());
    disk(program)
        .synced_files()
        .iter()
        .any(|(path, bytes)| path.contains(folder) && has_text(&readable(bytes)))
}

/// A service manager starts each founder once the last has started. Some are killed or wiped meanwhile.
pub async fn one_after_another(it: &mut Examiner) -> Checked {
    let mut programs = ["a", "b", "c"].map(|name| Program::new(it, name));
    let members = programs.each_ref().map(Program::entry).join(",");
    programs.iter_mut().for_each(|program| _ = program.set("initial-cluster", &members));
    let [a, b, c] = &mut programs;
    a.start().expect_ready(it).await?;
    b.set("initial-cluster", &format!("{members},d=http://mistyped:2380")).start().expect_ready(it).await?;
    b.set("initial-cluster", &members).start().expect_ready(it).await?;
    if it.random.coin() {
        wipe(a);
    }
    a.start();
    pause(SETTLE_MS).await;
    it.expect("whether two of three founders serve", serves(a) || serves(b), false)?;
    c.start().expect_ready(it).await?;
    put(it, c, "first").await?;
    expect_key(it, a, "first").await?;
    expect_key(it, b, "first").await
}

/// Wiped members serve nothing while the last one with data is down, and do not stop it when it returns.
pub async fn wiped_majority(it: &mut Examiner) -> Checked {
    let mut programs = found(it, ["a", "b", "c", "d", "e"]).await?;
    put(it, &programs[0], "real").await?;
    programs.iter().for_each(Program::kill);
    let (wiped, survivors) = programs.split_at_mut(3 + it.random.below(2) as usize);
    let volumes: Vec<Files> = wiped.iter().map(wipe).collect();
    wiped.iter_mut().for_each(|program| _ = program.start());
    pause(SETTLE_MS).await;
    it.expect("whether a wiped member serves", wiped.iter().any(serves), false)?;
    survivors[0].start();
    for program in &*wiped {
        program.expect_error(it, BOOTSTRAPPED).await?;
    }
    for (program, volume) in wiped.iter_mut().zip(&volumes) {
        swap(program, volume);
        program.start();
    }
    expect_key(it, &survivors[0], "real").await
}

/// A volume of an earlier cluster with the same IDs neither stops the others nor loses its data.
pub async fn earlier_cluster(it: &mut Examiner) -> Checked {
    let mut programs = found_with(it, ["a", "b", "c"], REPLACES).await?;
    put(it, &programs[0], "earlier").await?;
    let [_, _, volume] = programs.each_ref().map(wipe);
    programs.iter_mut().for_each(|program| _ = program.start());
    let [a, b, c] = &mut programs;
    a.expect_ready(it).await?;
    put(it, a, "later").await?;
    // With `b` down, neither of the others can tell which volume is the right one.
    b.kill();
    swap(c, &volume);
    c.start();
    pause(SETTLE_MS).await;
    if it.random.coin() {
        a.start();
        pause(SETTLE_MS).await;
    }
    it.expect("the ends of two members that refuse each other", (a.end(), c.end()), (None, None))?;
    b.start();
    c.expect_error(it, BOOTSTRAPPED).await?;
    c.expect_refusal(it, BOOTSTRAPPED).await?;
    it.expect("whether the volume has its data", holds(c, "", "earlier"), true)?;
    expect_key(it, a, "later").await?;
    expect_key(it, b, "later").await
}

/// Restarts `program` on the volume that it had before `through` has put `key`.
async fn roll_back(it: &Examiner, program: &mut Program, through: &Program, key: &str) -> Checked {
    let copy = disk(program).synced_files();
    put(it, through, key).await?;
    swap(program, &copy);
    program.start();
    Ok(())
}

/// An old copy is replaced and kept. Another one is not, until the operator has removed the first.
pub async fn old_copies(it: &mut Examiner) -> Checked {
    let [a, _b, mut c] = found_with(it, ["a", "b", "c"], REPLACES).await?;
    put(it, &a, "before").await?;
    roll_back(it, &mut c, &a, "after").await?;
    expect_key(it, restart_replaced(&mut c).await, "after").await?;
    it.expect("whether the old copy is kept", holds(&c, "replaced-by-", "before"), true)?;
    pause(SETTLE_MS).await;
    roll_back(it, &mut c, &a, "last").await?;
    c.expect_error(it, BOOTSTRAPPED).await?;
    expect_words(
        it,
        "the reason",
        &c.logged("not replaced")["reason"].to_string(),
        "an earlier replacement",
    )?;
    let mut volume = disk(&c).synced_files();
    volume.retain(|path, _| !path.contains("replaced-by-"));
    swap(&c, &volume);
    expect_key(it, restart_replaced(c.start()).await, "last").await
}

/// Old copies that have formed a quorum go on. The member with the newer data never lets them overwrite it.
pub async fn old_majority(it: &mut Examiner) -> Checked {
    let [mut a, mut b, mut c] = found(it, ["a", "b", "c"]).await?;
    put(it, &a, "before").await?;
    let copies = [&a, &b].map(|program| disk(program).synced_files());
    for _ in 0..4 {
        put(it, &a, "only-on-c").await?;
    }
    c.kill();
    for (program, copy) in [&a, &b].into_iter().zip(&copies) {
        swap(program, copy);
    }
    a.start();
    expect_key(it, b.start(), "before").await?;
    c.start().expect_error(it, "old copies").await?;
    for _ in 0..8 {
        put(it, &a, "diverged").await?;
    }
    c.expect_refusal(it, BOOTSTRAPPED).await?;
    it.expect("whether the newer data is kept", holds(&c, "", "only-on-c"), true)
}

/// Adds `names` to the cluster of `first`. Each knows no other member than that.
async fn grow<const N: usize>(it: &Examiner, first: &Program, names: [&str; N]) -> Examined<[Program; N]> {
    let mut added = names.map(|name| Program::new(it, name));
    for program in &mut added {
        first.add(it, program, false).await?;
        let seeds = format!("gone=http://gone:2380,renamed={}", first.peer_url());
        program.set("initial-cluster", &seeds).set("initial-cluster-state", "existing");
        program.set("strict-reconfig-check", "false").set("replace-lost-member", "true");
        program.start().expect_ready(it).await?;
        pause(500).await;
    }
    Ok(added)
}

/// The first member of a cluster that has grown does not begin another when it is wiped. Any member serves as a seed.
pub async fn grown_cluster(it: &mut Examiner) -> Checked {
    let [mut a] = found_with(it, ["a"], REPLACES).await?;
    let mut others = grow(it, &a, ["b", "c"]).await?;
    put(it, &a, "real").await?;
    wipe(&a);
    a.start().expect_error(it, BOOTSTRAPPED).await?;
    others.iter().for_each(Program::kill);
    a.start().expect_error(it, BOOTSTRAPPED).await?;
    others.iter_mut().for_each(|program| _ = program.start());
    for (state, seed) in ["existing", "new"].into_iter().zip(&others) {
        let members = format!("{},{}", a.entry(), seed.entry());
        a.set("initial-cluster", &members).set("initial-cluster-state", state).start();
        if state == "new" {
            restart_replaced(&mut a).await;
        }
        expect_key(it, &a, "real").await?;
        pause(1000).await;
        wipe(&a);
    }
    Ok(())
}

/// `--force-new-cluster` does nothing once it has acted, or while the cluster has a quorum.
pub async fn forgotten_force(it: &mut Examiner) -> Checked {
    let [mut a, lost] = found(it, ["a", "lost"]).await?;
    put(it, &a, "before").await?;
    lost.kill();
    a.set("force-new-cluster", "true").start().expect_ready(it).await?;
    let [mut b, mut c] = grow(it, &a, ["b", "c"]).await?;
    a.kill();
    pause(1000).await;
    put(it, &b, "without-a").await?;
    c.set("force-new-cluster", "true");
    b.kill();
    c.kill();
    a.start();
    pause(SETTLE_MS).await;
    it.expect("whether the member with the flag is ready by itself", a.states().contains(READY), false)?;
    expect_key(it, b.start(), "without-a").await?;
    expect_key(it, c.start(), "without-a").await?;
    expect_key(it, &a, "without-a").await?;
    it.expect("the number of members", c.members(it).await?.members.len(), 3)
}
