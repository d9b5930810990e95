//! The simulator's command line.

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
