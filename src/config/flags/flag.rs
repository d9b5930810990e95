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
    /// Any whole number of Go. One outside this range counts as the nearest bound.
    Clamped(i128, i128),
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

use Accepts::{
    Anything, Clamped, Duration, File, Gates, List, ListenUrls, Number, OneOf, Secret, Switch, Text, Urls,
};

/// Flags other than URLs for which etcd takes an empty value as the default.
const EMPTY_IS_DEFAULT: [&str; 4] =
    ["auto-compaction-mode", "auto-compaction-retention", "log-format", "log-level"];
/// Counts that etcd lets be negative.
const SIGNED: [&str; 2] = ["compaction-batch-limit", "max-learners"];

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
        matches!(self.accepts, Number(..) | Clamped(..))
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
        let may_be_empty = matches!(self.accepts, Urls | ListenUrls) || EMPTY_IS_DEFAULT.contains(&self.name);
        if value == self.default || value.is_empty() && may_be_empty {
            return Ok(self.default.to_owned());
        }
        let value = if self.name == "log-level" { log_level(&value) } else { value };
        let (is_accepted, expected) = match self.accepts {
            // An empty list of allowed names would admit everybody.
            List if !value.is_empty() && value.split(',').all(|item| item.trim().is_empty()) => {
                (false, "a comma-separated list".to_owned())
            }
            Text | Secret | File | List | Anything => return Ok(value),
            Switch => return switch(&value).map(str::to_owned).ok_or_else(|| "true or false".to_owned()),
            Urls => (urls::are_urls(&value), urls::URLS.to_owned()),
            ListenUrls => (urls::are_listen_urls(&value), urls::LISTEN_URLS.to_owned()),
            Gates => (feature_gates::are_gates(&value), feature_gates::expected()),
            // What has no meaning for a negative time is off or has its default in etcd, as with 0.
            Duration
                if value.strip_prefix('-').and_then(duration::parse).is_some()
                    && !self.name.starts_with("backup-") =>
            {
                return Ok("0".to_owned());
            }
            Duration => {
                (duration::parse(&value).is_some(), "a duration such as 300ms, 5s or 1h30m".to_owned())
            }
            Number(low, high) => {
                let number = integer(&value).filter(|number| (low..=high).contains(number));
                let expected = || format!("an integer from {low} to {high}");
                return number.map(|number| number.to_string()).ok_or_else(expected);
            }
            Clamped(low, high) => {
                let number =
                    integer(&value).filter(|number| low < 0 || *number >= 0 || SIGNED.contains(&self.name));
                return number
                    .map(|it| it.clamp(low, high).to_string())
                    .ok_or_else(|| "an integer".to_owned());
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

/// A number as Go reads it in flags: `1_000`, `0x10`, `0o17`, `017`, `0b11`. Unlike Go, `09` is nine.
fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    if unsigned.split('_').any(str::is_empty) || unsigned.contains(['+', '-']) {
        return None;
    }
    let digits = unsigned.replace('_', "");
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter();
    let number =
        prefixes.find_map(|(prefix, radix)| u64::from_str_radix(digits.strip_prefix(prefix)?, radix).ok())?;
    Some(if text.starts_with('-') { -i128::from(number) } else { i128::from(number) })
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
pub fn switch(value: &str) -> Option<&'static str> {
    match value {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some("true"),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some("false"),
        _ => None,
    }
}
