//! Operations of clients: how they end, and their place in the order of the store.

use etched_testkit::{Failure, Response};
use tonic::Code;

/// The error of a write that there is no space for (etcd:ERR11).
pub const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";

/// The error of all writes during the alarm CORRUPT.
pub(super) const CORRUPT: &str = "etcdserver: corrupt cluster";

/// A client's operation; also its trace number.
pub type OpId = u64;

/// How an operation ended for its client.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The response.
    Response(Response),
    /// Failed with a status.
    Failure(Failure),
    /// Timeout or lost connection. A write may have taken effect, or may do so later.
    Unknown,
}

impl Outcome {
    /// Whether a write may or may not have taken effect.
    pub fn is_unknown(&self) -> bool {
        match self {
            Outcome::Response(_) => false,
            Outcome::Failure(failure) => failure.code == Code::Unavailable && !is_never_proposed(failure),
            Outcome::Unknown => true,
        }
    }
}

/// Whether the member refused a request before it proposed anything, so that the request never takes effect: too
/// large, too many requests (etcd:ERR25, etcd:ERR26), no leader for a client that requires one (etcd:M1), or a
/// learner (etcd:CL10).
pub(super) fn is_never_proposed(failure: &Failure) -> bool {
    let refusals =
        ["request is too large", "too many requests", "no leader", "rpc not supported for learner"];
    failure.text.strip_prefix("etcdserver: ").is_some_and(|text| refusals.contains(&text))
}

/// Whether a write that ended with this failure may still take effect. Only errors that follow from the
/// request and the data exclude it.
pub(super) fn is_ambiguous(failure: &Failure) -> bool {
    let refusals = ["etcdserver: lease already exists", NO_SPACE, CORRUPT];
    let follows_from_data = matches!(failure.code, Code::InvalidArgument | Code::OutOfRange | Code::NotFound)
        || refusals.contains(&failure.text.as_str());
    !follows_from_data || failure.text == "etcdserver: request is too large"
}

/// Where an operation takes effect in the one order of the store: the write of revision r at point 2r,
/// a read at revision r at point 2r + 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point(i64);

impl Point {
    /// The point of the write that made `revision`.
    pub fn of_write(revision: i64) -> Self {
        Point(2 * revision)
    }

    /// The point of a read at `revision`.
    pub fn of_read(revision: i64) -> Self {
        Point(2 * revision + 1)
    }

    /// The store's revision at this point.
    pub fn revision(self) -> i64 {
        self.0 / 2
    }
}
