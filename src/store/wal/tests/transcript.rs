//! Replays `recovery.transcript`: operations on a log, damage to its files, and the result of the next start.
//! The transcript's head explains the commands.

use std::fmt::Write;

use crate::runtime::Disk;
use crate::runtime::memory::{Loss, run, transcript};

use super::*;

#[test]
fn recovery() {
    transcript::check("src/store/wal/tests/recovery.transcript", |text| {
        run(replay(text)).expect("no disk operation fails")
    });
}

/// Runs all commands of a transcript. Returns its text with the actual results.
async fn replay(text: &str) -> String {
    let (mut actual, mut log) = (String::new(), Log::default());
    for line in transcript::inputs(text) {
        actual.push_str(line);
        actual.push('\n');
        let words: Vec<&str> = line.split_whitespace().collect();
        if words.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(result) = log.execute(&words).await.unwrap_or_else(|| panic!("unknown command: {line}")) {
            writeln!(actual, "{result}").expect("writing to a string succeeds");
        }
    }
    actual
}

/// A log between and during its starts.
#[derive(Default)]
struct Log {
    disk: MemoryDisk,
    wal: Option<Wal<Memory>>,
}

impl Log {
    /// Executes one command. Returns the result if the command has one, and `None` for an unknown command.
    async fn execute(&mut self, words: &[&str]) -> Option<Option<String>> {
        match *words {
            ["new"] => *self = Log::default(),
            ["start"] => return Some(Some(self.start().await)),
            ["stop"] => self.wal = None,
            ["power", "cut"] => {
                self.wal = None;
                self.disk.cut(Loss::All);
            }
            ["tear", segment] => {
                self.damage(segment, "last", |generation, file, _| tear(generation, file))?
            }
            ["flip", segment, batch] => {
                self.damage(segment, batch, |_, file, batch| file[batch.start + 50] ^= 1)?;
            }
            ["version", segment, batch] => {
                self.damage(segment, batch, |_, file, batch| file[batch.start + 4] = 9)?;
            }
            ["remove", segment] => {
                let name = segment_name(segment.parse().ok()?);
                self.disk.subdirectory(DIRECTORY).remove(&name).await.ok()?;
            }
            _ => self.write(words).await?,
        }
        Some(None)
    }

    /// Executes a command that writes to the running log.
    async fn write(&mut self, words: &[&str]) -> Option<()> {
        let wal = self.wal.as_ref()?;
        match *words {
            ["append", term, indexes, ref size @ ..] => {
                let (first, last) = indexes.split_once("..").unwrap_or((indexes, indexes));
                let (term, first, last): (_, u64, u64) =
                    (term.parse().ok()?, first.parse().ok()?, last.parse().ok()?);
                let bytes = size.first().map_or(Some(10), |size| size.parse().ok())?;
                append(wal, (first..=last).map(|index| entry(term, index, bytes)).collect()).await;
            }
            ["vote", term] => wal.save_vote(vote(term.parse().ok()?)).await.ok()?,
            ["truncate", after] => wal.truncate_after(position(after)?).await.ok()?,
            ["purge", up_to] => wal.purge(position(up_to)??).await.ok()?,
            ["commit", up_to] => wal.save_committed(position(up_to)?),
            ["sync"] => wal.flush().await.ok()?,
            _ => return None,
        }
        Some(())
    }

    async fn start(&mut self) -> String {
        self.wal = None;
        let (wal, recovered) = match Wal::<Memory>::open(self.disk.clone(), options()).await {
            Ok(opened) => opened,
            Err(error) => return format!("! {error}"),
        };
        let Recovered { vote, committed, purged, last, incarnation } = recovered;
        let mut result = format!("= start {incarnation}");
        if let Some(vote) = vote {
            write!(result, ", vote {}", vote.term).expect("writing to a string succeeds");
        }
        for (name, position) in [("committed", committed), ("purged", purged), ("last", last)] {
            if let Some(LogPosition { term, index, .. }) = position {
                write!(result, ", {name} {term}/{index}").expect("writing to a string succeeds");
            }
        }
        let entries = all(&wal).await;
        write!(result, ", {} entries", entries.len()).expect("writing to a string succeeds");
        self.wal = Some(wal);
        result
    }

    /// Changes a segment's file. `change` gets the range of one batch, given by its number or as `last`.
    fn damage(
        &self,
        segment: &str,
        batch: &str,
        change: impl FnOnce(u64, &mut [u8], Range<usize>),
    ) -> Option<()> {
        let generation = segment.parse().ok()?;
        let mut found = None;
        self.disk.damage(&format!("{DIRECTORY}/{}", segment_name(generation)), |file| {
            let batches = batches(generation, file);
            let number = batch.parse().unwrap_or(batches.len() - 1);
            found = batches.get(number).cloned().map(|batch| change(generation, file, batch));
        });
        found
    }
}

/// Parses `term/index`, or `-` for no position.
fn position(word: &str) -> Option<Option<LogPosition>> {
    if word == "-" {
        return Some(None);
    }
    let (term, index) = word.split_once('/')?;
    Some(Some(at(term.parse().ok()?, index.parse().ok()?)))
}
