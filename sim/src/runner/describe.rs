//! `cargo sim describe`: prints an invariant or a mutant, or lists all of them.

use std::io::{ErrorKind, Write};

use etched::mutants::Mutant;
use sim_workloads::names;

use super::verdict::GOOD;
use crate::build_info::program;
use crate::invariants::{self, Invariant};

/// Names that the error for an unknown name suggests.
const SUGGESTIONS: usize = 5;

pub(crate) fn run(operands: &[String]) -> Result<i32, String> {
    let text = match operands {
        [] => list(),
        [name] => describe(name)?,
        _ => return Err("describe takes at most one name".to_owned()),
    };
    // The list is long, so a pager or `head` may close the pipe early.
    match writeln!(std::io::stdout(), "{text}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.to_string()),
        _ => Ok(GOOD),
    }
}

fn describe(name: &str) -> Result<String, String> {
    if let Some(invariant) = invariants::find(name) {
        return Ok(describe_invariant(&invariant));
    }
    Mutant::find(name).map(describe_mutant).ok_or_else(|| unknown(name))
}

fn unknown(name: &str) -> String {
    let known = invariants::all().into_iter().map(|invariant| invariant.name);
    let closest = names::closest(name, known.chain(Mutant::all().map(Mutant::id)), SUGGESTIONS).join(", ");
    format!(
        "unknown invariant or mutant {name:?}; the closest are {closest}\n`{} describe` lists them all.",
        program()
    )
}

fn describe_invariant(invariant: &Invariant) -> String {
    let Invariant { name, family, rule, checked_in } = invariant;
    // A mutant that any check may find names an invariant only in its description.
    let remark = format!("Known to break `{name}`");
    let breaks = |mutant: &Mutant| mutant.invariants().contains(name) || mutant.about().contains(&remark);
    let mutants: Vec<&str> = Mutant::all().filter(breaks).map(Mutant::id).collect();
    let mutants = column(&mutants, "none");
    format!(
        "Invariant:  {name} ({family})\nRule:       {rule}\nChecked in: {checked_in}\nMutants:    {mutants}"
    )
}

fn describe_mutant(mutant: Mutant) -> String {
    let (id, module, about, scenario) = (mutant.id(), mutant.module(), mutant.about(), mutant.scenario());
    let invariants = column(mutant.invariants(), "any except cluster:no-panic");
    format!(
        "Mutant:     {id} ({module})\nBug:        {about}\nScenario:   {scenario}\n\
         Invariants: {invariants}\nFind it:    {} mutants --only {id}",
        program()
    )
}

/// One name a line, aligned after a label.
fn column(names: &[&str], if_empty: &str) -> String {
    if names.is_empty() { if_empty.to_owned() } else { names.join("\n            ") }
}

fn list() -> String {
    let invariants = invariants::all().into_iter().map(|it| ("Invariants", it.family, it.name, it.rule));
    let mutants = Mutant::all().map(|it| ("Mutants", it.module(), it.id(), it.about().to_owned()));
    let (mut lines, mut heading) = (Vec::new(), ("", ""));
    for (kind, group, name, about) in invariants.chain(mutants) {
        if heading != (kind, group) {
            heading = (kind, group);
            lines.push(format!("\n{kind}: {group}"));
        }
        let first_sentence = about.split_inclusive(". ").next().unwrap_or_default().trim_end();
        lines.push(format!("  {name:38} {first_sentence}"));
    }
    lines.join("\n").trim_start().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert!(run(&["a".to_owned(), "b".to_owned()]).is_err());
    }
}
