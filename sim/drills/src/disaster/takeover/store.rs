//! etcd's state machine, as far as the generated requests need it. It shares no code with Etched's.

use std::collections::{BTreeMap, BTreeSet};

use etched::state::View;
use etched::types::KeyValue;
use sim_world::rng::RandomStream;

pub const TTL: i64 = 600;
/// The keys that the role `app` may be given.
pub const APP_KEYS: (&str, &str) = ("k", "l");

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Put {
        key: String,
        value: String,
        lease: i64,
        in_txn: bool,
    },
    Delete {
        key: String,
    },
    Grant(i64),
    Revoke(i64),
    /// Gives the role `app` its permission, or takes it.
    Permit(bool),
    /// Raises NOSPACE, or ends it.
    Alarm(bool),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Otherwise its user is `app`.
    pub is_root: bool,
    pub auth_revision: u64,
    pub change: Change,
}

/// A version of a key. A tombstone has version 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub revision: (i64, u32),
    pub key: String,
    pub value: String,
    pub created: i64,
    pub version: i64,
    pub lease: i64,
}

/// Authentication is enabled, with the users and roles `root` and `app`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    pub history: Vec<Record>,
    pub leases: BTreeSet<i64>,
    pub auth_revision: u64,
    pub is_permitted: bool,
    pub has_alarm: bool,
}

impl Store {
    pub fn new() -> Store {
        Store {
            history: Vec::new(),
            leases: BTreeSet::new(),
            auth_revision: 8,
            is_permitted: true,
            has_alarm: false,
        }
    }

    /// What a client might send now. etcd will refuse some of them.
    pub fn draw(&self, random: &mut RandomStream) -> Request {
        let (key, lease) = (
            format!("{}{}", ["k", "k", "x"][random.below(3) as usize], random.below(4)),
            random.below(4) as i64,
        );
        let change = match random.below(16) {
            0 | 1 => Change::Delete { key },
            2 | 3 => Change::Grant(lease + 1),
            4 => Change::Revoke(lease + 1),
            5 => Change::Permit(random.below(3) > 0),
            6 => Change::Alarm(random.below(4) == 0),
            _ => Change::Put {
                key,
                value: random.word().to_string(),
                lease: lease * i64::from(random.coin()),
                in_txn: random.coin(),
            },
        };
        // Releases of etcd differ in what they check of a lease in a transaction.
        let is_root = random.coin() || matches!(change, Change::Put { lease: 1.., in_txn: true, .. });
        Request { is_root, auth_revision: self.auth_revision - u64::from(random.below(8) == 0), change }
    }

    fn live(&self) -> BTreeMap<&str, &Record> {
        let mut live: BTreeMap<&str, &Record> = self.history.iter().map(|it| (it.key.as_str(), it)).collect();
        live.retain(|_, record| record.version > 0);
        live
    }

    pub fn apply(&mut self, Request { is_root, auth_revision, change }: &Request) {
        let may_write = |key: &str| {
            *auth_revision >= self.auth_revision
                && (*is_root || self.is_permitted && key.starts_with(APP_KEYS.0))
        };
        let live = self.live();
        let keys_of =
            |id: i64| live.values().filter(move |it| id != 0 && it.lease == id).map(|it| it.key.clone());
        let may_use = |id: i64| *is_root || keys_of(id).all(|key| may_write(&key));
        let tombstone = |key| Record { key, ..Record::default() };
        let revision = self.history.last().map_or(1, |last| last.revision.0) + 1;
        let mut written = Vec::new();
        match change.clone() {
            Change::Put { lease, .. } if self.has_alarm || lease != 0 && !self.leases.contains(&lease) => {}
            Change::Put { key, value, lease, .. } if may_write(&key) && may_use(lease) => {
                let (created, version) =
                    live.get(key.as_str()).map_or((revision, 1), |it| (it.created, it.version + 1));
                written.push(Record { key, value, created, version, lease, ..Record::default() });
            }
            Change::Delete { key } if may_write(&key) && live.contains_key(key.as_str()) => {
                written.push(tombstone(key))
            }
            Change::Grant(id) if !self.has_alarm => drop(self.leases.insert(id)),
            Change::Revoke(id) if may_use(id) => {
                written.extend(keys_of(id).map(tombstone));
                self.leases.remove(&id);
            }
            Change::Permit(is_permitted) if *is_root && (is_permitted || self.is_permitted) => {
                (self.is_permitted, self.auth_revision) = (is_permitted, self.auth_revision + 1);
            }
            Change::Alarm(has_alarm) => self.has_alarm = has_alarm,
            _ => {}
        }
        self.history
            .extend((0..).zip(written).map(|(sub, record)| Record { revision: (revision, sub), ..record }));
    }

    /// The store after a recovery has raised its revisions to `revision` and compacted it.
    pub fn raised_to(&self, revision: i64) -> Store {
        let mut history: Vec<Record> = self.live().into_values().cloned().collect();
        history.sort_by_key(|record| record.revision);
        history.push(Record { revision: (revision, 0), ..Record::default() });
        Store { history, auth_revision: revision.cast_unsigned(), ..self.clone() }
    }

    /// What Etched has made of it.
    pub fn of(view: &View) -> Store {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let record = |record: KeyValue| {
            let (fields, revision, key) =
                (record.fields(), (record.revision().main, record.revision().sub), text(record.key()));
            if record.is_tombstone() {
                return Record { revision, key, ..Record::default() };
            }
            let (created, version, lease) = (fields.create_revision, fields.version, fields.lease);
            Record { revision, key, value: text(record.inspect().value()), created, version, lease }
        };
        Store {
            history: view.records().map(record).collect(),
            leases: view.lease_records().filter(|lease| lease.ttl == TTL).map(|lease| lease.id).collect(),
            auth_revision: if view.auth().is_enabled() { view.auth().revision() } else { 0 },
            is_permitted: view.auth().role("app").is_some_and(|role| !role.is_empty()),
            has_alarm: view.alarms().iter().next().is_some(),
        }
    }

    /// Names the first difference from what was `found`.
    pub fn difference(&self, found: &Store) -> Option<String> {
        let length = self.history.len().max(found.history.len());
        let records = (0..length)
            .map(|at| (self.history.get(at), found.history.get(at)))
            .find(|(one, other)| one != other);
        let rest = |store: &Store| Store { history: Vec::new(), ..store.clone() };
        match records {
            Some((expected, found)) => Some(format!("{found:?} instead of {expected:?}")),
            None => (self != found).then(|| format!("{:?} instead of {:?}", rest(found), rest(self))),
        }
    }
}
