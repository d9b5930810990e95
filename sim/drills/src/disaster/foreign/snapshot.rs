//! `snapshot status`, `snapshot restore` and `export` with a database of etcd.

use aws_lc_rs::digest::{SHA256, digest};
use etched_proto::authpb::{Role, User};
use prost::Message;
use serde_json::json;
use sim_check::restored::{Image, SnapshotFile};
use sim_check::{Checked, Violation, violation};
use sim_world::Files;

use super::bbolt::{File, Records};
use super::database::{Database, permission, version};
use super::facts::Facts;
use crate::disaster::console::Output;
use crate::disaster::etcd_log::{numbers, revision_key};
use crate::disaster::new_directory::NEW;
use crate::disaster::operator::{Operator, RUNBOOK};

const FILE: &str = "etcd.db";
/// The pages of `etched util export` that one branch page can refer to.
const CHILDREN: usize = 123;

impl Operator {
    /// The directory that a command has written must have `facts`.
    pub(super) async fn check_facts(&self, output: &Output, facts: &Facts) -> Checked {
        let view = self.console.load(&output.folder(NEW)).await;
        let view = view.map_err(|error| Violation::new(RUNBOOK, format!("{error}, after {output}")))?;
        facts.check("the new directory", &Image::of(&view))
    }

    fn restore_command(&self) -> String {
        let (file, new) = (self.console.path(FILE), self.console.path(NEW));
        format!("snapshot restore {file} --data-dir={new} --bump-revision=0")
    }

    pub(super) async fn restore_foreign_snapshot(&mut self) -> Checked {
        let mut database = Database::new(self.random.coin());
        // Two more pages hold the other records. So the export just needs a second branch page, or just does not.
        let large = self.pick(&[0, 1, CHILDREN - 2, CHILDREN - 1, CHILDREN - 1, CHILDREN]);
        database.grow(large);
        let small = if large < 2 { 300 } else { 0 };
        if small > 0 {
            database.add_transaction();
        }
        let page_bytes = self.pick(&[1024, 4096, 16_384, 65_536]);
        let mut file = File::write(&database.buckets, page_bytes, self.random.below(2) as usize).bytes;
        let used = file.len();
        // bbolt grows its file in advance.
        file.resize(used.max(self.pick(&[0, (1 << 20) + 512])), 0);
        let hash = digest(&SHA256, &file);
        file.extend_from_slice(hash.as_ref());
        let files = Files::from([(FILE.to_owned(), file)]);
        let parts = database.buckets.iter().flat_map(|(name, records)| {
            [name.as_bytes()]
                .into_iter()
                .chain(records.iter().flat_map(|(key, value)| [&key[..], &value[..]]))
        });
        let status = json!({
            "hash": parts.fold(0, crc32c::crc32c_append), "revision": if small > 0 { 12 } else { 11 },
            "totalKey": 5 + large + small, "totalSize": used, "version": "",
        });
        let output =
            self.succeed(&format!("snapshot status {} -w json", self.console.path(FILE)), &files).await?;
        if output.lines().next().as_ref() != Some(&status) {
            violation!(RUNBOOK, "expected {status}, but {output}");
        }
        let restored = self.succeed(&self.restore_command(), &files).await?;
        self.check_facts(&restored, &database.facts).await?;
        self.export_for_etcd(&restored, database.facts).await
    }

    /// The file has neither versions nor remaining TTLs, so that etcd 3.5 reads it and renews its leases in full.
    async fn export_for_etcd(&self, restored: &Output, mut facts: Facts) -> Checked {
        let (directory, mut files) = (self.console.path(NEW), restored.files.clone());
        files.remove(FILE);
        files.insert("export.db.1.part".to_owned(), b"left by an interrupted export".to_vec());
        let command = format!("export {directory} --output={}", self.console.path("export.db"));
        let output = self.succeed(&command, &files).await?;
        if files.iter().any(|(path, bytes)| output.files.get(path) != Some(bytes)) {
            violation!(RUNBOOK, "an export has changed a file that it did not write: {output}");
        }
        let wrong = |fault| Violation::new("kv:takeover", format!("the export {fault}"));
        let file = SnapshotFile::open(output.files.get("export.db").map_or(&[][..], Vec::as_slice))
            .map_err(wrong)?;
        if file.value("meta", "storageVersion").or(file.value("cluster", "clusterVersion")).is_some() {
            return Err(wrong("names a version".to_owned()));
        }
        if file.consistent_index() == 0 || file.value("meta", "term").is_none_or(|term| term == [0; 8]) {
            return Err(wrong("has no index or no term".to_owned()));
        }
        facts.change("-lease 7 ends 30050");
        facts.check("the export", &file.image().map_err(wrong)?)
    }

    async fn refuse_copy(&self, reason: &str, file: Vec<u8>) -> Checked {
        let command = self.restore_command() + " --skip-hash-check";
        self.refuse_because(reason, &command, &Files::from([(FILE.to_owned(), file)])).await
    }

    /// Without the hash, only the structure of the file shows damage.
    pub(super) async fn refuse_damaged_pages(&self) -> Checked {
        let mut buckets = Database::new(true).buckets;
        let file = File::write(&buckets, 1024, 0);
        let number_at =
            |at: usize| file.bytes[at..].first_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes));
        let (list, root, pages) = (file.buckets_at, file.keys_at, (file.bytes.len() / 1024) as u32);
        // The pages of the bucket `key` precede its root: seven leaves, and then four and two branches.
        let (leaf, first_bucket) =
            (root - 13 * 1024, list + 16 + number_at(list + 20) as usize + "auth".len());
        for (reason, at, number) in [
            ("is part of a page cycle", root + 24, (root / 1024) as u32),
            ("is beyond the end", root + 24, pages),
            ("is beyond the end", list + 12, pages - (list / 1024) as u32),
            ("has the number", root, 1),
            ("has unexpected type", root + 8, 0x2_0010),
            ("are not in order", root + 40, number_at(root + 24)),
            ("are not in order", root - 6 * 1024 + 40, (leaf / 1024) as u32),
            ("lies outside the page", leaf + 28, 1024),
            ("lies outside the page", leaf + 20, 15),
            ("lies outside the page", list + 36, number_at(list + 36) - 1),
            ("is not a bucket", list + 16, 0),
            ("is not a bucket", list + 28, 15),
            ("has no leaf page", first_bucket + 24, 1),
        ] {
            let mut bytes = file.bytes.clone();
            bytes[at..at + 4].copy_from_slice(&number.to_le_bytes());
            self.refuse_copy(reason, bytes).await?;
        }
        for (reason, at, number) in [
            ("no valid meta page", 16, 0xed0c_daee),
            ("no valid meta page", 20, 1),
            ("invalid page size", 24, 512),
            ("invalid page size", 24, 1025),
            ("is truncated", 56, pages + 1),
        ] {
            self.refuse_copy(reason, file.with_meta(at, number)).await?;
        }
        self.refuse_copy("no valid meta page", Vec::new()).await?;
        let keys = buckets.remove("key").unwrap_or_default();
        self.refuse_copy("not an etcd database", File::write(&buckets, 1024, 1).bytes).await?;
        buckets.insert("key".to_owned(), keys);
        buckets.extend((buckets.len()..=100).map(|number| (number.to_string(), Records::new())));
        self.refuse_copy("more than 100 buckets", File::write(&buckets, 1024, 1).bytes).await?;
        let folder = Files::from([(format!("{FILE}/file"), Vec::new())]);
        self.refuse_because("is a directory", &self.restore_command(), &folder).await
    }

    pub(super) async fn refuse_damaged_records(&self) -> Checked {
        let (next, id) = (revision_key((11, 0), false), 8_i64.to_be_bytes().to_vec());
        let record = |numbers| version(b"new", b"x", numbers).encode_to_vec();
        let role = |name: &'static str, kind| {
            Role { name: name.into(), key_permission: vec![permission(kind, "k", "")] }.encode_to_vec()
        };
        let user = User { name: "other".into(), ..User::default() }.encode_to_vec();
        for (reason, bucket, key, value) in [
            ("is not a revision", "key", [&next[..], b"x"].concat(), record([11, 1, 0])),
            ("is not a revision", "key", [&next[..8], b"-", &next[9..]].concat(), record([11, 1, 0])),
            ("is not a revision", "key", revision_key((-1, 0), false), record([11, 1, 0])),
            ("the record at revision 11.0:", "key", next.clone(), vec![0xff]),
            ("11.0 is invalid", "key", next.clone(), record([11, 0, 0])),
            ("11.0 is invalid", "key", next.clone(), record([12, 1, 0])),
            ("11.0 is invalid", "key", next.clone(), record([0, 1, 0])),
            ("the lease", "lease", id, numbers(&[(1, 9), (2, 60)])),
            ("the lease", "lease", vec![0; 8], numbers(&[(2, 60)])),
            ("the user \"new\"", "authUsers", "new".into(), vec![0xff]),
            ("the user \"new\"", "authUsers", "new".into(), user),
            ("the role \"new\"", "authRoles", "new".into(), role("other", 0)),
            ("the role \"new\"", "authRoles", "new".into(), role("new", 3)),
            ("the auth revision", "auth", "authRevision".into(), vec![0xff; 8]),
            ("a number has 4 bytes", "meta", "consistent_index".into(), vec![0; 4]),
        ] {
            let mut database = Database::new(true);
            database.put(bucket, key, value);
            self.refuse_copy(reason, File::write(&database.buckets, 4096, 0).bytes).await?;
        }
        Ok(())
    }
}
