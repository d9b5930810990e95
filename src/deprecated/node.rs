//! Names that `node` had in earlier releases.

use std::task::{Context, Poll};

use super::api::{Header, RequestContext};
use super::{KeepAliveResponse, MeasuredRange, RangeScan};
use crate::runtime::Runtime;
use crate::types::{Error, KeyValue, LeaseId, RangeRequest};

#[doc(hidden)]
#[deprecated(note = "use `KeepAliveResponse`")]
pub type KeptAlive = super::KeepAliveResponse;

#[doc(hidden)]
#[deprecated(note = "use `LeaderKey`")]
pub type Leading = super::LeaderKey;

#[doc(hidden)]
#[deprecated(note = "use `MeasuredRange`")]
pub type Listing = super::MeasuredRange;

#[doc(hidden)]
#[deprecated(note = "use `ElectionObserver`")]
pub type Observed<R> = super::ElectionObserver<R>;

#[doc(hidden)]
#[deprecated(note = "use `node::sharing::budget::Permit`")]
pub type ReadPermit = crate::node::sharing::budget::Permit;

#[doc(hidden)]
#[deprecated(note = "use `RangeScan`")]
pub type Scan = super::RangeScan;

#[doc(hidden)]
#[deprecated(note = "use `QueueKey`")]
pub type Turn = super::QueueKey;

impl<R: Runtime> super::KeepAliveSession<R> {
    #[doc(hidden)]
    #[deprecated(note = "use `keep_alive`")]
    pub fn ask(&mut self, id: LeaseId) {
        self.keep_alive(id);
    }

    #[doc(hidden)]
    #[deprecated(note = "use `poll_response`")]
    pub fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Result<KeepAliveResponse, Error>> {
        self.poll_response(cx)
    }
}

impl<R: Runtime> super::Node<R> {
    #[doc(hidden)]
    #[deprecated(note = "use `measure_range`")]
    pub async fn list(
        &self,
        request: &RangeRequest,
        context: RequestContext,
        measure: impl Fn(&KeyValue) -> usize,
    ) -> Result<(MeasuredRange, Header), Error> {
        self.measure_range(request, context, measure).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `scan_range`")]
    pub async fn scan(
        &self,
        request: &RangeRequest,
        context: RequestContext,
    ) -> Result<(RangeScan, Header), Error> {
        self.scan_range(request, context).await
    }
}
