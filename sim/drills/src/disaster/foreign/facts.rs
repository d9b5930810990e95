//! A state as short statements, so that a table can say what a request changes.

use std::collections::BTreeSet;

use etched_proto::mvccpb::KeyValue;
use sim_check::restored::Image;
use sim_check::{Checked, violation};

/// The password that etcd 3.4 has logged as it is. It has the 72 bytes that bcrypt takes at most.
pub const PLAIN_PASSWORD: &str = "all seventy-two bytes of this password count, and etcd might reject more";

#[derive(Clone, Default)]
pub struct Facts(BTreeSet<String>);

impl Facts {
    pub fn of(image: &Image) -> Facts {
        let Image { revision, compact_revision, is_auth_enabled, .. } = image;
        let mut facts = Facts::default();
        facts
            .change(&format!("+revision {revision}; +compacted {compact_revision}; +auth {is_auth_enabled}"));
        image.records.iter().filter(|it| !it.key.is_empty()).for_each(|record| facts.add_record(record));
        let mut add = |fact: String| {
            if !facts.0.insert(fact.clone()) {
                facts.0.insert(fact + " again");
            }
        };
        for (id, lease) in &image.leases.by_id {
            add(format!("lease {id} ttl {}", lease.ttl));
            lease.deadline_ms.iter().for_each(|deadline| add(format!("lease {id} ends {deadline}")));
        }
        for (name, user) in &image.users {
            add(match user.password_hash.as_deref().map(String::from_utf8_lossy) {
                None => format!("user {name}"),
                Some(hash) if bcrypt::verify(PLAIN_PASSWORD, &hash).unwrap_or(false) => {
                    format!("user {name} password hashed")
                }
                Some(hash) => format!("user {name} password {hash}"),
            });
            user.roles.iter().for_each(|role| add(format!("user {name} has {role}")));
        }
        for (name, permissions) in &image.roles {
            add(format!("role {name}"));
            for it in permissions {
                let (read, write) = (if it.read { "r" } else { "" }, if it.write { "w" } else { "" });
                let (key, end) = (it.range.0.escape_ascii(), it.range.1.escape_ascii());
                add(format!("role {name} may {read}{write} {key}..{end}"));
            }
        }
        facts
    }

    pub fn add_record(&mut self, record: &KeyValue) {
        let KeyValue { key, value, create_revision, mod_revision, version, lease } = record;
        let value = match value.len() {
            0..16 => value.escape_ascii().to_string(),
            length => format!("{length} bytes with checksum {:x}", crc32c::crc32c(value)),
        };
        let key = key.escape_ascii();
        self.0.insert(match version {
            0 => format!("{mod_revision} {key} deleted"),
            _ => format!(
                "{mod_revision} {key}={value} created {create_revision} version {version} lease {lease}"
            ),
        });
    }

    /// Applies a list such as `-revision 1; +revision 2`.
    pub fn change(&mut self, changes: &str) {
        for (sign, fact) in changes.split("; ").filter_map(|change| change.split_at_checked(1)) {
            let has_changed = if sign == "+" { self.0.insert(fact.to_owned()) } else { self.0.remove(fact) };
            assert!(has_changed, "{sign}{fact} is a change");
        }
    }

    /// `kv:takeover`: `image` has these facts and no others.
    pub fn check(&self, whose: &str, image: &Image) -> Checked {
        let found = Facts::of(image).0;
        let [missing, extra] = [(&self.0, &found), (&found, &self.0)]
            .map(|(one, other)| one.difference(other).take(5).collect::<Vec<_>>());
        if self.0 != found {
            violation!("kv:takeover", "{whose} has {extra:?} instead of {missing:?}");
        }
        Ok(())
    }
}
