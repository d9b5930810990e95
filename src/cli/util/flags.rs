//! Arguments of `etched util`: paths and flags, spelled as those of `etched`.

use std::collections::BTreeMap;
use std::str::FromStr;

/// What a flag takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Takes {
    /// A value, as `--name=VALUE` or `--name VALUE`.
    Value,
    /// Nothing, `true` or `false`.
    Switch,
}

/// Paths, and the last value of each flag.
#[derive(Debug, Default)]
pub(super) struct Given {
    pub paths: Vec<String>,
    values: BTreeMap<&'static str, String>,
}

impl Given {
    /// Reads `arguments`, among which only the flags in `known` may be.
    pub fn read(arguments: &[&str], known: &[(&'static str, Takes)]) -> Result<Given, String> {
        let mut given = Given::default();
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let Some(body) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) else {
                given.paths.push((*argument).to_owned());
                continue;
            };
            let (name, value) =
                body.split_once('=').map_or((body, None), |(name, value)| (name, Some(value)));
            let Some((name, takes)) = known.iter().find(|(known, _)| *known == name) else {
                let known: Vec<String> = known.iter().map(|(name, _)| format!("--{name}")).collect();
                return Err(format!("unknown flag {argument}; valid flags: {}", known.join(", ")));
            };
            let value = match (value, takes) {
                (Some(value), _) => value,
                (None, Takes::Switch) => "true",
                (None, Takes::Value) => arguments
                    .next()
                    .copied()
                    .ok_or_else(|| format!("--{name} needs a value: --{name}=VALUE"))?,
            };
            given.values.insert(*name, value.to_owned());
        }
        Ok(given)
    }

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

    /// Whether a switch is on.
    pub fn is_on(&self, name: &str) -> Result<bool, String> {
        Ok(self.parsed(name, "true or false")?.unwrap_or(false))
    }
}
