//! Everything that a scenario can name has an entry, and the entries agree with the code.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sim_workloads::faults::{Draw, Event, Fault, FaultKind, Lasts};
use sim_workloads::scenario::client_fault::ClientFault;
use sim_workloads::scenario::variation::Variation;
use sim_workloads::scenario::{Scenario, parse};
use sim_world::rng::RandomStream;

use super::*;
use crate::markdown::{self, Row, code_spans};

/// The names that serde would accept in place of the "?" in `probe`.
fn accepted<T: DeserializeOwned>(probe: Value) -> BTreeSet<String> {
    let error = serde_json::from_value::<T>(probe).err().map(|error| error.to_string()).unwrap_or_default();
    code_spans(error.split_once("`?`, expected").map_or("", |(_, names)| names)).map(str::to_owned).collect()
}

/// The rows of a topic whose first column has this title. They must define exactly these names.
fn table(topic: &str, title: &str, names: BTreeSet<String>) -> Vec<Row> {
    let mut rows = markdown::rows(topics::page(topic).expect("a topic"));
    rows.retain(|row| row.cells[0].0 == title);
    let defined: BTreeSet<String> = rows.iter().flat_map(Row::names).map(str::to_owned).collect();
    let differing: Vec<_> = defined.symmetric_difference(&names).collect();
    assert!(differing.is_empty() && !rows.is_empty(), "add or remove {differing:?} in sim/data/{topic}.md");
    rows
}

fn assert_mentions(name: &str, values: BTreeSet<String>) {
    let text = describe(name).expect("an entry");
    for value in values {
        let mut words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        assert!(words.any(|word| word == value), "the entry of {name} in sim/data/ lacks {value}:\n{text}");
    }
}

#[test]
fn every_fault_is_described_with_its_parameters_and_their_values() {
    let rows = table("faults", "Fault", accepted::<FaultKind>(json!("?")));
    let (mut random, mut all) = (RandomStream::new(0, "test", 0, 0, 0), BTreeSet::new());
    for kind in FaultKind::ALL {
        let (name, drawn) =
            (&kind.to_string(), json!(kind.draw(&mut Draw { members: 3, random: &mut random })));
        let row = rows.iter().find(|row| row.defines(name)).expect("checked");
        let parameters: BTreeSet<String> =
            drawn[name].as_object().expect("a struct").keys().cloned().collect();
        assert_eq!(parameters, code_spans(row.cell("Parameters")).map(str::to_owned).collect(), "{name}");
        assert_eq!(kind.lasts() == Lasts::Timed, row.cell("Lasts") == "`for_ms`", "how long {name} lasts");
        // Events have a page of their own.
        for parameter in parameters.iter().filter(|parameter| *parameter != "event") {
            assert_mentions(name, accepted::<Fault>(json!({ name: { parameter: "?" } })));
        }
        all.extend(parameters);
    }
    table("faults", "Parameter", all);
    table("faults", "Client fault", accepted::<ClientFault>(json!("?")));
}

#[test]
fn every_key_is_described_with_its_default_and_its_values() {
    let defaults = json!(Scenario::default());
    for row in table("keys", "Key", accepted::<Scenario>(json!({ "?": 0 }))) {
        let (key, default) = (row.names().next().expect("a key"), row.cell("Default"));
        match code_spans(default).next().filter(|_| default.starts_with('`')) {
            Some(literal) => {
                assert_eq!(literal.replace(' ', ""), defaults[key].to_string(), "the default of {key}")
            }
            None => assert!(
                [json!(null), json!(""), json!([]), json!({})].contains(&defaults[key]),
                "the default of {key}"
            ),
        }
        if !["faults", "client_faults", "variations", "excluded_variations"].contains(&key) {
            for probe in [json!("?"), json!(["?"]), json!({ "?": 0 })] {
                assert_mentions(key, accepted::<Scenario>(json!({ key: probe })));
            }
        }
    }
}

#[test]
fn every_event_variation_step_key_and_request_is_described() {
    table("events", "Event", accepted::<Event>(json!("?")));
    table("variations", "Variation", accepted::<Variation>(json!("?")));
    let error = parse("[[step]]\nunknown = 1").expect_err("an unknown key");
    let defined = topics::names(topics::page("steps").expect("a topic"));
    for key in error.split_once("known are ").expect("a list").1.split(", ") {
        assert!(defined.iter().any(|name| name == key), "add {key} to sim/data/steps.md");
    }
    for verb in ["get", "put", "del", "txn", "compact", "grant", "revoke"] {
        assert!(describe(verb).expect("a request").contains("requests: "), "{verb}");
    }
}

#[test]
fn every_invariant_is_listed_and_described() {
    let list = list();
    for Invariant { name, rule, checked_in, .. } in invariants::all() {
        let text = describe(name).expect("an invariant");
        assert!(!rule.is_empty() && text.contains(&rule), "{text}");
        assert!(checked_in.contains('/') && text.contains(checked_in), "{text}");
        assert!(list.contains(&format!("  {name} ")), "{name}");
    }
}

#[test]
fn every_mutant_is_listed_and_described() {
    let list = list();
    for mutant in Mutant::all() {
        let id = mutant.id();
        let text = describe(id).expect("a mutant");
        assert!(text.contains(mutant.about()) && text.contains(mutant.scenario()), "{text}");
        assert!(text.ends_with(&format!(" mutants --only {id}")), "{text}");
        assert!(list.contains(&format!("  {id} ")), "{id}");
        for &name in mutant.invariants() {
            assert!(text.contains(name) && describe(name).expect("an invariant").contains(id), "{text}");
        }
    }
}

#[test]
fn an_invariant_lists_the_mutants_that_are_known_to_break_it() {
    assert!(describe("watch:atomic").expect("an invariant").contains("large-txn-saved-in-part"));
}

#[test]
fn an_unknown_name_gets_near_matches() {
    for (given, meant) in [("more-of-by-one", "more-off-by-one"), ("fencing", "lock:fencing")] {
        let error = describe(given).expect_err("unknown");
        assert!(error.contains(&format!("the closest are {meant}, ")), "{error}");
    }
}
