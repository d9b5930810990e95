//! `cargo sim check`.

use std::path::{Path, PathBuf};

use super::input::{Event, Input};
use super::judge::Judge;
use super::order::{Ordered, is_one_clock};
use super::robustness;
use crate::check::Violation;
use crate::timeline::{Report, RunTitle, Timeline, page};

/// Judges the traces and histories in these files and folders. Returns whether they violate nothing.
pub fn check(paths: &[PathBuf], html: Option<&Path>) -> Result<bool, String> {
    let timeline = if html.is_some() { Timeline::recording_for_page() } else { Timeline::recording() };
    let violation = match paths {
        [folder] if robustness::is_report(folder) => robustness::judge(folder, timeline.clone()),
        _ => judge(&Input::read(paths)?, timeline.clone()),
    };
    let Some(violation) = violation? else { return Ok(true) };
    let recording = timeline.take();
    let report = Report::new(&recording, violation.checker, &violation.message);
    println!("{report}");
    if let Some(path) = html {
        let names: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        let command = format!("{} check {}", crate::build_info::program(), names.join(" "));
        let title = RunTitle { scenario: "recorded run".to_string(), command, ..RunTitle::default() };
        std::fs::write(path, page(&recording, &report, &title))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        println!("\npage in {}", path.display());
    }
    Ok(false)
}

/// Judges one run.
pub fn judge(input: &Input, timeline: Timeline) -> Result<Option<Violation>, String> {
    let members = input.members();
    let is_whole = members.iter().all(|member| input.starts(*member).first() == Some(&true));
    if !input.has_history() {
        println!("There is no history of clients, so only consensus and storage are judged.");
    } else if !is_whole {
        println!("The traces begin after the cluster, so only consensus and storage are judged.");
    }
    if !is_one_clock(input) {
        println!("The members ran on several machines, or one restarted. Their wall clocks give the order.");
    }
    judge_all(Judge::new(&members, input.has_history() && is_whole, timeline), input)
}

/// Judges all events and prints their numbers if none violates anything.
fn judge_all(mut judge: Judge, input: &Input) -> Result<Option<Violation>, String> {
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
        println!("No violation. {counts}");
    }
    Ok(violation)
}
