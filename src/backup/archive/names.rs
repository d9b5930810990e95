//! The names of objects. Their order is that of the log.
//!
//! ```text
//! <cluster>-<history>/<index>-<revision>-<time>/base-<part>
//!                                              /base-<part>-last
//!                                              /log-<first index>-<last index>
//! ```
//!
//! A *history* holds the log without a gap. Each of its sections begins with a base, the whole state after the entry that
//! the section is named after, and has the log that was written from then on. Where the log cannot be continued, another
//! history begins.
//!
//! A `log-` object is a piece (`store/codec/log/piece`). Part 0 of a base is a piece without entries, and the other parts are
//! snapshot frames (`store/codec/snapshot`). `<cluster>` has 16 hexadecimal digits, and `<time>` is Unix time in milliseconds.

use std::fmt;

/// A part of the backup without a gap in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct History {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// Counts from 1.
    pub number: u32,
}

/// A part of a history that begins with a base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Section {
    /// Index of the last log entry in the base.
    pub index: u64,
    /// The newest revision in the base.
    pub revision: i64,
    /// Time of the base, in milliseconds since the Unix epoch.
    pub time_ms: i64,
}

/// An object in a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// A part of the base. Part 0 has its position alone.
    Base {
        /// Counts from 0.
        part: u32,
        /// Whether there are no more.
        is_last: bool,
    },
    /// Entries of the log.
    Log {
        /// Index of the first one.
        first: u64,
        /// Index of the last one.
        last: u64,
    },
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:06}", self.cluster_id, self.number)
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:019}-{:014}", self.index, self.revision.max(0), self.time_ms.max(0))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Object::Base { part, is_last: false } => write!(f, "base-{part:06}"),
            Object::Base { part, is_last: true } => write!(f, "base-{part:06}-last"),
            Object::Log { first, last } => write!(f, "log-{first:020}-{last:020}"),
        }
    }
}

impl History {
    /// The history with this name. Other names in the store are not the backup's.
    pub fn parse(name: &str) -> Option<History> {
        let (cluster_id, number) = name.split_once('-')?;
        let history =
            History { cluster_id: u64::from_str_radix(cluster_id, 16).ok()?, number: number.parse().ok()? };
        (history.to_string() == name).then_some(history)
    }
}

impl Section {
    /// The section with this name.
    pub fn parse(name: &str) -> Option<Section> {
        let mut parts = name.split('-');
        let section = Section {
            index: parts.next()?.parse().ok()?,
            revision: parts.next()?.parse().ok()?,
            time_ms: parts.next()?.parse().ok()?,
        };
        (section.to_string() == name).then_some(section)
    }
}

impl Object {
    /// The object with this name.
    pub fn parse(name: &str) -> Option<Object> {
        let object = if let Some(part) = name.strip_prefix("base-") {
            let (part, is_last) = part.strip_suffix("-last").map_or((part, false), |part| (part, true));
            Object::Base { part: part.parse().ok()?, is_last }
        } else {
            let (first, last) = name.strip_prefix("log-")?.split_once('-')?;
            Object::Log { first: first.parse().ok()?, last: last.parse().ok()? }
        };
        let is_valid = !matches!(object, Object::Log { first, last } if first > last || last == u64::MAX);
        (is_valid && object.to_string() == name).then_some(object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_parsed() {
        let history = History { cluster_id: 0xab, number: 3 };
        assert_eq!(history.to_string(), "00000000000000ab-000003");
        assert_eq!(History::parse(&history.to_string()), Some(history));
        let section = Section { index: u64::MAX, revision: i64::MAX, time_ms: 1_795_521_600_999 };
        assert_eq!(section.to_string(), "18446744073709551615-9223372036854775807-01795521600999");
        assert_eq!(Section::parse(&section.to_string()), Some(section));
        let base = |part, is_last| Object::Base { part, is_last };
        for object in [base(0, false), base(7, true), Object::Log { first: 1, last: 20 }] {
            assert_eq!(Object::parse(&object.to_string()), Some(object));
        }
        for other in
            ["", "x", "ab-3", "base-1", "log-1-2", "base-000001.tmp", "log-", "+0000000000000ab-000003"]
        {
            assert_eq!(
                (History::parse(other), Section::parse(other), Object::parse(other)),
                (None, None, None)
            );
        }
    }
}
