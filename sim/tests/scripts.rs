//! The expectations of steps: each can be met, can fail, and is checked before the run.

use crate::installation::Installation;

/// Four steps, so that the next one is at line 7.
const SETUP: &str = "duration_ms = 9000\nstep = [
    { request = 'grant 7 ttl=4', expect = 'succeeds', on = 'leader', as = 'first' },
    { request = 'put jobs/1 v --lease=7' },
    { request = 'put jobs/2 w' },
    { on = 'follower', as = 'second' },\n";

fn write(sim: &Installation, steps: &[&str]) {
    sim.write("own.toml", &format!("{SETUP}{{ {} }}]", steps.join(" },\n{ ")));
}

#[test]
fn true_expectations_pass() {
    let sim = Installation::new("met");
    let steps = [
        "request = 'get jobs/1', expect = { value = 'v', lease = 7, count = 1 }, holds_ms = 300",
        "request = 'del jobs/ --prefix', expect = { count = 2 }",
        "request = 'txn', expect = { branch = 'then' }",
        "request = 'renew 7', within_ms = 100",
        "request = 'renew 8', expect = { error = 'NotFound' }",
        "expect = { leader = 'first' }",
        "expect = 'same_leader'",
        "on = 'first', do = 'pause', for_ms = 9000, expect = 'new_leader', within_ms = 4000",
        "on = 'first', request = 'get k', timeout_ms = 100, expect = 'fails'",
        "do = 'kill_leader', for_ms = 9000, expect = 'no_leader'",
    ];
    write(&sim, &steps);
    sim.expect("replay own.toml", 0, &["2 deleted (line 8: as expected"]);
}

#[test]
fn a_false_expectation_names_its_line_and_what_happened() {
    let sim = Installation::new("unmet");
    for (step, happened) in [
        ("request = 'revoke 8', expect = 'succeeds'", "lease not found"),
        ("request = 'revoke 8', expect = { error = 'compacted' }", "lease not found"),
        ("request = 'renew 7', expect = 'fails'", "TTL 4 s"),
        ("request = 'get jobs/ --prefix', expect = { value = 'v' }", "2 keys"),
        ("request = 'get none', expect = { value = '' }", "0 keys"),
        ("request = 'get jobs/2', expect = { lease = 7 }", "lease 0"),
        ("request = 'del jobs/', expect = { count = 2 }", "0 deleted"),
        ("request = 'txn', expect = { branch = 'else' }", "then-branch"),
        ("request = 'get k', expect = { revision = 1 }, within_ms = 500", "time is up"),
        ("request = 'get jobs/1', expect = { count = 1 }, holds_ms = 6000, background = true", "it held for"),
        ("when = 'elected', within_ms = 500", "has not occurred"),
        ("expect = 'no_leader'", "leads in term"),
        ("expect = 'new_leader'", "leads in term"),
        ("expect = { leader = 'second' }", "leads in term"),
        ("do = 'kill_leader', expect = 'same_leader', within_ms = 4000", "led in term"),
        ("do = 'kill_followers', expect = 'leader'", "no member leads a majority"),
    ] {
        write(&sim, &[step]);
        sim.expect("replay own.toml", 10, &["cluster:script-expectation", "line 7 of own.toml", happened]);
    }
    sim.expect("shrink own.toml", 0, &["line 4: request"]);
}

#[test]
fn an_undecided_expectation_fails_the_run() {
    let sim = Installation::new("undecided");
    write(&sim, &["expect = 'new_leader', within_ms = 60000, background = true"]);
    sim.expect("replay own.toml", 14, &["cluster:script-completed", "line 7"]);
}

#[test]
fn a_senseless_expectation_is_refused() {
    let sim = Installation::new("senseless");
    for (step, advice) in [
        ("request = 'get k', expect = 'suceeds'", "known are succeeds"),
        ("request = 'get k', expect = { vaule = 'v' }", "known are value"),
        ("request = 'get k', expect = {}", "write a word"),
        ("request = 'get k', expect = { value = 1 }", "expected a string"),
        ("request = 'get k', expect = { error = 'x', count = 1 }", "no other key"),
        ("request = 'put k v', expect = { count = 0 }", "needs a get or a del"),
        ("request = 'get k', expect = 'leader'", "a step of its own"),
        ("expect = 'fails'", "needs `request`"),
        ("expect = { leader = 'third' }", "unknown member"),
        ("on = 'n1', expect = 'leader'", "remove `on`"),
        ("do = 'kill_leader', within_ms = 5", "`within_ms` needs"),
        ("on = 'leader', holds_ms = 5", "`holds_ms` needs"),
        ("expect = 'leader', holds_ms = 9000", "raise `duration_ms`"),
    ] {
        write(&sim, &[step]);
        sim.expect("run own.toml", 2, &["line 7", advice]);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn chaos_refuses_a_step_that_needs_a_simulation() {
    let sim = Installation::new("unreal");
    for (step, obstacle) in [
        ("when = 'sent_append'", "see the event"),
        ("mark = 'a link uses a callback'", "wait for a `mark`"),
        ("on = 'n1', do = 'hung_disk'", "inject `hung_disk`"),
        ("on = 'n1', do = 'power_cut', after_operations = 3", "honour `after_operations`"),
    ] {
        write(&sim, &[step]);
        sim.expect("chaos own.toml", 2, &["line 7", obstacle]);
    }
}
