//! The page of a run: one HTML file with a picture of the run. `sim/page/` has the page without its data.
//!
//! Times in the data are true times in nanoseconds. Machines have the numbers of their nodes.

mod calls;
mod machines;
mod marks;
mod messages;
mod names;
mod peer_message;
mod roles;

use serde::Serialize;
use serde_json::Value;
use sim_workloads::timeline::Recording;

use super::story::Line;
use super::{Report, fault};
use names::Names;

const HTML: &str = include_str!("../../../page/page.html");
const STYLES: [&str; 2] = [include_str!("../../../page/page.css"), include_str!("../../../page/picture.css")];
/// The scripts in their order. They share one scope.
const SCRIPTS: [&str; 9] = [
    include_str!("../../../page/data.js"),
    include_str!("../../../page/causes.js"),
    include_str!("../../../page/view.js"),
    include_str!("../../../page/lanes.js"),
    include_str!("../../../page/arrows.js"),
    include_str!("../../../page/overview.js"),
    include_str!("../../../page/picture.js"),
    include_str!("../../../page/details.js"),
    include_str!("../../../page/main.js"),
];

/// What a page says of the run beside its recording.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RunTitle {
    pub scenario: String,
    pub seed: u64,
    /// Whether the seed alone would give another run.
    pub hides_seed: bool,
    pub mutant: Option<String>,
    /// The command that repeats the run.
    pub command: String,
    #[serde(skip)]
    pub needed_fault: NeededFault,
}

/// The last fault without which the same run passes.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum NeededFault {
    #[default]
    Unknown,
    /// The run fails without any fault.
    None,
    Fault {
        at_ms: u64,
        /// Its JSON form in the plan.
        fault: Value,
        /// The picture of the run without it.
        passing: Value,
    },
}

/// All data of a page.
#[derive(Debug, Serialize)]
struct Data<'a> {
    run: &'a RunTitle,
    /// `None` for a run without a violation.
    checker: Option<&'a str>,
    headline: &'a str,
    message: &'a str,
    /// What must hold, and where that is described.
    rule: Option<(&'a str, &'a str)>,
    active_faults: &'a [String],
    /// Time of the earliest known cause. The page opens on what lies between it and the end.
    cause: u64,
    /// Time of the violation, or else of the end of the picture.
    end: u64,
    /// The member or the client at which the check fired.
    place: Option<u32>,
    /// The events that matter: time, machine, text, importance.
    story: Vec<(u64, Option<u32>, &'a str, u8)>,
    /// Position in `faults` of the last fault without which the run passes.
    needed_fault: Option<usize>,
    /// Whether the run fails without any fault.
    needs_no_fault: bool,
    failing: Picture,
    /// The picture of the run without the needed fault.
    passing: Option<&'a Value>,
}

/// The picture of a run. The longest parts are tuples, to keep the file small.
#[derive(Debug, Serialize)]
struct Picture {
    /// Begin, end, text. Without an end the fault acts once.
    faults: Vec<(u64, Option<u64>, String)>,
    members: Vec<MemberData>,
    /// Number and name of each client.
    clients: Vec<(u32, String)>,
    /// Before this time messages and events were left out.
    complete_from: u64,
    messages: Vec<messages::Row>,
    calls: Vec<calls::Row>,
    marks: Vec<marks::Row>,
}

#[derive(Debug, Serialize)]
struct MemberData {
    node: u32,
    name: String,
    #[serde(flatten)]
    roles: roles::Ribbons,
    #[serde(flatten)]
    machine: machines::Strips,
}

/// The page of a report, as HTML.
pub fn page(recording: &Recording, report: &Report, run: &RunTitle) -> String {
    let data = serde_json::to_string(&data(recording, report, run)).unwrap_or_default();
    // No text may end the element that holds the data.
    let data = data.replace('<', "\\u003c");
    let seed = if run.hides_seed { String::new() } else { format!(" seed {}", run.seed) };
    let title = format!("{} · {}{seed}", report.headline, run.scenario);
    let title = title.replace('&', "&amp;").replace('<', "&lt;").replace('{', "&#123;");
    let (css, script) = (STYLES.concat(), SCRIPTS.concat());
    let parts = [("{{title}}", title.as_str()), ("{{css}}", &css), ("{{script}}", &script)];
    let page = parts.iter().fold(HTML.to_string(), |page, (place, text)| page.replace(place, text));
    page.replace("{{data}}", &data)
}

/// The picture of a run up to `end_ns`, as JSON.
pub fn picture(recording: &mut Recording, end_ns: u64) -> Value {
    recording.end_at(end_ns);
    serde_json::to_value(Picture::new(recording, &Names::new(&recording.facts))).unwrap_or_default()
}

fn data<'a>(recording: &Recording, report: &'a Report, run: &'a RunTitle) -> Data<'a> {
    let names = Names::new(&recording.facts);
    let node = |place: &Option<String>| place.as_ref().and_then(|name| names.node(name));
    let story_row = |line: &'a Line| (line.time_ns, node(&line.place), line.text.as_str(), line.importance());
    let (needed_fault, passing) = match &run.needed_fault {
        NeededFault::Fault { at_ms, fault, passing } => (position(recording, *at_ms, fault), Some(passing)),
        _ => (None, None),
    };
    let failing = Picture::new(recording, &names);
    let suspect = match needed_fault {
        Some(position) => failing.faults.get(position),
        None => failing.faults.last().filter(|_| run.needed_fault != NeededFault::None),
    };
    Data {
        run,
        checker: report.checker.as_deref(),
        headline: &report.headline,
        message: &report.message,
        rule: report.rule.as_ref().map(|rule| rule.split_once('\n').unwrap_or((rule, ""))),
        active_faults: &report.active_faults,
        cause: report.cause_ns(suspect.map(|(begin_ns, ..)| *begin_ns)),
        end: report.end_ns,
        place: node(
            &report.checker.as_ref().and(recording.events.back()).and_then(|(_, event)| event.place()),
        ),
        story: report.lines.iter().map(story_row).collect(),
        needed_fault,
        needs_no_fault: run.needed_fault == NeededFault::None,
        failing,
        passing,
    }
}

/// The position of a fault of the plan among all faults.
fn position(recording: &Recording, at_ms: u64, fault: &Value) -> Option<usize> {
    fault::spans(recording).iter().position(|span| span.fault == fault && at_ms <= span.begin_ns / 1_000_000)
}

impl Picture {
    fn new(recording: &Recording, names: &Names) -> Self {
        let end_ns = recording.end_ns();
        // JavaScript has no exact numbers as large as the end of an open fault.
        let row = |span: fault::Span<'_>| (span.begin_ns, span.end_ns.map(|ns| ns.min(1 << 53)), span.text);
        let faults = fault::spans(recording).into_iter().map(row).collect();
        let machines = machines::strips(&recording.facts, end_ns);
        let member = |(node, name): (u32, &str)| MemberData {
            node,
            name: name.to_string(),
            roles: roles::ribbons(recording, node, end_ns),
            machine: machines.get(&node).cloned().unwrap_or_default(),
        };
        let messages = messages::rows(&recording.facts, names, end_ns);
        let marks = marks::rows(recording, names);
        let first_message = messages.first().filter(|_| messages.len() == messages::MAX_ROWS);
        let first_mark = marks.iter().nth_back(marks::MAX_ROWS - 1);
        Picture {
            complete_from: first_message.map_or(0, |row| row.2).max(first_mark.map_or(0, |row| row.1)),
            faults,
            members: names.members().map(member).collect(),
            clients: names.clients().map(|(node, name)| (node, name.to_string())).collect(),
            messages,
            calls: calls::rows(recording, names),
            marks,
        }
    }
}

/// The last rows, as many as a page shows.
fn last<T>(mut rows: Vec<T>, limit: usize) -> Vec<T> {
    rows.split_off(rows.len().saturating_sub(limit))
}
