//! Random writes under nested prefixes, with faults among them.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::request_op::Request as Op;
use sim_check::Checked;
use sim_world::rng::RandomStream;

use super::model::{Store, end_of};
use super::site::{SETTLE_MS, Site};
use crate::drill::examiner::{Examiner, delete, grant, pause, put, revoke, txn};

/// The last is the sibling of a directory, and not inside it.
pub const PREFIXES: [&str; 5] = ["/a/", "/a/x/", "/a/x/y/", "/b/", "/a0"];

pub fn any_prefix(random: &mut RandomStream) -> &'static str {
    PREFIXES[random.below(5) as usize]
}

pub fn any_key(random: &mut RandomStream) -> String {
    format!("{}k{}", any_prefix(random), random.below(5))
}

fn any_lease(random: &mut RandomStream, store: &Store) -> i64 {
    random.pick(&Vec::from_iter(store.model.leases())).copied().unwrap_or(0)
}

/// A third of the keys get a lease. Values repeat, so that a key may return to an earlier one.
fn any_put(random: &mut RandomStream, store: &Store) -> pb::PutRequest {
    let lease = if random.below(3) == 0 { any_lease(random, store) } else { 0 };
    pb::PutRequest { lease, ..put(&any_key(random), [0, 1, 40, 700][random.below(4) as usize]) }
}

pub fn delete_all(prefix: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { range_end: end_of(prefix), ..delete(prefix) }
}

/// Puts `count` keys, whose names begin with `prefix`.
pub fn bulk(prefix: &str, count: u64, lease: i64) -> Request {
    let puts = (0..count).map(|number| pb::PutRequest { lease, ..put(&format!("{prefix}n{number}"), 2) });
    Request::Txn(txn(puts.map(Op::RequestPut).collect(), Vec::new()))
}

/// A put, a delete or a transaction.
pub fn any_write(random: &mut RandomStream, store: &Store) -> Request {
    let any_op = |random: &mut RandomStream| match random.below(16) {
        0 => Op::RequestDeleteRange(delete_all(any_prefix(random))),
        1..=4 => Op::RequestDeleteRange(delete(&any_key(random))),
        _ => Op::RequestPut(any_put(random, store)),
    };
    match (random.below(3), any_op(random)) {
        (1.., Op::RequestPut(put)) => Request::Put(put),
        (1.., Op::RequestDeleteRange(delete)) => Request::DeleteRange(delete),
        (_, first) => {
            let is_missing = pb::Compare { key: any_key(random).into(), ..Default::default() };
            let branches =
                txn(vec![first, any_op(random), any_op(random)], vec![any_op(random), any_op(random)]);
            Request::Txn(pb::TxnRequest { compare: vec![is_missing], ..branches })
        }
    }
}

pub async fn write(it: &mut Examiner, site: &mut Site, count: u64) -> Checked {
    for _ in 0..count {
        let (random, store) = (&mut it.random, &site.store);
        let request = match random.below(50) {
            0..=3 => grant(random.between(1, 1 << 40) as i64, 9000),
            4..=6 => revoke(any_lease(random, store)),
            7 => bulk(any_prefix(random), random.between(65, 110), any_lease(random, store)),
            _ => any_write(random, store),
        };
        site.write(it, &[request]).await?;
    }
    Ok(())
}

pub async fn compact(it: &mut Examiner, site: &mut Site) -> Checked {
    let newest = site.store.revision() as u64;
    let revision = it.random.between(site.store.oldest() as u64, newest + 10).min(newest) as i64;
    site.write(it, &[Request::Compact(pb::CompactionRequest { revision, physical: false })]).await
}

/// Stops `member`, or cuts its power among writes. It stays down, and the others then have a leader.
pub async fn take_down(it: &mut Examiner, site: &mut Site, member: usize) -> Checked {
    if it.random.below(3) == 0 {
        site.stop(it, member).await?;
    } else {
        let delay_ms = it.random.below(20);
        site.cut(it, member, delay_ms);
    }
    site.is_unsteady = true;
    for _ in 0..5 {
        let request = any_write(&mut it.random, &site.store);
        site.write(it, &[request]).await?;
    }
    pause(SETTLE_MS).await;
    site.is_unsteady = false;
    Ok(())
}

/// Does nothing, restarts all members, or takes one down.
pub async fn disturb(it: &mut Examiner, site: &mut Site) -> Checked {
    match it.random.below(8) as usize {
        0 => Ok(()),
        1 => {
            let is_clean = it.random.coin();
            site.restart_all(it, is_clean).await
        }
        other => take_down(it, site, other % 3).await,
    }
}
