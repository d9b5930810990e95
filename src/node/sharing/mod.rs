//! Resources that clients share: memory and processors. Users share first, then the connections of each user, so
//! that no client can keep others from working.
//!
//! Stored keys and values can be sent only inside the type `Paid`, which proves that a budget has granted their memory
//! (`api/http/paid`). Other responses are charged as soon as they are made (`api/http/door`). `api/tests/every_route`
//! checks each route and transport against a counting allocator.

pub(crate) mod abandoned;
pub(crate) mod account;
pub mod budget;
pub(crate) mod budgets;
mod eviction;
pub(crate) mod kept_values;
mod silent;
pub mod slots;

use crate::types::UserId;

/// The user and the connection that a request comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requester<U> {
    pub user: U,
    /// The number of the connection.
    pub connection: u64,
}

/// The origin of most requests. The user is 0 without a login.
pub type Origin = Requester<UserId>;

impl Copy for Origin {}
