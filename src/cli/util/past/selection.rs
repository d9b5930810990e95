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

impl Point {
    /// The value of a flag: a revision, a time or an age.
    pub fn of<R: Runtime>(given: &Given, name: &str) -> Result<Option<Point>, String> {
        let Some(text) = given.text(name) else { return Ok(None) };
        let age = duration::parse(text.strip_prefix('-').unwrap_or(text)).filter(|age| !age.is_zero());
        let age_ms = age.and_then(|age| i64::try_from(age.as_millis()).ok());
        match (backup::target(text), age_ms) {
            (Ok(Target::Revision(revision)), _) => Ok(Some(Point::Revision(revision))),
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
