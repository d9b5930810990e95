//! The values of options.

use std::ops::RangeInclusive;
use std::time::Duration;

use etched::mutants::Mutant;
use sim_workloads::names;

use crate::runner::component::Component;

pub(super) const MINUTE: Duration = Duration::from_secs(60);
/// A century. Longer limits mean the same, but would overflow a clock.
const MAX_SECONDS: u64 = 100 * 365 * 86_400;

pub(super) fn seconds(text: &str) -> Result<u64, String> {
    Ok(number(text)?.min(MAX_SECONDS))
}

/// A number of seconds.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    seconds(text).map(Duration::from_secs)
}

pub(super) fn jobs(text: &str) -> Result<usize, String> {
    Ok(number(text)?.max(1) as usize)
}

pub(super) fn number(text: &str) -> Result<u64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16),
        None => text.parse(),
    };
    parsed.map_err(|_| format!("{text:?} is not a number; use decimal, or hexadecimal with 0x"))
}

/// A number with its unit.
pub(super) fn time(text: &str) -> Result<Duration, String> {
    let units = [("s", 1.0), ("m", 60.0), ("h", 3600.0), ("d", 86_400.0)];
    let seconds =
        |(unit, seconds): (&str, f64)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * seconds);
    let time =
        units.into_iter().find_map(seconds).and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.map(|time| time.min(Duration::from_secs(MAX_SECONDS)))
        .ok_or_else(|| format!("{text:?} is not a time such as 90s, 30m or 8h"))
}

/// `K/N`, with K from 0.
pub(super) fn part(text: &str) -> Result<(u64, u64), String> {
    let parts =
        text.split_once('/').and_then(|(part, parts)| Some((part.parse().ok()?, parts.parse().ok()?)));
    let part = parts.filter(|(part, parts): &(u64, u64)| part < parts);
    part.ok_or_else(|| format!("{text:?} is not K/N with K from 0 to N - 1, such as 0/4"))
}

/// A range that includes its end: `1..100` are a hundred seeds, and so are `1..=100`.
pub(super) fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (from, to) = text.split_once("..").unwrap_or((text, text));
    let range = number(from)?..=number(to.strip_prefix('=').unwrap_or(to))?;
    if range.is_empty() { Err(format!("{text} ends before it begins")) } else { Ok(range) }
}

pub(super) fn mutant(id: &str) -> Result<Mutant, String> {
    let found = Mutant::find(id);
    found.ok_or_else(|| names::unknown("mutant", id, Mutant::all().map(|mutant| mutant.id())))
}

pub(super) fn component(name: &str) -> Result<Component, String> {
    let all = crate::fuzz::components();
    let found = all.iter().find(|component| component.name == name).copied();
    found.ok_or_else(|| names::unknown("component", name, all.iter().map(|component| component.name)))
}

/// The value of one option. The alias keeps clap from taking it for a repeated option.
pub(super) type MutantList = Vec<Mutant>;

/// The mutants of a list of ids and modules.
pub(super) fn mutants_named(list: &str) -> Result<MutantList, String> {
    let mut found = Vec::new();
    for name in list.split(',') {
        let of_module = Mutant::all().filter(|mutant| mutant.module() == name);
        let before = found.len();
        found.extend(of_module);
        if found.len() == before {
            found.push(mutant(name)?);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_include_both_ends() {
        assert_eq!(seeds("1..100").expect("a range").count(), 100);
        assert_eq!(seeds("1..=0x10").expect("a range"), 1..=16);
        assert_eq!(seeds("7").expect("one seed"), 7..=7);
        assert_eq!((time("8h").expect("a time").as_secs(), part("3/4").expect("a part")), (28_800, (3, 4)));
        assert_eq!(time("0.25s"), Ok(Duration::from_millis(250)));
        assert!(time("-1s").is_err() && time("nans").is_err());
        assert!(time("8").is_err() && time("h").is_err() && part("4/4").is_err() && part("0").is_err());
        assert!(seeds("5..4").is_err() && seeds("1..").is_err() && seeds("x").is_err());
    }

    #[test]
    fn mutants_are_chosen_by_id_or_module() {
        let chosen = mutants_named("auth,more-off-by-one").expect("registered");
        let (last, of_module) = chosen.split_last().expect("not empty");
        assert_eq!(last.id(), "more-off-by-one");
        assert!(!of_module.is_empty() && of_module.iter().all(|mutant| mutant.module() == "auth"));
        assert!(mutants_named("auth,").is_err());
    }
}
