//! The content of a snapshot file or a data directory, as plain values.

use std::collections::{BTreeMap, BTreeSet};

use etched::state::View;
use etched::types::{self, Access};
use etched_proto::mvccpb::KeyValue;
use etched_testkit::users::Permission;

use super::lease_table::{LeaseTable, TimedLease};

#[derive(Clone, Debug, Default)]
pub struct Image {
    pub revision: i64,
    pub compact_revision: i64,
    /// In the order of their changes. A tombstone has version 0. Compacted records may be among them.
    pub records: Vec<KeyValue>,
    pub leases: LeaseTable,
    pub is_auth_enabled: bool,
    pub auth_revision: u64,
    pub users: BTreeMap<String, StoredUser>,
    pub roles: BTreeMap<String, Vec<Permission>>,
}

#[derive(Clone, Debug)]
pub struct StoredUser {
    /// `None` for a user without a password.
    pub password_hash: Option<Vec<u8>>,
    pub roles: BTreeSet<String>,
}

impl Image {
    pub fn of(view: &View) -> Image {
        let meta = view.meta();
        let lease = |it: types::LeaseRecord| (it.id, TimedLease { ttl: it.ttl, deadline_ms: it.deadline });
        let user = |user: types::User| {
            let password_hash = (!user.no_password).then_some(user.password_hash);
            (user.name, StoredUser { password_hash, roles: user.roles.into_iter().collect() })
        };
        let permission = |it: &types::Permission| Permission {
            read: it.access != Access::Write,
            write: it.access != Access::Read,
            range: (it.range.key.to_vec(), it.range.range_end.to_vec()),
        };
        let role = |role: types::Role| (role.name, role.permissions.iter().map(permission).collect());
        let by_id = view.lease_records().map(lease).collect();
        Image {
            revision: meta.revision,
            compact_revision: meta.compact_revision,
            records: view.physical_records(0).map(|record| shown(&record)).collect(),
            leases: LeaseTable { clock_ms: meta.lease_clock, term: meta.lease_term, by_id },
            is_auth_enabled: meta.auth.enabled,
            auth_revision: meta.auth.revision,
            users: meta.auth.users.into_iter().map(user).collect(),
            roles: meta.auth.roles.into_iter().map(role).collect(),
        }
    }
}

/// A record as a client sees it.
pub(super) fn shown(record: &types::KeyValue) -> KeyValue {
    let fields = record.fields();
    KeyValue {
        key: record.key().to_vec().into(),
        create_revision: fields.create_revision,
        mod_revision: fields.mod_revision,
        version: fields.version,
        value: record.inspect().value().to_vec().into(),
        lease: fields.lease,
    }
}
