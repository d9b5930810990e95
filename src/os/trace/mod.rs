//! The file of `--trace-file`: the observations of this process (docs/internals/format.md). `cargo sim check` judges them.
//!
//! A record is a copy into mapped memory, so no request waits for the disk, and a killed process loses none. A thread
//! prepares the memory and replaces a full file. If it is late, records are lost and counted.

mod latest;
pub mod record;
mod segment;
#[cfg(test)]
mod tests;

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::platform::boot_id;
pub use super::platform::machine_time;
use crate::runtime::{Observation, Runtime, SideJob, lock};
use latest::Latest;
use segment::Segment;

/// Size of a file. There are two: the newest, and the one before it with the ending `.old`.
const FILE_BYTES: usize = 128 * 1024 * 1024;
/// Time between two visits of the thread.
const INTERVAL: Duration = Duration::from_millis(50);

static IS_ON: AtomicBool = AtomicBool::new(false);
static TRACE: Mutex<Option<Trace>> = Mutex::new(None);

struct Trace {
    /// Id of the machine's start.
    boot: u128,
    newest: Segment,
    /// The file that follows the newest one.
    next: Option<Segment>,
    /// The file that the newest one has replaced.
    full: Option<Segment>,
    /// Number of records that had no space since the last record.
    lost: u64,
    latest: Latest,
    /// The record that is being written.
    buffer: Vec<u8>,
}

/// Writes all observations of this process to `path`, behind those of earlier processes.
pub fn set_trace_file(path: &Path) -> io::Result<()> {
    let trace = Trace::open(path, FILE_BYTES)?;
    *lock(&TRACE) = Some(trace);
    IS_ON.store(true, Ordering::Release);
    let path = path.to_owned();
    #[expect(clippy::disallowed_methods, reason = "this thread belongs to the runtime")]
    std::thread::Builder::new().name("trace".to_owned()).spawn(move || {
        loop {
            std::thread::sleep(INTERVAL);
            let visited = SideJob::Tracing.call(|| visit(&TRACE, &path, FILE_BYTES));
            if let Ok(Err(error)) = &visited {
                SideJob::Tracing.count_error();
                tracing::warn!(file = %path.display(), %error, "the trace has no space; events are lost");
            }
            if !matches!(visited, Ok(Ok(()))) {
                std::thread::sleep(INTERVAL * 200);
            }
        }
    })?;
    Ok(())
}

pub(super) fn is_on() -> bool {
    IS_ON.load(Ordering::Acquire)
}

pub(super) fn write(observation: &Observation) {
    // No check needs the time of a response, and there is one for each put.
    let is_needed = !matches!(observation, Observation::Answered { .. });
    if is_on()
        && is_needed
        && let Some(trace) = lock(&TRACE).as_mut()
        && SideJob::Tracing.call(|| trace.write(observation)).is_err()
    {
        // The trace may end in a part of a record now.
        IS_ON.store(false, Ordering::Release);
    }
}

fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

/// The file that is next becomes the newest one, under its name.
fn rename(path: &Path) -> io::Result<()> {
    std::fs::rename(path, with_ending(path, ".old"))?;
    std::fs::rename(with_ending(path, ".next"), path)
}

/// Builds of format 1 wrote their trace as text, a time and an event a line. Such a file becomes `FILE.txt`.
fn move_text_aside(path: &Path) -> io::Result<()> {
    let mut start = Vec::new();
    if path.is_file() {
        std::fs::OpenOptions::new().read(true).open(path)?.take(64).read_to_end(&mut start)?;
    }
    let digits = start.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let event = &start[digits..];
    if digits > 0 && (event.starts_with(b" Synced(") || event.starts_with(b" Recovered {")) {
        std::fs::rename(path, with_ending(path, ".txt"))?;
    }
    Ok(())
}

impl Trace {
    fn open(path: &Path, file_bytes: usize) -> io::Result<Trace> {
        move_text_aside(path)?;
        let next = with_ending(path, ".next");
        // An earlier process ended between the first record in a file and its new name, or before that record.
        match std::fs::read(&next) {
            Ok(records) if record::next_record(&mut records.as_slice()).is_some() => rename(path)?,
            Ok(_) => std::fs::remove_file(&next)?,
            Err(_) => {}
        }
        let newest = Segment::open(path, file_bytes)?;
        let (buffer, latest) = (Vec::with_capacity(4096), Latest::default());
        let mut trace = Trace { boot: boot_id(), newest, next: None, full: None, lost: 0, latest, buffer };
        trace.begin();
        trace.append();
        Ok(trace)
    }

    fn begin(&mut self) {
        let wall_ns = u64::try_from(super::OsRuntime::wall_time().0).unwrap_or(0);
        record::begin(&mut self.buffer, machine_time(), self.boot, wall_ns);
    }

    fn write(&mut self, observation: &Observation) {
        if self.lost > 0 {
            record::lost(&mut self.buffer, machine_time(), self.lost);
        }
        record::observed(&mut self.buffer, machine_time(), observation);
        self.append();
        self.latest.observe(observation);
    }

    /// Moves the buffer to the newest file, or to the next one if that is full.
    fn append(&mut self) {
        if !self.newest.append(&self.buffer) && !self.append_to_next() {
            self.lost += 1;
        } else {
            self.lost = 0;
        }
        self.buffer.clear();
    }

    fn append_to_next(&mut self) -> bool {
        if self.full.is_some() {
            return false;
        }
        let Some(next) = self.next.take() else { return false };
        self.full = Some(std::mem::replace(&mut self.newest, next));
        let records = std::mem::take(&mut self.buffer);
        self.begin();
        self.latest.write(&mut self.buffer, machine_time());
        self.buffer.extend_from_slice(&records);
        self.newest.append(&self.buffer)
    }
}

/// One visit of the thread.
fn visit(trace: &Mutex<Option<Trace>>, path: &Path, file_bytes: usize) -> io::Result<()> {
    let (ahead, full, needs_next) = match lock(trace).as_mut() {
        Some(trace) => {
            let needs_next = trace.next.is_none() && trace.newest.is_half_full();
            (trace.newest.ahead(), trace.full.take(), needs_next)
        }
        None => return Ok(()),
    };
    if full.is_some() {
        rename(path)?;
    }
    ahead.prepare();
    if needs_next {
        let next = Segment::open(&with_ending(path, ".next"), file_bytes)?;
        next.ahead().prepare();
        if let Some(trace) = lock(trace).as_mut() {
            trace.next = Some(next);
        }
    }
    Ok(())
}
