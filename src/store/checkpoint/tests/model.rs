//! The engine gives the results of the resident model, whatever happens to it in between.

use proptest::prelude::*;

use super::*;
use crate::types::Hold;

#[derive(Clone, Debug)]
enum Step {
    Commands(u64),
    Save,
    Rewrite {
        is_thorough: bool,
        commands: u64,
        saves: bool,
    },
    /// Also changes the sizes.
    Restart(Sizes, Option<u64>),
    /// A leader that is so many commands ahead sends so many records.
    Snapshot(u64, usize),
    /// A reader keeps the state until the end.
    Read,
}

fn sizes() -> impl Strategy<Value = Sizes> {
    let one_of = prop::sample::select;
    (one_of(vec![1, 700, 5000, 1 << 20]), one_of(vec![0, 400, 1 << 20]), one_of(vec![1, 100, 512])).prop_map(
        |(table_bytes, cache_bytes, inline): (u64, u64, u64)| Sizes {
            table_bytes,
            cache_bytes,
            inline_bytes: inline as u16,
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..60_u64).prop_map(Step::Commands),
        4 => Just(Step::Save),
        3 => (any::<bool>(), 0..30_u64, any::<bool>())
            .prop_map(|(is_thorough, commands, saves)| Step::Rewrite { is_thorough, commands, saves }),
        2 => (sizes(), any::<Option<u64>>()).prop_map(|(sizes, cut)| Step::Restart(sizes, cut)),
        2 => (1..100_u64, 0..60_usize).prop_map(|(ahead, records)| Step::Snapshot(ahead, records)),
        1 => Just(Step::Read),
    ]
}

/// The commands of a run are one log, so that a member finds the same records after a restart and at its leader.
fn next_command(model: &Model, seed: u64) -> Command {
    random_command(&model.state, &mut (seed ^ model.index.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
}

fn follow(member: &mut Member, count: u64, seed: u64) -> Result<(), CheckpointError> {
    (0..count).try_for_each(|left| {
        member.apply(next_command(&member.model, seed))?;
        member.changes.note_removed(&member.state.remove_compacted(left as usize % 8).removed);
        Ok(())
    })
}

struct Reader {
    state: State,
    model: State,
    hold: Hold,
}

impl Reader {
    fn new(member: &mut Member) -> Reader {
        let holds = &member.tables.activity().garbage.holds;
        let hold = holds.begin_epoch();
        member.state.set_hold(holds.begin_epoch());
        let mut state = member.state.clone();
        state.set_hold(hold.clone());
        Reader { state, model: member.model.state.clone(), hold }
    }

    /// Only a revoked hold excuses a missing value, and nothing excuses a wrong one.
    fn finish(self) {
        if !self.hold.is_revoked() {
            return assert_same(&self.state, &self.model);
        }
        for (record, expected) in self.state.view().records().zip(self.model.view().records()) {
            match record.fetch(Reads::Blocking) {
                Ok(value) => assert_eq!(&value[..], expected.value()),
                Err(unread) => assert!(unread.is_released(), "{unread}"),
            }
        }
    }
}

async fn check(seed: u64, first: Sizes, steps: Vec<Step>) -> Result<(), CheckpointError> {
    let (disk, mut saved, mut readers) = (MemoryDisk::default(), Model::default(), Vec::new());
    let mut member = Member::open(&disk, first, &[Model::default()]).await?;
    let mut committed = 0;
    for step in steps {
        match step {
            Step::Commands(count) => follow(&mut member, count, seed)?,
            Step::Save => saved = member.save().await.map(|()| member.model.clone())?,
            Step::Rewrite { is_thorough, commands, saves } => {
                let thoroughness = if is_thorough { member.tables.thorough() } else { Thoroughness::Usual };
                let meanwhile = async |member: &mut Member| {
                    follow(member, commands, seed)?;
                    if saves {
                        saved = member.save().await.map(|()| member.model.clone())?;
                    }
                    Ok(())
                };
                member.rewrite(thoroughness, meanwhile).await?;
            }
            Step::Restart(sizes, cut) => {
                readers.drain(..).for_each(Reader::finish);
                drop(member);
                cut.map_or_else(|| disk.restart(), |seed| disk.cut(Loss::Some(seed)));
                member = Member::open(&disk, sizes, &[saved.clone()]).await?;
            }
            Step::Snapshot(ahead, records) => {
                let mut leader = member.model.clone();
                // No leader is behind an earlier one.
                committed = committed.max(leader.index) + ahead;
                (leader.index..committed).for_each(|_| drop(leader.apply(next_command(&leader, seed))));
                if member.receive(&leader, records).await? {
                    saved = leader;
                }
            }
            Step::Read => readers.push(Reader::new(&mut member)),
        }
        assert_same(&member.state, &member.model.state);
        assert!(member.tables.cache().bytes() <= member.sizes.cache_bytes);
    }
    readers.into_iter().for_each(Reader::finish);
    Ok(())
}

proptest! {
    #[test]
    fn the_engine_equals_the_resident_model(seed: u64, sizes in sizes(), steps in prop::collection::vec(step(), 1..30)) {
        run(check(seed, sizes, steps)).unwrap().unwrap();
    }
}

#[test]
fn saved_values_leave_memory_and_removed_ones_the_disk() {
    let disk = MemoryDisk::default();
    let mut member = Member::new(&disk, Sizes { table_bytes: 20_000, ..SMALL });
    for number in (0..200).chain((0..200).filter(|number| number % 4 > 0)) {
        let put =
            PutRequest { key: format!("{number}").into(), value: vec![7; 1000].into(), ..Default::default() };
        member.apply(Command::Put(put)).unwrap();
    }
    run(member.save()).unwrap().unwrap();
    assert!(member.state.view().records().all(|record| record.cached().is_none()));
    let revision = member.state.revision();
    member.apply(Command::Compaction(CompactionRequest { revision, physical: false })).unwrap();
    member.changes.note_removed(&member.state.remove_compacted(usize::MAX).removed);
    let mut table_bytes = |thoroughness| {
        run(async {
            while member.save().await.is_ok() && member.rewrite(thoroughness, async |_| Ok(())).await.unwrap()
            {
            }
        })
        .unwrap();
        let (live, garbage) = member.tables.activity().live_and_garbage_bytes();
        assert_eq!(disk.names().len(), member.tables.numbers().len() + 1, "the files of old tables are gone");
        live + garbage
    };
    assert!((215_000..245_000).contains(&table_bytes(Thoroughness::Usual)));
    assert!((200_000..210_000).contains(&table_bytes(Thoroughness::AllBelow(u64::MAX))));
}

#[test]
fn a_large_state_that_is_saved_at_once_gets_larger_tables() {
    let mut member = Member::new(&MemoryDisk::default(), Sizes { table_bytes: 500, ..SMALL });
    for number in 0..2000 {
        let (key, value) = (format!("key-{number}").into(), vec![7; 500].into());
        member.apply(Command::Put(PutRequest { key, value, ..PutRequest::default() })).unwrap();
    }
    run(member.save()).unwrap().unwrap();
    assert!(member.tables.numbers().len() < 1000, "each takes a file descriptor");
}
