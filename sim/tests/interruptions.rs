//! A signal leaves no process, no temporary file and no false failure.

use std::fs;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{Timespec, nanosleep};

use crate::installation::Installation;

/// A run that takes far longer than any test, also when it is fuzzed.
const ENDLESS: &str =
    "members = 1\nrate = 100\nduration_ms = 86400000\n[[step]]\nat_ms = 86000000\nrequest = 'get k'\n";

/// Gives up after a minute, so that a broken test ends.
fn eventually<T>(mut found: impl FnMut() -> Option<T>) -> Option<T> {
    (0..6000).find_map(|_| {
        let _ = nanosleep(&Timespec { tv_sec: 0, tv_nsec: 10_000_000 });
        found()
    })
}

/// Empty once the process has ended.
fn status(process: u32) -> String {
    let status = fs::read_to_string(format!("/proc/{process}/status"));
    status.ok().filter(|status| !status.contains("State:\tZ")).unwrap_or_default()
}

/// A child that has begun its run, which the handler of its watchdog's signal shows.
fn running_child(parent: &Child) -> Option<u32> {
    let processes = fs::read_dir("/proc").expect("mounted").flatten();
    processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find(|process| {
        let status = status(*process);
        let caught =
            status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:\t")?, 16).ok());
        status.contains(&format!("PPid:\t{}\n", parent.id()))
            && caught.is_some_and(|signals| signals >> (Signal::VTALARM.as_raw() - 1) & 1 == 1)
    })
}

fn send(process: u32, signal: Signal) {
    // It may just have ended.
    let _ = kill_process(Pid::from_raw(process as i32).expect("a process"), signal);
}

fn start(sim: &Installation, arguments: &str) -> Child {
    sim.write("endless.toml", ENDLESS);
    sim.command(arguments).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts")
}

#[test]
fn a_killed_command_leaves_nothing_behind() {
    for command in ["run", "fuzz out", "campaign out", "shrink"] {
        for signal in [Signal::TERM, Signal::KILL] {
            let sim = Installation::new("killed");
            fs::create_dir(sim.0.join("out")).expect("created");
            let mut parent = start(&sim, &format!("{command} endless.toml --jobs 1"));
            let child = eventually(|| running_child(&parent));
            send(parent.id(), signal);
            parent.wait().expect("it ends");
            let child = child.expect("a run");
            if eventually(|| status(child).is_empty().then_some(())).is_none() {
                send(child, Signal::KILL);
                panic!("a run outlives {command}");
            }
            assert_eq!(sim.names("."), ["endless.toml", "etched-sim", "out"], "{command}");
        }
    }
}

#[test]
fn a_run_that_is_interrupted_has_not_failed() {
    let sim = Installation::new("terminated");
    let mut parent = start(&sim, "run endless.toml --seeds 0");
    eventually(|| {
        running_child(&parent).into_iter().for_each(|child| send(child, Signal::TERM));
        parent.try_wait().expect("a child")
    });
    parent.kill().expect("a child");
    assert_eq!(parent.wait().expect("it ends").code(), Some(2));
    assert_eq!(sim.names("."), ["endless.toml", "etched-sim"]);
}
