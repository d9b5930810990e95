//! Range reads of any size in bounded memory. A [`MeasuredRange`] counts and measures the records in a first
//! pass and returns them in a second pass over the same view. A [`RangeScan`] needs one pass. Both work in
//! steps, so that other tasks can run in between.

use super::FREE_STEPS;
use super::at_leader::Served;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::sharing::Origin;
use crate::node::sharing::budget::{Permit, Revoked};
use crate::runtime::{Instant, Runtime};
use crate::state::{RangeWalk, ReadSet, View, is_cut};
use crate::types::{Error, Hold, KeyValue, Operation, RangeRequest, SortOrder, SortTarget};

/// The steps in one turn, which takes some hundred microseconds.
const SCAN_STEPS: usize = 2048;
/// Maximum number of records (8 bytes each) to keep from the first pass. A range with at most that many
/// records needs no second pass.
const MAX_KEPT: usize = 16_384;
/// At an old revision a pass takes several times as long, so this part of the read budget may be kept.
const KEPT_PART: usize = 256;

/// A range read with known count and encoded size, whose records are returned in steps.
pub struct MeasuredRange {
    source: Source,
    pub(crate) hold: Hold,
    /// Number of records that are not returned yet.
    left: usize,
    /// Keys in the range (etcd:R10).
    pub count: i64,
    /// Whether the limit excluded keys (etcd:R9).
    pub more: bool,
    /// Sum of the records' sizes as given by `measure`.
    pub bytes: usize,
    /// The largest of these sizes.
    pub(crate) largest: usize,
}

enum Source {
    Kept(std::vec::IntoIter<KeyValue>),
    Walk(Box<RangeWalk>),
}

impl MeasuredRange {
    /// Memory that is used until the last record is returned.
    pub fn held_bytes(&self) -> usize {
        match &self.source {
            Source::Kept(kept) => kept.len() * size_of::<KeyValue>(),
            Source::Walk(_) => 0,
        }
    }

    /// The records that are not returned yet, unless they are very many.
    pub(crate) fn kept(&self) -> &[KeyValue] {
        match &self.source {
            Source::Kept(kept) => kept.as_slice(),
            Source::Walk(_) => &[],
        }
    }

    /// Passes the next records to `take`, until `take` returns `false` or the step ends. Returns whether
    /// there are more records.
    pub fn step(&mut self, mut take: impl FnMut(&KeyValue) -> bool) -> bool {
        if let Source::Kept(kept) = &self.source {
            assert_eq!(kept.len(), self.left, "a range keeps exactly the records that it has yet to return");
        }
        if self.left == 0 {
            return false;
        }
        let left = &mut self.left;
        let mut take = |record: &KeyValue| {
            *left -= 1;
            take(record) && *left > 0
        };
        match &mut self.source {
            Source::Kept(kept) => while kept.next().is_some_and(|record| take(&record)) {},
            Source::Walk(walk) => {
                assert!(!walk.is_done(), "both passes over a view find the same records");
                walk.step(SCAN_STEPS, take);
            }
        }
        self.left > 0
    }
}

impl<R: Runtime> Node<R> {
    /// KV.Range of any size. `measure` returns the size of a record in the response. Memory is bounded for a
    /// range in key order; any other order needs 8 bytes a record for the sort.
    pub async fn measure_range(
        &self,
        request: &RangeRequest,
        context: RequestContext,
        measure: impl Fn(&KeyValue) -> usize,
    ) -> Result<(MeasuredRange, Header), Error> {
        let begin = R::now();
        let view = self.view_for(ReadSet::Range(request), request.serializable, context).await;
        let view = view.inspect_err(|_| self.count_unread_range(false, begin))?;
        self.measure_in(view, begin, request, context, measure).await
    }

    /// The same, unless the leader has to serve the read.
    pub(crate) async fn serve_range(
        &self,
        request: &RangeRequest,
        context: RequestContext,
        measure: impl Fn(&KeyValue) -> usize,
    ) -> Result<Served<(MeasuredRange, Header)>, Error> {
        let begin = R::now();
        let served = self.view_or_response(ReadSet::Range(request), request.serializable, context).await;
        Ok(match served.inspect_err(|_| self.count_unread_range(false, begin))? {
            Served::Here(view) => {
                Served::Here(self.measure_in(view, begin, request, context, measure).await?)
            }
            Served::ByLeader(response, header) => {
                self.count_unread_range(true, begin);
                Served::ByLeader(response, header)
            }
        })
    }

    /// Counts a range that has ended before this member read any key.
    fn count_unread_range(&self, is_success: bool, begin: Instant) {
        self.inner.metrics.requests.observe(Operation::Range, is_success, R::now() - begin);
    }

    async fn measure_in(
        &self,
        view: View,
        begin: Instant,
        request: &RangeRequest,
        context: RequestContext,
        measure: impl Fn(&KeyValue) -> usize,
    ) -> Result<(MeasuredRange, Header), Error> {
        let confirmed = R::now();
        view.permit_range(context.login, &request.range)
            .inspect_err(|_| self.count_unread_range(false, begin))?;
        let scan = self.begin_scan(None, context).await?;
        self.inner.metrics.applied.count_range();
        let header = self.header(view.revision());
        let in_key_order = request.sort_target == SortTarget::Key && request.sort_order != SortOrder::Descend;
        let range = if in_key_order {
            measured(self, &{ view }, request, measure).await
        } else {
            Box::pin(self.sorted(view, request, context, measure)).await
        };
        drop(scan);
        let stages = [("read index", confirmed), ("read keys", R::now())];
        let is_admitted = range.as_ref().map_or(true, |range| self.admit_response(range.bytes));
        self.note_time(("range", Some(Operation::Range)), range.is_ok() && is_admitted, begin, &stages);
        if !is_admitted {
            drop(range);
            return Err(Box::pin(self.refuse(context)).await);
        }
        Ok((range?, header))
    }

    /// KV.RangeStream: a range in ascending order of its sort target. A sort target other than the key needs
    /// memory as in [`Node::measure_range`].
    pub async fn scan_range(
        &self,
        request: &RangeRequest,
        context: RequestContext,
    ) -> Result<(RangeScan, Header), Error> {
        if request.sort_target != SortTarget::Key {
            let (sorted, header) = self.measure_range(request, context, |_| 0).await?;
            return Ok((RangeScan::Sorted(sorted), header));
        }
        let view = self.view_for(ReadSet::Range(request), request.serializable, context).await?;
        view.permit_range(context.login, &request.range)?;
        self.inner.metrics.applied.count_range();
        let header = self.header(view.revision());
        let walk = Box::new(view.walk(request)?);
        Ok((RangeScan::Walk { walk, limit: request.limit, found: 0 }, header))
    }

    /// A range in any other order than by key. Sorts a large range on a thread for blocking work.
    async fn sorted(
        &self,
        view: View,
        request: &RangeRequest,
        context: RequestContext,
        measure: impl Fn(&KeyValue) -> usize,
    ) -> Result<MeasuredRange, Error> {
        let hold = view.hold().clone();
        let response = self.read_whole(view, request, context).await?;
        self.note_scan(response.count.unsigned_abs(), response.count);
        let (mut bytes, mut largest) = (0, 0);
        for step in response.kvs.chunks(SCAN_STEPS) {
            for size in step.iter().map(&measure) {
                (bytes, largest) = (bytes + size, largest.max(size));
            }
            if step.len() == SCAN_STEPS {
                let _ = self.turn().await;
            }
        }
        Ok(MeasuredRange {
            hold,
            left: response.kvs.len(),
            source: Source::Kept(response.kvs.into_iter()),
            count: response.count,
            more: response.more,
            bytes,
            largest,
        })
    }

    /// Reserves `bytes` of the member's memory for read responses. Errors: ReadBudgetExhausted.
    pub fn take_read_budget(&self, origin: Origin, bytes: usize) -> Result<(Permit, Revoked), Error> {
        self.inner.budgets.reads().take(origin, bytes)
    }
}

/// A range in key order.
async fn measured<R: Runtime>(
    node: &Node<R>,
    view: &View,
    request: &RangeRequest,
    measure: impl Fn(&KeyValue) -> usize,
) -> Result<MeasuredRange, Error> {
    let second_pass = view.walk(request)?;
    let mut walk = second_pass.clone();
    let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let (mut kept, mut found, mut bytes, mut largest) = (Vec::new(), 0, 0, 0);
    let spare = if request.revision > 0 { node.max_records() / KEPT_PART } else { 0 };
    let max_kept = knob!(MAX_KEPT, 2).max(spare.min(8 * knob!(MAX_KEPT, 2)));
    for steps in std::iter::once(FREE_STEPS).chain(std::iter::repeat(SCAN_STEPS)) {
        walk.step(if buggify!("short range step") { 1 } else { steps }, |record| {
            found += 1;
            if found <= limit {
                let size = measure(record);
                (bytes, largest) = (bytes + size, largest.max(size));
            }
            if found <= limit.min(max_kept) {
                kept.push(record.clone());
            }
            true
        });
        if walk.is_done() {
            break;
        }
        let _ = node.turn().await;
    }
    assert!(
        found <= limit.saturating_add(1),
        "a read in key order takes at most one record beyond its limit"
    );
    node.note_scan(walk.examined(), walk.count());
    let left = found.min(limit);
    let source =
        if left <= max_kept { Source::Kept(kept.into_iter()) } else { Source::Walk(Box::new(second_pass)) };
    Ok(MeasuredRange {
        source,
        hold: view.hold().clone(),
        left,
        count: walk.count(),
        more: is_cut(request.limit, found),
        bytes,
        largest,
    })
}

/// A range read in a single pass. Count and `more` are final when the scan is done.
pub enum RangeScan {
    /// In key order.
    Walk {
        walk: Box<RangeWalk>,
        limit: i64,
        /// Number of records so far, including those beyond the limit.
        found: usize,
    },
    /// By another sort target.
    Sorted(MeasuredRange),
}

impl RangeScan {
    pub(crate) fn hold(&self) -> Hold {
        match self {
            RangeScan::Walk { walk, .. } => walk.view().hold().clone(),
            RangeScan::Sorted(range) => range.hold.clone(),
        }
    }

    /// Passes the next records within the limit to `take`, until `take` returns `false` or the step ends.
    pub fn step(&mut self, mut take: impl FnMut(&KeyValue) -> bool) {
        match self {
            RangeScan::Walk { walk, limit, found } => {
                let limit = usize::try_from(*limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
                walk.step(SCAN_STEPS, |record| {
                    *found += 1;
                    *found > limit || take(record)
                });
            }
            RangeScan::Sorted(range) => drop(range.step(take)),
        }
    }

    /// Whether the scan has reached the end of the range.
    pub fn is_done(&self) -> bool {
        match self {
            RangeScan::Walk { walk, .. } => walk.is_done(),
            RangeScan::Sorted(range) => range.left == 0,
        }
    }

    /// Keys in the range so far (etcd:R10).
    pub fn count(&self) -> i64 {
        match self {
            RangeScan::Walk { walk, .. } => walk.count(),
            RangeScan::Sorted(range) => range.count,
        }
    }

    /// Whether the limit has excluded keys so far (etcd:R9).
    pub fn more(&self) -> bool {
        match self {
            RangeScan::Walk { limit, found, .. } => is_cut(*limit, *found),
            RangeScan::Sorted(range) => range.more,
        }
    }

    /// Memory that is used until the last record is returned.
    pub fn held_bytes(&self) -> usize {
        match self {
            RangeScan::Walk { .. } => 0,
            RangeScan::Sorted(range) => range.held_bytes(),
        }
    }
}
