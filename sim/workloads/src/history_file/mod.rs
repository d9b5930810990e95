//! The history of clients: a file of JSON lines, in the order of time. `cargo sim chaos` writes it, and so
//! does `cargo sim replay --history`.

mod message;

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use etched::os::machine_time;
use etched::runtime::lock;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_check::{OpId, Outcome};

use crate::script_failure::ScriptFailure;

/// One event. Members are numbered from 1; operations and streams have the number of their client in the upper 32 bits.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// A client is about to send a request, with `op` as the metadata `etched-trace`.
    Call {
        op: OpId,
        member: u32,
        #[serde(with = "message::request")]
        request: Request,
    },
    /// The request ended for its client.
    Return {
        op: OpId,
        #[serde(with = "message::outcome")]
        outcome: Outcome,
    },
    /// A client opens a watch stream with these requests.
    WatchOpened { stream: u64, member: u32, creates: Vec<Create> },
    /// A client received a response on its watch stream.
    WatchResponse {
        stream: u64,
        #[serde(with = "message")]
        response: pb::WatchResponse,
    },
    /// A watch stream ended.
    WatchEnded { stream: u64 },
    /// A member returned the hash of its records.
    HashKv {
        member: u32,
        #[serde(with = "message")]
        response: pb::HashKvResponse,
    },
    /// A fault begins, in the form of a plan. One that acts once lasts 0 ms.
    Fault { fault: Value, for_ms: u64 },
    /// A fault has killed a member.
    Killed { member: u32 },
    /// All faults end.
    Healed,
    /// A program under test sends a request. No check judges it.
    ProgramCall { op: OpId, member: u32, text: String },
    /// That request ended.
    ProgramReturn { op: OpId, text: String },
    /// A client is about to send a keep-alive.
    KeepAlive { lease: i64 },
    /// A step has failed the run.
    ScriptFailed(ScriptFailure),
}

/// A request to create a watch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Create(#[serde(with = "message")] pub pb::WatchCreateRequest);

/// The line of an event with the machine's monotonic time.
pub fn line(time_ns: u64, entry: &Entry) -> String {
    serde_json::to_string(&(time_ns, entry)).unwrap_or_default() + "\n"
}

/// Reads one line.
pub fn parse(line: &str) -> Result<(u64, Entry), String> {
    serde_json::from_str(line).map_err(|error| error.to_string())
}

/// Writes a history. All clients of a process share it.
pub struct HistoryWriter(Mutex<Box<dyn Write + Send>>);

impl HistoryWriter {
    pub fn new(file: impl Write + Send + 'static) -> Self {
        HistoryWriter(Mutex::new(Box::new(file)))
    }

    /// Adds an event that happens now.
    pub fn write(&self, entry: Entry) -> io::Result<()> {
        let mut file = lock(&self.0);
        file.write_all(line(machine_time(), &entry).as_bytes())
    }
}

/// The history of a simulated run. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ExportedHistory(Arc<Mutex<String>>);

impl ExportedHistory {
    pub fn add(&self, time_ns: u64, entry: &Entry) {
        lock(&self.0).push_str(&line(time_ns, entry));
    }

    pub fn text(&self) -> String {
        lock(&self.0).clone()
    }
}
