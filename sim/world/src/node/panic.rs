//! The text of a panic: its message, and the first frames of our own code below it.

use std::any::Any;
use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::io::{self, Write};
use std::panic::PanicHookInfo;
use std::sync::{Mutex, Once, PoisonError};

use crate::process_id::current_process;

/// Number of frames that a text has.
const MAX_FRAMES: usize = 5;
/// Begins the report of a panic that ends the simulator.
pub const SIMULATOR_PANIC: &str = "the simulator panicked: ";

/// The command that repeats the run of this process.
static REPLAY: Mutex<String> = Mutex::new(String::new());

thread_local! {
    static LAST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// The report of a panic of the simulator ends with the command `replay`.
pub fn set_replay_command(replay: String) {
    *REPLAY.lock().unwrap_or_else(PoisonError::into_inner) = replay;
}

/// Installs a panic hook that keeps the text of the last panic. Only the first call has an effect.
pub(crate) fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        std::panic::set_hook(Box::new(|info| {
            let text = describe(info, &Backtrace::force_capture().to_string());
            // The panic of a node ends the node. Any other one ends the process.
            if current_process().node == 0 {
                let replay = REPLAY.lock().unwrap_or_else(PoisonError::into_inner);
                let replay =
                    if replay.is_empty() { String::new() } else { format!("\nReplay it with: {replay}") };
                // Standard error may be closed, and a panic in this hook would abort.
                let _ = writeln!(io::stderr(), "{SIMULATOR_PANIC}{text}{replay}");
            }
            LAST_PANIC.with_borrow_mut(|last| *last = Some(text));
        }));
    });
}

/// The text of the last panic of this thread, or that of `payload`.
pub fn panic_text(payload: &(dyn Any + Send)) -> String {
    LAST_PANIC.take().unwrap_or_else(|| message(payload).unwrap_or("a panic without a message").to_string())
}

fn message(payload: &dyn Any) -> Option<&str> {
    payload.downcast_ref::<&str>().copied().or_else(|| payload.downcast_ref::<String>().map(String::as_str))
}

fn describe(info: &PanicHookInfo<'_>, backtrace: &str) -> String {
    let place = info.location().map_or(String::new(), |at| format!(" at {}:{}", short(at.file()), at.line()));
    let message = message(info.payload()).unwrap_or("a panic without a message");
    let frames = own_frames(backtrace).into_iter().map(|frame| format!("\n    in {frame}"));
    format!("{message}{place}{}", frames.collect::<String>())
}

/// The first frames of a backtrace that belong to this repository: `etched::lease::grant (src/lease/mod.rs:12)`.
fn own_frames(backtrace: &str) -> Vec<String> {
    let lines: Vec<&str> = backtrace.lines().map(str::trim).collect();
    let frames = lines.iter().enumerate().filter_map(|(at, line)| {
        let (_, function) = line.split_once(": ").filter(|(number, _)| number.parse::<u32>().is_ok())?;
        let is_own = function.trim_start_matches('<').starts_with("etched");
        let is_hook = function.contains("world::node::panic::");
        (is_own && !is_hook).then(|| {
            let function = function.replace("etched_mutants::", "etched::");
            let place = lines.get(at + 1).and_then(|next| next.strip_prefix("at "));
            place.map_or(function.clone(), |place| format!("{function} ({})", short(place)))
        })
    });
    frames.take(MAX_FRAMES).collect()
}

/// The path from `src/` or `sim/` on.
fn short(path: &str) -> &str {
    if let Some(copy) = path.rfind("/out/src/") {
        return &path[copy + "/out/".len()..];
    }
    let Some(source) = path.find("src/") else { return path };
    let is_own = |at: &usize| path[*at..source].matches('/').count() <= 2;
    &path[path[..source].rfind("sim/").filter(is_own).unwrap_or(source)..]
}

#[cfg(test)]
mod tests {
    use super::own_frames;

    #[test]
    fn only_own_frames_are_shown() {
        let backtrace = "   0: std::backtrace::Backtrace::create
             at /rustc/abc/library/std/src/backtrace.rs:331:13
   1: etched_sim_world::node::panic::install_panic_hook::{closure#0}
             at /work/sim/world/src/node/panic.rs:40:9
   2: core::panicking::panic_fmt
   3: <etched_mutants::lease::leases::Leases>::grant
             at /src/target/debug/build/etched-mutants-1/out/src/lease/leases.rs:12:5
   4: etched_sim_workloads::clients::kv::run::{closure#0}
   5: etched_sim_world::isolated
             at /work/sim/world/src/lib.rs:7:1
";
        let expected = [
            "<etched::lease::leases::Leases>::grant (src/lease/leases.rs:12:5)",
            "etched_sim_workloads::clients::kv::run::{closure#0}",
            "etched_sim_world::isolated (sim/world/src/lib.rs:7:1)",
        ];
        assert_eq!(own_frames(backtrace), expected);
    }
}
