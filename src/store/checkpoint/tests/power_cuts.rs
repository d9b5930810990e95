//! A power cut or a kill at each disk operation of saves, rewrites and received snapshots.

use super::*;

/// Runs one process until disk operation `step` fails (0: never). `saved` has the states that it may find, and then
/// those that the next one may. Returns the number of disk operations.
fn run_until(disk: &MemoryDisk, saved: &mut Vec<Model>, random: &mut u64, step: u64) -> u64 {
    if step > 0 {
        disk.fail_at(step);
    }
    let ended = run(async {
        let mut member = Member::open(disk, SMALL, saved).await?;
        if step == 0 {
            assert_same(&member.state, &member.model.state);
        }
        // The next process has another log.
        member.incoming.reset(0).await?;
        for round in 0..5 {
            *saved = vec![member.model.clone()];
            if round == 3 {
                let mut leader = member.model.clone();
                leader.steps(50, random);
                saved.push(leader.clone());
                member.receive(&leader, usize::MAX).await?;
                continue;
            }
            member.steps(draw(random) % 40 + 1, random)?;
            member.rewrite(member.tables.thorough(), async |_| Ok(())).await?;
            saved.push(member.model.clone());
            member.save().await?;
        }
        *saved = vec![member.model.clone()];
        Ok::<(), CheckpointError>(())
    });
    assert!(ended.as_ref().is_ok_and(|ended| ended.is_ok() || step > 0), "{ended:?}");
    disk.operations()
}

fn steps(seed: u64) -> std::ops::RangeInclusive<u64> {
    1..=run_until(&MemoryDisk::default(), &mut vec![Model::default()], &mut seed.clone(), 0)
}

#[test]
fn a_power_cut_at_any_step_leaves_a_complete_save() {
    for step in steps(3) {
        for loss in [Loss::All, Loss::None, Loss::Some(step)] {
            let (disk, mut saved, mut random) = (MemoryDisk::default(), vec![Model::default()], 3);
            run_until(&disk, &mut saved, &mut random, step);
            disk.cut(loss);
            run_until(&disk, &mut saved, &mut random, 0);
        }
    }
}

#[test]
fn repeated_power_cuts() {
    for seed in 0..30 {
        let (disk, mut saved, mut random) = (MemoryDisk::default(), vec![Model::default()], seed);
        for _ in 0..10 {
            let (step, choice) = (draw(&mut random) % 150 + 1, draw(&mut random));
            run_until(&disk, &mut saved, &mut random, step);
            disk.cut([Loss::All, Loss::None, Loss::Some(choice)][choice as usize % 3]);
        }
        run_until(&disk, &mut saved, &mut random, 0);
    }
}

/// The last process may have ended between a rename and the sync of the folder. A power cut after the next start must
/// not undo the rename.
#[test]
fn a_loaded_checkpoint_survives_a_power_cut() {
    for step in steps(3) {
        let (disk, mut saved) = (MemoryDisk::default(), vec![Model::default()]);
        run_until(&disk, &mut saved, &mut 3, step);
        disk.restart();
        let loaded = run(Member::open(&disk, SMALL, &saved)).unwrap().expect("it opens").model;
        disk.cut(Loss::All);
        Member::reopen(&disk, SMALL, &loaded);
    }
}

#[test]
fn a_start_continues_a_snapshot() {
    let disk = MemoryDisk::default();
    let mut member = saved_member(&disk, 5);
    let mut leader = member.model.clone();
    for number in 0..100 {
        let put =
            PutRequest { key: format!("{number}").into(), value: vec![7; 500].into(), ..Default::default() };
        leader.apply(Command::Put(put));
    }
    assert!(!run(member.receive(&leader, 70)).unwrap().unwrap());
    let saved = member.model.clone();
    drop(member);
    disk.restart();
    let mut member = Member::reopen(&disk, SMALL, &saved);
    assert!(run(member.receive(&leader, 35)).unwrap().unwrap(), "at most one table is sent again");
    drop(member);
    Member::reopen(&disk, SMALL, &leader);
}
