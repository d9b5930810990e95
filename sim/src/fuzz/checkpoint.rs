//! Reading a damaged checkpoint of format 2: a saved state, or an error. A dump never panics either.

use bytes::Bytes;
use etched::legacy::format_2::{self, FILE};
use etched::legacy::{peek_state, read_rows};
use etched::runtime::memory::{Memory, MemoryDisk};
use etched::runtime::{Disk, OpenMode};
use etched::store::checkpoint::{DIRECTORY, Loaded};
use etched::types::{Digest, LogPosition};
use etched_testkit::generate::{Generator, Hint, Weights};

use super::Input;
use super::damage::damage;
use super::image::{in_memory, read, write};
use super::store::Store;

/// One input: the operations that write a checkpoint, then the damage.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let disk = MemoryDisk::default();
    let saved = in_memory(make(&disk, &mut input));
    let good = in_memory(read(&disk, DIRECTORY));
    let mut bad = good.clone();
    damage(&mut bad, &mut input);
    let (disk, copy) = (MemoryDisk::default(), MemoryDisk::default());
    in_memory(write(&disk, DIRECTORY, &bad));
    in_memory(write(&copy, DIRECTORY, &bad));
    dump(&copy);
    match in_memory(peek_state::<Memory>(&disk)) {
        Ok(None) => assert!(!bad.contains_key(FILE), "a checkpoint that is there was not seen"),
        Ok(Some(loaded)) => {
            assert_eq!((loaded.applied, loaded.state.digest()), saved, "a state that was never saved");
            assert_eq!(loaded.state.digest(), loaded.state.recompute_digest());
        }
        Err(refusal) => {
            let refusal = refusal.to_string();
            assert!(!refusal.is_empty() && !refusal.contains('\n'), "a refusal is one line: {refusal:?}");
            assert!(good != bad, "a good checkpoint was refused: {refusal}");
        }
    }
}

/// Applies requests and removes compacted records, then saves. Returns the position and the digest of the state.
async fn make(disk: &MemoryDisk, input: &mut Input<'_>) -> (LogPosition, Digest) {
    let weights = Weights { compact: input.below(20) as u32, ..Weights::default() };
    let mut generator = Generator::from_seed(input.half().into(), weights);
    let (mut store, mut applied) = (Store::default(), LogPosition::default());
    for _ in 0..1 + input.below(4) {
        for _ in 0..input.below(64) {
            let view = store.state.view();
            let hint = Hint {
                revision: view.revision(),
                compact_revision: view.compact_revision(),
                leases: Vec::new(),
            };
            drop(store.respond(&generator.request(&hint)));
            applied.index += 1;
        }
        drop(store.state.remove_compacted(input.below(32)));
    }
    let loaded = Loaded { state: store.state.clone(), applied, membership: Bytes::from_static(b"members") };
    disk.create_dir(DIRECTORY).await.expect("the disk is good");
    let saved = format_2::write::<Memory>(disk.subdirectory(DIRECTORY), FILE.to_owned(), loaded).await;
    saved.expect("the disk is good");
    (applied, store.state.digest())
}

/// Reads all rows, as the dump command does. The database may repair the file, so this needs a copy.
fn dump(disk: &MemoryDisk) {
    let folder = disk.subdirectory(DIRECTORY);
    let Ok(file) = folder.block_file(FILE, OpenMode::Read) else { return };
    if let Err(error) = read_rows(file, |_| {}) {
        assert!(!error.to_string().is_empty());
    }
}

/// Some operations, and each kind of damage.
pub fn seeds() -> Vec<Vec<u8>> {
    let work = [3, 1, 2, 2, 40, 9, 30, 20, 50, 5];
    (0..12u8).map(|kind| [&work[..], &[0, 0, kind, 1, 100, 1, 3, 0, 7]].concat()).collect()
}
