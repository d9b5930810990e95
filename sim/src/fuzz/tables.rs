//! Opening a checkpoint of format 3 or 4 with damaged files: a saved state, or an error.

use bytes::Bytes;
use etched::runtime::memory::{Memory, MemoryDisk};
use etched::store::checkpoint::{Changes, DIRECTORY, verify_tables, write_tables};
use etched::types::limits::MAX_LEVEL;
use etched::types::{Command, Digest, Envelope, LogPosition, RequestId, set_inline_bytes};
use etched_testkit::generate::{Generator, Hint, Weights};

use super::Input;
use super::damage::damage;
use super::image::{Image, in_memory, read, write};
use super::store::Store;

pub(super) const MANIFEST: &str = "manifest";

/// One input: the operations that write a checkpoint, then the damage to its files.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let (good, digest) = in_memory(make(&mut input));
    let mut bad = good.clone();
    damage(&mut bad, &mut input);
    match open(&bad) {
        Ok(None) => assert!(!bad.contains_key(MANIFEST), "a checkpoint that is there was not seen"),
        Ok(Some(found)) => assert_eq!(found, digest, "a state that was never saved"),
        Err(refusal) => assert!(good != bad, "a good checkpoint was refused: {refusal}"),
    }
}

/// The digest of the state in these files, if they pass the verification too.
pub(super) fn open(image: &Image) -> Result<Option<Digest>, String> {
    let disk = MemoryDisk::default();
    in_memory(write(&disk, DIRECTORY, image));
    let opened = in_memory(verify_tables::<Memory, _>(&disk, |loaded| {
        assert_eq!(loaded.state.digest(), loaded.state.recompute_digest());
        loaded.state.digest()
    }));
    opened.map_err(|refusal| refusal.to_string()).inspect_err(|refusal| {
        assert!(!refusal.is_empty() && !refusal.contains('\n'), "a refusal is one line: {refusal:?}");
    })
}

/// Saves several times, with requests in between. Returns the files, and the digest of their state.
pub(super) async fn make(input: &mut Input<'_>) -> (Image, Digest) {
    set_inline_bytes(input.pick(&[1, 8, 512]));
    let (disk, table_bytes) = (MemoryDisk::default(), input.pick(&[300, 4000, 1 << 20]));
    let weights = Weights { compact: input.below(20) as u32, ..Weights::default() };
    let mut generator = Generator::from_seed(input.half().into(), weights);
    let (mut store, mut applied, mut saved_revision) = (Store::default(), LogPosition::default(), 0);
    for _ in 0..1 + input.below(4) {
        // From then on, blocks are compressed.
        if input.coin() {
            let command = Command::RaiseLevel(MAX_LEVEL);
            drop(store.state.apply(&Envelope {
                request_id: RequestId::default(),
                caller: None,
                client: None,
                command,
            }));
        }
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
        let removed = store.state.remove_compacted(input.below(32)).removed;
        let changes = Changes { removed, leases: store.state.take_touched_leases().into_iter().collect() };
        let view = store.state.view();
        // The store's responses need the values, so they stay in memory.
        view.physical_records(saved_revision + 1).for_each(|record| _ = record.value());
        saved_revision = view.revision();
        let saved = write_tables::<Memory>(
            &disk,
            table_bytes,
            (&view, applied, Bytes::from_static(b"members")),
            &changes,
        );
        saved.await.expect("the disk is good");
    }
    (read(&disk, DIRECTORY).await, store.state.digest())
}

/// Some operations, and each kind of damage.
pub fn seeds() -> Vec<Vec<u8>> {
    let work = |inline: u8| [inline, 0, 3, 1, 2, 2, 0, 40, 9, 1, 30, 20, 1, 50, 5];
    (0..12u8).map(|kind| [&work(kind % 3)[..], &[kind, 0, kind, 1, 100, 1, 3, 0, 7]].concat()).collect()
}
