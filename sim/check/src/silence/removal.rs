//! The pauses that members must make while they remove compacted records (etcd:C5). A physical compaction waits for them.

use etched_testkit::model::Model;

use super::limits::Timing;

#[derive(Debug, Default)]
pub(super) struct Removal {
    compact_revision: i64,
    /// When the pauses of the compactions up to that revision end.
    end_ns: u64,
}

impl Removal {
    /// Adds the compactions since the last call.
    pub fn follow(&mut self, model: &Model, timing: Timing, time_ns: u64) {
        let compact_revision = model.compact_revision();
        if compact_revision > self.compact_revision {
            let end_ns = time_ns + self.pauses_ns(model, compact_revision, timing, time_ns);
            *self = Removal { compact_revision, end_ns };
        }
    }

    /// The pauses from `time_ns` on until the records up to `revision` are removed.
    pub fn pauses_ns(&self, model: &Model, revision: i64, timing: Timing, time_ns: u64) -> u64 {
        let records: usize =
            model.changes(self.compact_revision, revision).map(|(_, changes)| changes.len()).sum();
        self.end_ns.saturating_sub(time_ns) + records as u64 * timing.removal_ns
    }
}

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb as pb;
    use etched_testkit::Request;

    use super::*;

    #[test]
    fn only_the_records_that_are_left_take_time() {
        let (mut model, mut removal) = (Model::new(), Removal::default());
        let timing = Timing { removal_ns: 10, ..Timing::default() };
        for _ in 0..20 {
            model.apply(&Request::Put(pb::PutRequest { key: "a".into(), ..Default::default() })).unwrap();
        }
        assert_eq!(removal.pauses_ns(&model, 21, timing, 1000), 200);
        model.apply(&Request::Compact(pb::CompactionRequest { revision: 16, physical: false })).unwrap();
        removal.follow(&model, timing, 1000);
        // The record at the compact revision is examined again.
        assert_eq!([1100, 5000].map(|time_ns| removal.pauses_ns(&model, 21, timing, time_ns)), [110, 60]);
    }
}
