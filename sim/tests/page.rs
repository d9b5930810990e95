//! `cargo sim explain --html` writes a page that says what a reader needs to name the cause of a failure.

use std::process::Command;

use serde_json::Value;

use crate::installation::Installation;

/// A failed request for a read index counts as the read index of an empty log.
const MUTANT: &str = "failed-read-index-counts-as-empty-log";

/// The page of a run with a mutant, and its data.
fn page_of_a_failure() -> (String, Value) {
    let path = std::env::temp_dir().join(format!("etched-page-{}.html", std::process::id()));
    let mut command = Command::new(env!("CARGO_BIN_EXE_etched-sim"));
    command.args(["explain", "tests/page.toml", "--mutant", MUTANT, "--html"]).arg(&path);
    let output = command.output().expect("the simulator runs");
    assert_eq!(output.status.code(), Some(10), "{}", String::from_utf8_lossy(&output.stderr));
    let page = std::fs::read_to_string(&path).expect("a page");
    std::fs::remove_file(&path).expect("removed");
    let (_, data) = page.split_once("id=\"data\">").expect("data");
    let data = serde_json::from_str(data.split("</script>").next().unwrap_or_default()).expect("JSON");
    (page, data)
}

/// Looks in the picture of the failing run for the lists that the page itself has not.
fn list<'a>(data: &'a Value, name: &str) -> &'a Vec<Value> {
    let found = if data[name].is_null() { &data["failing"][name] } else { &data[name] };
    found.as_array().unwrap_or_else(|| panic!("{name} is no list"))
}

#[test]
fn the_page_of_a_failure_has_its_check_members_and_last_fault() {
    let (page, data) = page_of_a_failure();
    assert!(
        page.len() < 2_000_000 && !page.contains("{{data}}") && !page.contains("src="),
        "{} bytes",
        page.len()
    );
    assert_eq!(data["checker"], "raft:linearizable-read");
    assert!(data["rule"][0].as_str().is_some_and(|rule| rule.contains("read index")));
    assert_eq!(data["run"]["mutant"], MUTANT);

    let members: Vec<&Value> = list(&data, "members").iter().map(|member| &member["name"]).collect();
    assert_eq!(members, ["n1", "n2", "n3", "n4", "n5"]);
    let has_leader = |member: &Value| list(member, "roles").iter().any(|role| role[1] == "leader");
    assert!(list(&data, "members").iter().any(has_leader));

    let end = data["end"].as_u64().expect("a time");
    let needed = data["needed_fault"].as_u64().expect("the run needs a fault") as usize;
    let fault = &list(&data, "faults")[needed];
    assert!(fault[0].as_u64() <= Some(end));
    assert!(
        Some(data["cause"].as_u64().expect("a time")) <= fault[0].as_u64(),
        "the page opens on the fault"
    );
    assert!(fault[2].as_str().is_some_and(|text| text.starts_with("isolate n")), "{fault}");
    assert!(data["passing"]["faults"].as_array().is_some_and(|faults| !faults.contains(fault)));
    assert!(
        list(&data, "messages").iter().any(|message| message[4] == 1),
        "the isolated member receives nothing"
    );
    let told = |part: &str| {
        list(&data, "story").iter().any(|line| line[2].as_str().is_some_and(|text| text.contains(part)))
    };
    assert!(told("takes read index") && told("fault:"));
}

/// What an explanation says of the script and the read. Times, members and elections change with the code.
fn story(explanation: &str) -> Vec<String> {
    let is_stable = |line: &&str| {
        [", mutant ", " c900 ", " fault: ", " takes read ", " violation of "]
            .iter()
            .any(|part| line.contains(part))
    };
    explanation.lines().filter(is_stable).map(|line| line.replace(char::is_numeric, "")).collect()
}

#[test]
fn the_picture_in_the_readme_shows_what_its_command_gives() {
    let mut commands =
        include_str!("../../README.md").lines().filter_map(|line| line.strip_prefix("cargo sim "));
    let command = commands.find(|command| command.starts_with("explain ")).expect("a command");
    assert!(include_str!("../../docs/simulate/tutorial.md").contains(command));
    let told = Installation::new("readme").expect(command, 10, &[" calls "]);
    let pictured = std::fs::read_to_string("../tests/page/pictured.txt").expect("committed");
    assert_eq!(story(&told), story(&pictured), "take the picture again with tests/page/run");
}
