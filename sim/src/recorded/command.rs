//! `cargo sim check`.

use std::path::{Path, PathBuf};

use sim_check::Violation;
use sim_workloads::history_file::Entry;
use sim_workloads::timeline::{Recording, Timeline};

use super::input::{Event, Input};
use super::judge::Judge;
use super::order::{Ordered, is_one_clock};
use super::{outsiders, robustness};
use crate::report::Report;
use crate::report::RunTitle;
use crate::report::page;

/// Judges the traces and histories in these files and folders. Returns whether they violate nothing.
pub fn check(paths: &[PathBuf], html: Option<&Path>) -> Result<bool, String> {
    let timeline = if html.is_some() { Timeline::recording_for_page() } else { Timeline::recording() };
    let violation = match paths {
        [folder] if robustness::is_report(folder) => robustness::judge(folder, timeline.clone()),
        _ => judge(&Input::read(paths)?.with_events()?, timeline.clone()),
    }?;
    let recording = timeline.take();
    let report = match &violation {
        Some(violation) => Report::new(&recording, violation.checker, &violation.message),
        None => Report::without_violation(&recording, "The run has no violation", |_| false),
    };
    if violation.is_some() {
        println!("{report}\n");
    }
    if let Some(path) = html {
        let names: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        let command = format!("{} check {}", crate::build_info::program(), names.join(" "));
        write_page(
            path,
            &recording,
            &report,
            &RunTitle {
                scenario: "recorded run".to_string(),
                command,
                hides_seed: true,
                ..RunTitle::default()
            },
        )?;
    }
    Ok(violation.is_none())
}

/// A run of `chaos` with the verdict of the checks.
pub struct Judged {
    pub violation: Option<Violation>,
    pub recording: Recording,
    pub history: Vec<(u64, Entry)>,
}

/// Judges the run in a folder. If its client was a program, only the members are judged.
pub fn judge_folder(folder: &Path, has_program: bool) -> Result<Judged, String> {
    let (input, timeline) = (Input::read(&[folder.to_owned()])?, Timeline::recording_for_page());
    let violation = if has_program {
        let judge = Judge::new(&input.members(), false, timeline.clone());
        judge_all(judge, &input, "The members made no mistake.")?
    } else {
        judge(&input, timeline.clone())?
    };
    Ok(Judged { violation, recording: timeline.take(), history: input.entries()? })
}

pub fn write_page(
    path: &Path,
    recording: &Recording,
    report: &Report,
    title: &RunTitle,
) -> Result<(), String> {
    crate::files::replace(path, page(recording, report, title))?;
    println!("page in {}", path.display());
    Ok(())
}

/// Judges one run.
pub fn judge(input: &Input, timeline: Timeline) -> Result<Option<Violation>, String> {
    let members = input.members();
    let is_whole = members.iter().all(|member| input.starts(*member).first() == Some(&true));
    let is_call = |(_, entry): &(u64, Entry)| matches!(entry, Entry::Call { .. } | Entry::WatchOpened { .. });
    let unknown = if !input.entries()?.iter().any(is_call) {
        Some("There is no history of clients".to_owned())
    } else if !is_whole {
        Some("The traces begin after the cluster".to_owned())
    } else {
        outsiders::first_write(input)
            .map(|index| format!("Log entry {index} is from a client without a history"))
    };
    if let Some(reason) = &unknown {
        println!("{reason}, so only consensus and storage are judged.");
    }
    if !is_one_clock(input) {
        println!("The members ran on several machines, or one restarted. Their wall clocks give the order.");
    }
    judge_all(Judge::new(&members, unknown.is_none(), timeline), input, "No violation.")
}

/// Judges all events and prints `verdict` and their numbers if none violates anything.
fn judge_all(mut judge: Judge, input: &Input, verdict: &str) -> Result<Option<Violation>, String> {
    let mut began_ns = None;
    for (time_ns, event) in Ordered::new(input)? {
        let time_ns = time_ns - *began_ns.get_or_insert(time_ns);
        if let Event::Lost(member, count) = event {
            println!("The trace of n{member} lacks {count} events. What follows them is not judged.");
            println!("No violation in the {:.1} s before. {}", time_ns as f64 / 1e9, judge.counts);
            return Ok(None);
        }
        if let Err(violation) = judge.event(time_ns, event) {
            return Ok(Some(violation));
        }
    }
    let counts = judge.counts.to_string();
    let violation = judge.finish();
    if violation.is_none() {
        println!("{verdict} {counts}");
    }
    Ok(violation)
}
