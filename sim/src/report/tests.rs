//! The report of an invented stale read.

use etched::runtime::{Observation, Role};
use etched::types::LogPosition;
use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};
use sim_check::Outcome;
use sim_workloads::timeline::{Event, Timeline};
use sim_world::NodeId;

use super::Report;

fn header(revision: i64) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision, ..Default::default() })
}

fn put(key: &str) -> Request {
    let (key, value) = (key.as_bytes().to_vec().into(), b"new".to_vec().into());
    Request::Put(pb::PutRequest { key, value, ..Default::default() })
}

fn role(node: u32, term: u64, role: Role) -> Event {
    let leader = (role == Role::Leader).then_some(0xa0 + u64::from(node));
    Event::Observation { node: NodeId(node), observation: Observation::RoleChanged { term, role, leader } }
}

/// `n1` is cut off and still responds to reads, while `n2` leads and accepts writes.
fn stale_read() -> Vec<Event> {
    let recovered = |node: u32| Event::Observation {
        node: NodeId(node),
        observation: Observation::Recovered {
            member: 0xa0 + u64::from(node),
            incarnation: 1,
            applied: None,
            digest: 0,
            last_log: None,
            vote: None,
        },
    };
    let position = LogPosition { term: 2, leader: 0xa2, index: 9 };
    let (write, other, read) = (1 << 32 | 5, 2 << 32 | 6, 3 << 32 | 7);
    let written = |revision| {
        Outcome::Response(Response::Put(pb::PutResponse { header: header(revision), ..Default::default() }))
    };
    let get = Request::Range(pb::RangeRequest { key: b"k5".to_vec().into(), ..Default::default() });
    let found = Response::Range(pb::RangeResponse { header: header(40), ..Default::default() });
    vec![
        recovered(1),
        recovered(2),
        role(1, 1, Role::Leader),
        Event::Fault { fault: serde_json::json!({"isolate": {"member": 0}}), until_ns: Some(9_000_000_000) },
        role(2, 2, Role::Leader),
        Event::Observation { node: NodeId(2), observation: Observation::Committed(position) },
        Event::Call { op: write, member: NodeId(2), call: (&put("k5")).into() },
        Event::Return { op: write, end: (&written(41)).into() },
        Event::Call { op: other, member: NodeId(2), call: (&put("unrelated")).into() },
        Event::Return { op: other, end: (&written(42)).into() },
        Event::Call { op: read, member: NodeId(1), call: (&get).into() },
        Event::Return { op: read, end: (&Outcome::Response(found)).into() },
    ]
}

#[test]
fn a_stale_read_is_explained_with_its_fault_leaders_and_writes() {
    let timeline = Timeline::recording();
    for (second, event) in stale_read().into_iter().enumerate() {
        timeline.record(|| (second as u64 * 500_000_000, event));
    }
    timeline.violated(|| 5_500_000_000);
    timeline.record(|| unreachable!("the recording has ended"));
    let message = "12884901895 has a response of revision 40";
    let text = Report::new(&timeline.take(), "kv:no-stale-read", message).to_string();
    let expected = [
        "kv:no-stale-read is violated: #7 of c3 (get k5) has a response of revision 40",
        "  n1 leader, term 1, commit index 0, revision 0 (etcd id a1)",
        "Active faults: isolate leader n1 (since 1.5000 s)",
        "  1.5000 fault: isolate leader n1",
        "  2.0000 n2 becomes leader of term 2",
        "  3.5000 c1 put k5 = \"new\" through n2: revision 41",
        "  5.0000 c3 calls n1: get k5",
        "  5.5000 c3 receives from n1: revision 40, 0 keys",
        "  5.5000 violation of kv:no-stale-read",
    ];
    let mut lines = text.lines();
    for line in expected {
        assert!(lines.any(|shown| shown == line), "{line:?} is missing or out of order in\n{text}");
    }
    assert!(!text.contains("unrelated"), "{text}");
}

#[test]
fn a_fault_is_active_until_it_ends_is_replaced_or_is_healed() {
    let fault = |fault, until_ns| Event::Fault { fault, until_ns };
    let active = |events: &[Event]| {
        let timeline = Timeline::recording();
        (1..)
            .zip(events)
            .for_each(|(second, event)| timeline.record(|| (second * 1_000_000_000, event.clone())));
        Report::without_violation(&timeline.take(), "", |_| false).active_faults
    };
    let mut events = vec![
        fault(serde_json::json!({"hung_disk": {"member": 1}}), Some(60_000_000_000)),
        fault(serde_json::json!({"clock_rate": {"member": 2, "ppm": 5}}), Some(u64::MAX)),
        fault(serde_json::json!({"short_memory": {"member": 3}}), Some(3_500_000_000)),
        fault(serde_json::json!({"reset_all": {"member": 3}}), None),
        fault(serde_json::json!({"clock_drift": {"member": 2, "ppm": 7}}), Some(u64::MAX)),
    ];
    assert_eq!(active(&events), ["hung disk n1 (since 1.0000 s)", "clock drift n2, 7 ppm (since 5.0000 s)"]);
    events.push(Event::Healed);
    assert_eq!(active(&events), [""; 0]);
}

#[test]
fn a_run_that_is_not_explained_records_nothing() {
    Timeline::default().record(|| unreachable!("called only while recording"));
}
