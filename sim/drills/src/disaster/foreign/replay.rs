//! `migrate` with each kind of request in etcd's log, and with logs that cannot be replayed.

use etched_proto::etcdserverpb as pb;
use prost::Message;
use sim_check::Checked;

use super::database::{APPLIED, permission};
use super::directory::{Directory, LOG};
use super::facts::PLAIN_PASSWORD;
use crate::disaster::etcd_log::{SNAPSHOT, STATE, message, numbers};
use crate::disaster::operator::Operator;

/// The user, the field of `InternalRaftRequest` and its content, and what changes.
type Row = (&'static str, u32, Vec<u8>, &'static str);

/// A message with these texts in its first fields.
fn texts(texts: &[&str]) -> Vec<u8> {
    (1..).zip(texts).flat_map(|(field, text)| message(&[], (field, text.as_bytes().to_vec()))).collect()
}

fn put(key: &'static str, lease: i64, prev_kv: bool) -> Vec<u8> {
    pb::PutRequest { key: key.into(), value: "v".into(), lease, prev_kv, ..Default::default() }
        .encode_to_vec()
}

/// A transaction whose only operation is in this field of `RequestOp`.
fn txn(field: u32, operation: Vec<u8>) -> Vec<u8> {
    message(&[], (2, message(&[], (field, operation))))
}

fn key_requests() -> Vec<Row> {
    let alarm = |action| numbers(&[(1, action), (2, 1), (3, 1)]);
    let many = (0..200).flat_map(|_| txn(1, texts(&["k1"]))).collect();
    vec![
        ("root", 8, numbers(&[(1, 1), (2, 20)]), "+lease 20 ttl 2"),
        ("root", 4, put("k1", 20, false), "+11 k1=v created 11 version 1 lease 20"),
        ("app", 4, put("r", 0, false), ""),
        ("app", 6, txn(3, texts(&["r"])), ""),
        ("nobody", 4, put("k2", 0, false), ""),
        ("app", 6, txn(2, put("w", 0, false)), "+12 w=v created 12 version 1 lease 0"),
        ("root", 6, many, ""),
        // Only the lease -5 has a key that `app` cannot write.
        ("app", 9, numbers(&[(1, (-5_i64).cast_unsigned())]), ""),
        ("app", 9, numbers(&[(1, 20)]), "-lease 20 ttl 2; +13 k1 deleted"),
        ("", 9, numbers(&[(1, 7)]), "-lease 7 ttl 90; -lease 7 ends 30050"),
        ("root", 8, numbers(&[(1, 1), (2, 21)]), "+lease 21 ttl 2"),
        ("root", 5, texts(&["old", "p"]), "+14 old deleted; +14 orphan deleted"),
        ("", 7, numbers(&[(1, 7)]), "-compacted 6; +compacted 7"),
        ("", 10, alarm(1), ""),
        ("root", 4, put("full", 0, false), ""),
        ("", 10, alarm(0), ""),
        ("root", 4, put("full", 0, false), ""),
        ("", 10, alarm(2), ""),
    ]
}

fn auth_requests() -> Vec<Row> {
    // The hashes are in base64.
    let hashed = [texts(&["new"]), message(&[], (4, "aGFzaA==".into()))].concat();
    let grant = [texts(&["ops"]), message(&[], (2, permission(1, "o", "p").encode_to_vec()))].concat();
    let free = [texts(&["free"]), message(&[], (3, numbers(&[(1, 1)])))].concat();
    vec![
        ("root", 1100, hashed, "+user new password hash"),
        ("root", 1100, texts(&["old", PLAIN_PASSWORD]), "+user old password hashed"),
        ("root", 1100, free, "+user free"),
        ("root", 1103, texts(&["app", "", "cQ=="]), "-user app password p; +user app password q"),
        ("root", 1101, texts(&["guest"]), "-user guest"),
        ("app", 1200, texts(&["denied"]), ""),
        ("root", 1200, texts(&["ops"]), "+role ops"),
        ("root", 1203, grant, "+role ops may w o..p"),
        ("root", 1203, texts(&["ops"]), ""),
        ("root", 1104, texts(&["new", "ops"]), "+user new has ops"),
        ("root", 1204, texts(&["app", "k", "l"]), "-role app may rw k..l"),
        ("root", 1105, texts(&["app", "app"]), "-user app has app"),
        ("root", 1201, texts(&["idle"]), "-role idle; -user app has idle"),
        ("root", 1011, Vec::new(), ""),
        ("", 4, put("open", 0, false), "+15 open=v created 15 version 1 lease 0"),
        ("", 1000, Vec::new(), ""),
        ("", 4, put("closed", 0, false), "-revision 10; +revision 15"),
    ]
}

impl Operator {
    pub(super) async fn replay_all_requests(&mut self) -> Checked {
        let mut directory = Directory::single();
        directory.database.put("meta", "storageVersion", self.pick(&["3.6.0", "3.7.0"]));
        let stored = directory.database.facts.clone();
        let reads = [3, 11, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900];
        let reads = reads.map(|field| ("root", field, Vec::new(), ""));
        for (user, field, body, changes) in key_requests().into_iter().chain(reads).chain(auth_requests()) {
            directory = directory.request(user, field, body);
            directory.database.facts.change(changes);
        }
        let mut files = directory.files();
        let ignored = self.succeed(&self.migrate_command("--ignore-log --bump-revision=0"), &files).await?;
        self.check_facts(&ignored, &stored).await?;
        // A crash has kept the last sector of a record from the disk.
        let mut log = directory.clone().request("root", 4, texts(&["torn", &"x".repeat(1500)])).log.file;
        let last_sector = (log.len() - 9) / 512 * 512;
        log[last_sector..].fill(0);
        files.remove(LOG);
        files.insert(LOG.replace("etcd/member/wal", "log"), log);
        files.extend(["log/0.tmp", "log/notes.wal"].map(|name| (name.to_owned(), vec![1; 16])));
        let command = self.migrate_command(&format!("--etcd-wal-dir={}", self.console.path("log")));
        self.check_facts(&self.succeed(&command, &files).await?, &directory.database.facts).await
    }

    /// etcd 3.4 has no term in its database, and sees no put in a nested transaction.
    pub(super) async fn replay_nested_put_without_space(&self) -> Checked {
        let full = Directory::single().request("", 10, numbers(&[(1, 1), (2, 1), (3, 1)]));
        let mut directory = full.request("root", 6, txn(4, txn(2, put("new", 0, false))));
        let command = self.migrate_command("");
        self.refuse_because("accept this transaction during an alarm", &command, &directory.files()).await?;
        directory.database.put("cluster", "clusterVersion", "3.4.0");
        directory.database.buckets.entry("meta".to_owned()).or_default().remove(&b"term"[..]);
        directory.database.facts.change("-revision 10; +revision 11; +11 new=v created 11 version 1 lease 0");
        self.check_facts(&self.succeed(&command, &directory.files()).await?, &directory.database.facts).await
    }

    pub(super) async fn refuse_unreadable_logs(&self) -> Checked {
        let (single, command) = (Directory::single, self.migrate_command(""));
        let stored = |bucket, key: &[u8], value: &str| {
            let mut directory = single();
            directory.database.put(bucket, key, value);
            directory
        };
        let logged = |records: &[(u64, Vec<u8>)]| {
            let mut directory = single();
            records.iter().for_each(|(kind, data)| directory.log.record(*kind, data.clone()));
            directory
        };
        let newer =
            [(SNAPSHOT, numbers(&[(1, APPLIED + 1), (2, 2)])), (STATE, numbers(&[(1, 2), (3, APPLIED + 1)]))];
        let depends = "only some etcd releases permit this transaction";
        for (reason, directory) in [
            (depends, single().request("app", 6, txn(4, txn(2, put("r", 0, false))))),
            (depends, single().request("app", 6, txn(2, put("w", 0, true)))),
            (depends, single().request("app", 6, txn(2, put("w", -5, false)))),
            ("entry 11 of etcd's log cannot be replayed", single().request("root", 4, vec![0xff])),
            ("entry 11 of etcd's log cannot be replayed", single().request("root", 4, put("", 0, false))),
            ("more than 72 bytes", single().request("root", 1100, texts(&["new", &"x".repeat(73)]))),
            ("more than 4096 bytes", single().request("root", 1200, texts(&[&"x".repeat(4097)]))),
            ("it is not a request", single().entry(0, vec![0x22, 9, 0])),
            ("unknown membership change", single().entry(1, numbers(&[(2, 4)]))),
            ("unknown membership change", single().entry(2, numbers(&[(2, 1)]))),
            ("is missing entry 11", Directory { next: APPLIED + 2, ..single() }.entry(0, Vec::new())),
            ("it is corrupt at byte", logged(&[(6, vec![1])])),
            ("database is older than its snapshot", logged(&newer)),
            ("downgrade etcd to 3.7 first", stored("meta", b"storageVersion", "3.8.0")),
            ("the member 2 cannot be read", stored("members", b"2", "{}")),
            ("the removed member x cannot be read", stored("members_removed", b"x", "removed")),
            ("the alarm", stored("alarm", b"\xff", "")),
        ] {
            self.refuse_because(reason, &command, &directory.files()).await?;
        }
        // Only the last file can end with a torn record.
        let (mut files, mut torn) = (single().files(), single().entry(0, Vec::new()).log.file);
        torn.truncate(torn.len() - 8);
        files.extend([(LOG.to_owned(), torn), (LOG.replace("0-", "1-"), Vec::new())]);
        self.refuse_because("it is corrupt at byte", &command, &files).await
    }
}
