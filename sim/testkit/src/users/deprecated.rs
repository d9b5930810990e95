//! Names that `users` had in earlier releases.

use super::{LeaseKeys, Rpc};
use crate::Request;

impl super::Users {
    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn permits(&self, user: Option<&str>, request: &Request) -> bool {
        self.check(user, &request.needs(&LeaseKeys::new())).is_ok()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn permits_watch(&self, user: Option<&str>, key: &[u8], range_end: &[u8]) -> bool {
        self.check(user, &Rpc::Watch((key.to_vec(), range_end.to_vec())).needs(&LeaseKeys::new())).is_ok()
    }
}
