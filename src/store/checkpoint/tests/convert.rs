//! From format 2 to format 3, with a power cut at each step.

use super::*;
use crate::legacy::{self, format_2};
use crate::runtime::{Disk, replace_file};
use crate::store::codec::identity::{self, Identity};

pub(super) fn save_in_format_2(disk: &MemoryDisk, model: &Model) {
    let loaded = Loaded {
        state: model.state.clone(),
        applied: position(model.index),
        membership: membership(model.index),
    };
    let saved = run(async {
        let folder = disk.subdirectory(DIRECTORY);
        disk.create_dir(DIRECTORY).await.unwrap();
        format_2::write::<Memory>(folder.clone(), format_2::FILE.to_owned(), loaded).await.unwrap();
        folder.sync_dir("").await.unwrap();
        replace_file(disk, identity::FILE, old_identity()).await
    });
    saved.unwrap().unwrap();
}

fn old_identity() -> Vec<u8> {
    let members = Vec::new();
    identity::encode(&Identity {
        member_id: 1,
        cluster_id: 2,
        directory: 3,
        is_founder: true,
        has_old_files: false,
        members,
    })
}

/// Whether older builds refuse the directory.
fn is_fenced(disk: &MemoryDisk) -> bool {
    let mut is_fenced = false;
    disk.damage(identity::FILE, |bytes| is_fenced = *bytes != old_identity());
    is_fenced
}

#[test]
fn an_interrupted_conversion_loses_nothing() {
    let mut model = Model::default();
    model.steps(100, &mut 4);
    // An interrupted conversion in the other direction leaves tables beside the database.
    for has_tables in [false, true] {
        for step in 1.. {
            let disk = MemoryDisk::default();
            if has_tables {
                saved_member(&disk, 2);
            }
            save_in_format_2(&disk, &model);
            let convert = || run(format_2::convert::<Memory>(&disk, SMALL.table_bytes)).unwrap();
            disk.fail_at(step);
            let is_complete = convert().is_ok();
            disk.cut([Loss::All, Loss::None, Loss::Some(step)][step as usize % 3]);
            let has_database = || disk.names().iter().any(|name| name.ends_with(".redb"));
            assert!(is_fenced(&disk) || has_database(), "an older build would not find its data");
            assert!(!is_complete || !has_database());
            let found = run(legacy::peek_state::<Memory>(&disk)).unwrap().unwrap();
            assert_same(&found.expect("a checkpoint").state, &model.state);
            convert().expect("the second attempt");
            assert!(is_fenced(&disk) && !has_database(), "{:?}", disk.names());
            Member::reopen(&disk, SMALL, &model);
            if is_complete {
                assert!(step > 10);
                break;
            }
        }
    }
}
