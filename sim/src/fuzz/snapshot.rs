//! Snapshot files of unknown origin: a file gives a state whose own file has the same content, or an error of one line.

use etched::backup::snapshot::{Content, Data, Origin, SnapshotStream, StreamStep, status};
use etched::state::View;
use etched_testkit::generate::{Generator, Hint, Weights};

use super::Input;
use super::store::Store;

/// One input: a number of requests, then changes of the file that the store makes. An input that begins with 255 is a
/// file itself.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    if data.first() == Some(&255) {
        return read(&data[1..]);
    }
    let mut file = file_of(store(&mut input).state.view());
    while !input.is_empty() {
        let at = input.word() as usize % file.len();
        file[at] = input.byte();
    }
    read(&file);
}

fn store(input: &mut Input<'_>) -> Store {
    let weights = Weights { compact: input.below(20) as u32, ..Weights::default() };
    let mut generator = Generator::from_seed(input.half().into(), weights);
    let mut store = Store::default();
    for _ in 0..input.below(256) {
        let (revision, compact_revision) = (store.state.revision(), store.state.compact_revision());
        let hint = Hint { revision, compact_revision, leases: Vec::new() };
        drop(store.respond(&generator.request(&hint)));
    }
    drop(store.state.remove_compacted(input.below(64)));
    store
}

fn file_of(view: View) -> Vec<u8> {
    let mut stream = SnapshotStream::new(view, &Origin::default());
    let mut file = Vec::new();
    loop {
        match stream.step() {
            StreamStep::Working => {}
            StreamStep::Chunk { data, .. } => file.extend(data),
            StreamStep::End => return file,
        }
    }
}

fn read(file: &[u8]) {
    let data = Data::of(file);
    let one_line = |error: String| assert!(!error.is_empty() && !error.contains('\n'), "{error:?}");
    let _ = status(&data).map_err(|error| one_line(error.to_string()));
    let content = match Content::read(&data) {
        Ok(content) => content,
        Err(error) => return one_line(error.to_string()),
    };
    match content.into_state(Vec::new()) {
        Err(error) => one_line(error.to_string()),
        Ok(state) => {
            let again = Content::read(&Data::of(&file_of(state.view())[..])).expect("its own file is valid");
            let again = again.into_state(Vec::new()).expect("its own file is valid");
            assert_eq!(again.view().hash_records(), state.view().hash_records());
        }
    }
}

/// Files with and without damage.
pub fn seeds() -> Vec<Vec<u8>> {
    let requests = [3, 1, 2, 100, 9];
    let damaged = (0..6u8).map(|at| [&requests[..], &[at * 40, at * 8, 0, 0, 0, 0, 0, 0, 7]].concat());
    damaged.chain([requests.to_vec(), vec![0, 0, 0, 0, 0], vec![255, 1, 2]]).collect()
}
