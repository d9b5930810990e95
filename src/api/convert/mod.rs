//! Conversion between the messages of the API and the types of the node. The form of requests is checked
//! here; everything that depends on the state is checked when a request is applied.

mod auth;
mod duplicate_keys;
mod request;
mod response;
pub(super) mod response_encoder;
#[cfg(test)]
mod tests;
pub(super) mod txn_size;
mod watch;

pub(crate) use auth::{changed_password, permission};
pub(super) use auth::{password_of_new_user, role_permissions};
pub use request::{compaction, delete_range, put, range, txn};
pub use response::{
    compaction_response, delete_range_response, event, key_value, member, put_response, range_response,
    response_header, txn_response,
};
pub use watch::{watch_create, watch_response};
