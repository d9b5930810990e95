//! `etched util undo` writes what the model plans, also if it is interrupted, and can itself be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use etched::runtime::timeout;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::future::try_join;
use pb::request_op::Request as Op;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_world::SimRuntime;

use super::model::{Records, Store, list};
use super::site::{SETTLE_MS, Site, now, report};
use super::workload::{self, any_prefix, bulk, compact, delete_all, disturb};
use crate::drill::examiner::{Examined, Examiner, pause, put, txn};

/// The most keys in one transaction.
const BATCH_KEYS: usize = 128;

/// The value and the lease of each key.
type Contents = BTreeMap<Bytes, (Bytes, i64)>;

#[derive(Clone, Copy, Default)]
struct Undo {
    prefix: &'static str,
    to_prefix: Option<&'static str>,
    /// The revision whose keys are wanted.
    source: i64,
    /// With `--revert`, the last of the revisions after `source` that are reverted.
    last: Option<i64>,
    overwrite: bool,
    without_lease: bool,
    from_backup: bool,
}

impl Undo {
    fn draw(it: &mut Examiner, store: &Store) -> Undo {
        let (random, newest) = (&mut it.random, store.revision() as u64);
        let from_backup = random.below(3) == 0;
        let source = random.between(if from_backup { 2 } else { store.oldest() as u64 }, newest);
        let last = (source < newest && random.coin())
            .then(|| (source + random.log_uniform(1, 30)).min(newest) as i64);
        let prefix = if random.coin() { "/a/" } else { any_prefix(random) };
        let to_prefix = (last.is_none() && random.below(3) == 0).then_some("/c/");
        let (overwrite, without_lease) = (random.coin(), random.coin());
        Undo { prefix, to_prefix, source: source as i64, last, overwrite, without_lease, from_backup }
    }

    fn line(&self, site: &Site) -> String {
        let point = match self.last {
            None => format!("--at={}", self.source),
            Some(last) if last == self.source + 1 => format!("--revert={last}"),
            Some(last) => format!("--revert={}-{last}", self.source + 1),
        };
        let options = [
            self.to_prefix.map(|prefix| format!("--to-prefix={prefix}")),
            self.overwrite.then(|| "--overwrite".to_owned()),
            self.without_lease.then(|| "--without-lease".to_owned()),
            self.from_backup.then(|| format!("--backup={}", site.backup_url)),
        ];
        let options = Vec::from_iter(options.into_iter().flatten()).join(" ");
        format!("undo --prefix={} {point} {options} {}", self.prefix, site.flags("root", &site.running()))
    }

    /// The counts that the command must report, and the whole store afterwards.
    fn plan(&self, store: &Store) -> (Value, Contents) {
        let target = self.to_prefix.unwrap_or(self.prefix);
        let moved = |key: Bytes| Bytes::from([target.as_bytes(), &key[self.prefix.len()..]].concat());
        let then = store.records(self.prefix, self.source);
        let then: Records = then.into_iter().map(|(key, record)| (moved(key), record)).collect();
        let (present, mistaken) = (contents(store), self.last.map(|last| store.records(self.prefix, last)));
        let keys: BTreeSet<&Bytes> = match &mistaken {
            None => then.keys().chain(present.keys()).collect(),
            Some(after) => {
                then.keys().chain(after.keys()).filter(|key| then.get(*key) != after.get(*key)).collect()
            }
        };
        let (mut result, mut gone) = (present.clone(), BTreeSet::new());
        let [mut restored, mut removed, mut written_since, mut without_lease] = [0; 4];
        for key in keys.into_iter().filter(|key| key.starts_with(target.as_bytes())) {
            let lease = then.get(key).map_or(0, |record| record.lease);
            let is_gone = lease != 0 && !store.model.leases().any(|id| id == lease);
            let wanted = then.get(key).map(|record| (record.value.clone(), if is_gone { 0 } else { lease }));
            if wanted.as_ref() == present.get(key) {
                continue;
            }
            let mistake = mistaken.as_ref().and_then(|records| records.get(key));
            if present.get(key) != mistake.map(|record| (record.value.clone(), record.lease)).as_ref() {
                written_since += 1;
                if !self.overwrite {
                    continue;
                }
            }
            if is_gone {
                without_lease += 1;
                gone.insert(lease);
                if !self.without_lease {
                    continue;
                }
            }
            restored += u64::from(wanted.is_some());
            removed += u64::from(wanted.is_none());
            result.remove(key);
            result.extend(wanted.map(|wanted| (key.clone(), wanted)));
        }
        (json!([self.source, restored, removed, written_since, without_lease, gone.len()]), result)
    }
}

fn contents(store: &Store) -> Contents {
    let records = store.records("/", store.revision());
    records.into_iter().map(|(key, record)| (key, (record.value, record.lease))).collect()
}

pub async fn random_undos(it: &mut Examiner) -> Checked {
    let has_auth = it.random.coin();
    let mut site = Site::new(it, has_auth).await?;
    workload::write(it, &mut site, 20).await?;
    for _ in 0..3 {
        disturb(it, &mut site).await?;
        workload::write(it, &mut site, 20).await?;
        if it.random.coin() {
            compact(it, &mut site).await?;
        }
        for _ in 0..3 {
            pause(SETTLE_MS).await;
            let undo = Undo::draw(it, &site.store);
            run(it, &site, undo, false).await?;
            site.expect_keys(it).await?;
            let (before, revision) = (contents(&site.store), site.store.revision());
            apply(it, &mut site, undo).await?;
            if site.store.revision() > revision && it.random.coin() {
                let (prefix, last) = (undo.to_prefix.unwrap_or(undo.prefix), Some(site.store.revision()));
                apply(it, &mut site, Undo { prefix, source: revision, last, ..Undo::default() }).await?;
                it.expect("the keys after an undo is reverted", contents(&site.store), before)?;
            }
            site.heal(it).await?;
        }
    }
    Ok(())
}

/// A deleted prefix of several transactions comes back despite a killed command, a lost member or another writer.
pub async fn interruptions(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, true).await?;
    for prefix in ["/a/", "/a/x/", "/a/x/y/"] {
        site.write(it, &[bulk(prefix, 90, 0)]).await?;
    }
    pause(1500).await;
    let (revision, time) = (site.store.revision(), now(it));
    pause(1500).await;
    for round in 0..3 {
        let source = site.store.revision();
        site.write(it, &[Request::DeleteRange(delete_all("/a/"))]).await?;
        pause(SETTLE_MS).await;
        let (last, from_backup) = (it.random.coin().then_some(source + 1), it.random.coin());
        let undo = Undo { prefix: "/a/", source, last, from_backup, ..Undo::default() };
        let by_time = Undo { last: None, ..undo }
            .line(&site)
            .replace(&format!("--at={source}"), &format!("--at={time}"));
        let began = now(it);
        it.expect(&by_time, &report(it, &by_time).await?["source_revision"], &json!(revision))?;
        // The writes follow a plan, which takes as long as this preview.
        let delay_ms = (now(it).0 - began.0) as u64 / 1_000_000 + it.random.below(30);
        let (line, mut expected) = (undo.line(&site) + " --yes", undo.plan(&site.store).1);
        match round {
            0 => drop(timeout::<SimRuntime, _>(Duration::from_millis(delay_ms), report(it, &line)).await),
            1 => {
                let member = site.any_member(it);
                site.cut(it, member, delay_ms);
                report(it, &line).await?;
            }
            _ => {
                let write = put(&format!("/a/x/y/n{}", it.random.below(90)), 5);
                expected.insert(write.key.clone(), (write.value.clone(), 0));
                let writer = async {
                    pause(delay_ms).await;
                    site.client(0, "a").ask::<()>(it, "KV/Put", &write).await
                };
                try_join(report(it, &line), writer).await?;
            }
        }
        pause(SETTLE_MS).await;
        follow(it, &mut site).await?;
        site.heal(it).await?;
        apply(it, &mut site, undo).await?;
        it.expect(&format!("the keys after {line} has run again"), contents(&site.store), expected)?;
    }
    Ok(())
}

/// Runs the command, which must report the model's counts. Returns its report.
async fn run(it: &Examiner, site: &Site, undo: Undo, applies: bool) -> Examined<Value> {
    let line = undo.line(site) + if applies { " --yes" } else { "" };
    let found = report(it, &line).await?;
    let fields = ["source_revision", "restored", "removed", "written_since", "without_lease", "leases_gone"];
    it.expect(
        &format!("{fields:?} of {line}"),
        json!(fields.map(|name| &found[name])),
        undo.plan(&site.store).0,
    )?;
    it.expect(&format!("whether {line} has applied its plan"), &found["applied"], &json!(applies))?;
    Ok(found)
}

async fn apply(it: &Examiner, site: &mut Site, undo: Undo) -> Checked {
    let (expected, before) = (undo.plan(&site.store).1, site.store.revision());
    let found = run(it, site, undo, true).await?;
    let changes = follow(it, site).await?;
    let written = ["restored", "removed"].map(|name| found[name].as_u64().unwrap_or(0) as usize);
    it.expect("the number of events of an undo", changes, written[0] + written[1])?;
    let revisions = [before + 1, site.store.revision()].map(|revision| (changes > 0).then_some(revision));
    it.expect(
        "the revisions of an undo",
        json!([found["first_revision"], found["last_revision"]]),
        json!(revisions),
    )?;
    it.expect(&format!("the keys after {}", undo.line(site)), contents(&site.store), expected)
}

/// Applies to the model what a watcher learns about the revisions that it lacks. Returns the number of events.
async fn follow(it: &Examiner, site: &mut Site) -> Examined<usize> {
    let (root, mut count) = (site.client(site.running()[0], "root").clone(), 0);
    let newest: pb::RangeResponse = root.ask(it, "KV/Range", &list("/none/")).await?;
    let mut watcher = root.watch(it, "/", site.store.revision() + 1).await?;
    while site.store.revision() < newest.header.unwrap_or_default().revision {
        let mut revisions = BTreeMap::<i64, Vec<Op>>::new();
        for event in watcher.next(it).await?.events {
            let record = event.kv.unwrap_or_default();
            let (key, value, lease) = (record.key, record.value, record.lease);
            revisions.entry(record.mod_revision).or_default().push(match event.r#type {
                0 => Op::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() }),
                _ => Op::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() }),
            });
        }
        for (revision, ops) in revisions {
            it.expect_in("the keys in one transaction", ops.len(), ..=BATCH_KEYS)?;
            count += ops.len();
            let outcome = site.store.model.apply(&Request::Txn(txn(ops, Vec::new())));
            it.expect("the revision of events", outcome.map(|response| response.revision()), Ok(revision))?;
        }
    }
    site.expect_keys(it).await.map(|()| count)
}
