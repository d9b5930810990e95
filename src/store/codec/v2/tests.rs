//! The bytes of v2 commands and stores. Those in `tests/data` must always lead to the same state.

use proptest::prelude::*;

use super::*;
use crate::state::v2::tests::{add_user, delete, lasting, put, writes};
use crate::state::{Logged, State};
use crate::store::codec::{decode_logged, envelope};
use crate::types::limits::V2_LEVEL;
use crate::types::{self, Envelope, LeaseTick};

const LOG: &str = include_str!("../../../../tests/data/level-3.log");

fn log() -> Vec<Bytes> {
    let request_id = RequestId { member: 1, incarnation: 2, sequence: 3 };
    let v3 = |command| envelope::encode(&Envelope { request_id, caller: None, client: None, command });
    let tick = |clock_ms| v3(types::Command::LeaseTick(LeaseTick { term: 1, clock_ms, renewed: Vec::new() }));
    let root = Caller::User { name: "root".to_owned(), password_hash: Some(b"hash".to_vec()) };
    let write = |write| encode_command(request_id, &Command::Write(root.clone(), write));
    let auth = |change| encode_command(request_id, &Command::Auth(root.clone(), change));
    let keys = Permissions { read: Some(vec!["/a*".to_owned()]), write: None };
    let imported = Some(Expiry { wall_ns: 9_000_000_000, timer: Timer::Imported });
    vec![
        write(put("/refused", "below its level")),
        v3(types::Command::RaiseLevel(V2_LEVEL)),
        write(put("/a/b", "1")),
        write(Write { prev_value: b"1".to_vec(), prev_index: 4, ..lasting(5000, put("/a/b", "2")) }),
        write(Write { method: Method::Post, ..lasting(100, put("/queue", "3")) }),
        write(Write { is_directory: true, prev_exist: Some(false), expiry: imported, ..put("/d", "") }),
        encode_command(request_id, &Command::StartImported { now_ns: 1_000_000_000 }),
        tick(1000),
        tick(2000),
        write(Write { is_refresh: true, ..lasting(7000, put("/a/b", "")) }),
        write(delete("/queue")),
        auth(add_user("root", &[])),
        auth(add_user("ann", &["reader"])),
        auth(AuthChange::AddRole(Role { name: "reader".to_owned(), permissions: Permissions::default() })),
        auth(AuthChange::UpdateRole { name: "reader".to_owned(), grant: Some(keys), revoke: None }),
        auth(AuthChange::Enable(true)),
        auth(AuthChange::DeleteRole("guest".to_owned())),
        auth(AuthChange::DeleteUser("ann".to_owned())),
        encode_command(request_id, &Command::Write(Caller::Guest, put("/denied", ""))),
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn assembled(frames: &[u8]) -> Result<Store, CodecError> {
    let mut store = Assembler::default();
    store.frames(frames).and_then(|()| store.finish())
}

/// The file has the commands, the chunks of their store, and the digest of the state.
#[test]
fn the_log_of_level_3_leads_to_the_same_state() {
    let mut state = State::new();
    for command in log() {
        match decode_logged(&command).expect("a command") {
            Logged::V3(envelope) => drop(state.apply(&envelope)),
            Logged::V2(_, command) => drop(state.apply_v2(&command)),
        }
    }
    let frames = chunks(state.v2()).collect::<Vec<_>>().concat();
    let lines = log().into_iter().map(|it| hex(&it)).chain([hex(&frames), state.digest().to_string()]);
    assert_eq!(lines.map(|line| line + "\n").collect::<String>(), LOG);
    assert_eq!(assembled(&frames).map(|store| store.digest()), Ok(state.v2().digest()));
    assert!(envelope::decode(&log()[0]).is_err_and(|error| error.is_newer_format()));
}

#[test]
fn an_assembled_store_shares_values_with_its_events_and_with_the_store_that_it_replaces() {
    const VALUE_BYTES: usize = 100_000;
    let apply = |store: &mut Store, write| {
        store.apply(&Command::Write(Caller::Guest, write), 0, &mut Vec::new()).expect("a write");
    };
    let (mut own, value) = (Store::default(), |letter: &str| letter.repeat(VALUE_BYTES));
    let refresh = lasting(1000, Write { is_refresh: true, ..put("/a", "") });
    for write in [put("/a", &value("1")), refresh, put("/a", &value("2")), put("/b", &value("3"))] {
        apply(&mut own, write);
    }
    let mut newer = own.clone();
    apply(&mut newer, put("/b", &value("4")));
    let new_values = |own| {
        let mut assembler = Assembler { own, ..Assembler::default() };
        assembler.frames(&chunks(&newer).collect::<Vec<_>>().concat()).expect("chunks");
        let count = assembler.new_bytes as usize / VALUE_BYTES;
        assert_eq!(assembler.finish().map(|store| store.digest()), Ok(newer.digest()));
        count
    };
    assert_eq!(new_values(None), 4);
    // The first value of `/a` is in neither tree, and not in its last event.
    assert_eq!(new_values(Some(Arc::new(own))), 2);
}

proptest! {
    #[test]
    fn a_store_needs_all_its_chunks(writes in writes(), lost: prop::sample::Index) {
        let mut store = Store::default();
        for write in writes {
            let (id, command) = (RequestId::default(), Command::Write(Caller::Unverified, write));
            prop_assert_eq!(decode_command(&encode_command(id, &command)), Some(Ok((id, command.clone()))));
            let _ = store.apply(&command, 0, &mut Vec::new());
        }
        let mut chunks: Vec<Bytes> = chunks(&store).collect();
        let records = |store: &Store| store.records().collect::<Vec<_>>();
        prop_assert_eq!(assembled(&chunks.concat()).map(|it| records(&it)), Ok(records(&store)));
        if chunks.len() > 1 {
            chunks.remove(lost.index(chunks.len()));
            prop_assert!(assembled(&chunks.concat()).is_err());
        }
    }

    #[test]
    fn no_bytes_cause_a_panic(at: prop::sample::Index, byte: u8) {
        let mut store = Store::default();
        for command in log() {
            let mut changed = command.to_vec();
            changed[at.index(command.len())] = byte;
            if let Some(Ok((_, command))) = decode_command(&changed) {
                let _ = store.apply(&command, 0, &mut Vec::new());
            }
        }
        for chunk in chunks(&store) {
            let mut payload = frame::decode(&chunk).expect("a frame").1.to_vec();
            *at.get_mut(&mut payload) = byte;
            let _ = Assembler::default().chunk(&payload);
        }
    }
}
