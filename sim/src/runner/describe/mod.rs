//! `cargo sim describe`: prints a topic, one of its entries, an invariant or a mutant, or lists all of them.

#[cfg(test)]
mod tests;
mod topics;

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};

use etched::mutants::Mutant;
use sim_workloads::names;

use super::verdict::GOOD;
use crate::build_info::program;
use crate::invariants::{self, Invariant};
use crate::markdown::wrap;

/// Names that the error for an unknown name suggests.
const SUGGESTIONS: usize = 5;

pub(crate) fn run(name: Option<&str>) -> Result<i32, String> {
    let text = name.map_or_else(|| Ok(list()), describe)?;
    // The list is long, so a pager or `head` may close the pipe early.
    match writeln!(std::io::stdout(), "{text}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.to_string()),
        _ => Ok(GOOD),
    }
}

/// All that a name means: `gateway`, for example, is both a key and a variation.
fn describe(name: &str) -> Result<String, String> {
    let mut meanings = topics::entries(&name.trim_matches(['[', ']']).replace('-', "_"));
    meanings.extend(topics::page(name).map(topics::text));
    meanings.extend(invariants::find(name).as_ref().map(describe_invariant));
    meanings.extend(Mutant::find(name).map(describe_mutant));
    match name {
        "invariants" => Ok(list_invariants()),
        "mutants" => Ok(list_mutants()),
        _ if meanings.is_empty() => Err(unknown(name)),
        _ => Ok(meanings.join("\n\n")),
    }
}

fn unknown(name: &str) -> String {
    let entries: Vec<String> = topics::ALL.iter().flat_map(|(_, page)| topics::names(page)).collect();
    let mut known = BTreeSet::from(["invariants", "mutants"]);
    known.extend(topics::ALL.map(|(topic, _)| topic));
    known.extend(entries.iter().map(String::as_str));
    known.extend(invariants::all().iter().map(|invariant| invariant.name));
    known.extend(Mutant::all().map(|mutant| mutant.id()));
    let closest = names::closest(name, known.into_iter(), SUGGESTIONS).join(", ");
    format!("unknown name {name:?}; the closest are {closest}\n`{} describe` lists them all.", program())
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

/// The topics come last, where a terminal still shows them.
fn list() -> String {
    let topics =
        topics::ALL.map(|(topic, page)| wrap(&format!("  {topic:12}"), &topics::names(page).join(" ")));
    let advice = format!("`{} describe NAME` explains one name, or a whole topic.", program());
    format!("{}\n\n{}\n\nTopics\n{}\n\n{advice}", list_invariants(), list_mutants(), topics.join("\n"))
}

fn list_invariants() -> String {
    grouped("Invariants", invariants::all().into_iter().map(|it| (it.family, it.name, it.rule)))
}

fn list_mutants() -> String {
    grouped("Mutants", Mutant::all().map(|it| (it.module(), it.id(), it.about().to_owned())))
}

fn grouped(kind: &str, items: impl Iterator<Item = (&'static str, &'static str, String)>) -> String {
    let (mut lines, mut heading) = (Vec::new(), "");
    for (group, name, about) in items {
        if heading != group {
            heading = group;
            lines.push(format!("\n{kind}: {group}"));
        }
        let first_sentence = about.split_inclusive(". ").next().unwrap_or_default().trim_end();
        lines.push(format!("  {name:38} {first_sentence}"));
    }
    lines.join("\n").trim_start().to_owned()
}
