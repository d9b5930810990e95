//! Errors of accepted connections in the log. A refused client or member may try again several times a second, so each error
//! of a host is logged once a minute.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use super::sync::Mutex;
use super::{Instant, Runtime, lock};
use crate::types::Url;

/// Time until the same error of the same host is logged again.
const INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of errors that are logged in this time.
const MAX_ERRORS: usize = 100;

/// The time at which each error was logged, by host and text.
#[derive(Default)]
pub(crate) struct ConnectionErrors(Mutex<BTreeMap<(String, String), Instant>>);

impl ConnectionErrors {
    /// Logs an error of a connection from the address `peer` (`ip:port`) as `message`, unless it was logged a moment ago.
    pub fn report<R: Runtime>(&self, message: &str, peer: &str, error: &dyn Display) {
        if self.is_new(peer, error.to_string(), R::now()) {
            tracing::warn!(peer, error = %error, "{message}");
        }
    }

    fn is_new(&self, peer: &str, error: String, now: Instant) -> bool {
        let host = Url::of_address(peer).host().to_owned();
        let mut logged = lock(&self.0);
        logged.retain(|_, at| now - *at < INTERVAL);
        let is_new = logged.len() < MAX_ERRORS && !logged.contains_key(&(host.clone(), error.clone()));
        if is_new {
            logged.insert((host, error), now);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_logged_once_a_minute_for_each_host() {
        let errors = ConnectionErrors::default();
        let is_new = |peer: &str, error: &str, seconds: u64| {
            errors.is_new(peer, error.to_owned(), Instant(seconds * 1_000_000_000))
        };
        assert!(is_new("10.0.0.1:1", "refused", 0));
        assert!(!is_new("10.0.0.1:2", "refused", 59));
        assert!(is_new("10.0.0.2:1", "refused", 59) && is_new("10.0.0.1:3", "damaged", 59));
        assert!(is_new("10.0.0.1:4", "refused", 60));
        let many = (0..200).filter(|number| is_new("10.0.0.3:1", &number.to_string(), 60)).count();
        assert!(many < MAX_ERRORS);
    }
}
