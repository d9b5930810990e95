//! `election:observe`: an observer receives the leader and then each of its values, in order and once,
//! unless compaction removed them.

use etched_proto::mvccpb::KeyValue;
use etched_testkit::model::Model;

use super::leader_at;
use crate::violation::{Checked, violation};

/// The last leader and value that an observer received on its stream.
#[derive(Clone, Debug)]
pub struct ObservedLeaders {
    name: Vec<u8>,
    last: Option<KeyValue>,
}

impl ObservedLeaders {
    /// A new stream for the election `name`.
    pub fn new(name: &[u8]) -> Self {
        ObservedLeaders { name: name.to_vec(), last: None }
    }

    pub(super) fn next(&mut self, model: &Model, kv: &KeyValue, revision: i64) -> Checked {
        let leader = leader_at(model, &self.name, revision);
        if leader.as_ref() != Some(kv) {
            violation!(
                "election:observe",
                "an observer received {kv:?} as leader at revision {revision}; it is {leader:?}"
            );
        }
        let Some(last) = self.last.replace(kv.clone()) else { return Ok(()) };
        let before = (last.create_revision, last.mod_revision);
        let now = (kv.create_revision, kv.mod_revision);
        // An observer that compaction has overtaken starts over from the current leader.
        let is_overtaken = model.compact_revision() > last.mod_revision;
        if now < before || (now == before && !is_overtaken) {
            violation!("election:observe", "an observer received {kv:?} after {last:?}");
        }
        let is_same_leader = kv.create_revision == last.create_revision;
        let upto = if is_same_leader { kv.mod_revision - 1 } else { revision };
        let between = model.changes(last.mod_revision + 1, upto);
        let of_last = between.flat_map(|(_, changes)| changes).filter(|change| change.kv.key == last.key);
        let missed = of_last.take_while(|change| !change.is_delete).next();
        match missed {
            Some(missed) if !is_overtaken => violation!(
                "election:observe",
                "an observer did not receive {missed:?} between {last:?} and {kv:?}"
            ),
            _ => Ok(()),
        }
    }
}
