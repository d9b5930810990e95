//! Responses and events that never come.

use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::Event;
use etched_testkit::Request;
use etched_testkit::model::Model;

use super::violated;
use crate::Checked;
use crate::history::History;
use crate::silence::limits::{NOTIFICATION_NS, RESPONSE_NS, SETTLE_NS};
use crate::silence::{ActiveFaults, Awaited, Requests};
use crate::watch::Watches;

const SECOND: u64 = 1_000_000_000;
const CALM: u64 = SETTLE_NS;

/// A cluster of one member, which started at time 0.
fn faults() -> ActiveFaults {
    let mut faults = ActiveFaults::new(&[1], false);
    faults.started(0, 1);
    faults
}

/// Revisions 2 and 3 put the key a.
fn model() -> Model {
    let mut model = Model::new();
    for _ in 0..2 {
        let put = pb::PutRequest { key: b"a".to_vec().into(), ..Default::default() };
        model.apply(&Request::Put(put)).unwrap();
    }
    model
}

fn response(revision: i64) -> pb::WatchResponse {
    let header = Some(pb::ResponseHeader { revision, ..Default::default() });
    pb::WatchResponse { header, ..Default::default() }
}

fn created() -> pb::WatchResponse {
    pb::WatchResponse { created: true, ..response(1) }
}

fn event(model: &Model, revision: i64) -> pb::WatchResponse {
    let kv = model.events(revision)[0].kv.clone();
    pb::WatchResponse { events: vec![Event { kv: Some(kv), ..Default::default() }], ..response(revision) }
}

/// A stream with one watch from revision 2 on, after these responses.
fn stream(model: &Model, progress_notify: bool, responses: &[pb::WatchResponse]) -> Watches {
    let mut watches = Watches::default();
    watches.open(0, 1, 1);
    let key = b"a".to_vec().into();
    let create = pb::WatchCreateRequest { key, start_revision: 2, progress_notify, ..Default::default() };
    watches.create(1, create);
    responses.iter().for_each(|response| watches.response(model, 1, response).unwrap());
    watches
}

/// The verdict if no message comes for three seconds of a calm cluster.
fn wait(watches: &mut Watches, model: &Model) -> Checked {
    [CALM, CALM + 3 * SECOND].into_iter().try_for_each(|ns| watches.check_silence(model, &faults(), ns))
}

#[test]
fn missing_messages_of_a_watch() {
    let model = model();
    let all = [created(), event(&model, 2), event(&model, 3)];
    assert_eq!(wait(&mut stream(&model, false, &all), &model), Ok(()));
    assert_eq!(violated(wait(&mut stream(&model, false, &[]), &model)), "watch:no-silence");
    assert_eq!(violated(wait(&mut stream(&model, false, &all[..2]), &model)), "watch:no-silence");
    let mut canceled = stream(&model, false, &all);
    canceled.cancel(1, 0);
    assert_eq!(violated(wait(&mut canceled, &model)), "watch:no-silence");
    let mut notified = stream(&model, true, &all);
    notified.check_silence(&model, &faults(), CALM).unwrap();
    let late = notified.check_silence(&model, &faults(), CALM + NOTIFICATION_NS + 1);
    assert_eq!(violated(late), "watch:no-silence");
}

#[test]
fn missing_progress() {
    let model = model();
    let all = [created(), event(&model, 2), event(&model, 3)];
    let mut watches = stream(&model, false, &all);
    watches.request_progress(&model, 1);
    assert_eq!(violated(wait(&mut watches, &model)), "watch:no-silence");
    let progress = pb::WatchResponse { watch_id: -1, ..response(3) };
    watches.response(&model, 1, &progress).unwrap();
    assert_eq!(wait(&mut watches, &model), Ok(()));
    // A member ignores the request while a watch lags.
    let mut lagging = stream(&model, false, &all[..2]);
    lagging.request_progress(&model, 1);
    lagging.response(&model, 1, &all[2]).unwrap();
    assert_eq!(wait(&mut lagging, &model), Ok(()));
}

#[test]
fn silence_has_excuses() {
    let model = model();
    let mut paused = stream(&model, false, &[]);
    paused.pause(1, true);
    assert_eq!(wait(&mut paused, &model), Ok(()));
    let mut watches = stream(&model, false, &[]);
    let mut faults = faults();
    faults.link(SECOND, 1, 2, false);
    assert_eq!(watches.check_silence(&model, &faults, 60 * SECOND), Ok(()));
    faults.link(60 * SECOND, 1, 2, true);
    assert_eq!(watches.check_silence(&model, &faults, 61 * SECOND), Ok(()));
    // The client does not know that the member has restarted.
    faults.exited(62 * SECOND, 1);
    faults.started(63 * SECOND, 1);
    let later = [80 * SECOND, 90 * SECOND];
    assert_eq!(later.into_iter().try_for_each(|ns| watches.check_silence(&model, &faults, ns)), Ok(()));
}

#[test]
fn streams_end_for_a_reason() {
    let (model, mut faults) = (model(), faults());
    let watches = stream(&model, false, &[created()]);
    assert_eq!(watches.broken(&faults, 1, Some("etcdserver: server stopped")), Ok(()));
    assert_eq!(violated(watches.broken(&faults, 1, None)), "watch:no-silence");
    assert_eq!(violated(watches.broken(&faults, 1, Some("connection reset"))), "watch:no-silence");
    faults.exited(SECOND, 1);
    assert_eq!(watches.broken(&faults, 1, Some("connection reset")), Ok(()));
}

#[test]
fn a_stream_times_out_only_with_a_bad_disk_and_without_its_peers() {
    let watches = stream(&model(), false, &[created()]);
    let end = |error: &str, bad_disk: u32, fault: fn(&mut ActiveFaults)| {
        let mut faults = ActiveFaults::new(&[1, 2], false);
        faults.started(0, 1);
        faults.started(0, 2);
        faults.bad_disk(bad_disk);
        fault(&mut faults);
        watches.broken(&faults, 1, Some(error))
    };
    let timed_out = "etcdserver: request timed out";
    let kill: fn(&mut ActiveFaults) = |faults| faults.exited(60 * SECOND, 2);
    assert_eq!(end(timed_out, 1, kill), Ok(()));
    assert_eq!(end(timed_out, 1, |faults| faults.link(60 * SECOND, 1, 2, false)), Ok(()));
    assert_eq!(violated(end(timed_out, 1, |_| {})), "watch:no-silence");
    assert_eq!(violated(end(timed_out, 2, kill)), "watch:no-silence");
    assert_eq!(violated(end("connection reset", 1, kill)), "watch:no-silence");
}

#[test]
fn the_end_of_a_client_excuses_nothing() {
    let mut active = faults();
    active.exited(CALM, 17);
    assert_eq!(active.calm_since(), faults().calm_since());
}

#[test]
fn missing_responses() {
    let history = History::default();
    let verdict = |awaited: Awaited, waited_ns: u64| {
        let mut requests = Requests::default();
        requests.began(CALM, 7, 1, awaited);
        requests.check(&history, &faults(), CALM)?;
        requests.check(&history, &faults(), CALM + waited_ns)
    };
    assert_eq!(verdict(Awaited::Response("a put"), RESPONSE_NS), Ok(()));
    let late = verdict(Awaited::Response("a put"), RESPONSE_NS + 1).expect_err("too late");
    assert_eq!(late.checker, "cluster:response-time");
    assert!(
        late.message.contains("client 7 waits at member 1 for the response to a put"),
        "{}",
        late.message
    );
    assert_eq!(violated(verdict(Awaited::KeepAlive(9), RESPONSE_NS + 1)), "lease:keep-alive-answered");
    let mut requests = Requests::default();
    let request = requests.began(CALM, 7, 1, Awaited::KeepAlive(9));
    requests.ended(&history, request);
    assert_eq!(requests.check(&history, &faults(), 2 * CALM), Ok(()));
}

#[test]
fn streams_that_end_without_a_response() {
    let verdict = |sent_ns: u64| {
        let mut requests = Requests::default();
        let request = requests.began(sent_ns, 7, 1, Awaited::KeepAlive(9));
        requests.failed(&faults(), request)
    };
    assert_eq!(violated(verdict(CALM)), "lease:keep-alive-answered");
    assert_eq!(verdict(CALM - 1), Ok(()));
}

/// The member is paused from 1 s until all faults end at 9 s, so it cannot meet the deadline at 3 s.
#[test]
fn a_paused_member_misses_deadlines() {
    let (history, mut faults, mut requests) = (History::default(), faults(), Requests::default());
    faults.node(SECOND, 1, false);
    requests.began(2 * SECOND, 7, 1, Awaited::Deadline("a put", 3 * SECOND));
    assert_eq!(requests.check(&history, &faults, 8 * SECOND), Ok(()));
    faults.healed(9 * SECOND);
    assert_eq!(requests.check(&history, &faults, 9 * SECOND), Ok(()));
}
