//! `kv:quota` and `kv:space-released`: the store stays within the quota, and writes are allowed again once it has space.

use etched_testkit::Failure;
use etched_testkit::model::Model;

use super::history::store_size;
use super::operation::NO_SPACE;
use super::silence::ActiveFaults;
use super::violation::{Checked, violation};

/// Time between two looks, which walk the whole store.
const INTERVAL_NS: u64 = 500_000_000;
/// Time in which an alarm must end in a calm cluster.
const RELEASE_NS: u64 = 5_000_000_000;

/// The quota of the members, if they have one that matters.
#[derive(Debug, Default)]
pub struct Space {
    quota_bytes: Option<u64>,
    next_ns: u64,
    /// Since when writes are refused although the store has space.
    refused_since_ns: Option<u64>,
}

impl Space {
    pub fn new(quota_bytes: Option<u64>) -> Self {
        Space { quota_bytes, ..Space::default() }
    }

    /// Whether the clients have to expect this refusal of a write.
    pub fn may_refuse(&self, failure: &Failure) -> bool {
        self.quota_bytes.is_some() && failure.text == NO_SPACE
    }

    /// True time is now `time_ns`.
    pub fn check(&mut self, model: &Model, faults: &ActiveFaults, time_ns: u64) -> Checked {
        let Some(quota) = self.quota_bytes.filter(|_| time_ns >= self.next_ns) else { return Ok(()) };
        self.next_ns = time_ns + INTERVAL_NS;
        let size = store_size(model, model.compact_revision());
        // Writes that are on their way when the alarm is raised still fit.
        if size > quota + quota / 4 {
            violation!("kv:quota", "the store has {size} bytes, but its quota is {quota}");
        }
        let is_calm = faults.calm_since().is_some_and(|since| since <= time_ns);
        if !model.alarms().no_space || !is_calm || size > quota / 10 * 9 {
            self.refused_since_ns = None;
            return Ok(());
        }
        let since = *self.refused_since_ns.get_or_insert(time_ns);
        if time_ns - since > RELEASE_NS {
            violation!(
                "kv:space-released",
                "writes are refused although only {size} of {quota} bytes are in use since {:.3} s",
                since as f64 / 1e9
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb as pb;
    use etched_testkit::Request;
    use etched_testkit::model::Alarms;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn store(values: usize) -> Model {
        let mut model = Model::new();
        for number in 0..values {
            let key = format!("k{number}").into_bytes().into();
            let put = pb::PutRequest { key, value: vec![0; 1000].into(), ..Default::default() };
            model.apply(&Request::Put(put)).expect("a put");
        }
        model
    }

    #[test]
    fn a_store_keeps_its_quota() {
        let faults = ActiveFaults::new(&[], false);
        let check = |values| Space::new(Some(20_000)).check(&store(values), &faults, SECOND);
        assert_eq!(check(15), Ok(()));
        assert_eq!(check(20).expect_err("too large").checker, "kv:quota");
    }

    #[test]
    fn refusals_end_with_their_reason() {
        let faults = ActiveFaults::new(&[], false);
        let (mut space, mut model) = (Space::new(Some(20_000)), store(3));
        model.set_alarms(Alarms { no_space: true, corrupt: false });
        for second in 10..=15 {
            assert_eq!(space.check(&model, &faults, second * SECOND), Ok(()));
        }
        let violation = space.check(&model, &faults, 16 * SECOND).expect_err("refused for too long");
        assert_eq!(violation.checker, "kv:space-released");
        assert_eq!(Space::new(Some(20_000)).check(&store(3), &faults, 16 * SECOND), Ok(()));
    }
}
