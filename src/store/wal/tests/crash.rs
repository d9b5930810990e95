//! Power cuts at every disk operation, compared with a model.
//!
//! The model is the list of states after each elementary operation. The recovered log must equal one of them,
//! not older than the last acknowledged operation.

use std::sync::{Arc, Mutex};

use crate::runtime::memory::{Loss, draw, run, yield_now};

use super::*;

#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    entries: Vec<LogEntry>,
    purged: Option<LogPosition>,
    vote: Option<Vote>,
}

impl Model {
    fn last(&self) -> Option<LogPosition> {
        self.entries.last().map(|entry| entry.position).or(self.purged)
    }
}

/// States after each operation.
#[derive(Default)]
struct History {
    states: Vec<Model>,
    /// Number of acknowledged operations.
    acknowledged: Arc<Mutex<usize>>,
    term: u64,
}

impl History {
    fn current(&self) -> Model {
        self.states.last().cloned().unwrap_or_default()
    }

    fn change(&mut self, change: impl FnOnce(&mut Model)) {
        let mut model = self.current();
        change(&mut model);
        self.states.push(model);
    }

    /// Acknowledges all operations so far when it is called.
    fn acknowledge(&self) -> impl FnOnce() + Send + use<> {
        let (acknowledged, count) = (self.acknowledged.clone(), self.states.len());
        move || {
            let mut acknowledged = acknowledged.lock().unwrap();
            assert!(*acknowledged <= count, "acknowledged out of order");
            *acknowledged = count;
        }
    }

    /// Checks the recovered state and continues from it.
    fn recover(&mut self, found: Model, context: &str) {
        let acknowledged = *self.acknowledged.lock().unwrap();
        let first = acknowledged.saturating_sub(1);
        let empty = std::iter::once(Model::default()).take(usize::from(acknowledged == 0));
        let is_allowed = empty.chain(self.states.iter().skip(first).cloned()).any(|state| state == found);
        let allowed = &self.states[first.min(self.states.len())..];
        assert!(is_allowed, "{context}: {found:?} is none of {allowed:?}");
        self.states = vec![found];
        *self.acknowledged.lock().unwrap() = 1;
    }
}

/// Random operations on a log and on its history.
struct Workload<'a> {
    wal: &'a Wal<Memory>,
    history: &'a Mutex<History>,
    random: &'a mut u64,
}

impl Workload<'_> {
    /// Runs `steps` operations, or fewer if the power fails.
    async fn run(&mut self, steps: usize) -> io::Result<()> {
        for _ in 0..steps {
            let kind = draw(self.random) % 10;
            let is_empty = self.history.lock().unwrap().current().entries.is_empty();
            match kind {
                0..6 => self.append(),
                6 | 7 => self.save_vote().await?,
                8 if !is_empty => self.truncate().await?,
                9 if !is_empty => self.purge().await?,
                _ => {}
            }
            self.wal.save_committed(self.wal.last());
            yield_now().await;
        }
        self.wal.flush().await
    }

    /// Appends up to four entries without waiting for them.
    fn append(&mut self) {
        let count = draw(self.random) % 4 + 1;
        let mut entries = Vec::new();
        let mut history = self.history.lock().unwrap();
        for _ in 0..count {
            let index = history.current().last().map_or(0, |last| last.index + 1);
            let new = entry(history.term, index, (draw(self.random) % 900) as usize);
            history.change(|model| model.entries.push(new.clone()));
            entries.push(new);
        }
        let acknowledge = history.acknowledge();
        self.wal.append(entries, move |result| {
            if result.is_ok() {
                acknowledge();
            }
        });
    }

    async fn save_vote(&mut self) -> io::Result<()> {
        let (vote, acknowledge) = {
            let mut history = self.history.lock().unwrap();
            history.term += 1;
            let vote = vote(history.term);
            history.change(|model| model.vote = Some(vote));
            (vote, history.acknowledge())
        };
        self.wal.save_vote(vote).await?;
        acknowledge();
        Ok(())
    }

    async fn truncate(&mut self) -> io::Result<()> {
        let (after, acknowledge) = {
            let mut history = self.history.lock().unwrap();
            let keep = draw(self.random) as usize % history.current().entries.len();
            history.term += 1;
            history.change(|model| model.entries.truncate(keep));
            (history.current().last(), history.acknowledge())
        };
        self.wal.truncate_after(after).await?;
        acknowledge();
        Ok(())
    }

    async fn purge(&mut self) -> io::Result<()> {
        let (position, acknowledge) = {
            let mut history = self.history.lock().unwrap();
            let model = history.current();
            let last_purged = draw(self.random) as usize % model.entries.len();
            let position = model.entries[last_purged].position;
            history.change(|model| {
                model.entries.drain(..=last_purged);
                model.purged = Some(position);
            });
            (position, history.acknowledge())
        };
        self.wal.purge(position).await?;
        acknowledge();
        Ok(())
    }
}

async fn read_model(wal: &Wal<Memory>, recovered: &Recovered) -> Model {
    let model = Model { entries: all(wal).await, purged: recovered.purged, vote: recovered.vote };
    assert_eq!(recovered.last, model.last());
    model
}

/// Runs one incarnation: opens and checks the log, then works until the power fails during disk operation
/// `step` (0: never). Returns the number of disk operations.
fn run_until_cut(
    disk: &MemoryDisk,
    history: &Mutex<History>,
    random: &mut u64,
    step: u64,
    context: &str,
) -> u64 {
    if step > 0 {
        disk.fail_at(step);
    }
    let _ = run(async {
        let Ok((wal, recovered)) = Wal::<Memory>::open(disk.clone(), options()).await else {
            assert!(step > 0, "{context}: does not open");
            return;
        };
        wal.placeholders().begin();
        let found = read_model(&wal, &recovered).await;
        history.lock().unwrap().recover(found, context);
        let _ = Workload { wal: &wal, history, random }.run(25).await;
    });
    disk.operations()
}

fn losses(seed: u64) -> [Loss; 4] {
    [Loss::All, Loss::None, Loss::Some(seed), Loss::Some(!seed)]
}

#[test]
fn a_power_cut_at_any_step_loses_nothing_acknowledged() {
    for seed in 0..6 {
        let steps = run_until_cut(&MemoryDisk::default(), &Mutex::default(), &mut seed.clone(), 0, "uncut");
        for step in 1..=steps {
            for loss in losses(seed * 1000 + step) {
                let context = format!("seed {seed}, cut at {step}, {loss:?}");
                let (disk, history, mut random) = (MemoryDisk::default(), Mutex::default(), seed);
                run_until_cut(&disk, &history, &mut random, step, &context);
                disk.cut(loss);
                run_until_cut(&disk, &history, &mut random, 0, &context);
            }
        }
    }
}

#[test]
fn repeated_power_cuts() {
    for seed in 0..150u64 {
        let (disk, history, mut random) = (MemoryDisk::default(), Mutex::default(), seed);
        let mut incarnation = 0;
        for round in 0..25 {
            // An early cut interrupts recovery itself.
            let step = if draw(&mut random).is_multiple_of(3) {
                draw(&mut random) % 6
            } else {
                draw(&mut random) % 60
            };
            let loss = losses(draw(&mut random))[draw(&mut random) as usize % 4];
            let context = format!("seed {seed}, round {round}, cut at {}, {loss:?}", step + 1);
            run_until_cut(&disk, &history, &mut random, step + 1, &context);
            if draw(&mut random).is_multiple_of(3) {
                disk.restart();
                run_until_cut(&disk, &history, &mut random, step + 1, &context);
            }
            disk.cut(loss);
            let recovered = run(async { open(&disk).await.1 }).unwrap();
            assert!(recovered.incarnation > incarnation, "{context}");
            incarnation = recovered.incarnation;
            disk.cut(Loss::None);
        }
    }
}
