//! What `migrate` says about etcd's members, and about the keys of its v2 store.

use serde_json::json;
use sim_check::Checked;

use super::directory::{Directory, SNAPSHOT_INDEX, member, raft_members};
use crate::disaster::etcd_log::message;
use crate::disaster::operator::Operator;

/// Kinds of `ConfChange`.
const ADD: u64 = 0;
const REMOVE: u64 = 1;
const UPDATE: u64 = 2;
const ADD_LEARNER: u64 = 3;

impl Operator {
    /// The database may have members that Raft no longer has, and may miss promotions.
    pub(super) async fn migrate_members(&mut self) -> Checked {
        let names = [(1, "a"), (2, "b"), (3, "c"), (4, "twin"), (5, "twin"), (6, "f"), (9, "stale")];
        let stored = names.map(|(id, name)| member(id, name, [2, 3].contains(&id)));
        let promotion = |id: u64| json!({ "id": id, "peerURLs": null, "isPromote": true });
        let directory = Directory::new(&stored, raft_members(&[1, 2, 4, 6], &[3]));
        // The database holds the first two changes.
        let directory = Directory { next: SNAPSHOT_INDEX + 1, ..directory }
            .change(ADD, promotion(3))
            .change(ADD, member(5, "twin", false))
            .change(REMOVE, member(6, "", false))
            .change(UPDATE, json!({ "id": 2, "peerURLs": ["http://moved.invalid:2380"] }))
            .change(ADD_LEARNER, member(7, "g,h", true))
            .change(ADD, promotion(7))
            .change(ADD_LEARNER, member(8, "pupil", true));
        let files = directory.files();
        let (flags, own) = self.pick(&[
            ("", "a"),
            ("--name=c", "c"),
            ("--initial-advertise-peer-urls=http://m5.invalid:2380", "5"),
        ]);
        let output = self.succeed(&self.migrate_command(flags), &files).await?;
        output.expect(&format!("holds the data for member {own} ("))?;
        let mut voters: Vec<&str> = output.between("of all members (", ")").split(',').collect();
        voters.sort_unstable();
        let expected = [("4", "m4"), ("5", "m5"), ("7", "m7"), ("a", "m1"), ("b", "moved"), ("c", "m3")];
        let expected = expected.map(|(name, host)| format!("{name}=http://{host}.invalid:2380"));
        if voters != expected {
            output.expect(&expected.join(","))?;
        }
        output.expect("'etcdctl member add pupil --peer-urls=http://m8.invalid:2380 --learner'")?;
        let alone = "--name=a --initial-advertise-peer-urls=http://m1.invalid:2380 \
                     --initial-cluster=a=http://m1.invalid:2380";
        for (reason, flags) in [
            ("this member is a learner", "--name=pupil"),
            ("cannot tell which of etcd's members", "--name=twin"),
            ("cannot tell which of etcd's members", "--name=stale"),
            ("has fewer members than etcd's cluster", alone),
        ] {
            self.refuse_because(reason, &self.migrate_command(flags), &files).await?;
        }
        let forced = self.migrate_command(&format!("{alone} --force-new-cluster"));
        let output = self.succeed(&forced, &files).await?;
        ["It is the only member", "may lack acknowledged writes", "The first start raises it"]
            .into_iter()
            .try_for_each(|part| output.expect(part))?;
        let unknown = Directory::new(&stored[..1], raft_members(&[1, 2], &[]));
        self.refuse_because("the URLs of member 2 are unknown", &self.migrate_command(""), &unknown.files())
            .await
    }

    /// etcd 3.4 has Raft's members and the v2 store in the file of its snapshot.
    pub(super) async fn report_v2_keys(&self) -> Checked {
        let request = |method: &str, path: &str| {
            [message(&[(1, 5)], (2, method.into())), message(&[], (3, path.into()))].concat()
        };
        let directory = Directory::new(&[member(1, "a", false), member(9, "stale", false)], Vec::new());
        let directory = Directory { next: SNAPSHOT_INDEX, ..directory }
            .entry(0, request("PUT", "/1/before"))
            .entry(0, request("PUT", "/1/put"))
            .entry(0, request("DELETE", "/1/deleted"))
            .entry(0, request("POST", "/1/posted"))
            .entry(0, request("QGET", "/1/read"))
            .entry(0, request("PUT", "/0/version"));
        let key = |path: &str| json!({ "Path": path, "Value": "{}" });
        let folder = |path: &str, entries| json!({ "Path": path, "Children": entries });
        let kept = folder("/1/folder", json!({ "kept": key("/1/folder/kept") }));
        let keys = folder("/1", json!({ "deleted": key("/1/deleted"), "folder": kept }));
        let users = folder("/2", json!({ "users": folder("/2/users", json!({ "u": key("/2/users/u") })) }));
        let store = json!({ "CurrentIndex": 9, "Root": folder("/", json!({ "1": keys, "2": users })) });
        let metadata = message(&[], (1, raft_members(&[1], &[])));
        let snapshot = [message(&[], (1, store.to_string().into())), message(&[], (2, metadata))].concat();
        let mut files = directory.files();
        files.insert(
            format!("etcd/member/snap/{:016x}-{SNAPSHOT_INDEX:016x}.snap", 2),
            message(&[], (2, snapshot)),
        );
        let output = self.succeed(&self.migrate_command(""), &files).await?;
        output.expect("It is the only member (a=http://m1.invalid:2380)")?;
        let output = self.succeed(&self.migrate_command("--discard-v2"), &files).await?;
        output.expect("1 users, 0 roles and 5 keys and directories")?;
        output.expect(r#"["/folder", "/posted", "/put", "/folder/kept", "/posted/0"#)
    }
}
