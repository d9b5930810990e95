//! Whether real processes can follow a scenario, and what they leave out.

use serde_json::json;
use sim_workloads::faults::{EVENT_MARKS, Event, FaultKind};
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::script::{PlannedStep, Step};

use super::faults::KINDS;
use super::processes::OWN_FLAGS;
use crate::runner::entry::Entry;

/// The keys of a scenario that mean the same to real processes, or only shape the plan.
const HONOURED_KEYS: &str = "about members sizes duration_ms liveness_ms swarm varied buggify snapshot_count \
    catchup_entries quota_bytes replaces_lost_members encrypted auth_users auth_stays_disabled flags faults \
    exemptions max_unknown_percent fuzz_weight step rounds lasting_conditions";
/// Those of the simulator's own clients, which a program replaces.
const CLIENT_KEYS: &str = "clients watchers rate workload";

/// The entry's scenario, if real processes can follow it. Says which of its keys they ignore.
pub fn fit(entry: &Entry, has_program: bool) -> Result<Scenario, String> {
    let (scenario, name, steps) = (entry.load_scenario()?, &entry.scenario, &entry.plan.steps);
    let refuse =
        |reason: String| Err(format!("{name}: {reason}; change that, or simulate the file with `run`"));
    for PlannedStep { line, step, .. } in steps {
        if let Some(obstacle) = obstacle(step) {
            return refuse(format!("the step at line {line}: with real processes, chaos cannot {obstacle}"));
        }
    }
    let (possible, skipped): (Vec<FaultKind>, _) =
        scenario.faults.keys().copied().partition(|it| KINDS.contains(it));
    if !skipped.is_empty() && possible.is_empty() && steps.is_empty() && !has_program {
        return refuse("none of its [faults] can happen to real processes".to_owned());
    }
    if !scenario.mistakes.is_empty() {
        return refuse("chaos makes no [mistakes]".to_owned());
    }
    if scenario.clients == 0 && steps.is_empty() && !has_program {
        return refuse("with `clients = 0` and no command, chaos sends no request".to_owned());
    }
    if let Some(flag) = OWN_FLAGS.into_iter().find(|flag| scenario.flags.contains_key(*flag)) {
        return Err(format!("{name}: chaos gives each member its own `{flag}`; remove it from [flags]"));
    }
    let mut ignored = ignored_keys(&scenario, has_program);
    ignored.extend(skipped.iter().map(|kind| format!("faults.{kind}")));
    if !ignored.is_empty() {
        eprintln!("note: this run ignores these keys of {name}: {}", ignored.join(", "));
    }
    if steps.iter().any(|it| matches!(it.step.fault, Some(FaultKind::PowerCut | FaultKind::PowerCutAll))) {
        eprintln!("note: the power cuts of {name} become kills, which lose no unsynced writes");
    }
    Ok(scenario)
}

fn ignored_keys(scenario: &Scenario, has_program: bool) -> Vec<String> {
    let further = match (has_program, scenario.clients) {
        (true, 0) => "client_faults clients",
        (true, _) => "client_faults",
        (false, _) => CLIENT_KEYS,
    };
    let is_honoured =
        |key: &str| HONOURED_KEYS.split(' ').chain(further.split(' ')).any(|known| known == key);
    let (own, usual) = (json!(scenario), json!(Scenario::default()));
    let changed = own.as_object().into_iter().flatten().filter(|(key, value)| usual[key] != **value);
    changed.map(|(key, _)| key.clone()).filter(|key| !is_honoured(key)).collect()
}

/// The part of a step that needs a simulation.
fn obstacle(step: &Step) -> Option<String> {
    /// The parameters of faults that `faults` honours.
    const PARAMETERS: [&str; 8] = ["member", "group", "from", "to", "a", "b", "delay_ms", "bytes_per_second"];
    let is_untraced = |event: &Event| {
        matches!(event, Event::RenamedFile | Event::SyncedFile)
            || EVENT_MARKS.iter().any(|(_, it)| it == event)
    };
    if step.mark.is_some() {
        Some("wait for a `mark`".to_owned())
    } else if let Some(event) = step.when.filter(is_untraced) {
        Some(format!("see the event {}", json!(event)))
    } else if let Some(kind) = step.fault.filter(|kind| !KINDS.contains(kind)) {
        Some(format!("inject `{kind}`, only {}", KINDS.map(|kind| kind.to_string()).join(", ")))
    } else {
        let key = step.parameters.keys().find(|key| !PARAMETERS.contains(&key.as_str()))?;
        Some(format!("honour `{key}`"))
    }
}
