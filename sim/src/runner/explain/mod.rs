//! `cargo sim explain` runs one seed in this process and describes the events that led to its violation, or
//! else its faults. With `--html` it also writes a page with a picture of the run.

mod needed_fault;

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use sim_workloads::timeline::{SCRIPT_CLIENT, Timeline};
use sim_world::{SIMULATOR_PANIC, panic_text, watchdog};

use self::needed_fault::Trials;
use super::budget::Budget;
use super::entry::Entry;
use super::failure;
use super::run_seed::{self, RunOptions};
use super::verdict::{PANIC, Verdict};
use crate::files;
use crate::report::NeededFault;
use crate::report::Report;
use crate::report::RunTitle;
use crate::report::page;

/// Explains a run, which the command line names by `words`. The budget limits the search for the needed fault.
pub(crate) fn run(entry: &Entry, words: &str, html: Option<&Path>, budget: Budget) -> Result<i32, String> {
    let Entry { scenario: name, seed, plan, .. } = entry;
    let scenario = entry.load_scenario()?;
    let mutant = entry.mutant()?;
    let timeline = if html.is_some() { Timeline::recording_for_page() } else { Timeline::recording() };
    let (plan, recorder) = (Some(plan.clone()), timeline.clone());
    let options = RunOptions { mutant, plan, timeline: recorder, ..RunOptions::default() };
    let run = AssertUnwindSafe(|| run_seed::run(name, &scenario, *seed, options));
    watchdog::start(PANIC);
    let verdict = catch_unwind(run).unwrap_or_else(|payload| Verdict {
        code: PANIC,
        checker: "cluster:no-panic".to_string(),
        message: format!("{SIMULATOR_PANIC}{}", panic_text(&*payload)),
        ..Verdict::default()
    });
    let verdict = verdict.checked()?;
    let of_mutant = mutant.map_or(String::new(), |mutant| format!(", mutant {}", mutant.id()));
    let replay = failure::command(&format!("replay {words}"), None);
    let heading = format!("{}{of_mutant}\n  {replay}", entry.title());
    let mut recording = timeline.take();
    let report = if verdict.is_good() {
        recording.end_with_faults();
        Report::without_violation(&recording, "The run has no violation", |client| client == SCRIPT_CLIENT)
    } else {
        Report::new(&recording, &verdict.checker, &verdict.message)
    };
    print(&format!("{heading}\n{report}"));
    if let Some(path) = html {
        let trials = Trials { entry, mutant, end_ns: report.end_ns, budget };
        let title = RunTitle {
            scenario: name.clone(),
            seed: *seed,
            hides_seed: !entry.is_drawn(),
            mutant: mutant.map(|mutant| mutant.id().to_string()),
            command: failure::command(&format!("explain {words}"), None),
            needed_fault: if verdict.is_good() {
                NeededFault::Unknown
            } else {
                trials.find(&verdict.scripted)?
            },
        };
        files::replace(path, page(&recording, &report, &title))?;
        print(&format!("\npage in {}", path.display()));
    }
    Ok(verdict.code)
}

/// Prints a text. `| head` closes the pipe early, which is no error.
fn print(text: &str) {
    let _ = writeln!(io::stdout(), "{text}");
}
