//! A range read in bounded steps. A cursor stores only its position, so the store is free between steps.

use bytes::Bytes;

use super::count::Middle;
use super::store::Store;
use crate::types::{Error, KeyRange, KeyValue, RangeRequest, SortOrder, SortTarget, Steps};

/// A range read in progress. All steps must get the same version of the store.
#[derive(Clone, Debug)]
pub struct RangeCursor {
    request: RangeRequest,
    /// The revision to read at.
    revision: i64,
    /// The keys that are not examined yet.
    rest: Option<KeyRange>,
    /// The keys that follow `rest`, after a part that was counted as a whole.
    tail: Option<KeyRange>,
    /// That part, until its count is known.
    middle: Option<Box<Middle>>,
    /// Whether the cursor has looked for such a part.
    has_skipped: bool,
    /// Maximum number of records to return.
    max_records: usize,
    /// Keys that exist at `revision`, so far.
    count: i64,
    /// Records returned so far.
    returned: usize,
    /// Keys examined so far, deleted ones included.
    pub(crate) examined: u64,
}

impl RangeCursor {
    /// Starts a read. `newest` is the newest visible revision. Errors: etcd:R6, etcd:R7.
    pub fn new(store: &Store, request: &RangeRequest, newest: i64) -> Result<RangeCursor, Error> {
        let revision = store.readable_revision(request.revision, newest)?;
        // etcd:R14, etcd:R15: a read in key order can stop at the limit, and so does an unfiltered one with a sort
        // target but no sort order. One record more shows that the limit cut something off.
        let limit = usize::try_from(request.limit).unwrap_or(0);
        let in_key_order = request.sort_target == SortTarget::Key && request.sort_order != SortOrder::Descend;
        let is_unsorted = request.sort_order == SortOrder::None && !has_filter(request);
        let stops_at_limit = limit > 0 && (in_key_order || is_unsorted);
        let max_records = match (request.count_only, stops_at_limit) {
            (true, _) => 0,
            (false, true) => limit.saturating_add(1),
            (false, false) => usize::MAX,
        };
        Ok(RangeCursor {
            request: request.clone(),
            revision,
            rest: Some(request.range.clone()),
            tail: None,
            middle: None,
            has_skipped: false,
            max_records,
            count: 0,
            returned: 0,
            examined: 0,
        })
    }

    /// Passes the matching records to `take`, in key order, until it returns false or `steps` are spent. The next call
    /// continues after the last examined key.
    pub(crate) fn step(&mut self, store: &Store, steps: &mut Steps, mut take: impl FnMut(&KeyValue) -> bool) {
        let mut past = store.at(self.revision);
        'parts: while self.count_middle(store, steps)
            && let Some(rest) = self.rest.take().or_else(|| self.tail.take())
        {
            for newest in store.index.range(&rest) {
                let can_skip = self.returned == self.max_records && !self.has_skipped;
                if steps.is_spent() || can_skip {
                    let rest = KeyRange { key: Bytes::copy_from_slice(newest.key()), ..rest };
                    if steps.is_spent() {
                        self.rest = Some(rest);
                        return;
                    }
                    self.skip_middle(store, rest, steps);
                    continue 'parts;
                }
                self.examined += 1;
                let Some(record) = past.live(newest, steps) else { continue };
                self.count += 1;
                if self.max_records == 0 && rest.is_single() {
                    // No response verifies that the record has the key that was asked for.
                    record.verify_head();
                }
                if self.returned < self.max_records && passes_filters(&self.request, record) {
                    self.returned += 1;
                    if !take(record) {
                        self.rest = after(rest, newest.key());
                        return;
                    }
                }
            }
        }
    }

    /// Counts most of `rest`, of which no record is needed. Only its two ends remain to be examined.
    fn skip_middle(&mut self, store: &Store, rest: KeyRange, steps: &mut Steps) {
        sometimes!("a read counts keys beyond its limit", self.returned > 0);
        mutant!(CountStopsAtLimit if self.returned > 0 => return);
        self.has_skipped = true;
        let Some(middle) = store.counts.begin(&rest, self.revision, &store.history, steps) else {
            self.rest = Some(rest);
            return;
        };
        let keys = middle.keys.clone();
        self.middle = Some(Box::new(middle));
        self.rest = (rest.key < keys.start).then(|| KeyRange::new(rest.key, keys.start));
        self.tail = Some(KeyRange::new(keys.end, rest.range_end));
    }

    /// False if that takes more steps.
    fn count_middle(&mut self, store: &Store, steps: &mut Steps) -> bool {
        let Some(middle) = &mut self.middle else { return true };
        let Some(live) = store.counts.finish(middle, steps) else { return false };
        (self.count, self.middle) = (self.count + live, None);
        true
    }

    /// Whether all keys were examined.
    pub fn is_done(&self) -> bool {
        self.rest.is_none() && self.tail.is_none()
    }

    /// Number of keys in the range so far, ignoring limit and filters (etcd:R10).
    pub fn count(&self) -> i64 {
        self.count
    }
}

/// The part of `range` after `key`.
fn after(range: KeyRange, key: &[u8]) -> Option<KeyRange> {
    let next = [key, &[0]].concat().into();
    (!range.is_single()).then_some(KeyRange { key: next, ..range })
}

fn has_filter(request: &RangeRequest) -> bool {
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    bounds.iter().any(|bound| *bound != 0)
}

/// etcd:R16: inclusive bounds, 0 for none.
fn passes_filters(request: &RangeRequest, record: &KeyValue) -> bool {
    let fields = record.fields();
    let within = |at: i64, min: i64, max: i64| (min == 0 || at >= min) && (max == 0 || at <= max);
    let passes = within(fields.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(fields.create_revision, request.min_create_revision, request.max_create_revision);
    if !passes {
        // The response verifies only the records that it has.
        record.verify_head();
    }
    passes
}
