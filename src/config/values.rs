//! Values of flags, wherever they were given, and all problems with them.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use super::flags::{self, Effect, Flag};
use super::{duration, feature_gates};

/// The values of flags that were given, and the defaults of all others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlagValues {
    /// By flag name. A switch has the value `true` or `false`. Invariant: the flag accepts the value.
    given: BTreeMap<&'static str, String>,
    /// The items of those values in `given` that must not be split at commas.
    lists: BTreeMap<&'static str, Vec<String>>,
    /// Messages for the log, one line each.
    pub(super) warnings: Vec<String>,
    pub(super) problems: Problems,
    /// Protections that were asked for where they have no effect.
    pub(super) ignored: Vec<Ignored>,
    /// Problems with variables and keys that may belong to another program, by flag.
    foreign: Vec<(&'static str, String)>,
}

/// A setting that has no effect where it stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ignored {
    /// The subject of a sentence about it.
    pub place: String,
    /// The flag that it sets or seems to mean.
    pub flag: &'static str,
    pub value: String,
    /// Whether it has the flag's own name. Otherwise any other value of the flag takes its place.
    pub is_exact: bool,
    pub remedy: String,
}

/// Problems of a configuration, one line each with the flag, the value and what is allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problems {
    lines: Vec<String>,
    /// Flags whose values were not accepted. They have their defaults instead.
    replaced: BTreeSet<&'static str>,
}

impl Problems {
    /// Adds a problem that concerns no value.
    pub fn add(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    /// Adds a problem of `flags` together. Without an effect if one of them has a problem by itself, because the
    /// value that was meant is then unknown.
    pub fn add_for(&mut self, flags: &[&str], line: String) {
        if !flags.iter().any(|flag| self.replaced.contains(flag)) {
            self.add(line);
        }
    }

    /// The value, or `None` after adding the error as [`Problems::add_for`] does.
    pub fn keep<T>(&mut self, flags: &[&str], result: Result<T, String>) -> Option<T> {
        result.map_err(|line| self.add_for(flags, line)).ok()
    }

    /// `value` if there are no problems. Errors: their lines.
    pub fn or<T>(self, value: T) -> Result<T, Vec<String>> {
        if self.lines.is_empty() { Ok(value) } else { Err(self.lines) }
    }
}

impl FlagValues {
    /// Only the problems.
    pub(super) fn without_values(&self) -> FlagValues {
        FlagValues { problems: self.problems.clone(), ..FlagValues::default() }
    }

    /// Takes a value for `flag`. `place` names where it was given; it is empty for the command line.
    pub(super) fn set(&mut self, flag: &'static Flag, value: String, place: &str) {
        let name = flag.name;
        let place = if place.is_empty() { String::new() } else { format!(" ({place})") };
        match flag.accept(value.clone()) {
            Ok(value) => match self.given.get_mut(name) {
                Some(previous) if flag.adds_up() => *previous = format!("{previous},{value}"),
                _ => drop(self.given.insert(name, value)),
            },
            Err(expected) if flags::may_be_foreign(name) && !place.is_empty() => {
                self.foreign.push((name, format!("--{name} must be {expected}, not {value:?}{place}")));
            }
            Err(expected) => {
                self.problems.add(format!("--{name} must be {expected}, not {value:?}{place}"));
                self.problems.replaced.insert(name);
            }
        }
    }

    /// Takes the items of a list as they are, with any commas and spaces in them.
    pub(super) fn set_list(&mut self, flag: &'static Flag, items: Vec<String>) {
        self.given.insert(flag.name, items.join(","));
        self.lists.insert(flag.name, items);
    }

    /// Adds a warning or a problem for each flag without an effect, and a warning for each feature gate.
    pub(super) fn check_effects(&mut self) {
        // Whoever has a backup means its settings, and a default instead might remove too much of it.
        let has_backup = !self.text("backup-url").is_empty();
        for (name, line) in std::mem::take(&mut self.foreign) {
            match has_backup && name.starts_with("backup-") {
                true => self.problems.add(line),
                false => self.warnings.push(format!("{line}; it is ignored, as in etcd")),
            }
        }
        for (name, value) in &self.given {
            match flags::effect(name) {
                Effect::None(reason) => self.warnings.push(format!("--{name} has no effect: {reason}")),
                Effect::Refused(reason) if !["", "*"].contains(&value.as_str()) => {
                    self.problems.add(format!("--{name} is rejected: {reason}"));
                }
                Effect::Refused(_) | Effect::Full => {}
            }
        }
        self.warnings.extend(feature_gates::warnings(self.text("feature-gates")));
    }

    /// Names of all flags that were given.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.given.keys().copied()
    }

    /// All flags that take effect and differ from their defaults, as on a command line.
    pub(super) fn settings(&self) -> String {
        let differs = |(name, value): &(&&'static str, &String)| {
            flags::effect(name) == Effect::Full
                && flags::find(name).is_some_and(|flag| flag.default != value.as_str())
        };
        let setting = |(name, value): (&&'static str, &String)| {
            let is_secret = flags::find(name).is_some_and(Flag::is_secret);
            format!("--{name}={}", if is_secret { "..." } else { value })
        };
        self.given.iter().filter(differs).map(setting).collect::<Vec<_>>().join(" ")
    }

    /// The value of flag `name` if it was given.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.given.get(name).map(String::as_str)
    }

    /// The value of flag `name`.
    pub fn text(&self, name: &str) -> &str {
        let default = || flags::find(name).map_or("", |flag| flag.default);
        self.given(name).unwrap_or_else(default)
    }

    /// Whether the switch `name` is on.
    pub fn is_on(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// The value of a flag that accepts numbers.
    pub fn number<T: FromStr>(&self, name: &str) -> T {
        let value = self.text(name);
        value.parse().unwrap_or_else(|_| panic!("--{name} accepts {value}, which its option cannot hold"))
    }

    /// The value of a flag that accepts durations, rounded up: 0 often means a default.
    pub fn milliseconds(&self, name: &str) -> u64 {
        duration::parse_milliseconds(self.text(name)).unwrap_or(u64::MAX)
    }

    /// The parts of a comma-separated value.
    pub fn list(&self, name: &str) -> Vec<String> {
        if let Some(items) = self.lists.get(name) {
            return items.clone();
        }
        let parts = self.text(name).split(',').map(str::trim);
        parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
    }
}
