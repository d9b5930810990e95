//! The files of a run: traces of members and histories of clients. They are told apart by their content.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use etched::os::trace::record::{TraceEvent, TraceRecord, next_record};
use etched::runtime::Observation;
use sim_workloads::history_file::{self, Entry};

use crate::scenario_files::files_in;

/// One event of a run.
#[derive(Debug)]
pub enum Event {
    /// A process of a member began. `is_new`: it has no data.
    Started {
        member: u32,
        is_new: bool,
    },
    /// A member reported an observation.
    Observed(u32, Observation),
    /// The records of a member begin with this state.
    Continued(u32, Observation),
    /// Records of a member are missing.
    Lost(u32, u64),
    Client(Entry),
}

/// All files of a run.
#[derive(Debug, Default)]
pub struct Input {
    /// By the member's number: its files, oldest first.
    pub traces: BTreeMap<u32, Vec<Vec<u8>>>,
    /// Each with its name.
    pub histories: Vec<(PathBuf, String)>,
}

impl Input {
    /// Reads files, and all files of folders.
    pub fn read(paths: &[PathBuf]) -> Result<Input, String> {
        let mut input = Input::default();
        for path in paths {
            if path.is_dir() {
                input.add_folder(path)?;
            } else {
                input.add(path)?;
            }
        }
        Ok(input)
    }

    /// Refuses files that would pass only because there is nothing in them.
    pub(crate) fn with_events(self) -> Result<Input, String> {
        let is_observed = |record: TraceRecord| matches!(record.event, TraceEvent::Observed(_));
        let is_call =
            |(_, entry): &(u64, Entry)| matches!(entry, Entry::Call { .. } | Entry::WatchOpened { .. });
        if self.traces.keys().any(|member| self.records(*member).any(is_observed))
            || self.entries()?.iter().any(is_call)
        {
            return Ok(self);
        }
        Err("the files have no event and no request, so there is nothing to check".to_owned())
    }

    fn add_folder(&mut self, folder: &Path) -> Result<(), String> {
        let files = [files_in(folder, "trace")?, files_in(folder, "history")?].concat();
        if files.is_empty() {
            return Err(format!(
                "{} has no *.trace and no *.history; name files of --trace-file",
                folder.display()
            ));
        }
        files.iter().try_for_each(|file| self.add(file))
    }

    fn add(&mut self, path: &Path) -> Result<(), String> {
        let content = read(path)?;
        // A program that sends nothing in a run without faults has an empty history.
        if content.first().map_or(path.extension() == Some("history".as_ref()), |first| *first == b'[') {
            let text = String::from_utf8(content).map_err(|_| format!("{} is no text", path.display()))?;
            self.histories.push((path.to_owned(), text));
            return Ok(());
        }
        if next_record(&mut content.as_slice()).is_none() {
            return Err(format!("{} is neither a trace nor a history", path.display()));
        }
        let file = |ending| {
            let mut name = path.as_os_str().to_owned();
            name.push(ending);
            std::fs::read(name).ok()
        };
        let files = [file(".old"), Some(content), file(".next")].into_iter().flatten().collect();
        let number = number_of(path).filter(|number| !self.traces.contains_key(number));
        let next = self.traces.last_key_value().map_or(1, |(last, _)| last + 1);
        self.traces.insert(number.unwrap_or(next), files);
        Ok(())
    }

    /// The members whose traces there are.
    pub fn members(&self) -> Vec<u32> {
        self.traces.keys().copied().collect()
    }

    pub fn has_history(&self) -> bool {
        !self.histories.is_empty()
    }

    /// The records of a member, oldest first.
    pub fn records(&self, member: u32) -> impl Iterator<Item = TraceRecord> {
        let files = self.traces.get(&member).into_iter().flatten();
        files.enumerate().flat_map(|(number, file)| {
            let mut rest = file.as_slice();
            let records = std::iter::from_fn(move || next_record(&mut rest));
            // The state with which a file continues is known from the file before it.
            records.filter(move |record| number == 0 || !matches!(record.event, TraceEvent::Continued(_)))
        })
    }

    /// For each process of a member, whether it had no data when it began.
    pub fn starts(&self, member: u32) -> Vec<bool> {
        let mut starts = Vec::new();
        for record in self.records(member) {
            match (record.event, starts.last_mut()) {
                (TraceEvent::Began { .. }, _) => starts.push(false),
                (TraceEvent::Observed(Observation::Recovered { incarnation, applied, .. }), Some(is_new)) => {
                    *is_new = incarnation == 1 && applied.is_none();
                }
                _ => {}
            }
        }
        starts
    }

    /// The events of clients. The last line may be incomplete.
    pub fn entries(&self) -> Result<Vec<(u64, Entry)>, String> {
        let mut entries = Vec::new();
        for (path, text) in &self.histories {
            for (number, line) in
                text.split_inclusive('\n').enumerate().filter(|(_, line)| line.ends_with('\n'))
            {
                let entry = history_file::parse(line);
                entries.push(entry.map_err(|error| format!("{}:{}: {error}", path.display(), number + 1))?);
            }
        }
        entries.sort_by_key(|(time_ns, _)| *time_ns);
        Ok(entries)
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// 2 for `n2.trace`.
fn number_of(path: &Path) -> Option<u32> {
    let name = path.file_name()?.to_str()?.strip_prefix('n')?;
    name.split('.').next()?.parse().ok().filter(|number| *number > 0)
}
