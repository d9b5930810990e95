//! Takes a cluster under load from a release to the current build, as docs/operate/upgrade.md describes it. Only the
//! last release rolls, in both directions. From an older one, all members stop.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::downgrade_request::DowngradeAction;

use super::client::{Client, eventually, put};
use super::contents::write_round;
use super::fixture::{FORMAT_1, FORMAT_2, Folder, RELEASES, given_release};
use super::member::{CURRENT, Member, assert_equal_digests};
use crate::launch::free_address;

const WRITERS: u64 = 6;
/// Writes that must be acknowledged after each step.
const WRITES_PER_STEP: usize = 300;

#[test]
#[ignore = "tests/released/run roll"]
fn roll() {
    let (commit, released) = given_release();
    let current = std::env::var("CURRENT_BINARY").ok().filter(|path| !path.is_empty());
    let current = current.as_deref().unwrap_or(CURRENT);
    let (folder, peers) = (Folder::empty(), [(); 3].map(|()| free_address()));
    let mut members =
        [0, 1, 2].map(|number| Member::of(&folder, &peers.each_ref().map(String::as_str), number));
    for (member, count) in members.iter_mut().zip([70, 250, 10_000]) {
        member.flags.push(format!("--snapshot-count={count}"));
        member.start(&released);
    }
    (0..2).for_each(|round| write_round(&members[0], round));
    let load = Arc::new(Load::default());
    let writers: Vec<_> = (0..WRITERS).map(|writer| load.clone().spawn_writer(writer, &members)).collect();
    load.step(&members, &format!("all members run {commit}"));
    if RELEASES.last() == Some(&commit.as_str()) {
        one_at_a_time(&mut members, current, &load);
        downgrade(&members, DowngradeAction::Enable, "3.6.0");
        one_at_a_time(&mut members, &released, &load);
        downgrade(&members, DowngradeAction::Cancel, "3.7.0");
        // A downgrade that the release has prepared keeps the way back open throughout the upgrade.
        downgrade(&members, DowngradeAction::Enable, "3.6.0");
        one_at_a_time(&mut members, current, &load);
        await_storage(&members, "3.6.0");
        one_at_a_time(&mut members, &released, &load);
        one_at_a_time(&mut members, current, &load);
        downgrade(&members, DowngradeAction::Cancel, "3.7.0");
    } else {
        members[0].stop();
        members.iter_mut().for_each(Member::kill);
        members.iter_mut().for_each(|member| member.start(current));
        load.step(&members, "all members are upgraded together");
    }
    if commit == FORMAT_1 || FORMAT_2.contains(&commit.as_str()) {
        members[0].stop();
        members[0].flags.push(format!("--trace-file={}", folder.path("refused.trace")));
        assert!(members[0].refusal(&released).contains("identity"));
        members[0].flags.pop();
        members[0].start(current);
        load.step(&members, &format!("{commit} refuses a converted directory"));
    }
    load.is_over.store(true, Ordering::Relaxed);
    writers.into_iter().for_each(|writer| writer.join().expect("no writer gives up"));
    assert_equal_digests(&members);
    load.verify(&members, "the digests are equal");
}

fn one_at_a_time(members: &mut [Member], binary: &str, load: &Load) {
    for number in 0..members.len() {
        members[number].stop();
        load.await_progress();
        members[number].start(binary);
        load.step(members, &format!("m{number} runs {binary}"));
    }
}

/// The request of `etcdctl downgrade`. Waits until all members report the storage version `storage`.
fn downgrade(members: &[Member], action: DowngradeAction, storage: &str) {
    let request = pb::DowngradeRequest { action: action.into(), version: "3.6".into() };
    members[0].root().send("Maintenance/Downgrade", request);
    await_storage(members, storage);
    println!("downgrade {}: all members report storage {storage}", action.as_str_name().to_lowercase());
}

fn await_storage(members: &[Member], storage: &str) {
    for member in members {
        eventually(storage, || {
            member.version().find(&format!("\"storage\":\"{storage}\"")).ok_or(member.version())
        });
    }
}

/// Some values are large enough for the current build to keep them on disk.
fn value_of(key: &str) -> String {
    key.repeat(if key.ends_with('0') { 100 } else { 1 })
}

/// Writers that put new keys. They number their writes, and retry each one until it is acknowledged.
#[derive(Default)]
struct Load {
    /// Revisions by key.
    acknowledged: Mutex<BTreeMap<String, i64>>,
    is_over: AtomicBool,
}

impl Load {
    fn spawn_writer(self: Arc<Self>, writer: u64, members: &[Member]) -> JoinHandle<()> {
        let addresses: Vec<String> = members.iter().map(|member| member.address.clone()).collect();
        std::thread::spawn(move || {
            let (mut addresses, mut connected) = (addresses.iter().cycle().skip(writer as usize), None);
            for sequence in (1..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
                let key = format!("app/load/{writer}/{sequence}");
                let response: pb::PutResponse = eventually("a write", || {
                    let login = || Client::login(addresses.next().expect("a cycle"), "app");
                    let mut client = connected.take().map_or_else(login, Ok)?;
                    let response =
                        client.numbered((1000 + writer, sequence), "KV/Put", put(&key, &value_of(&key)));
                    connected = response.is_ok().then_some(client);
                    response
                });
                self.acknowledged
                    .lock()
                    .expect("no panic")
                    .insert(key, response.header.expect("a header").revision);
            }
        })
    }

    fn await_progress(&self) {
        let count = || self.acknowledged.lock().expect("no panic").len();
        let goal = count() + WRITES_PER_STEP;
        eventually("writes go on", || count().checked_sub(goal).ok_or("too few"));
    }

    fn step(&self, members: &[Member], name: &str) {
        members.iter().for_each(|member| drop(member.root()));
        self.await_progress();
        self.verify(members, name);
    }

    /// Each member has each acknowledged write at its revision, and has applied it only once.
    fn verify(&self, members: &[Member], name: &str) {
        let acknowledged = self.acknowledged.lock().expect("no panic").clone();
        for member in members {
            let stored = eventually("all keys", || member.root().keys(0)).kvs;
            let stored: BTreeMap<_, _> =
                stored.iter().map(|kv| (&kv.key[..], (&kv.value[..], kv.mod_revision, kv.version))).collect();
            for (key, revision) in &acknowledged {
                assert_eq!(
                    stored.get(key.as_bytes()),
                    Some(&(value_of(key).as_bytes(), *revision, 1)),
                    "{key} in {}",
                    member.data_dir
                );
            }
        }
        println!("{name}: each member has all {} acknowledged writes", acknowledged.len());
    }
}
