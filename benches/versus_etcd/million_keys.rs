//! One member with a million keys of 16 B and values of 256 B: memory, restart, paging, and a delete of all keys.

use etched_proto::etcdserverpb as pb;

use super::figure::figure;
use super::figures::seconds;
use super::load::key;
use super::servers::{Cluster, Product};
use super::{Options, mass_delete, paging};

const KEYS: u64 = 1_000_000;
/// Coprime to [`KEYS`], so that its multiples visit every key once, in no order.
const STRIDE: u64 = 611_953;
const TXN_KEYS: usize = 100;

pub async fn run(options: &Options, product: &Product) {
    let mut cluster = Cluster::start(product, 1, &options.dir).await;
    put_all(&cluster, (0..KEYS).map(|count| 2 * (count * STRIDE % KEYS)).collect()).await;
    figure("Peak memory, MiB", cluster.usage().peak_mib as f64);
    cluster.kill(0);
    cluster.launch(0);
    figure("Restart after `kill -9`, s", seconds(cluster.ready()).await);
    let (newest_ms, revision) = paging::median_page_ms(&cluster, KEYS, 0).await;
    figure("A page, ms", newest_ms);
    put_all(&cluster, (0..KEYS / 10).map(|count| 2 * (count * STRIDE % KEYS) + 1).collect()).await;
    figure("A page from before 100,000 puts, ms", paging::median_page_ms(&cluster, KEYS, revision).await.0);
    mass_delete::delete_all(&cluster).await;
}

async fn put_all(cluster: &Cluster, numbers: Vec<u64>) {
    let mut kv = cluster.kv(0).await.expect("a connection");
    let put = |number: &u64| {
        let put = pb::PutRequest { key: key(*number), value: vec![7; 256].into(), ..Default::default() };
        pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
    };
    for part in numbers.chunks(TXN_KEYS) {
        let success = part.iter().map(put).collect();
        kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("puts");
    }
}
