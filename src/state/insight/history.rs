//! What each revision has done to a range of keys, and who has caused it.

use std::collections::{BTreeMap, BTreeSet};

use super::pb::write::Cause;
use super::pb::{HistoryRequest, Write};
use super::text::shortened;
use crate::state::{Members, State, View};
use crate::types::{Command, Envelope, KeyRange, KeyValue, UserId};

pub(crate) const MAX_WRITES: u32 = 10_000;
const DEFAULT_WRITES: u32 = 100;
const MAX_TIMES: usize = 2;

/// The origin of a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Author {
    pub cause: Cause,
    /// The member that has proposed it.
    pub member: u64,
    pub user: Option<UserId>,
}

impl Author {
    /// `None` for a command that changes no key.
    pub fn of(envelope: &Envelope) -> Option<Author> {
        let cause = match envelope.command {
            Command::Put(_) | Command::DeleteRange(_) | Command::Txn(_) => Cause::Request,
            Command::LeaseRevoke { .. } => Cause::LeaseRevoke,
            Command::LeaseTick(_) => Cause::LeaseExpiry,
            _ => return None,
        };
        Some(Author { cause, member: envelope.request_id.member, user: envelope.caller.map(|it| it.user) })
    }

    /// The user's name in `state`, which the user may not outlast.
    pub fn user_name(self, state: &State) -> String {
        String::from_utf8_lossy(&shortened(state.user_name(self.user).as_bytes())).into_owned()
    }

    /// Fills in `write`.
    pub fn sign(self, write: &mut Write, user: String, members: &Members) {
        let name = members.get(self.member).map(|it| it.name.clone()).filter(|name| !name.is_empty());
        write.member = name.unwrap_or_else(|| format!("{:x}", self.member));
        (write.cause, write.user) = (self.cause.into(), user);
    }
}

/// `None` if it is unknown.
pub(crate) fn cause_name(cause: Cause) -> Option<&'static str> {
    match cause {
        Cause::Unknown => None,
        Cause::Request => Some("request"),
        Cause::LeaseRevoke => Some("lease revoke"),
        Cause::LeaseExpiry => Some("lease expiry"),
    }
}

/// A valid [`HistoryRequest`], without its times.
#[derive(Clone, Debug)]
pub(crate) struct Inquiry {
    pub range: KeyRange,
    pub revisions: std::ops::RangeInclusive<i64>,
    pub deletes_only: bool,
    pub limit: usize,
}

impl Inquiry {
    /// Errors: begin with the name of the field.
    pub fn new(request: &HistoryRequest) -> Result<Inquiry, String> {
        match request {
            HistoryRequest { key, .. } if key.is_empty() => Err("key must not be empty".to_owned()),
            HistoryRequest { limit, .. } if *limit > MAX_WRITES => {
                Err(format!("limit must be at most {MAX_WRITES}, not {limit}"))
            }
            _ if request.times_ms.len() > MAX_TIMES => {
                Err(format!("times_ms must have at most {MAX_TIMES} times"))
            }
            _ if request.first_revision.min(request.last_revision) < 0 => {
                Err("first_revision and last_revision must not be negative".to_owned())
            }
            HistoryRequest { key, range_end, first_revision, last_revision, deletes_only, limit, .. } => {
                Ok(Inquiry {
                    range: KeyRange::new(key.clone(), range_end.clone()),
                    revisions: *first_revision..=if *last_revision == 0 { i64::MAX } else { *last_revision },
                    deletes_only: *deletes_only,
                    limit: if *limit == 0 { DEFAULT_WRITES } else { *limit } as usize,
                })
            }
        }
    }

    /// Whether `record`, which is in the range, has its revision listed.
    pub fn selects(&self, record: &KeyValue) -> bool {
        self.revisions.contains(&record.revision().main) && (record.is_tombstone() || !self.deletes_only)
    }

    /// The newest writes, oldest first and without their authors, and the number of records that were examined. There is
    /// one more than the limit if that leaves any out.
    pub fn writes(&self, view: &View) -> (Vec<Write>, u64) {
        let first = view.compact_revision().max(*self.revisions.start());
        let (mut revisions, mut examined) = (BTreeSet::new(), 0);
        for record in view.range_versions(&self.range, first).inspect(|_| examined += 1) {
            let revision = record.revision().main;
            if revision >= first && self.selects(record) {
                revisions.insert(revision);
            }
            if revisions.len() > self.limit + 1 {
                revisions.pop_first();
            }
        }
        let blank = |revision| (revision, Write { revision, ..Write::default() });
        let mut writes: BTreeMap<i64, Write> = revisions.into_iter().map(blank).collect();
        let Some(oldest) = writes.keys().next().copied() else { return (Vec::new(), examined) };
        for record in view.range_versions(&self.range, oldest) {
            writes.get_mut(&record.revision().main).into_iter().for_each(|write| count(write, record));
        }
        (writes.into_values().collect(), examined)
    }
}

/// Adds a record of its revision to `write`.
pub(crate) fn count(write: &mut Write, record: &KeyValue) {
    if write.first_key.is_empty() || record.key() < &write.first_key[..] {
        write.first_key = shortened(record.key()).into();
    }
    *(if record.is_tombstone() { &mut write.deletes } else { &mut write.puts }) += 1;
}
