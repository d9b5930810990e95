//! The simulator's command line.

use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use crate::installation::Installation;

#[test]
fn each_command_has_its_own_help() {
    let sim = Installation::new("help");
    let overview = sim.expect("--help", 0, &["fuzz"]);
    for line in overview
        .lines()
        .skip_while(|line| *line != "Commands:")
        .skip(1)
        .take_while(|line| !line.starts_with("  help"))
    {
        let name = line.split_whitespace().next().expect("a command");
        let parts = [format!("Usage: etched-sim {name}"), format!("Example:\n  etched-sim {name}")];
        let help = sim.expect(&format!("{name} --help"), 0, &[&parts[0], &parts[1]]);
        assert_eq!(help.contains("--focus <PATH>"), name == "fuzz");
        assert_eq!(help, sim.expect(&format!("help {name}"), 0, &[]));
    }
}

#[test]
fn no_word_is_silently_ignored() {
    let sim = Installation::new("ignored");
    for (arguments, expected) in [
        ("list --mutant rename-trusted", "unexpected argument '--mutant'"),
        ("chaos calm --mutant rename-trusted", "Usage: etched-sim chaos"),
        ("chaos calm true", "put -- before"),
        ("chaos calm --", "a command is missing after --"),
        ("run calm --only lease", "unexpected argument '--only'"),
        ("run --sedes 1..2", "a similar argument exists: '--seeds'"),
        ("run --jobs x", "'--jobs <N>': \"x\" is not a number"),
        ("run --jobs 1 --jobs 2", "'--jobs <N>' cannot be used multiple times"),
        ("fresh --seeds 1..2", "unexpected argument '--seeds'"),
        ("meta calm", "--seeds <A..B>"),
        ("corpus mine.toml", "unexpected argument 'mine.toml'"),
        ("replay calm --seeds 1..5", "only seed 1 would run"),
        ("replay 1 --history --trace", "a value is required for '--history <FILE>'"),
        ("replay 1 --mutant rename-trusted --no-mutant", "cannot be used with '--no-mutant'"),
        ("campaign calm", "calm is a scenario"),
        ("component comands", "known are commands"),
    ] {
        sim.expect(arguments, 2, &[expected, "--help"]);
    }
}

#[test]
fn a_replay_ends_with_its_verdict_and_has_json_on_request() {
    let sim = Installation::new("verdict");
    sim.write("tiny.toml", "members = 1\nduration_ms = 500\nvaried = false");
    let text = sim.expect("replay tiny.toml", 0, &[]);
    assert!(text.lines().count() < 6 && text.ends_with("tiny.toml seed 0 passed\n"), "{text}");
    let verdict: serde_json::Value =
        serde_json::from_str(&sim.expect("replay tiny.toml --json", 0, &[])).expect("JSON");
    assert!(text.contains(verdict["digest"].as_str().expect("a digest")));
}

#[test]
fn unknown_commands_and_scenarios_are_answered_with_the_known_ones() {
    for (arguments, expected) in [("repaly", "'replay'"), ("run lease --seeds 1", "known are leases")] {
        let output = Command::new(env!("CARGO_BIN_EXE_etched-sim")).args(arguments.split(' ')).output();
        let output = output.expect("it runs");
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(expected),
            "{output:?}"
        );
    }
}

/// A real pipe would stay open in a process that another test is forking.
fn closed_pipe() -> OwnedFd {
    let (closed, _) = UnixStream::pair().expect("sockets");
    closed.shutdown(Shutdown::Write).expect("a socket");
    closed.into()
}

#[test]
fn a_closed_standard_error_does_not_change_the_exit_code() {
    let status = Command::new(env!("CARGO_BIN_EXE_etched-sim")).arg("rnu").stderr(closed_pipe()).status();
    assert_eq!(status.expect("it runs").code(), Some(2));
}

#[test]
fn a_closed_pipe_ends_a_command_quietly() {
    for arguments in ["--help", "list", "run --seeds 1 --json"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_etched-sim"));
        let output = command.args(arguments.split(' ')).stdout(closed_pipe()).output().expect("it runs");
        assert_eq!(output.status.code(), Some(141), "{arguments}: {output:?}");
        assert!(!String::from_utf8_lossy(&output.stderr).contains("panicked"), "{arguments}: {output:?}");
    }
}
