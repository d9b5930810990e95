//! The checkpoint on a disk in memory: saving and loading, and power cuts at every disk operation.

mod full_disk;
mod restart;

use std::sync::{Arc, Mutex};

use crate::runtime::BlockFile;
use crate::runtime::memory::{Crashed, Loss, Memory, MemoryDisk, draw, run};
use crate::types::{
    Command, CompactionRequest, DeleteRangeRequest, Digest, Envelope, KeyRange, LeaseTick, PutRequest,
    RequestId,
};

use super::*;

/// A state and its log position, changed by random commands.
struct Member {
    state: State,
    applied: LogPosition,
    changes: Changes,
}

impl Member {
    fn new() -> Self {
        Member { state: State::new(), applied: LogPosition::default(), changes: Changes::default() }
    }

    fn from(loaded: Loaded) -> Self {
        Member { state: loaded.state, applied: loaded.applied, changes: Changes::default() }
    }

    fn step(&mut self, random: &mut u64) {
        let key = Bytes::from(format!("key-{}", draw(random) % 20));
        let command = match draw(random) % 14 {
            0..8 => {
                let value = Bytes::from(vec![b'v'; (draw(random) % 300) as usize]);
                Command::Put(PutRequest { key, value, ..PutRequest::default() })
            }
            8 | 9 => {
                Command::DeleteRange(DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false })
            }
            10 => Command::LeaseGrant { id: (draw(random) % 1000) as i64 - 500, ttl: 60 },
            11 => Command::LeaseRevoke { id: (draw(random) % 1000) as i64 - 500 },
            12 => Command::LeaseTick(LeaseTick {
                term: 1,
                clock_ms: self.state.leases().clock() + draw(random) % 20_000,
                renewed: self.state.leases().iter().map(|(id, _)| id).take(3).collect(),
            }),
            _ => {
                let revision = (draw(random) % self.state.revision() as u64) as i64 + 1;
                Command::Compaction(CompactionRequest { revision, physical: false })
            }
        };
        let request_id = RequestId::default();
        self.applied.index += 1;
        let _ = self.state.apply(&Envelope { request_id, caller: None, client: None, command });
        self.changes.leases.extend(self.state.take_touched_leases());
        if draw(random).is_multiple_of(2) {
            self.changes.removed.extend(self.state.remove_compacted((draw(random) % 20) as usize).removed);
        }
    }

    async fn save(&mut self, checkpoint: &mut Checkpoint<Memory>) -> Result<(), CheckpointError> {
        let changes = std::mem::take(&mut self.changes);
        checkpoint.save(&self.state.view(), self.applied, membership(self.applied), changes).await
    }
}

fn membership(applied: LogPosition) -> Bytes {
    Bytes::from(format!("members at {}", applied.index))
}

async fn open(disk: &MemoryDisk) -> (Checkpoint<Memory>, Option<Loaded>) {
    Checkpoint::open(disk.clone()).await.expect("opens")
}

/// Compares two states completely.
fn assert_same(left: &State, right: &State) {
    assert_eq!(left.meta(), right.meta());
    assert_eq!(left.digest(), right.digest());
    let records = |state: &State| state.view().records().collect::<Vec<_>>();
    assert_eq!(records(left), records(right));
    assert_eq!(right.recompute_digest(), right.digest());
}

#[test]
fn every_save_can_be_loaded() {
    for seed in 0..40 {
        let (disk, mut random) = (MemoryDisk::default(), seed);
        let mut member = Member::new();
        for _ in 0..8 {
            let (mut checkpoint, loaded) = run(open(&disk)).unwrap();
            assert_eq!(loaded.is_some(), member.applied.index > 0);
            if let Some(loaded) = loaded {
                assert_eq!(
                    (loaded.applied, &loaded.membership),
                    (member.applied, &membership(member.applied))
                );
                assert_same(&member.state, &loaded.state);
                member = Member::from(loaded);
            }
            for _ in 0..3 {
                (0..draw(&mut random) % 60).for_each(|_| member.step(&mut random));
                run(member.save(&mut checkpoint)).unwrap().unwrap();
            }
            member.applied.index += u64::from(member.applied.index == 0);
            run(member.save(&mut checkpoint)).unwrap().unwrap();
        }
    }
}

/// Changes bits in all pages but the first.
fn damage(disk: &MemoryDisk) {
    let file = disk.subdirectory(DIRECTORY).block_file(FILE, OpenMode::Write).unwrap();
    let length = file.len().unwrap();
    let mut damaged = vec![0; length as usize];
    file.read_exact_at(0, &mut damaged).unwrap();
    // Most pages of a small database are free.
    damaged.iter_mut().skip(4096).step_by(97).for_each(|byte| *byte ^= 1);
    file.write_all_at(0, &damaged).unwrap();
}

#[test]
fn a_save_replaces_a_damaged_file() {
    let disk = MemoryDisk::default();
    let mut member = Member::new();
    let mut random = 9;
    (0..3000).for_each(|_| member.step(&mut random));
    let (mut checkpoint, _) = run(open(&disk)).unwrap();
    run(member.save(&mut checkpoint)).unwrap().unwrap();
    drop(checkpoint);
    let (mut checkpoint, _) = run(open(&disk)).unwrap();
    damage(&disk);
    (0..3000).for_each(|_| member.step(&mut random));
    run(member.save(&mut checkpoint)).unwrap().expect("written anew");
    drop(checkpoint);
    assert_same(&member.state, &run(open(&disk)).unwrap().1.expect("saved").state);
}

#[test]
fn a_new_file_is_verified_before_the_next_save() {
    let disk = MemoryDisk::default();
    let mut member = Member::new();
    let mut random = 9;
    (0..3000).for_each(|_| member.step(&mut random));
    let (mut checkpoint, _) = run(open(&disk)).unwrap();
    run(member.save(&mut checkpoint)).unwrap().unwrap();
    // Only the oldest record, which a small save does not read.
    let oldest = member.state.view().physical_records(0).next().unwrap();
    let mut row = Vec::new();
    crate::codec::row::encode(&oldest, &mut row);
    disk.damage("checkpoint/state.redb", |bytes| {
        let at = bytes.windows(row.len()).position(|window| window == row).expect("stored");
        bytes[at] ^= 1;
    });
    member.changes = Changes::default();
    run(member.save(&mut checkpoint)).unwrap().expect("written anew");
    drop(checkpoint);
    assert_same(&member.state, &run(open(&disk)).unwrap().1.expect("saved").state);
}

#[test]
fn damage_is_found_while_the_file_is_in_use() {
    let disk = MemoryDisk::default();
    let mut member = Member::new();
    let (mut checkpoint, _) = run(open(&disk)).unwrap();
    let mut random = 9;
    (0..500).for_each(|_| member.step(&mut random));
    run(member.save(&mut checkpoint)).unwrap().unwrap();
    run(checkpoint.verify()).unwrap().expect("sound");
    damage(&disk);
    run(checkpoint.verify()).unwrap().expect_err("damaged");
    let membership = membership(member.applied);
    run(checkpoint.replace(&member.state.view(), member.applied, membership)).unwrap().expect("written anew");
    run(checkpoint.verify()).unwrap().expect("sound again");
    drop(checkpoint);
    assert_same(&member.state, &run(open(&disk)).unwrap().1.expect("saved").state);
}

#[test]
fn removed_records_are_deleted_from_the_file() {
    let disk = MemoryDisk::default();
    let mut member = Member::new();
    let (mut checkpoint, _) = run(open(&disk)).unwrap();
    let mut random = 5;
    (0..2000).for_each(|_| member.step(&mut random));
    run(member.save(&mut checkpoint)).unwrap().unwrap();
    let held = member.state.view().physical_records(0).count();
    assert!(held > 50);
    let revision = member.state.revision();
    let command = Command::Compaction(CompactionRequest { revision, physical: false });
    let _ = member.state.apply(&Envelope {
        request_id: RequestId::default(),
        caller: None,
        client: None,
        command,
    });
    while member.state.remove_compacted(100).more {}
    // This save does not report the removed records, as after a crash. After a restart they are found again.
    run(member.save(&mut checkpoint)).unwrap().unwrap();
    drop(checkpoint);
    let (mut checkpoint, loaded) = run(open(&disk)).unwrap();
    let mut again = Member::from(loaded.unwrap());
    assert_eq!(again.state.view().physical_records(0).count(), held);
    loop {
        let removal = again.state.remove_compacted(100);
        again.changes.removed.extend(removal.removed);
        if !removal.more {
            break;
        }
    }
    run(again.save(&mut checkpoint)).unwrap().unwrap();
    drop(checkpoint);
    let (_, loaded) = run(open(&disk)).unwrap();
    let state = loaded.unwrap().state;
    assert!(state.view().physical_records(0).count() <= 21);
    assert_same(&member.state, &state);
}

/// States that may be found after a power cut, by position and digest.
#[derive(Clone, Default)]
struct Allowed {
    /// The last completed save.
    durable: Option<(LogPosition, Digest)>,
    /// The save that was interrupted.
    interrupted: Option<(LogPosition, Digest)>,
}

/// Runs one incarnation: loads and checks the state, then changes and saves it until the power fails during
/// disk operation `step` (0: never). Returns the number of disk operations.
fn run_until_cut(
    disk: &MemoryDisk,
    allowed: &Arc<Mutex<Allowed>>,
    random: &mut u64,
    step: u64,
    context: &str,
) -> u64 {
    if step > 0 {
        disk.fail_at(step);
    }
    let result: Result<(), Crashed> = run(async {
        let (mut checkpoint, loaded) = match Checkpoint::<Memory>::open(disk.clone()).await {
            Ok(opened) => opened,
            Err(error) => {
                assert!(step > 0, "{context}: {error}");
                return;
            }
        };
        let found = loaded.as_ref().map(|loaded| (loaded.applied, loaded.state.digest()));
        {
            let mut allowed = allowed.lock().unwrap();
            let Allowed { durable, interrupted } = allowed.clone();
            assert!(
                found == durable || found == interrupted,
                "{context}: {found:?}, {durable:?}, {interrupted:?}"
            );
            *allowed = Allowed { durable: found, interrupted: None };
        }
        let mut member = loaded.map_or_else(Member::new, Member::from);
        for save in 0..6 {
            (0..draw(random) % 50 + 1).for_each(|_| member.step(random));
            allowed.lock().unwrap().interrupted = Some((member.applied, member.state.digest()));
            let saved = if save == 3 {
                member.changes = Changes::default();
                checkpoint.replace(&member.state.view(), member.applied, Bytes::new()).await
            } else {
                member.save(&mut checkpoint).await
            };
            if saved.is_err() {
                assert!(step > 0, "{context}");
                return;
            }
            let mut allowed = allowed.lock().unwrap();
            allowed.durable = allowed.interrupted.take();
        }
    });
    result.unwrap();
    disk.operations()
}

#[test]
fn a_power_cut_at_any_step_leaves_a_complete_save() {
    let seed = 3;
    let steps = run_until_cut(&MemoryDisk::default(), &Arc::default(), &mut seed.clone(), 0, "uncut");
    for step in 1..=steps {
        for loss in [Loss::All, Loss::None, Loss::Some(step)] {
            let context = format!("cut at {step} of {steps}, {loss:?}");
            let (disk, allowed, mut random) = (MemoryDisk::default(), Arc::default(), seed);
            run_until_cut(&disk, &allowed, &mut random, step, &context);
            disk.cut(loss);
            run_until_cut(&disk, &allowed, &mut random, 0, &context);
        }
    }
}

#[test]
fn repeated_power_cuts() {
    for seed in 0..60 {
        let (disk, allowed, mut random) = (MemoryDisk::default(), Arc::default(), seed);
        for round in 0..12 {
            let step = draw(&mut random) % 150 + 1;
            let loss = [Loss::All, Loss::None, Loss::Some(draw(&mut random))][draw(&mut random) as usize % 3];
            let context = format!("seed {seed}, round {round}, cut at {step}, {loss:?}");
            run_until_cut(&disk, &allowed, &mut random, step, &context);
            disk.cut(loss);
        }
        run_until_cut(&disk, &allowed, &mut random, 0, "after the last cut");
    }
}

#[test]
fn a_damaged_file_is_refused_or_loads_a_saved_state() {
    let disk = MemoryDisk::default();
    let mut random = 7;
    let (mut member, mut saved) = (Member::new(), Vec::new());
    run(async {
        let (mut checkpoint, _) = open(&disk).await;
        for _ in 0..4 {
            (0..30).for_each(|_| member.step(&mut random));
            member.save(&mut checkpoint).await.expect("saves");
            saved.push(member.state.digest());
        }
    })
    .expect("no crash");
    const PATH: &str = "checkpoint/state.redb";
    let mut good = Vec::new();
    disk.damage(PATH, |bytes| good.clone_from(bytes));
    let mut refused = 0;
    for _ in 0..600 {
        let mut bad = good.clone();
        let near = if draw(&mut random).is_multiple_of(2) { 12_288 } else { bad.len() };
        let (at, count) = (draw(&mut random) as usize % near, 1 << (draw(&mut random) % 12));
        let fill = draw(&mut random) as u8;
        bad.iter_mut().skip(at).take(count).for_each(|byte| *byte = fill);
        disk.damage(PATH, |bytes| *bytes = bad);
        match run(async { Checkpoint::<Memory>::open(disk.clone()).await.map(|(_, loaded)| loaded) }) {
            Ok(Ok(Some(loaded))) => {
                assert!(saved.contains(&loaded.state.digest()), "loaded a state that was never saved")
            }
            Ok(Ok(None)) => panic!("the checkpoint was ignored"),
            Ok(Err(error)) => {
                assert!(!error.to_string().contains('\n'), "{error}");
                assert!(!error.is_io(), "no disk operation failed: {error}");
                refused += 1;
            }
            Err(crashed) => panic!("{crashed:?}"),
        }
    }
    assert!(refused > 80, "{refused}");
}
