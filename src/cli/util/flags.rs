//! The operands and flags that a command of `etched util` was given.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use crate::config::duration;

/// Paths, and the last value of each flag.
#[derive(Debug, Default)]
pub(super) struct Given {
    pub paths: Vec<String>,
    values: BTreeMap<&'static str, String>,
}

impl Given {
    /// Sets a flag as if it had been given.
    pub fn set(&mut self, name: &'static str, value: String) {
        self.values.insert(name, value);
    }

    /// The value of a flag, if it was given.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// The value of a flag as a number, `true` or `false`. Errors: it is none.
    pub fn parsed<T: FromStr>(&self, name: &str, expected: &str) -> Result<Option<T>, String> {
        let parse =
            |text: &str| text.parse().map_err(|_| format!("--{name} must be {expected}, not {text:?}"));
        self.text(name).map(parse).transpose()
    }

    /// The value of a flag as a positive duration in Go's syntax.
    pub fn duration(&self, name: &str) -> Result<Option<Duration>, String> {
        let parse = |text: &str| {
            let parsed = duration::parse(text).filter(|duration| !duration.is_zero());
            parsed.ok_or_else(|| format!("--{name} must be a duration such as 500ms or 2s, not {text:?}"))
        };
        self.text(name).map(parse).transpose()
    }

    /// Whether a switch is on.
    pub fn is_on(&self, name: &str) -> Result<bool, String> {
        Ok(self.parsed(name, "true or false")?.unwrap_or(false))
    }
}
