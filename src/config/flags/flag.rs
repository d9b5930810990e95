//! One flag, and the values that it accepts.

use super::super::{duration, feature_gates, urls};

/// One flag.
#[derive(Debug)]
pub struct Flag {
    /// Its name without dashes.
    pub name: &'static str,
    /// The values that it accepts.
    pub(super) accepts: Accepts,
    /// The value without the flag, as `--help` shows it. Accepted in any case.
    pub default: &'static str,
    /// One line of help.
    pub(super) help: &'static str,
}

/// The values that a flag accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accepts {
    Text,
    /// A text that nobody may see.
    Secret,
    /// A path that may be left out.
    File,
    /// A comma-separated list that may be left out.
    List,
    /// `--flag` alone means true.
    Switch,
    /// Any value or none.
    Anything,
    /// A whole number in this range.
    Number(i128, i128),
    /// As Go writes it: `300ms`, `1h30m`.
    Duration,
    OneOf(&'static [&'static str]),
    /// `GATE=true,GATE=false`.
    Gates,
    /// Comma-separated URLs.
    Urls,
    /// Comma-separated URLs with an IP address or `localhost`.
    ListenUrls,
}

use Accepts::{Anything, Duration, File, Gates, List, ListenUrls, Number, OneOf, Secret, Switch, Text, Urls};

pub(super) const fn flag(
    name: &'static str,
    accepts: Accepts,
    default: &'static str,
    help: &'static str,
) -> Flag {
    Flag { name, accepts, default, help }
}

impl Flag {
    /// Whether the flag needs no value.
    pub fn is_switch(&self) -> bool {
        matches!(self.accepts, Switch | Anything)
    }

    /// Whether the flag's value is a time.
    pub fn is_duration(&self) -> bool {
        self.accepts == Duration
    }

    /// Whether the flag's value is a whole number.
    pub fn is_number(&self) -> bool {
        matches!(self.accepts, Number(..))
    }

    /// Whether the flag takes any value or none.
    pub fn accepts_anything(&self) -> bool {
        self.accepts == Anything
    }

    /// Whether logs must not have the value.
    pub fn is_secret(&self) -> bool {
        self.accepts == Secret
    }

    /// Whether a second value adds to the first one instead of replacing it.
    pub fn adds_up(&self) -> bool {
        self.accepts == Gates
    }

    /// `value` in a single spelling for switches and numbers. Errors: the values that the flag accepts.
    pub fn accept(&self, value: String) -> Result<String, String> {
        if value == self.default {
            return Ok(value);
        }
        let value = if self.name == "log-level" { log_level(&value) } else { value };
        let (is_accepted, expected) = match self.accepts {
            Text | Secret | File | List | Anything => return Ok(value),
            Switch => return switch(&value).map(str::to_owned).ok_or_else(|| "true or false".to_owned()),
            Urls => (urls::are_urls(&value), urls::URLS.to_owned()),
            ListenUrls => (urls::are_listen_urls(&value), urls::LISTEN_URLS.to_owned()),
            Gates => (feature_gates::are_gates(&value), feature_gates::expected()),
            Duration => {
                (duration::parse(&value).is_some(), "a duration such as 300ms, 5s or 1h30m".to_owned())
            }
            Number(low, high) => {
                let number = value.parse().ok().filter(|number: &i128| (low..=high).contains(number));
                let expected = || format!("a whole number from {low} to {high}");
                return number.map(|number| number.to_string()).ok_or_else(expected);
            }
            OneOf([only]) => (value == *only, (*only).to_owned()),
            OneOf(allowed) => {
                let named: Vec<&str> = allowed.iter().copied().filter(|one| !one.is_empty()).collect();
                (allowed.contains(&value.as_str()), format!("one of {}", named.join(", ")))
            }
        };
        if is_accepted { Ok(value) } else { Err(expected) }
    }

    /// The lines of `--help`.
    pub(super) fn help(&self) -> String {
        let Flag { name, accepts, default, help } = self;
        let value = match accepts {
            Switch => String::new(),
            File => " PATH".to_owned(),
            List => " LIST".to_owned(),
            _ => format!(" '{default}'"),
        };
        format!("  --{name}{value}\n      {help}\n")
    }
}

/// etcd's logger ignores case and has two more names of levels.
fn log_level(value: &str) -> String {
    match value.to_ascii_lowercase().as_str() {
        "warning" => "warn",
        "dpanic" => "panic",
        other => other,
    }
    .to_owned()
}

/// Go's spellings of `true` and `false`.
fn switch(value: &str) -> Option<&'static str> {
    match value {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some("true"),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some("false"),
        _ => None,
    }
}
