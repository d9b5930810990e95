//! Between formats 2 and 3, with a power cut at each step.

use std::cell::Cell;

use super::*;

pub(super) fn save_in_format_2(disk: &MemoryDisk, model: &Model) {
    let saved = run(async {
        let (mut checkpoint, _) = Checkpoint::<Memory>::open(disk.clone()).await?;
        checkpoint
            .save(&model.state.view(), position(model.index), membership(model.index), Changes::default())
            .await
    });
    saved.unwrap().unwrap();
}

/// An older build opens a directory unless it is fenced, and then sees only the database.
fn assert_safe_for_older_builds(disk: &MemoryDisk, is_fenced: bool, model: &Model) {
    if !is_fenced {
        let folder = disk.subdirectory(DIRECTORY);
        let loaded = format_2::read(&folder, crate::store::codec::meta::decode, |_| Ok(()))
            .expect("the database is there");
        assert_same(&loaded.state, &model.state);
    }
}

#[test]
fn an_interrupted_upgrade_or_downgrade_loses_nothing() {
    let mut model = Model::default();
    model.steps(100, &mut 4);
    for is_downgrade in [false, true] {
        for step in 1.. {
            let (disk, is_fenced) = (MemoryDisk::default(), Cell::new(is_downgrade));
            save_in_format_2(&disk, &model);
            if is_downgrade {
                Member::reopen(&disk, SMALL, &model);
            }
            disk.fail_at(step);
            let switch = async {
                is_fenced.set(!is_downgrade);
                Ok(())
            };
            let ended = match is_downgrade {
                true => run(downgrade::<Memory>(&disk, switch)),
                false => run(Tables::<Memory>::open(&disk, SMALL.table_bytes, switch))
                    .map(|opened| opened.map(drop)),
            };
            disk.cut([Loss::All, Loss::None, Loss::Some(step)][step as usize % 3]);
            assert_safe_for_older_builds(&disk, is_fenced.get(), &model);
            let is_complete = ended.unwrap().is_ok();
            if is_complete {
                assert_eq!(disk.names() == ["checkpoint/state.redb"], is_downgrade);
                assert_ne!(is_fenced.get(), is_downgrade);
            }
            Member::reopen(&disk, SMALL, &model);
            assert!(disk.names().iter().all(|name| !name.ends_with(".redb")), "{:?}", disk.names());
            if is_complete {
                assert!(step > 10);
                break;
            }
        }
    }
}

#[test]
fn the_released_checkpoint_keeps_the_format_that_it_finds() {
    for has_tables in [false, true] {
        let disk = MemoryDisk::default();
        let mut model = if has_tables { saved_member(&disk, 2).model } else { Model::default() };
        model.steps(50, &mut 6);
        save_in_format_2(&disk, &model);
        assert_eq!(run(main_file(&disk)).unwrap().unwrap(), Some(if has_tables { MANIFEST } else { FILE }));
        let (mut checkpoint, loaded) = run(Checkpoint::<Memory>::open(disk.clone())).unwrap().unwrap();
        assert_same(&loaded.expect("it was saved").state, &model.state);
        run(checkpoint.verify()).unwrap().expect("it is sound");
        for name in disk.names().iter().filter(|name| !name.ends_with(MANIFEST)) {
            disk.damage(name, |bytes| bytes.iter_mut().skip(1).step_by(97).for_each(|byte| *byte ^= 1));
        }
        run(checkpoint.verify()).unwrap().expect_err("it is damaged");
    }
}
