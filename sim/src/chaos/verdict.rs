//! Judges a run that has ended, saves it if it has failed, and tells its story.

use std::path::{Path, PathBuf};

use sim_check::OpId;
use sim_workloads::timeline::SCRIPT_CLIENT;

use super::exposure::Exposure;
use super::folders;
use super::run::{End, ProgramEnd, Run};
use super::shrink::counted;
use crate::recorded::{self, Judged};
use crate::report::{Report, RunTitle};

/// The most disturbed requests that a story lists.
const MAX_LISTED: usize = 30;
/// The number of last requests that it lists if none was disturbed.
const LAST_LISTED: usize = 10;

pub enum Verdict {
    Passed,
    /// Nothing failed, but the command has sent no request or met no fault.
    Untested,
    /// With the folder that has the run.
    Failed(PathBuf),
}

/// Saves a failure before it prints anything, because printing ends the process if the pipe is closed.
pub fn judge(run: Run<'_>, end: &End) -> Result<(Verdict, Judged), String> {
    let keep = || folders::keep(run.folder, run.entry);
    let has_failed = end.script.failure.is_some() || end.program.as_ref().is_some_and(|it| !it.has_passed);
    let mut kept = has_failed.then(keep).transpose()?;
    let mut judged = recorded::judge_folder(kept.as_deref().unwrap_or(run.folder), end.program.is_some())?;
    // The judge stops early at a gap in a trace.
    judged.violation = judged.violation.or(end.script.failure.clone().map(Into::into));
    if kept.is_none() && judged.violation.is_some() {
        kept = Some(keep()?);
    }
    let mut notes = end.script.notes.clone();
    notes.sort_by_key(|(time, _)| *time);
    notes.iter().for_each(|(time, text)| println!("  {:6} ms  {text}", time.as_millis()));
    let verdict = match (kept, &end.program) {
        (Some(folder), _) => Verdict::Failed(folder),
        (None, Some(program)) => of_passing_program(run, program, &judged),
        (None, None) => Verdict::Passed,
    };
    Ok((verdict, judged))
}

fn of_passing_program(run: Run<'_>, program: &ProgramEnd, judged: &Judged) -> Verdict {
    let (exposure, plan) = (Exposure::of(&judged.history, program.exit_ns), &run.entry.plan);
    let (requests, met) = (exposure.requests(), exposure.faults_met());
    let sent = format!("It sent {} and met {}", counted(requests, "request"), counted(met, "fault"));
    println!("{}. {sent}, which disturbed {}.", program.text, counted(exposure.disturbed().len(), "request"));
    let wants_faults = !(plan.faults.is_empty() && plan.client_faults.is_empty())
        || plan.steps.iter().any(|planned| planned.step.fault.is_some());
    let advice = match (requests, met) {
        (0, _) => {
            "sent no request. Have it connect to $ETCDCTL_ENDPOINTS, or put {endpoints} into an argument"
        }
        (_, 0) if wants_faults => "met no fault. Have it send requests for $CHAOS_SECONDS seconds",
        _ => return Verdict::Passed,
    };
    println!("Nothing was tested: the command {advice}.");
    Verdict::Untested
}

/// Prints the story of a run that has failed, and writes the page of any run to `pages`.
pub fn tell(judged: &Judged, end: &End, title: &RunTitle, pages: &[&Path]) -> Result<(), String> {
    let recording = &judged.recording;
    let report = match (&judged.violation, &end.program) {
        (Some(violation), _) => {
            let report = Report::new(recording, violation.checker, &violation.message);
            println!("{report}\n");
            report
        }
        (None, Some(program)) => {
            let (ops, legend) = listed(&Exposure::of(&judged.history, program.exit_ns));
            let report = Report::of_calls(recording, &program.text, &ops);
            if !program.has_passed {
                println!("{report}\n{legend}\n");
            }
            report
        }
        (None, None) => {
            Report::without_violation(recording, "The run has no violation", |it| it == SCRIPT_CLIENT)
        }
    };
    pages.iter().try_for_each(|path| recorded::write_page(path, recording, &report, title))
}

/// The requests for the story, and a sentence that says which they are.
fn listed(exposure: &Exposure<'_>) -> (Vec<OpId>, String) {
    let (disturbed, all) = (exposure.disturbed(), counted(exposure.requests(), "request"));
    let count = disturbed.len();
    let (mut ops, limit, which) = match count {
        0 if exposure.requests() == 0 => return (disturbed, "The command sent no request.".to_owned()),
        0 => (exposure.latest(), LAST_LISTED, "The last ones".to_owned()),
        1..=MAX_LISTED => (disturbed, MAX_LISTED, "Those".to_owned()),
        _ => (disturbed, MAX_LISTED, format!("{MAX_LISTED} of those")),
    };
    ops.truncate(limit);
    (ops, format!("Faults disturbed {count} of {all}. {which} are listed above, and the page has all."))
}
