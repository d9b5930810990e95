//! The state machine compared with a simple model: responses, events, and history after compactions. The
//! requests go through the conversion of the API layer.

use etched::internals::convert;
use etched_testkit::Response;
use etched_testkit::generate::{Generator, Hint, Weights};
use etched_testkit::model::Model;
use proptest::prelude::*;

use crate::store::{Store, check_history, event, failure};

/// Sends `steps` random requests to the state machine and the model.
fn compare(seed: u64, weights: Weights, steps: usize) -> Generator {
    let mut generator = Generator::from_seed(seed, weights);
    let (mut store, mut model) = (Store::default(), Model::new());
    for step in 0..steps {
        let hint = Hint {
            revision: model.revision(),
            compact_revision: model.compact_revision(),
            leases: model.leases().collect(),
        };
        let request = generator.request(&hint);
        let expected = model.apply(&request).map(Response::normalized);
        let (response, applied) = store.respond(&request);
        let response = response.map_err(failure).map(Response::normalized);
        assert_eq!(response, expected, "seed {seed}, step {step}: {request:?}");
        assert_eq!(store.state.revision(), model.revision(), "seed {seed}, step {step}: {request:?}");
        assert_eq!(store.state.compact_revision(), model.compact_revision(), "seed {seed}, step {step}");
        if let Some(applied) = applied {
            let events: Vec<_> = applied.events.iter().map(convert::event).collect();
            let took_revision = model.revision() != hint.revision;
            let changes = if took_revision { model.events(model.revision()) } else { &[] };
            let expected: Vec<_> = changes.iter().map(|change| event(change, -1)).collect();
            assert_eq!(events, expected, "events of seed {seed}, step {step}: {request:?}");
        }
        if step % 3 == 0 {
            store.state.remove_compacted(2);
        }
        if step % 200 == 199 {
            check_history(&store, &model);
            assert_eq!(store.state.digest(), store.state.recompute_digest(), "seed {seed}, step {step}");
        }
        generator.note(&request, &expected);
    }
    generator
}

#[test]
fn responses_equal_the_models() {
    for seed in 0..8 {
        let generator = compare(seed, Weights::default(), 4000);
        let existing = generator.histogram().get("put: existing key");
        assert!(existing > 150, "too few puts of existing keys: {:?}", generator.histogram());
    }
}

#[test]
fn many_compactions() {
    for seed in 100..104 {
        compare(seed, Weights { compact: 20, txn: 40, ..Weights::default() }, 2000);
    }
}

#[test]
fn invalid_requests() {
    for seed in 200..204 {
        compare(seed, Weights { invalid_per_mille: 250, ..Weights::default() }, 3000);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_mix(
        seed in any::<u64>(),
        kinds in prop::array::uniform6(0u32..40),
        invalid_per_mille in 0u32..300,
        steps in 1usize..400,
    ) {
        let [put, range, delete_range, txn, compact, lease] = kinds;
        let serializable_per_mille = 300;
        let weights =
            Weights { put: put + 1, range, delete_range, txn, compact, lease, invalid_per_mille, serializable_per_mille };
        compare(seed, weights, steps);
    }
}
