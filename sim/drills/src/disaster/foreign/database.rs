//! A database of etcd with unusual content, and what Etched must make of it.

use etched_proto::authpb::{Permission, Role, User, UserAddOptions};
use etched_proto::mvccpb::KeyValue;
use prost::Message;

use super::bbolt::Buckets;
use super::facts::Facts;
use crate::disaster::etcd_log::{numbers, revision_key};

/// The last entry of the log that the database holds.
pub const APPLIED: u64 = 10;
pub const AUTH_REVISION: u64 = 20;

/// The key `orphan` has outlived its lease, and the role `app` has several permissions for one range and an inert one.
const FACTS: &str = "+revision 10; +compacted 6; +auth true; \
    +3 old=x created 2 version 2 lease 0; +4 orphan=x created 4 version 1 lease 0; \
    +7 a=x created 7 version 1 lease 98; +7 \\x00\\xff= created 7 version 1 lease 0; +8 a deleted; \
    +9 a=y created 9 version 1 lease -5; +10 old=y created 2 version 3 lease 0; \
    +lease -5 ttl 60; +lease 7 ttl 90; +lease 7 ends 30050; \
    +user root password r; +user root has root; +user app password p; +user app has app; +user app has idle; \
    +user guest; +role root; +role idle; +role app; +role app may rw k..l; +role app may r r..; \
    +role app may w w..";

#[derive(Clone)]
pub struct Database {
    pub buckets: Buckets,
    pub facts: Facts,
}

pub fn permission(perm_type: i32, key: &'static str, range_end: &'static str) -> Permission {
    Permission { perm_type, key: key.into(), range_end: range_end.into() }
}

/// A version of a key, for [`Database::record`].
pub fn version(key: &[u8], value: &[u8], [create_revision, version, lease]: [i64; 3]) -> KeyValue {
    let (key, value) = (key.to_vec().into(), value.to_vec().into());
    KeyValue { key, value, create_revision, mod_revision: 0, version, lease }
}

impl Database {
    /// The compaction at revision 6 has removed that revision and parts of revision 3. It may be unfinished.
    pub fn new(is_finished: bool) -> Database {
        let mut it = Database { buckets: Buckets::new(), facts: Facts::default() };
        it.facts.change(FACTS);
        it.record((3, 2), version(b"old", b"x", [2, 2, 0]));
        it.record((4, 0), version(b"orphan", b"x", [4, 1, 99]));
        it.record((7, 0), version(b"a", b"x", [7, 1, 98]));
        it.record((7, 1), version(b"\0\xff", b"", [7, 1, 0]));
        it.record((8, 0), version(b"a", b"", [0, 0, 0]));
        it.record((9, 0), version(b"a", b"y", [9, 1, -5]));
        it.record((10, 0), version(b"old", b"y", [2, 3, 0]));
        it.lease(-5, 60, 0);
        it.lease(7, 90, 30);
        it.put("meta", "scheduledCompactRev", revision_key((6, 0), false));
        it.put("meta", "finishedCompactRev", revision_key((if is_finished { 6 } else { 2 }, 0), false));
        it.put("meta", "consistent_index", APPLIED.to_be_bytes());
        it.put("meta", "term", 2_u64.to_be_bytes());
        it.put("auth", "authEnabled", [1]);
        it.put("auth", "authRevision", AUTH_REVISION.to_be_bytes());
        for (name, password, roles) in
            [("root", "r", &["root"][..]), ("app", "p", &["idle", "app", "idle"]), ("guest", "", &[])]
        {
            let options = password.is_empty().then_some(UserAddOptions { no_password: true });
            let roles = roles.iter().map(ToString::to_string).collect();
            let user = User { name: name.into(), password: password.into(), roles, options };
            it.put("authUsers", name, user.encode_to_vec());
        }
        let granted = [(1, "w", ""), (0, "k", "l"), (0, "r", ""), (1, "k", "l"), (0, "r", ""), (2, "", "\0")];
        for (name, granted) in [("root", &[][..]), ("idle", &[]), ("app", &granted)] {
            let key_permission = granted.iter().map(|(kind, key, end)| permission(*kind, key, end)).collect();
            it.put("authRoles", name, Role { name: name.into(), key_permission }.encode_to_vec());
        }
        it.buckets.entry("test".to_owned()).or_default();
        it
    }

    pub fn put(&mut self, bucket: &str, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.buckets.entry(bucket.to_owned()).or_default().insert(key.into(), value.into());
    }

    /// Returns the record as it is stored.
    pub fn record(&mut self, revision: (i64, u32), mut record: KeyValue) -> KeyValue {
        record.mod_revision = if record.version == 0 { 0 } else { revision.0 };
        self.put("key", revision_key(revision, record.version == 0), record.encode_to_vec());
        record
    }

    fn lease(&mut self, id: i64, ttl: u64, remaining: u64) {
        self.put("lease", id.to_be_bytes(), numbers(&[(1, id.cast_unsigned()), (2, ttl), (3, remaining)]));
    }

    /// Adds hundreds of leases, a value of several pages, and `large` values of about a page each.
    pub fn grow(&mut self, large: usize) {
        for id in (100..400).chain([i64::MIN, -1, i64::MAX]) {
            self.lease(id, 60, 0);
            self.facts.change(&format!("+lease {id} ttl 60"));
        }
        for (sub, length) in (0..).zip([13_000].into_iter().chain(3920..3920 + large)) {
            let value = vec![sub as u8; length];
            let record = self.record((11, sub), version(format!("big{sub}").as_bytes(), &value, [11, 1, 0]));
            self.facts.add_record(&record);
        }
        self.facts.change("-revision 10; +revision 11");
    }

    /// Adds a transaction of hundreds of small puts.
    pub fn add_transaction(&mut self) {
        for sub in 0..300 {
            let record = self.record((12, sub), version(format!("small{sub}").as_bytes(), b"x", [12, 1, 0]));
            self.facts.add_record(&record);
        }
        self.facts.change("-revision 11; +revision 12");
    }
}
