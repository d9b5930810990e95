//! What is known about a request and its client. It has no place for a value, a password or a token.

use std::sync::{Arc, OnceLock};

use crate::node::tenants::{LargeResponse, Meter};
use crate::runtime::Instant;
use crate::runtime::sync::Mutex;
use crate::state::insight::{Api, Sender, shortened};
use crate::types::{Error, UserId};

/// For whom a handle of the member works.
#[derive(Clone)]
pub(in crate::node) enum Scope {
    Member,
    Connection(Arc<Client>),
    Request(Arc<Record>),
}

impl Scope {
    pub fn client(&self) -> Option<&Arc<Client>> {
        match self {
            Scope::Member => None,
            Scope::Connection(client) => Some(client),
            Scope::Request(record) => Some(&record.client),
        }
    }

    pub(super) fn record(&self) -> Option<&Arc<Record>> {
        if let Scope::Request(record) = self { Some(record) } else { None }
    }

    /// The user in the client's certificate.
    pub fn certificate_user(&self) -> Option<&Arc<str>> {
        self.client()?.certificate_user.as_ref()
    }

    pub fn with_certificate_user(&self, name: Arc<str>) -> Scope {
        let client = self.client().map(|client| Client::clone(client)).unwrap_or_default();
        Scope::Connection(Arc::new(Client { certificate_user: Some(name), ..client }))
    }
}

#[derive(Clone, Default)]
pub(in crate::node) struct Client {
    pub(super) host: String,
    pub(super) address: String,
    pub(super) certificate_user: Option<Arc<str>>,
}

impl Client {
    pub(super) fn sender<'a>(&'a self, user: &'a str) -> Sender<'a> {
        Sender { host: &self.host, address: &self.address, user }
    }
}

/// How a request is timed and counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Its client expects the response soon.
    #[default]
    Prompt,
    /// It may last for any time, like a lock, so only its writes and reads can be slow.
    Waiting,
    /// A stream in which each message of the client counts as a request.
    Stream,
    /// The same, but its output is counted event by event, under the key of each.
    Watch,
    /// It measures the load, and is no part of it.
    Probe,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Succeeded,
    /// The reason must not quote the request.
    Rejected(String),
    /// It has timed out, so it may still take effect.
    TimedOut(String),
    /// The client has left or the member stops. It may still take effect.
    Abandoned,
}

impl From<Error> for Outcome {
    fn from(error: Error) -> Outcome {
        match error {
            Error::Stopped | Error::RequestCanceled => Outcome::Abandoned,
            Error::Timeout | Error::DeadlineExceeded | Error::LeaderTransferTimeout => {
                Outcome::TimedOut(error.text().to_owned())
            }
            _ => Outcome::Rejected(error.text().to_owned()),
        }
    }
}

pub(in crate::node) struct Record {
    pub(super) client: Arc<Client>,
    pub(super) api: Api,
    pub(super) method: &'static str,
    pub(super) began: Instant,
    pub(super) details: Mutex<Details>,
    /// That of its user, if it has limits.
    pub(super) meter: OnceLock<Arc<Meter>>,
    pub(super) large_response: OnceLock<LargeResponse>,
}

#[derive(Clone, Default)]
pub(super) enum User {
    #[default]
    Anonymous,
    /// The name is looked up only if it is needed.
    Id(UserId),
    Named(Arc<str>),
}

/// The keys of a request, or of one operation in it.
#[derive(Clone, Default)]
pub(crate) struct Subject {
    /// Shortened copies, because the originals would keep the whole request in memory.
    pub key: Vec<u8>,
    pub range_end: Vec<u8>,
    /// A field such as `limit`. It is left out of the log if it is 0.
    pub number: (&'static str, i64),
}

impl Subject {
    pub fn new(key: &[u8], range_end: &[u8]) -> Subject {
        Subject { key: shortened(key), range_end: shortened(range_end), number: ("", 0) }
    }

    pub fn with(self, name: &'static str, number: i64) -> Subject {
        Subject { number: (name, number), ..self }
    }
}

/// The last write or read of a request in the member.
#[derive(Clone, Copy)]
pub(super) struct Work {
    pub name: &'static str,
    pub began: Instant,
    /// Their names and ends.
    pub stages: [Option<(&'static str, Instant)>; 2],
}

#[derive(Clone, Default)]
pub(super) struct Details {
    pub kind: Kind,
    pub user: User,
    pub subject: Subject,
    /// Whether its whole load has been counted already.
    pub is_counted: bool,
    /// Further fields, for requests that are too rare for the cost of text to matter.
    pub content: String,
    /// The log's message for an administrative request that succeeds.
    pub action: Option<&'static str>,
    /// Whether its caller has the role root.
    pub is_by_root: bool,
    pub request_count: usize,
    pub request_bytes: usize,
    pub response_count: i64,
    pub scanned_keys: u64,
    pub work: Option<Work>,
}
