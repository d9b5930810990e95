//! The strips of a machine: its disk, its clock, the links that are cut, and pauses.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use sim_world::{Fact, FactLog};

/// Changes with their times.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Strips {
    /// Time and files with unsynced bytes.
    disk: Vec<(u64, usize)>,
    /// Time and text of each failed sync, and of each power cut that met unsynced bytes.
    torn: Vec<(u64, String)>,
    /// Time, local time ahead of the true time in ns, rate in ppm off the true one, and the change in words.
    clock: Vec<(u64, i64, i64, String)>,
    /// Time and machines whose messages do not arrive, or that do not receive ours.
    cut: Vec<(u64, Vec<u32>)>,
    /// Time and whether the process is paused.
    pauses: Vec<(u64, bool)>,
}

/// Begins the names of files in the list of what is not synced.
const NAME_OF: &str = "the name of ";

/// A change of a clock in words.
fn clock_change(jump_ns: i64, wall_jump_ns: i64, rate_ppm: i64) -> String {
    match (jump_ns, wall_jump_ns, rate_ppm) {
        (1.., _, _) => format!("has a clock that jumps by {} ms", jump_ns / 1_000_000),
        (_, 0, 0) => "has a clock of the right speed again".to_string(),
        (_, 0, _) => {
            format!("has a clock that runs at {} % of the true speed", 100.0 + rate_ppm as f64 / 1e4)
        }
        _ => format!("has a wall clock that jumps by {} ms", wall_jump_ns / 1_000_000),
    }
}

#[derive(Default)]
struct State {
    /// Files with unsynced bytes.
    unsynced: BTreeSet<String>,
    /// Monotonic time minus true time at the first change.
    first_offset_ns: Option<i64>,
}

/// The strips of each machine up to `end_ns`.
pub fn strips(log: &FactLog, end_ns: u64) -> BTreeMap<u32, Strips> {
    let mut all: BTreeMap<u32, (State, Strips)> = BTreeMap::new();
    for (time_ns, fact) in log.facts.iter().filter(|(time_ns, _)| *time_ns <= end_ns) {
        match fact {
            Fact::CutLinks(links) => {
                all.iter_mut().for_each(|(node, (_, strips))| strips.cut_links(*time_ns, *node, links));
            }
            Fact::Machine { node, .. } => drop(all.entry(node.0).or_default()),
            Fact::Written { node, .. }
            | Fact::Renamed { node, .. }
            | Fact::FolderSynced { node, .. }
            | Fact::Synced { node, .. }
            | Fact::SyncFailed { node, .. }
            | Fact::PowerCut { node, .. }
            | Fact::Clock { node, .. }
            | Fact::Paused { node, .. } => {
                let (state, strips) = all.entry(node.0).or_default();
                strips.add(*time_ns, fact, state);
            }
        }
    }
    all.into_iter().map(|(node, (_, strips))| (node, strips)).collect()
}

impl Strips {
    fn add(&mut self, time_ns: u64, fact: &Fact, state: &mut State) {
        match fact {
            Fact::Written { path, .. } => {
                state.unsynced.insert(path.clone());
            }
            Fact::Renamed { path, .. } => {
                state.unsynced.insert(format!("{NAME_OF}{path}"));
            }
            Fact::FolderSynced { path: folder, .. } => state.unsynced.retain(|file| {
                let name = file.strip_prefix(NAME_OF);
                name.is_none_or(|name| name.rsplit_once('/').map_or("", |(folder, _)| folder) != folder)
            }),
            Fact::Synced { path, .. } => {
                state.unsynced.remove(path);
            }
            Fact::SyncFailed { path, .. } => {
                state.unsynced.remove(path);
                self.torn.push((time_ns, format!("fails to sync {path} and loses some of it")));
            }
            Fact::PowerCut { lost, .. } => {
                let files: Vec<String> = std::mem::take(&mut state.unsynced).into_iter().collect();
                if !files.is_empty() {
                    let part =
                        if *lost == "none" { "keeps all".to_string() } else { format!("loses {lost}") };
                    let files = files.join(", ");
                    self.torn.push((time_ns, format!("{part} of what was not synced: {files}")));
                }
            }
            Fact::Clock { before_ns, after_ns, rate_ppm, wall_jump_ns, .. } => {
                let offset = |local_ns: u64| local_ns as i64 - time_ns as i64;
                let first = *state.first_offset_ns.get_or_insert(offset(*before_ns));
                let jump_ns = after_ns.saturating_sub(*before_ns) as i64;
                let change = clock_change(jump_ns, *wall_jump_ns, *rate_ppm);
                self.clock.push((time_ns, offset(*after_ns) - first, *rate_ppm, change));
            }
            Fact::Paused { is_paused, .. } => self.pauses.push((time_ns, *is_paused)),
            Fact::Machine { .. } | Fact::CutLinks(_) => {}
        }
        if self.disk.last().map_or(0, |last| last.1) != state.unsynced.len() {
            self.disk.push((time_ns, state.unsynced.len()));
        }
    }

    fn cut_links(&mut self, time_ns: u64, node: u32, links: &[(u32, u32)]) {
        let others = links.iter().filter_map(|(from, to)| match (*from == node, *to == node) {
            (true, _) => Some(*to),
            (_, true) => Some(*from),
            _ => None,
        });
        let others: Vec<u32> = others.collect::<BTreeSet<u32>>().into_iter().collect();
        if self.cut.last().map_or(&[][..], |last| &last.1) != others {
            self.cut.push((time_ns, others));
        }
    }
}

#[test]
fn strips_follow_the_facts_of_their_machine() {
    let (node, path) = (sim_world::NodeId(1), || "wal/1.log".to_string());
    let clock = |before_ns, after_ns| Fact::Clock { node, before_ns, after_ns, rate_ppm: 0, wall_jump_ns: 0 };
    let facts = [
        (0, Fact::Machine { node, name: "n1".into() }),
        (10, Fact::Written { node, path: path() }),
        (20, Fact::Synced { node, path: path() }),
        (30, Fact::Written { node, path: path() }),
        (35, Fact::Renamed { node, path: path() }),
        (36, Fact::FolderSynced { node, path: "wal".into() }),
        (40, Fact::PowerCut { node, lost: "some" }),
        (50, Fact::CutLinks(vec![(1, 2), (3, 1), (3, 2)])),
        (60, clock(1060, 1560)),
        (99, Fact::CutLinks(Vec::new())),
    ];
    let log = FactLog { facts: facts.into(), ..FactLog::default() };
    let strips = &strips(&log, 90)[&1];
    assert_eq!(strips.disk, [(10, 1), (20, 0), (30, 1), (35, 2), (36, 1), (40, 0)]);
    assert!(strips.torn[0].1.starts_with("loses some of what was not synced"));
    assert_eq!(strips.cut, [(50, vec![2, 3])]);
    assert_eq!((strips.clock[0].0, strips.clock[0].1), (60, 500));
}
