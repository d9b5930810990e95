//! Resources that clients share: memory and processors. Users share first, then the connections of each user, so
//! that no client can keep others from working.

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
