//! The prefixes under which a key is counted.

use super::pb;
use super::text::MAX_NAME_BYTES;

pub(crate) const MAX_DEPTH: u32 = 32;
pub(super) const MAX_LIMIT: usize = 200;

/// The two APIs have separate key spaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    V3,
    V2,
}

/// A valid [`pb::Grouping`].
#[derive(Clone, Debug)]
pub(crate) struct Grouping {
    pub(super) prefix: Vec<u8>,
    pub(super) depth: usize,
    pub(super) separator: u8,
    pub(super) limit: usize,
    /// Whether a usage report covers the v2 API, to which permissions for keys do not extend.
    pub includes_v2: bool,
}

impl Default for Grouping {
    fn default() -> Self {
        Grouping { prefix: Vec::new(), depth: 2, separator: b'/', limit: 20, includes_v2: true }
    }
}

impl Grouping {
    /// Errors: begin with the name of the field.
    pub fn new(given: &pb::Grouping) -> Result<Grouping, String> {
        let default = Grouping::default();
        let number = |name, value: u32, max: u32, default| match value {
            0 => Ok(default),
            _ if value <= max => Ok(value as usize),
            _ => Err(format!("{name} must be at most {max}, not {value}")),
        };
        if given.prefix.len() > MAX_NAME_BYTES {
            return Err(format!("prefix must be at most {MAX_NAME_BYTES} bytes long"));
        }
        Ok(Grouping {
            prefix: given.prefix.to_vec(),
            includes_v2: true,
            depth: number("depth", given.depth, MAX_DEPTH, default.depth)?,
            limit: number("limit", given.limit, MAX_LIMIT as u32, default.limit)?,
            separator: match given.separator[..] {
                [] => default.separator,
                [separator] => separator,
                _ => return Err("separator must be a single byte, such as / or :".to_owned()),
            },
        })
    }

    pub fn prefix(&self) -> &[u8] {
        &self.prefix
    }

    pub fn depth(&self) -> u32 {
        self.depth as u32
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    pub(super) fn includes(&self, key: &[u8]) -> bool {
        key.starts_with(&self.prefix)
    }

    /// The prefixes of `key`, the shortest first. Each ends with the separator, except that a key without one stands
    /// for itself. A leading separator ends no level.
    pub(super) fn prefixes<'k>(&self, key: &'k [u8]) -> impl Iterator<Item = &'k [u8]> + use<'k> {
        assert!(self.includes(key), "only included keys are grouped");
        let start = key.len().min(self.prefix.len() + 1);
        let mut ends = memchr::memchr_iter(self.separator, &key[start..]).map(move |at| start + at + 1);
        let first = ends.next().unwrap_or(key.len());
        std::iter::once(first).chain(ends).take(self.depth).map(|end| &key[..end])
    }
}
