//! Requests of clients and how they ended, with what the report needs to know about them.

use etched_testkit::{Request, Response};
use sim_check::Outcome;

use super::operation::{self, Range};

/// A request to any service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientCall {
    /// The request in words: `put k5 = "v"`.
    pub text: String,
    /// The keys that it reads or writes.
    pub keys: Vec<Range>,
    /// The leases that it names.
    pub leases: Vec<i64>,
    /// Whether it may change keys.
    pub is_write: bool,
    pub is_linearizable_read: bool,
}

impl ClientCall {
    /// A request that reads and writes no keys.
    pub fn new(text: impl Into<String>) -> Self {
        ClientCall { text: text.into(), ..ClientCall::default() }
    }

    /// The request names lease `id`.
    pub fn with_lease(mut self, id: i64) -> Self {
        self.leases.push(id);
        self
    }

    /// The request writes `key`.
    pub fn writing(mut self, key: &[u8]) -> Self {
        self.keys.push((key.to_vec(), Vec::new()));
        self.is_write = true;
        self
    }

    /// The request is about the queue of the lock or the election `name`.
    pub fn with_queue(mut self, name: &[u8]) -> Self {
        self.keys.push(([name, b"/"].concat(), [name, b"0"].concat()));
        self
    }
}

impl From<&Request> for ClientCall {
    fn from(request: &Request) -> Self {
        ClientCall {
            text: operation::request(request),
            keys: operation::ranges(request),
            leases: operation::leases(request),
            is_write: !request.is_read(),
            is_linearizable_read: request.is_read() && !request.is_serializable(),
        }
    }
}

/// How a call ended for its client.
#[derive(Clone, Debug, PartialEq)]
pub struct CallEnd {
    /// `revision 41, 1 deleted`.
    pub text: String,
    pub has_response: bool,
    /// The lease that the member granted.
    pub granted: Option<i64>,
}

impl CallEnd {
    pub fn response(text: String) -> Self {
        CallEnd { text, has_response: true, granted: None }
    }

    pub fn error(text: &str) -> Self {
        CallEnd { text: format!("error \"{text}\""), has_response: false, granted: None }
    }

    pub fn without_response() -> Self {
        CallEnd { text: "no response".to_string(), has_response: false, granted: None }
    }
}

impl From<&Response> for CallEnd {
    fn from(response: &Response) -> Self {
        let granted = match response {
            Response::LeaseGrant(grant) => Some(grant.id),
            _ => None,
        };
        CallEnd { granted, ..CallEnd::response(operation::response(response)) }
    }
}

impl From<&Outcome> for CallEnd {
    fn from(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::Response(response) => response.into(),
            Outcome::Failure(failure) => CallEnd::error(&failure.text),
            Outcome::Unknown => CallEnd::without_response(),
        }
    }
}
