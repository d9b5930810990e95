//! The time for one page of a large range, with the count of the range.

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;

use super::load::key;
use super::servers::Cluster;

const PAGE_KEYS: i64 = 10;
const PAGES: u64 = 11;

/// Reads pages of the `keys` even keys, each from another start. Also returns the revision of the store.
pub async fn median_page_ms(cluster: &Cluster, keys: u64, revision: i64) -> (f64, i64) {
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
