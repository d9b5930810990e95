//! The checkpoint on a disk in memory, beside a state that has all its values in memory and is never saved.

mod compression;
mod convert;
mod damage;
mod draft;
mod full_disk;
mod model;
mod power_cuts;

use super::*;
use crate::runtime::memory::{Loss, Memory, MemoryDisk, draw, run};
use crate::state::View;
use crate::store::codec::Encoding;
use crate::types::limits::COMPRESSION_LEVEL;
use crate::types::{
    ClusterVersion, Command, CompactionRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest,
    DowngradeStep, Envelope, KeyRange, KeyValueFields, LeaseTick, PutRequest, Reads, RequestId, RequestOp,
    TxnRequest, set_inline_bytes,
};

/// What a run may vary. None of it may change a result.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    table_bytes: u64,
    cache_bytes: u64,
    inline_bytes: u16,
}

const SMALL: Sizes = Sizes { table_bytes: 2000, cache_bytes: 600, inline_bytes: 100 };

/// The resident model, and its position in the log.
#[derive(Clone, Default)]
struct Model {
    state: State,
    index: u64,
}

/// A state on tables, and the model that gets the same commands.
struct Member {
    sizes: Sizes,
    tables: Tables<Memory>,
    incoming: Incoming<Memory>,
    state: State,
    changes: Changes,
    model: Model,
}

fn position(index: u64) -> LogPosition {
    LogPosition { index, ..LogPosition::default() }
}

fn membership(index: u64) -> Bytes {
    Bytes::from(format!("members at {index}"))
}

fn downgrade() -> Command {
    Command::Downgrade(DowngradeStep::Enable(ClusterVersion::PRESENT.previous().expect("there is one")))
}

/// The next step of an upgrade, a downgrade and its cancellation, which change the encoding of the tables.
fn change_of_version(state: &State) -> Option<Command> {
    match (state.revision() % 150, state.downgrade()) {
        (20.., None) if state.level() < COMPRESSION_LEVEL => Some(Command::RaiseLevel(COMPRESSION_LEVEL)),
        (120.., None) => Some(downgrade()),
        (..120, Some(_)) => Some(Command::Downgrade(DowngradeStep::End)),
        _ => None,
    }
}

/// Two in three compress.
fn random_value(random: &mut u64) -> Bytes {
    let (kind, length, mut noise) = (draw(random) as u8 % 3, draw(random) as usize % 4 * 90, 1);
    (0..length).map(|_| if kind == 2 { draw(&mut noise) as u8 } else { kind }).collect()
}

fn random_command(state: &State, random: &mut u64) -> Command {
    if let Some(command) = change_of_version(state) {
        return command;
    }
    let key = Bytes::from(format!("key-{}", draw(random) % 20));
    let value = random_value(random);
    let put = PutRequest { key: key.clone(), value: value.clone(), ..PutRequest::default() };
    match draw(random) % 18 {
        0..8 => Command::Put(put),
        8 => Command::Put(PutRequest { key, ignore_value: true, ..PutRequest::default() }),
        9 | 10 => {
            let result = [CompareResult::Equal, CompareResult::Less][draw(random) as usize % 2];
            let compare =
                vec![Compare { range: KeyRange::single(key), result, target: CompareTarget::Value(value) }];
            Command::Txn(TxnRequest { compare, success: vec![RequestOp::Put(put)], failure: Vec::new() })
        }
        11 => Command::DeleteRange(DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false }),
        12 => {
            let range = KeyRange { key, range_end: "key-2".into() };
            Command::DeleteRange(DeleteRangeRequest { range, prev_kv: true })
        }
        13 | 14 => Command::LeaseGrant { id: (draw(random) % 100) as i64 - 50, ttl: 60 },
        15 => Command::LeaseRevoke { id: (draw(random) % 100) as i64 - 50 },
        16 => Command::LeaseTick(LeaseTick {
            term: 1,
            clock_ms: state.leases().clock() + draw(random) % 20_000,
            renewed: state.leases().iter().map(|(id, _)| id).take(3).collect(),
        }),
        _ => {
            let revision = (draw(random) % state.revision() as u64) as i64 + 1;
            Command::Compaction(CompactionRequest { revision, physical: false })
        }
    }
}

fn envelope(command: Command) -> Envelope {
    Envelope { request_id: RequestId::default(), caller: None, client: None, command }
}

impl Model {
    fn apply(&mut self, command: Command) -> crate::state::Applied {
        set_inline_bytes(u16::MAX);
        self.index += 1;
        self.state.apply(&envelope(command))
    }

    fn steps(&mut self, count: u64, random: &mut u64) {
        (0..count).for_each(|_| drop(self.apply(random_command(&self.state, random))));
    }
}

type Content = (KeyValueFields, Vec<u8>, Vec<u8>);

/// All records with their values. Errors: one cannot be read.
fn contents(view: &View) -> Result<Vec<Content>, String> {
    let content = |record: KeyValue| {
        let value = record.fetch(Reads::Blocking).map_err(|unread| unread.to_string())?;
        Ok((record.fields(), record.key().to_vec(), value.to_vec()))
    };
    view.records().map(content).collect()
}

fn assert_same(state: &State, model: &State) {
    assert_eq!(state.meta(), model.meta());
    assert_eq!([state.digest(), state.recompute_digest()], [model.digest(); 2]);
    assert_eq!(contents(&state.view()), contents(&model.view()));
    assert_eq!(state.view().hash_kv(0), model.view().hash_kv(0));
    assert!(state.view().lease_records().eq(model.view().lease_records()));
}

impl Member {
    /// The checkpoint must hold one of `saved`, or nothing if that is an empty model.
    async fn open(disk: &MemoryDisk, sizes: Sizes, saved: &[Model]) -> Result<Member, CheckpointError> {
        set_inline_bytes(sizes.inline_bytes);
        let Opened { tables, loaded, incoming } = Tables::open(disk, sizes.table_bytes).await?;
        tables.cache().set_capacity(sizes.cache_bytes, None);
        let index = loaded.as_ref().map_or(0, |loaded| loaded.applied.index);
        assert!(loaded.iter().all(|loaded| loaded.membership == membership(index)));
        let model = saved.iter().find(|model| model.index == index).expect("the state was saved").clone();
        let state = loaded.map_or_else(State::new, |loaded| loaded.state);
        assert_eq!(state.digest(), model.state.digest());
        Ok(Member { sizes, tables, incoming, state, changes: Changes::default(), model })
    }

    fn new(disk: &MemoryDisk, sizes: Sizes) -> Member {
        Member::reopen(disk, sizes, &Model::default())
    }

    fn reopen(disk: &MemoryDisk, sizes: Sizes, saved: &Model) -> Member {
        let member = run(Member::open(disk, sizes, std::slice::from_ref(saved))).unwrap().expect("it opens");
        assert_same(&member.state, &saved.state);
        member
    }

    /// Errors: a value cannot be read.
    fn apply(&mut self, command: Command) -> Result<(), CheckpointError> {
        set_inline_bytes(self.sizes.inline_bytes);
        let applied = self.state.try_apply(&envelope(command.clone())).map_err(CheckpointError::unread)?;
        let expected = self.model.apply(command);
        assert_eq!((applied.response, applied.events), (expected.response, expected.events));
        self.changes.leases.extend(self.state.take_touched_leases());
        Ok(())
    }

    fn steps(&mut self, count: u64, random: &mut u64) -> Result<(), CheckpointError> {
        (0..count).try_for_each(|_| {
            self.apply(random_command(&self.state, random))?;
            self.changes.note_removed(&self.state.remove_compacted((draw(random) % 8) as usize).removed);
            Ok(())
        })
    }

    async fn save(&mut self) -> Result<(), CheckpointError> {
        let (index, changes) = (self.model.index, std::mem::take(&mut self.changes));
        let saved =
            self.tables.save(&self.state.view(), position(index), membership(index), &changes, false).await;
        saved.inspect_err(|_| self.changes.put_back(changes))
    }

    /// Copies the tables that are most worth it, with `meanwhile` between its beginning and its end. False if none is.
    async fn rewrite(
        &mut self,
        thoroughness: Thoroughness,
        meanwhile: impl AsyncFnOnce(&mut Member) -> Result<(), CheckpointError>,
    ) -> Result<bool, CheckpointError> {
        let Some(mut rewrite) = self.tables.begin_rewrite(thoroughness, &[]) else { return Ok(false) };
        let (view, (first, last)) = (self.state.view(), rewrite.revisions.clone().into_inner());
        // Stands in for the hold that the view has in a real member.
        let _sources = self.tables.claims();
        meanwhile(self).await?;
        for record in view.physical_records_from(first).take_while(|record| record.revision() <= last) {
            let value = record.fetch(Reads::Blocking).map_err(CheckpointError::unread)?;
            rewrite.push(record, value)?;
        }
        self.tables.adopt(rewrite.finish()?);
        Ok(true)
    }

    /// Receives at most `limit` new records of the state of `leader`. Installs it if that was all.
    async fn receive(&mut self, leader: &Model, limit: usize) -> Result<bool, CheckpointError> {
        set_inline_bytes(self.sizes.inline_bytes);
        let (base, own) = (self.tables.activity().saved_revision(), self.state.view());
        if self.incoming.held().main <= base || self.incoming.held().main > leader.state.revision() {
            self.incoming.reset(base).await?;
        }
        let (mut records, mut left) = (Vec::new(), limit);
        for record in leader.state.view().records() {
            let at = record.revision();
            if at > self.incoming.held() {
                let Some(fewer) = left.checked_sub(1) else { return Ok(false) };
                left = fewer;
                let copy = KeyValue::new(record.fields(), record.key(), record.value());
                self.incoming.add(&[copy], Encoding::of(&leader.state.view()))?;
                self.incoming.list_full_tables().await?;
            }
            let held =
                if at.main <= self.incoming.base() { own.record_at(at) } else { self.incoming.record_at(at) };
            records.push(held.expect("the member holds it").clone());
        }
        let leases = leader.state.view().lease_records().collect::<Vec<_>>();
        let state = State::restore(leader.state.meta(), leases, records.into_iter()).expect("a whole state");
        let staged = self.incoming.stage()?;
        self.tables.install(&state.view(), position(leader.index), membership(leader.index), &staged).await?;
        (self.state, self.model, self.changes) = (state, leader.clone(), Changes::default());
        self.incoming.reset(0).await.map(|()| true)
    }
}

/// A member whose checkpoint has several tables.
fn saved_member(disk: &MemoryDisk, seed: u64) -> Member {
    let (mut member, mut random) = (Member::new(disk, SMALL), seed);
    for _ in 0..4 {
        member.steps(40, &mut random).unwrap();
        run(member.save()).unwrap().unwrap();
    }
    member
}
