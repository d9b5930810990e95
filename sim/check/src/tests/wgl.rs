//! The search and the check by revisions agree on every history that both can judge.

use etched_proto::etcdserverpb as pb;
use etched_testkit::model::Model;
use etched_testkit::{Request, Response};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::history::{Event, check, clean};
use crate::wgl::{self, Operation};
use crate::{CheckConfig, Checks, Outcome};

/// All operations of a history.
fn operations(events: &[Event]) -> Vec<Operation> {
    let mut operations: Vec<(u64, Operation)> = Vec::new();
    for (clock, events) in events.iter().enumerate() {
        match events {
            Event::Call(op, _, request) => {
                let (called, request, outcome) = (clock as u64, request.clone(), Outcome::Unknown);
                operations.push((*op, Operation { called, returned: None, request, outcome }));
            }
            Event::Return(op, outcome) => {
                let (_, operation) = operations.iter_mut().find(|(known, _)| known == op).unwrap();
                operation.returned = (*outcome != Outcome::Unknown).then_some(clock as u64);
                operation.outcome = match outcome {
                    Outcome::Response(response) => Outcome::Response(response.clone().normalized()),
                    other => other.clone(),
                };
            }
            _ => {}
        }
    }
    operations.into_iter().map(|(_, operation)| operation).collect()
}

#[test]
fn clean_histories_have_an_order() {
    for seed in 0..30 {
        let events = clean(seed, 4, 300);
        assert_eq!(wgl::check(Model::new(), &operations(&events), &[]), Ok(()), "seed {seed}");
    }
}

#[test]
fn both_checks_agree_on_swapped_responses() {
    let (mut bad, mut seen) = (0, 0);
    for seed in 0..60 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut events = clean(500 + seed, 3, 150);
        let linearizable = |events: &[Event], op: u64| {
            events.iter().any(|events| matches!(events, Event::Call(called, _, request) if *called == op && !request.is_serializable()))
        };
        let responses: Vec<usize> = (0..events.len())
            .filter(
                |at| matches!(&events[*at], Event::Return(op, Outcome::Response(_)) if linearizable(&events, *op)),
            )
            .collect();
        let (a, b) = (
            responses[rng.next_u64() as usize % responses.len()],
            responses[rng.next_u64() as usize % responses.len()],
        );
        let (Event::Return(_, left), Event::Return(_, right)) = (events[a].clone(), events[b].clone()) else {
            unreachable!()
        };
        for (at, outcome) in [(a, right), (b, left)] {
            if let Event::Return(_, old) = &mut events[at] {
                *old = outcome;
            }
        }
        let (certified, searched) = (check(&events), wgl::check(Model::new(), &operations(&events), &[]));
        seen += 1;
        bad += u32::from(certified.is_err());
        assert_eq!(certified.is_err(), searched.is_err(), "seed {seed}: {certified:?}, {searched:?}");
    }
    assert!(bad > seen / 2, "{bad} of {seen} swaps mattered");
}

#[test]
fn the_facade_searches_the_window() {
    let mut checks = Checks::new(&CheckConfig { cross_check: true, ..CheckConfig::default() });
    let response = |at| {
        let header = Some(pb::ResponseHeader { revision: at, ..Default::default() });
        Outcome::Response(Response::Range(pb::RangeResponse { header, ..Default::default() }))
    };
    let get = || Request::Range(pb::RangeRequest { key: b"k".to_vec().into(), ..Default::default() });
    checks.on_call(1, 1, get());
    checks.on_return(1, response(1)).unwrap();
    checks.on_call(2, 1, get());
    assert_eq!(checks.on_return(2, response(2)).unwrap_err().checker, "kv:correct-revision");
    let verdicts: Vec<_> = checks.finish(&[]).iter().map(|violation| violation.checker).collect();
    assert_eq!(verdicts, ["kv:correct-revision", "kv:linearizability"]);
}

#[test]
fn other_writes_take_effect_at_any_time_but_never_go_back() {
    let put = Request::Put(pb::PutRequest { key: "k".into(), ..Default::default() });
    let get = Request::Range(pb::RangeRequest { key: "k".into(), ..Default::default() });
    let mut model = Model::new();
    let before = model.apply(&get).unwrap();
    model.apply(&put).unwrap();
    let after = model.apply(&get).unwrap();
    let search = |responses: [&Response; 2], other_writes: &[Request]| {
        let read = |(response, called): (&Response, u64)| Operation {
            called,
            returned: Some(called + 1),
            request: get.clone(),
            outcome: Outcome::Response(response.clone().normalized()),
        };
        let reads: Vec<Operation> = responses.into_iter().zip([0, 2]).map(read).collect();
        wgl::check(Model::new(), &reads, other_writes).is_ok()
    };
    let writes = [put];
    assert!(search([&before, &after], &writes) && search([&before, &before], &writes));
    assert!(!search([&after, &before], &writes) && !search([&before, &after], &[]));
}

#[test]
fn writes_without_a_response_may_take_effect_in_any_order() {
    let put = |key: u8| Request::Put(pb::PutRequest { key: vec![key].into(), ..Default::default() });
    let all = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    let (read, keys) = (Request::Range(all), [1, 2, 3, 4]);
    let digits = (0..256_usize).map(|number| [0, 2, 4, 6].map(|shift| keys[number >> shift & 3]));
    for order in digits.filter(|order| keys.iter().all(|key| order.contains(key))) {
        let mut model = Model::new();
        order.iter().for_each(|key| drop(model.apply(&put(*key)).unwrap()));
        let outcome = Outcome::Response(model.apply(&read).unwrap().normalized());
        let lost =
            |key| Operation { called: 0, returned: None, request: put(key), outcome: Outcome::Unknown };
        let mut history = Vec::from(keys.map(lost));
        history.push(Operation { called: 1, returned: Some(2), request: read.clone(), outcome });
        assert_eq!(wgl::check(Model::new(), &history, &[]), Ok(()), "{order:?}");
    }
}
