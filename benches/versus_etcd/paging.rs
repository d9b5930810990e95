//! The time for one page of a large range, at the newest revision and at one that later writes have left behind.

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;

use super::Options;
use super::load::{self, key, scatter};
use super::servers::{Cluster, Product};

const PAGE_KEYS: i64 = 10;
const PAGES: u64 = 21;
/// Keys that are created all over the range while a list holds its revision.
const LATER_KEYS: u64 = 100_000;

/// Measures each product with ranges of two sizes.
pub async fn run(options: &Options) {
    println!("| keys | server | ms a page | ms a page, {LATER_KEYS} new keys later |");
    println!("|---|---|---|---|");
    for keys in [100_000, 1_000_000] {
        for product in &options.products {
            measure(options, product, keys).await;
        }
    }
}

async fn measure(options: &Options, product: &Product, keys: u64) {
    let cluster = Cluster::start(product, 1, &options.dir).await;
    let address = [cluster.address(0)];
    load::put_keys(&address, 10, 640, keys, |count| 2 * count).await;
    let (newest_ms, revision) = median_page_ms(&cluster, keys, 0).await;
    load::put_keys(&address, 10, 640, LATER_KEYS, |count| 2 * (scatter(count) % 1_000_000) + 1).await;
    let (held_ms, _) = median_page_ms(&cluster, keys, revision).await;
    println!("| {keys} | {} | {newest_ms:.2} | {held_ms:.2} |", product.name);
}

/// Reads pages of the `keys` even keys, each from another start. Also returns the revision of the store.
async fn median_page_ms(cluster: &Cluster, keys: u64, revision: i64) -> (f64, i64) {
    let mut kv = cluster.kv(0).await.expect("a connection");
    let (mut times, mut newest) = (Vec::new(), 0);
    for first in (0..PAGES).map(|page| page * 499) {
        let (key, range_end) = (key(2 * first), key(u64::from(u32::MAX)));
        let request = pb::RangeRequest { key, range_end, limit: PAGE_KEYS, revision, ..Default::default() };
        let began = OsRuntime::now();
        let page = kv.range(request).await.expect("a page").into_inner();
        times.push(OsRuntime::now() - began);
        assert_eq!((page.kvs.len() as i64, page.count as u64), (PAGE_KEYS, keys - first));
        newest = page.header.expect("a header").revision;
    }
    times.sort_unstable();
    (times[times.len() / 2].as_secs_f64() * 1e3, newest)
}
