//! Selects shuttle's locks and atomics, and writes copies of two modules that lose wake-ups, for the tests that the
//! tests find such bugs.

use std::path::Path;

struct Bug {
    file: &'static str,
    /// A part of the file, and what replaces it.
    correct: &'static str,
    wrong: &'static str,
    /// Name of the wrong copy.
    copy: &'static str,
}

const BUGS: [Bug; 2] = [
    // A receiver looks for a new value while senders cannot take the list of waiting receivers.
    Bug {
        file: "product/runtime/channel/watch.rs",
        correct: "let mut waiting = shared.lock();
            let version = shared.version();",
        wrong: "let version = shared.version();
            let mut waiting = shared.lock();",
        copy: "lost_change.rs",
    },
    // A task may be queued again before it runs.
    Bug {
        file: "product/runtime/wake_queue.rs",
        correct: "waker.is_queued.swap(false, Ordering::AcqRel);
                waker.task.wake_by_ref();",
        wrong: "waker.task.wake_by_ref();
                waker.is_queued.swap(false, Ordering::AcqRel);",
        copy: "lost_wake_up.rs",
    },
];

fn main() {
    println!("cargo:rustc-cfg=threads");
    let folder = std::env::var("OUT_DIR").expect("cargo sets OUT_DIR");
    for Bug { file, correct, wrong, copy } in BUGS {
        println!("cargo:rerun-if-changed={file}");
        let source = std::fs::read_to_string(file).expect("the module's source is readable");
        assert!(source.contains(correct), "{file} has changed: adapt BUGS in sim/threads/build.rs");
        let lines = source.lines().filter(|line| !line.starts_with("//!"));
        let copied = lines.collect::<Vec<_>>().join("\n").replace(correct, wrong);
        std::fs::write(Path::new(&folder).join(copy), copied).expect("OUT_DIR is writable");
    }
}
