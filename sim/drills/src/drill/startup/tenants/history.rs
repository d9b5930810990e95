//! `etched util history` lists the model's writes, with their authors and times.

use etched::runtime::WallTime;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use serde_json::{Value, json};
use sim_check::Checked;

use super::site::{NAMES, Origin, SETTLE_MS, SPREAD_MS, Site, now, report};
use super::workload::{self, any_key, any_prefix, bulk, compact, delete_all, disturb, take_down};
use crate::drill::examiner::{Examiner, grant, pause, revoke};

/// How exact the times in a backup are.
const MARK_MS: u64 = 1500;
/// The least number of deleted keys that is logged.
const MANY_KEYS: u64 = 100;

#[derive(Clone, Copy, PartialEq)]
enum Source {
    Cluster,
    Backup,
    Both,
}

struct Query {
    source: Source,
    /// A key or a prefix.
    name: String,
    is_prefix: bool,
    since: i64,
    until: i64,
    only_deletes: bool,
    limit: usize,
}

impl Query {
    fn draw(it: &mut Examiner, site: &Site) -> Query {
        let (random, newest) = (&mut it.random, site.store.revision() as u64);
        let source =
            [Source::Cluster, Source::Cluster, Source::Backup, Source::Both][random.below(4) as usize];
        let (name, is_prefix) = match random.below(4) {
            0 => (any_key(random), false),
            1 => (any_prefix(random).to_owned(), true),
            _ => ("/".to_owned(), true),
        };
        let since = if random.coin() { 1 } else { random.between(1, newest) };
        let until = if random.coin() { newest } else { random.between(since, newest) } as i64;
        let (only_deletes, limit) = (random.below(4) == 0, random.log_uniform(1, 10_000) as usize);
        Query { source, name, is_prefix, since: since as i64, until, only_deletes, limit }
    }

    fn line(&self, site: &Site) -> String {
        let Query { source, name, since, until, limit, .. } = self;
        let mut line = format!("history {}{name}", if self.is_prefix { "--prefix=" } else { "" });
        line += &format!(" --since={since} --until={until} --limit={limit}");
        line += if self.only_deletes { " --deletes" } else { "" };
        if *source != Source::Cluster {
            line += &format!(" --backup={}", site.backup_url);
        }
        if *source != Source::Backup {
            line += &format!(" {}", site.flags("root", &site.running()));
        }
        line
    }

    /// The revision, puts, deletes and first key of each write from `first` on.
    fn rows(&self, site: &Site, first: i64) -> Vec<Value> {
        let is_inside = |key: &[u8]| {
            key.starts_with(self.name.as_bytes()) && (self.is_prefix || key.len() == self.name.len())
        };
        let rows =
            site.store.model.changes(first.max(self.since), self.until).filter_map(|(revision, changes)| {
                let changes = Vec::from_iter(changes.iter().filter(|change| is_inside(&change.kv.key)));
                let deletes = changes.iter().filter(|change| change.is_delete).count();
                let first_key = changes.iter().map(|change| &change.kv.key).min()?.escape_ascii().to_string();
                (deletes > 0 || !self.only_deletes)
                    .then(|| json!([revision, changes.len() - deletes, deletes, first_key]))
            });
        rows.collect()
    }
}

pub async fn random_queries(it: &mut Examiner) -> Checked {
    let has_auth = it.random.below(4) > 0;
    let mut site = Site::new(it, has_auth).await?;
    expire(it, &mut site).await?;
    let wrong_clock = it.random.coin().then(|| site.any_member(it));
    if let Some(member) = wrong_clock {
        let error_ns = 1_000_000_000 * if it.random.coin() { 3600 } else { -3600 };
        it.run.world.clock(site.programs[member].host.node).jump_wall(error_ns);
    }
    expect_times(it, &mut site).await?;
    for _ in 0..4 {
        workload::write(it, &mut site, 8).await?;
        match wrong_clock {
            Some(member) if it.random.coin() => take_down(it, &mut site, member).await?,
            _ => disturb(it, &mut site).await?,
        }
        let count = it.random.between(2, 35);
        workload::write(it, &mut site, count).await?;
        if it.random.below(3) == 0 {
            compact(it, &mut site).await?;
        }
        for _ in 0..2 {
            pause(SETTLE_MS).await;
            for _ in 0..2 {
                let query = Query::draw(it, &site);
                expect_rows(it, &site, &query, wrong_clock).await?;
            }
            site.heal(it).await?;
        }
    }
    Ok(())
}

/// Lets a lease with keys expire.
async fn expire(it: &mut Examiner, site: &mut Site) -> Checked {
    let began = now(it);
    site.write(it, &[grant(1, 1)]).await?;
    site.write(it, &[bulk("/b/", MANY_KEYS, 1)]).await?;
    pause(2000).await;
    site.store = site.store.after(&revoke(1)).0;
    let (time, witnesses) = (shifted(began, 1000)..=now(it), [0, 1, 2].into());
    site.origins.insert(
        site.store.revision(),
        Origin { user: None, member: None, cause: "lease expiry", time, witnesses },
    );
    site.expect_keys(it).await
}

/// A time and an age select the writes on either side.
async fn expect_times(it: &mut Examiner, site: &mut Site) -> Checked {
    let (revision, time) = (site.store.revision(), now(it));
    pause(1000).await;
    site.write(it, &[bulk("/a/", 1, 0)]).await?;
    pause(SPREAD_MS).await;
    for (bound, expected) in [
        (format!("--since={time}"), vec![revision + 1]),
        ("--since=1s".to_owned(), vec![revision + 1]),
        (format!("--until={time}"), Vec::from_iter(2..=revision)),
    ] {
        let found = site.report(it, &format!("history --prefix=/ {bound}")).await?;
        let rows = found["writes"].as_array().into_iter().flatten();
        it.expect(&bound, Vec::from_iter(rows.filter_map(|row| row["revision"].as_i64())), expected)?;
    }
    Ok(())
}

fn shifted(time: WallTime, ms: i128) -> WallTime {
    WallTime(time.0 + ms * 1_000_000)
}

async fn expect_rows(it: &Examiner, site: &Site, query: &Query, wrong_clock: Option<usize>) -> Checked {
    let line = query.line(site);
    let found = report(it, &line).await?;
    let (first, live) = (found["first_revision"].as_i64().unwrap_or(i64::MAX), site.store.oldest().max(2));
    let oldest = if query.source == Source::Cluster { live } else { 2 };
    let (writes, mut expected) =
        (found["writes"].as_array().cloned().unwrap_or_default(), query.rows(site, oldest));
    let newest = expected.split_off(expected.len().saturating_sub(query.limit));
    // Beyond the limit, the backup need not be read.
    let needed = if expected.is_empty() { oldest } else { live };
    it.expect_in(&format!("the first revision of {line}"), first, ..=needed.max(query.since))?;
    let rows =
        writes.iter().map(|row| json!([row["revision"], row["puts"], row["deletes"], row["first_key"]]));
    it.expect(&line, (Vec::from_iter(rows), &found["more"]), (newest, &json!(!expected.is_empty())))?;
    for row in &writes {
        let revision = row["revision"].as_i64().unwrap_or(0);
        let (origin, what) = (&site.origins[&revision], format!("{row} of {line}"));
        let witnesses = Vec::from_iter(site.running().into_iter().filter(|it| origin.witnesses.contains(it)));
        let is_archived = query.source == Source::Backup || revision < live;
        if is_archived || !witnesses.is_empty() || !row["cause"].is_null() {
            it.expect(&what, json!([row["user"], row["cause"]]), json!([origin.user, origin.cause]))?;
            if let Some(member) = origin.member {
                it.expect(&what, row["member"].as_str(), Some(NAMES[member]))?;
            }
        }
        // A backup has the leader's time, and two right clocks outvote a wrong or a late one.
        let right_clocks = witnesses.iter().filter(|member| Some(**member) != wrong_clock).count();
        let (early_ms, late_ms) = match is_archived {
            true if wrong_clock.is_none() => (MARK_MS, MARK_MS),
            false if right_clocks >= 2 => (1, SETTLE_MS),
            _ => continue,
        };
        let bounds = shifted(*origin.time.start(), -i128::from(early_ms))
            ..=shifted(*origin.time.end(), late_ms.into());
        it.expect_in(&what, row["time"].as_str().and_then(WallTime::parse).unwrap_or_default(), bounds)?;
    }
    Ok(())
}

/// Every member logs a delete, a revocation and an expiry of many keys, and none of fewer.
pub async fn log_lines(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, true).await?;
    expire(it, &mut site).await?;
    let mut logged = vec![site.store.revision()];
    for (lease, count) in [(2, MANY_KEYS - 1), (3, MANY_KEYS)] {
        for removal in [Request::DeleteRange(delete_all("/b/")), revoke(lease)] {
            for request in [grant(lease, 9000), bulk("/b/", count, lease), removal] {
                site.write(it, &[request]).await?;
            }
            logged.extend((count == MANY_KEYS).then_some(site.store.revision()));
        }
    }
    pause(SETTLE_MS).await;
    let mut ids = Vec::new();
    for member in 0..3 {
        let status: pb::StatusResponse =
            site.client(member, "root").ask(it, "Maintenance/Status", &()).await?;
        ids.push(format!("{:x}", status.header.unwrap_or_default().member_id));
    }
    let expected = Vec::from_iter(logged.iter().map(|revision| {
        let Origin { user, member, cause, .. } = &site.origins[revision];
        json!([MANY_KEYS, "/b/n0", revision, cause, user, member.map(|member| &ids[member])])
    }));
    for program in &site.programs {
        let lines = program.log().into_iter().filter(|line| line["msg"] == "deleted many keys");
        let fields = ["keys", "first-key", "revision", "cause", "user", "via-member"];
        let mut found = Vec::from_iter(lines.map(|line| json!(fields.map(|name| &line[name]))));
        // The first is the expiry, which no member has received.
        found.iter_mut().take(1).for_each(|line| line[5] = Value::Null);
        it.expect("the lines about deleted keys", &found, &expected)?;
    }
    Ok(())
}
