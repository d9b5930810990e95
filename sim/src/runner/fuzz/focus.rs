//! The code at which a search aims.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

use etched::mutants::blocks::{Block, Kind};
use sim_workloads::names;

use crate::build_info;

const ALL_LINES: RangeInclusive<u32> = 0..=u32::MAX;

/// A file or directory, by its path in the repository, and lines in it.
type Place = (String, RangeInclusive<u32>);

/// The positions of the blocks that `--focus` and `--since` name.
pub fn select(blocks: &[Block], operands: &[String], since: Option<&str>) -> Result<BTreeSet<usize>, String> {
    let mut selected = BTreeSet::new();
    for operand in operands {
        let place = parse(operand)?;
        let found = blocks_at(blocks, &place);
        if found.is_empty() {
            return Err(why_not(blocks, operand, &place.0));
        }
        selected.extend(found);
    }
    if let Some(commit) = since {
        let changes = changes_since(commit)?;
        for in_file in changes.chunk_by(|one, next| one.0 == next.0) {
            let found: Vec<usize> = in_file.iter().flat_map(|place| blocks_at(blocks, place)).collect();
            // A changed constant or type may matter anywhere in its file.
            selected.extend(if found.is_empty() {
                blocks_at(blocks, &(in_file[0].0.clone(), ALL_LINES))
            } else {
                found
            });
        }
        if selected.is_empty() {
            println!("no simulated code has changed since {commit}, so the search has no focus");
        }
    }
    Ok(selected)
}

fn why_not(blocks: &[Block], operand: &str, path: &str) -> String {
    if blocks.iter().any(|block| block.file == path) {
        format!("--focus {operand}: no function has these lines; name others, or the whole file")
    } else if Path::new(operand).exists() {
        format!(
            "--focus {operand}: simulated members run no function there; name the code in src/ that uses it"
        )
    } else {
        let files: BTreeSet<&str> = blocks.iter().map(|block| block.file).collect();
        format!("--focus: {}", names::unknown("file", path, files))
    }
}

/// `PATH`, `PATH:LINE` or `PATH:FIRST-LAST`. The path may be absolute, or relative to the repository or to `src/`.
fn parse(operand: &str) -> Result<Place, String> {
    let (path, lines) = match operand.rsplit_once(':') {
        None => (operand, ALL_LINES),
        Some((path, lines)) => {
            let (first, last) = lines.split_once('-').unwrap_or((lines, lines));
            let lines = first.parse().ok().zip(last.parse().ok()).filter(|(first, last)| first <= last);
            let (first, last) =
                lines.ok_or(format!("--focus {operand}: write lines as PATH:12 or PATH:12-30"))?;
            (path, first..=last)
        }
    };
    let parts: Vec<&str> = path.split('/').filter(|part| !["", "."].contains(part)).collect();
    let is_outside =
        path.starts_with('/') || parts.first().is_some_and(|first| ["..", "src"].contains(first));
    let below = parts.iter().rposition(|part| is_outside && *part == "src").map_or(0, |at| at + 1);
    Ok(([&["src"], &parts[below..]].concat().join("/"), lines))
}

/// The blocks that begin in a place, and the innermost ones around its ends.
fn blocks_at(blocks: &[Block], (path, lines): &Place) -> Vec<usize> {
    let is_below =
        |file: &str| file.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let in_file: Vec<usize> = (0..blocks.len()).filter(|at| is_below(blocks[*at].file)).collect();
    let is_around = |block: &Block, line| block.kind != Kind::Outcome && block.lines.contains(line);
    let around =
        [lines.start(), lines.end()].map(|line| in_file.iter().rfind(|at| is_around(&blocks[**at], line)));
    let inside = in_file.iter().filter(|at| lines.contains(blocks[**at].lines.start()));
    inside.chain(around.into_iter().flatten()).copied().collect()
}

/// The lines of the working tree that differ from `commit`.
fn changes_since(commit: &str) -> Result<Vec<Place>, String> {
    let git = |arguments: &[&str]| {
        let mut command = Command::new("git");
        command
            .current_dir(build_info::checkout().unwrap_or(Path::new(".")))
            .args(arguments)
            .args(["--", ":/src"]);
        let output = command.output().map_err(|error| format!("--since needs git: {error}"))?;
        let [text, errors] =
            [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        let reason = errors.lines().next().unwrap_or_default();
        output
            .status
            .success()
            .then_some(text)
            .ok_or(format!("--since {commit} needs a checkout with that commit: {reason}"))
    };
    let mut changes = hunks(&git(&["diff-index", "--unified=0", "--end-of-options", commit])?);
    let new_files = git(&["ls-files", "--others", "--exclude-standard", "--full-name"])?;
    changes.extend(new_files.lines().map(|path| (path.to_owned(), ALL_LINES)));
    Ok(changes)
}

/// The new side of a unified diff. A deletion counts as a change of the line before it.
fn hunks(diff: &str) -> Vec<Place> {
    let mut path = "";
    let hunk = |line| {
        path = str::strip_prefix(line, "+++ ").unwrap_or(path);
        let lines = line.strip_prefix("@@ ")?.split(' ').nth(1)?;
        let (first, count) = lines.split_once(',').unwrap_or((lines, "1"));
        let (first, count): (u32, u32) = (first.parse().ok()?, count.parse().ok()?);
        Some((path.strip_prefix("b/")?.to_owned(), first..=first + count.saturating_sub(1)))
    };
    diff.lines().filter_map(hunk).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_lines_select_their_blocks() {
        let blocks = etched::mutants::blocks::all();
        let select = |operand: &str| select(&blocks, &[operand.to_owned()], None);
        let file = select("src/store/wal/open.rs").expect("a file");
        assert!(file.iter().all(|at| blocks[*at].file == "src/store/wal/open.rs"));
        for spelling in
            ["store/wal/open.rs", "./src/store/wal/open.rs", "/home/x/src/etched/src/store/wal/open.rs"]
        {
            assert_eq!(select(spelling).as_ref(), Ok(&file));
        }
        assert!(select("src/store/wal/").expect("a directory").is_superset(&file));
        let last = *file.iter().rfind(|at| blocks[**at].kind != Kind::Outcome).expect("a block");
        let line = select(&format!("store/wal/open.rs:{}", blocks[last].lines.start())).expect("a line");
        assert!(line.contains(&last) && line.len() < 8, "{line:?}");
        for wrong in [
            "src/wa",
            "src/os",
            "sim/src/cli",
            "store/wal/open.rs:1",
            "store/wal/open.rs:9-3",
            "store/wal/open.rs:x",
        ] {
            assert!(select(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_diff_names_its_new_lines() {
        let diff = "+++ b/src/a.rs\n@@ -1 +3 @@ fn a\n@@ -8,2 +9,0 @@\n@@ -9 +20,4 @@\n+++ /dev/null\n@@ -1,5 +0,0 @@\n";
        assert_eq!(hunks(diff), [3..=3, 9..=9, 20..=23].map(|lines| ("src/a.rs".to_owned(), lines)));
    }
}
