//! Tests of the workloads' own logic. As unit tests they would compile and optimise that layer once more.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_workloads::counters::{Counter, Counters};
use sim_workloads::faults::{Draw, Fault, FaultKind};
use sim_workloads::names::unknown;
use sim_workloads::scenario::exemptions::Exemption;
use sim_workloads::scenario::{Scenario, parse};
use sim_workloads::timeline::operation;
use sim_world::rng::RandomStream;

#[test]
fn a_transaction_is_told_with_its_conditions() {
    let compare = vec![
        pb::Compare::default(),
        pb::Compare {
            result: pb::compare::CompareResult::Greater.into(),
            target: pb::compare::CompareTarget::Mod.into(),
            key: "\0".into(),
            range_end: "\0".into(),
            target_union: Some(pb::compare::TargetUnion::ModRevision(5)),
        },
    ];
    let told = operation::request(&Request::Txn(pb::TxnRequest { compare, ..Default::default() }));
    assert_eq!(told, "txn if version(the empty key) = 0 and mod(all keys) > 5");
}

#[test]
fn every_fault_survives_json_and_names_its_kind() {
    let mut random = RandomStream::new(1, "test", 0, 0, 0);
    for kind in FaultKind::ALL {
        let fault = kind.draw(&mut Draw { members: 3, random: &mut random });
        let json = serde_json::to_string(&fault).expect("plain data");
        assert!(json.starts_with(&format!("{{\"{kind}\":")), "{json}");
        assert_eq!(serde_json::from_str::<Fault>(&json).expect("own text"), fault);
        assert_eq!(fault.kind(), *kind);
    }
}

#[test]
fn an_unknown_fault_is_an_error_that_lists_the_known_ones() {
    let error = serde_json::from_str::<FaultKind>("\"flood\"").expect_err("unknown").to_string();
    assert!(error.contains("flood") && error.contains("`reset`, `slow_link`"), "{error}");
}

#[test]
fn counts_are_added_and_printed_by_name() {
    let mut counters = Counters::from_iter([(Counter::Operations, 2), (Counter::LocksTaken, 0)]);
    counters.add_all(&Counters::from_iter([(Counter::Operations, 1), (Counter::WatchEvents, 4)]));
    assert_eq!(counters.get(Counter::Operations), 3);
    assert_eq!(counters.get(Counter::LocksTaken), 0);
    assert_eq!(counters.to_string(), "3 operations, 4 watch events");
    let json = serde_json::to_string(&counters).expect("plain data");
    assert_eq!(json, r#"{"operations":3,"watch_events":4}"#);
}

#[test]
fn the_most_similar_name_comes_first() {
    let error = unknown("scenario", "partition", ["calm", "everything", "partitions"]);
    assert_eq!(error, "unknown scenario \"partition\"; known are partitions, calm, everything");
    let many: Vec<String> = (100..400).map(|number| format!("bug-{number}")).collect();
    let error = unknown("mutant", "bug-25", many.iter().map(String::as_str));
    assert!(error.ends_with("bug-250, bug-251, bug-252, bug-253, bug-254 and 295 others"), "{error}");
}

#[test]
fn an_unknown_key_names_its_line() {
    let text = "about = \"x\"\nmembers = 3\nclients = 1\nwatchers = 0\nrate = 1\nduration_ms = 1\n\
                liveness_ms = 1\nmembrs = 4\n";
    let error = parse(text).expect_err("unknown key");
    assert!(error.contains("membrs") && error.contains("line 8"), "{error}");
    let error = parse(&text.replace("membrs = 4", "[faults]\nflood = 3")).expect_err("unknown fault");
    assert!(error.contains("flood") && error.contains("partition"), "{error}");
}

fn with_keys(rest: &str) -> Result<Scenario, String> {
    let head = "about = 'x'\nclients = 1\nwatchers = 0\nrate = 1\nduration_ms = 1000\nliveness_ms = 30000\n";
    parse(&format!("{head}{rest}"))
}

#[test]
fn an_exemption_needs_a_known_name_and_a_reason() {
    let scenario = with_keys("[exemptions]\nresponse_times = 'overload'").expect("valid");
    assert!(scenario.is_exempt(Exemption::ResponseTimes) && !scenario.is_exempt(Exemption::Availability));
    let error = with_keys("[exemptions]\nspeed = 'x'").expect_err("unknown name");
    assert!(error.contains("speed") && error.contains("response_times"), "{error}");
    let error = with_keys("[exemptions]\navailability = ' '").expect_err("no reason");
    assert!(error.contains("`availability` in [exemptions] has no reason"), "{error}");
}
