//! The simulator's command line.

use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

#[test]
fn unknown_commands_and_scenarios_are_answered_with_the_known_ones() {
    for (arguments, expected) in [("rnu", "known are run"), ("run lease --seeds 1", "known are leases")] {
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
