//! "Migrate to a new cluster": `etched util migrate`. No etcd runs here, so its directory is a snapshot as the database, and a log
//! in etcd's format.

use sim_check::Checked;
use sim_check::restored::SnapshotFile;
use sim_workloads::cluster::flags::initial_cluster;
use sim_world::{Files, NodeId};

use super::console::SPACE;
use super::etcd_log::{CHECKSUM, ENTRY, Log, METADATA, SNAPSHOT, STATE, message, numbers};
use super::new_directory::{NEW, Restore, Saved};
use super::operator::Operator;

const LOG: &str = "etcd/member/wal/0000000000000000-0000000000000000.wal";
/// Fields of etcd's `InternalRaftRequest`: a put, some that change nothing, and one that no release has.
const PUT: u32 = 4;
const OTHERS: [u32; 5] = [3, 10, 11, 1012, 1300];
const UNKNOWN: u32 = 12;
/// Above the term in any database: entries of an older term behind it are stale, and are rightly dropped.
const BASE_TERM: u64 = 1 << 20;

fn request(log: &mut Log, term: u64, index: u64, field: u32) {
    let body = if field == PUT { message(&[], (1, b"key".to_vec())) } else { Vec::new() };
    log.record(ENTRY, message(&[(2, BASE_TERM + term), (3, index)], (4, message(&[], (field, body)))));
}

impl Operator {
    /// Migrates a stopped etcd that has the data of `snapshot`, the state after entry `index`.
    pub async fn migrate_from_etcd(&mut self, snapshot: &[u8], index: u64) -> Checked {
        let (node, founders) = (self.any_member(), self.cluster.members.clone());
        let file = SnapshotFile::open(snapshot).expect("the file was checked");
        if file.member_names().len() < founders.len() {
            return Ok(());
        }
        let applied = file.consistent_index();
        let (mut log, mut files) = self.etcd_directory(node, applied);
        files.insert("etcd/member/snap/db".to_owned(), snapshot[..snapshot.len() - 32].to_vec());
        // Two writes that were never committed, and that the next leader replaces.
        [applied, applied + 1, applied + 9].into_iter().for_each(|index| request(&mut log, 2, index, PUT));
        (applied + 1..).zip(OTHERS).for_each(|(index, field)| request(&mut log, 3, index, field));
        let with = |log: &[u8]| {
            files.clone().into_iter().chain([(LOG.to_owned(), [log, &[0; 64]].concat())]).collect::<Files>()
        };
        let (etcd, new, token) =
            (self.console.path("etcd"), self.console.path(NEW), self.token(node).replace(' ', SPACE));
        let command = format!("migrate {etcd} --data-dir={new} --initial-cluster-token={token}");
        let restore = Restore {
            command: command.clone(),
            inputs: with(&log.file),
            saved: Saved::Snapshot(index),
            raise: None,
            founders,
        };
        let other = self.any_member();
        for (member, flags) in [(node, String::new()), (other, format!("--name={other}"))] {
            // A copy of another member's directory proves nothing.
            self.verify(
                &Restore { raise: (member != node).then_some(0), ..restore.clone() },
                member,
                self.succeed(&format!("{command} {flags}"), &restore.inputs).await?,
            )
            .await?;
        }
        if restore.founders.len() > 1 {
            let (url, alone) = (self.peer_url(node), initial_cluster(&self.world, &[node]));
            let split = format!(
                "{command} --name={node} --initial-advertise-peer-urls={url} --initial-cluster={alone}"
            );
            self.refuse("flags that would split the cluster", &split, &restore.inputs).await?;
        }
        self.refuse("a missing log", &command, &files).await?;
        let mut damaged = log.file.clone();
        // In the record of the log's owner.
        damaged[40] ^= 1;
        self.refuse("a damaged log", &command, &with(&damaged)).await?;
        request(&mut log, 4, applied + 1, UNKNOWN);
        self.refuse("a request of an unknown type", &command, &with(&log.file)).await?;
        [applied + 1, applied + 3].into_iter().for_each(|index| request(&mut log, 5, index, PUT));
        self.refuse("a gap in the log", &command, &with(&log.file)).await?;
        let lossy = Restore {
            command: command + " --ignore-log",
            inputs: with(&log.file),
            raise: Some(0),
            ..restore
        };
        self.write(&lossy, node).await.map(drop)
    }

    /// The start of the log of `owner`. The members are in its first entries, in a logged snapshot, or in a file.
    fn etcd_directory(&mut self, owner: NodeId, applied: u64) -> (Log, Files) {
        let (mut log, mut files) =
            (Log { file: Vec::new(), checksum: self.random.word() as u32 }, Files::new());
        log.record(CHECKSUM, Vec::new());
        log.record(METADATA, numbers(&[(1, self.member_id(owner))]));
        log.record(SNAPSHOT, Vec::new());
        log.record(STATE, numbers(&[(1, 1), (3, 1)]));
        let members: Vec<_> =
            self.cluster.members.iter().map(|it| (self.member_id(*it), self.peer_url(*it))).collect();
        let voters = message(&members.iter().map(|(id, _)| (1, *id)).collect::<Vec<_>>(), (2, Vec::new()));
        // The entry at `applied` would replace some of the first ones, and so give the log other members.
        let has_room = members.len() as u64 + 2 < applied;
        match self.random.below(if has_room { 3 } else { 2 }) {
            0 => log.record(SNAPSHOT, message(&[(1, 1), (2, 1)], (3, voters))),
            1 => {
                log.record(SNAPSHOT, numbers(&[(1, 1), (2, 1)]));
                let file = [1, 2, 2].into_iter().fold(voters, |inner, field| message(&[], (field, inner)));
                files.insert("etcd/member/snap/0000000000000001-0000000000000001.snap".to_owned(), file);
            }
            _ => {
                // One more founder, which was removed later.
                let removed = (7, "http://removed.invalid:2380".to_owned());
                let changes = members.iter().chain([&removed]).map(|it| (1, 0, it)).chain([(2, 1, &removed)]);
                for (index, (term, kind, (id, url))) in (1..).zip(changes) {
                    let member = format!(r#"{{"id":{id},"peerURLs":["{url}"]}}"#).into_bytes();
                    let change = message(&[(2, kind), (3, *id)], (4, member));
                    log.record(ENTRY, message(&[(1, 1), (2, term), (3, index)], (4, change)));
                }
            }
        }
        (log, files)
    }
}
