//! The state that a cluster saves, and that a restored one begins with.

use etched_testkit::model::Model;
use etched_testkit::users::Users;

use super::History;

impl History {
    /// The store and the users after the whole committed log.
    pub(crate) fn state(&self) -> (&Model, &Users) {
        (&self.model, self.permissions.newest())
    }

    /// The cluster begins with this state after the entry `index`.
    pub(crate) fn inherit(&mut self, index: u64, store: &Model, users: &Users) {
        self.model = store.clone();
        self.next_index = index + 1;
        self.permissions.inherit(users);
    }
}
