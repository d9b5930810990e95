//! The store of a cluster that was restored from an earlier state.

use super::{Model, Version};

impl Model {
    /// The store as it was at `revision`, with the compact revision and the leases (id, TTL) of that time.
    pub fn rewound(
        &self,
        revision: i64,
        compact_revision: i64,
        leases: impl Iterator<Item = (i64, i64)>,
    ) -> Model {
        let mut model = Model { revision, compact_revision, leases: leases.collect(), ..self.clone() };
        model.changes.retain(|changed, _| *changed <= revision);
        model.keys.retain(|_, versions| {
            versions.retain(|version| version.mod_revision <= revision);
            !versions.is_empty()
        });
        model
    }

    /// `--bump-revision` with `--mark-compacted`. As in etcd, a record without a key marks the new revision.
    pub fn bump_revision(&mut self, by: i64) {
        self.revision += by;
        self.compact_revision = self.revision;
        let marker = Version {
            create_revision: 0,
            mod_revision: self.revision,
            version: 0,
            lease: 0,
            value: Default::default(),
        };
        self.keys.entry(Vec::new()).or_default().push(marker);
    }
}
