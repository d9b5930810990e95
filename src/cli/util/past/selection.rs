//! The keys and the points in time that a command names.

use bytes::Bytes;

use crate::backup::archive::Target;
use crate::cli::util::backup;
use crate::cli::util::flags::Given;
use crate::cli::util::report::key_bytes;
use crate::config::duration;
use crate::runtime::Runtime;
use crate::types::KeyRange;

/// One key, or all that begin with it.
#[derive(Clone)]
pub(super) struct Keys {
    pub name: Bytes,
    pub is_prefix: bool,
}

impl Keys {
    pub fn of(given: &Given) -> Result<Keys, String> {
        match (&given.paths[..], given.text("prefix")) {
            ([key], None) => Ok(Keys { name: key_bytes("the key", key)?, is_prefix: false }),
            ([], Some(prefix)) => Ok(Keys { name: key_bytes("--prefix", prefix)?, is_prefix: true }),
            _ => Err("specify either one key or --prefix=PREFIX".to_owned()),
        }
    }

    /// A sentence for a result that is empty, perhaps because the operator has meant a prefix.
    pub fn hint(&self) -> &'static str {
        if self.is_prefix { "" } else { " This was one key; for all that begin with it, use --prefix." }
    }

    pub fn range(&self) -> KeyRange {
        if self.is_prefix { KeyRange::of_prefix(&self.name) } else { KeyRange::single(self.name.clone()) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Point {
    Revision(i64),
    /// In milliseconds since 1970.
    Time(i64),
}

/// A positive duration in Go's syntax, or a number of days such as `2d`. A minus sign means the same.
fn age_ms(text: &str) -> Option<i64> {
    let text = text.strip_prefix('-').unwrap_or(text);
    let age = match text.strip_suffix('d') {
        Some(days) => duration::parse(&format!("{}h", days.parse::<u32>().ok()?))? * 24,
        None => duration::parse(text)?,
    };
    i64::try_from(age.as_millis()).ok().filter(|age_ms| *age_ms > 0)
}

impl Point {
    /// The value of a flag: a revision, a time or an age.
    pub fn of<R: Runtime>(given: &Given, name: &str) -> Result<Option<Point>, String> {
        let Some(text) = given.text(name) else { return Ok(None) };
        match (backup::target(text), age_ms(text)) {
            (Ok(Target::Revision(revision)), _) => Ok(Some(Point::Revision(revision))),
            (Ok(Target::Time(time_ms)), _) if time_ms > R::wall_time().milliseconds() && name != "until" => {
                Err(format!("--{name} is {text}, which is in the future; check the time zone"))
            }
            (Ok(Target::Time(time_ms)), _) => Ok(Some(Point::Time(time_ms))),
            (_, Some(age_ms)) => Ok(Some(Point::Time(R::wall_time().milliseconds().saturating_sub(age_ms)))),
            (_, None) => Err(format!(
                "--{name} must be a revision, a time such as 2026-01-31T12:00:00Z, or an age such as 30m, not {text:?}"
            )),
        }
    }

    pub fn revision(self) -> Option<i64> {
        if let Point::Revision(revision) = self { Some(revision) } else { None }
    }

    pub fn time_ms(self) -> Option<i64> {
        if let Point::Time(time_ms) = self { Some(time_ms) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_are_read_as_people_write_them() {
        assert_eq!(["30m", "-1h30m", "2d"].map(age_ms), [1_800_000, 5_400_000, 172_800_000].map(Some));
        assert_eq!(["", "0", "0s", "d", "1h2d", "-5", "yesterday"].map(age_ms), [None; 7]);
    }
}
