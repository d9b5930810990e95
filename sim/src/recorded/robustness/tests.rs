//! A small report violates nothing, and each damage to it is found.

use std::path::PathBuf;

use serde_json::{Value, json};
use sim_workloads::timeline::Timeline;

use super::judge;

/// A put of key `k`, as etcd's tests record it.
fn put(call: u64, value: &str, revision: i64) -> Value {
    let put = json!({"Type": "put-operation", "Put": {"Key": "k", "Value": {"Value": value}, "LeaseID": 0}});
    json!({
        "ClientId": 1,
        "Input": {
            "Type": "txn",
            "Range": null,
            "Txn": {"Conditions": null, "OperationsOnSuccess": [put], "OperationsOnFailure": null},
        },
        "Call": call,
        "Output": {
            "Txn": {"Failure": false, "Results": [{"KVs": null, "Count": 0, "Deleted": 0}]},
            "ClientError": "", "Revision": revision, "Error": "",
        },
        "Return": call + 5,
    })
}

fn without_response(mut operation: Value) -> Value {
    operation["Output"] = json!({"Txn": null, "ClientError": "", "Revision": 0, "Error": "timeout"});
    operation
}

fn get(call: u64, value: &str, revision: i64) -> Value {
    let record =
        json!({"Key": "k", "Value": {"Value": value}, "ModRevision": revision, "Version": revision - 1});
    json!({
        "ClientId": 2,
        "Input": {"Type": "range", "Range": {"Start": "k", "End": "", "Limit": 0, "Revision": 0}, "Txn": null},
        "Call": call,
        "Output": {"Range": {"KVs": [record], "Count": 1}, "ClientError": "", "Revision": revision, "Error": ""},
        "Return": call + 5,
    })
}

fn watched(time: u64, value: &str, revision: i64) -> Value {
    let event = json!({
        "Type": "put-operation", "Key": "k", "Value": {"Value": value}, "Revision": revision,
        "IsCreate": revision == 2,
    });
    json!({"Events": [event], "Revision": revision, "Time": time})
}

/// The invariant that a report violates.
fn violated(name: &str, operations: &[Value], responses: &[Value]) -> Option<&'static str> {
    let folder: PathBuf = std::env::temp_dir().join(format!("etched-report-{}-{name}", std::process::id()));
    std::fs::create_dir_all(folder.join("client-1")).expect("a folder");
    let lines = |objects: &[Value]| objects.iter().map(|it| format!("{it:#}\n")).collect::<String>();
    let watch = json!({"Request": {"Key": "", "Revision": 0, "WithPrefix": true}, "Responses": responses});
    std::fs::write(folder.join("client-1/operations.json"), lines(operations)).expect("written");
    std::fs::write(folder.join("client-1/watch.json"), lines(&[watch])).expect("written");
    assert!(super::is_report(&folder));
    let violation = judge(&folder, Timeline::default()).expect("readable");
    std::fs::remove_dir_all(&folder).expect("removed");
    violation.map(|violation| violation.checker)
}

#[test]
fn a_right_report_violates_nothing() {
    // Only the watch and the read show that the second put took effect.
    let operations = [put(10, "a", 2), without_response(put(20, "b", 3)), get(30, "b", 3), put(40, "c", 4)];
    let responses = [watched(18, "a", 2), watched(28, "b", 3), watched(48, "c", 4)];
    assert_eq!(violated("right", &operations, &responses), None);
}

#[test]
fn damage_is_found() {
    let puts = [put(10, "a", 2), put(20, "b", 3), put(30, "c", 4)];
    let with = |last: Value| [puts.as_slice(), &[last]].concat();
    assert_eq!(violated("stale", &with(get(40, "b", 3)), &[]), Some("kv:no-stale-read"));
    assert_eq!(violated("wrong", &with(get(40, "b", 4)), &[]), Some("kv:correct-response"));
    assert_eq!(violated("lost", &puts[1..], &[]), Some("kv:correct-revision"));
    let responses = [watched(18, "a", 2), watched(38, "c", 4)];
    assert_eq!(violated("gap", &puts, &responses), Some("watch:reliable"));
}
