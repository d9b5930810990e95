//! A runtime in virtual time for the tests of whole members. Its clock advances only while all tasks wait, so a test
//! neither sleeps nor depends on the load of its machine. The network is in memory; the files are real.

mod disk;
mod net;

pub use disk::{FREE_BYTES, GOOD_LOOKUPS, LOOKUP_FAILURE, SYNC_TIME, TestDisk, VOLUME_BYTES};
pub use net::{BUFFER_BYTES, TestNet};

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::path::Path;
use std::task::Context;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::cli::Options;
use crate::embed::{Host, PlainDirectory};
use crate::os::OsRuntime;
use crate::runtime::{
    AbortOnDrop, Instant, Machine, MachineMemory, Observation, ProcessUsage, Runtime, Task, WallTime, timeout,
};
use crate::types::KeyValue;

/// [`Runtime::now`] at the start of a test.
const FIRST_INSTANT: Instant = Instant(1_000_000_000);
/// The time of day then: 2026-01-01, in nanoseconds.
const EPOCH_NS: i128 = 1_767_225_600_000_000_000;

thread_local! {
    static STARTED: Cell<Option<tokio::time::Instant>> = const { Cell::new(None) };
    /// Each reading of the clock takes a nanosecond, so no two are equal.
    static READINGS: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// The time that any blocking work takes.
    pub static BLOCKING_TIME: Cell<Duration> = const { Cell::new(Duration::from_millis(5)) };
    /// The memory of all members.
    pub static MEMORY: Cell<Option<MachineMemory>> = const { Cell::new(None) };
    static GENERATORS: Cell<u64> = const { Cell::new(0) };
}

/// Runs a test. Panics after five virtual minutes.
pub fn block_on<T>(test: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        STARTED.set(Some(tokio::time::Instant::now()));
        timeout::<TestRuntime, _>(Duration::from_secs(300), Box::pin(test))
            .await
            .expect("the test ends in time")
    })
}

/// Changes a byte of the saved value of `record`, or of its pack.
pub fn corrupt_value(record: &KeyValue) {
    let place = record.place().expect("it is saved");
    let mut bytes = std::fs::read(place.file.path()).expect("a table");
    bytes[record.pack_id().map_or(place.offset, |pack| pack.offset) as usize] ^= 1;
    std::fs::write(place.file.path(), bytes).expect("a table");
}

fn started() -> tokio::time::Instant {
    STARTED.get().expect("inside of block_on")
}

/// The runtime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TestRuntime;

impl Runtime for TestRuntime {
    type Net = TestNet;
    type Disk = TestDisk;
    type Sleep = tokio::time::Sleep;

    fn now() -> Instant {
        FIRST_INSTANT + started().elapsed() + READINGS.replace(READINGS.get() + Duration::from_nanos(1))
    }

    fn wall_time() -> WallTime {
        WallTime(EPOCH_NS + started().elapsed().as_nanos().cast_signed())
    }

    fn sleep_until(deadline: Instant) -> Self::Sleep {
        tokio::time::sleep_until(started() + (deadline - (FIRST_INSTANT + READINGS.get())))
    }

    fn spawn_raw(name: &'static str, future: BoxFuture<'static, ()>) -> AbortOnDrop {
        OsRuntime::spawn_raw(name, future)
    }

    fn spawn_blocking<T, F>(name: &'static str, work: F) -> Task<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        Self::spawn(name, async {
            Self::sleep(BLOCKING_TIME.get()).await;
            work()
        })
    }

    fn yield_to_io(cx: &mut Context<'_>) {
        OsRuntime::yield_to_io(cx);
    }

    fn rng(_label: &'static str) -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(GENERATORS.replace(GENERATORS.get() + 1))
    }

    fn read_file(path: &str) -> io::Result<Vec<u8>> {
        OsRuntime::read_file(path)
    }

    fn process_usage() -> Option<ProcessUsage> {
        OsRuntime::process_usage()
    }

    fn memory() -> Option<MachineMemory> {
        MEMORY.get()
    }

    fn observing() -> bool {
        false
    }

    fn observe(_observation: Observation) {}

    fn crash(reason: &str) -> ! {
        OsRuntime::crash(reason)
    }
}

/// The one machine of a test.
#[derive(Clone, Copy)]
pub struct TestHost;

impl Machine for TestHost {
    type Runtime = TestRuntime;

    fn net(&self) -> TestNet {
        TestNet
    }
}

impl Host for TestHost {
    type Directory = PlainDirectory<TestDisk>;
    type Workers = ();

    fn knows_its_cluster(&self, data_dir: &Path) -> bool {
        data_dir.join("identity").exists()
    }

    async fn claim(&self, options: &Options) -> Result<Self::Directory, String> {
        Ok(PlainDirectory(TestDisk::at(&options.data_dir)))
    }
}

/// Whether `file` has `text`, as it is or in a zstd frame.
pub fn shows(file: &[u8], text: &str) -> bool {
    let has_text = |bytes: &[u8]| memchr::memmem::find(bytes, text.as_bytes()).is_some();
    let mut frames = memchr::memmem::find_iter(file, b"\x28\xb5\x2f\xfd");
    has_text(file) || frames.any(|at| zstd::decode_all(&file[at..]).is_ok_and(|plain| has_text(&plain)))
}
