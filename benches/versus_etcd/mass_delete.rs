//! The longest wait of other clients while one request deletes all keys.

use std::cell::Cell;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use futures_util::future::{join, join_all};
use futures_util::stream;

use super::Options;
use super::figures::{compare, seconds};
use super::load::{key, scatter};
use super::servers::Cluster;

const KEYS: u64 = 1_000_000;
const TXN_KEYS: u64 = 100;

pub const FIGURES: [&str; 5] = [
    "deleting all keys, s",
    "longest put meanwhile, s",
    "longest linearizable read, s",
    "longest serializable read, s",
    "longest keep-alive, s",
];

#[derive(Clone, Copy, PartialEq)]
enum Probe {
    Put,
    Read { serializable: bool },
    KeepAlive,
}

pub async fn run(options: &Options) {
    compare(options, "a million keys", &FIGURES, async |product| {
        let cluster = Cluster::start(product, options.nodes.unwrap_or(1), &options.dir).await;
        let mut kv = cluster.kv(0).await.expect("a connection");
        for first in (0..KEYS).step_by(TXN_KEYS as usize) {
            let put = |number| {
                let put = pb::PutRequest {
                    key: key(scatter(number)),
                    value: vec![7; 256].into(),
                    ..Default::default()
                };
                pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
            };
            let success = (first..first + TXN_KEYS).map(put).collect();
            kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("puts");
        }
        delete_all(&cluster).await
    })
    .await;
}

/// The [`FIGURES`]. A request that times out counts with its time.
pub async fn delete_all(cluster: &Cluster) -> Vec<f64> {
    let (is_over, range_end) = (Cell::new(false), bytes::Bytes::from("kez"));
    let delete = async {
        let mut kv = cluster.kv(0).await.expect("a connection");
        OsRuntime::sleep(Duration::from_secs(1)).await;
        let all = pb::DeleteRangeRequest { key: key(0), range_end: range_end.clone(), prev_kv: false };
        let took = seconds(kv.delete_range(all)).await;
        OsRuntime::sleep(Duration::from_secs(3)).await;
        is_over.set(true);
        cluster.ready().await;
        let left = pb::RangeRequest { key: key(0), range_end, count_only: true, ..Default::default() };
        assert_eq!(kv.range(left).await.expect("a read").into_inner().count, 0, "all keys are deleted");
        took
    };
    let probes = [
        Probe::Put,
        Probe::Read { serializable: false },
        Probe::Read { serializable: true },
        Probe::KeepAlive,
    ];
    let (took, waits) =
        join(delete, join_all(probes.map(|probe| longest_wait(cluster, probe, &is_over)))).await;
    [vec![took], waits].concat()
}

async fn longest_wait(cluster: &Cluster, probe: Probe, is_over: &Cell<bool>) -> f64 {
    let (mut kv, mut leases) = cluster.kv(0).await.zip(cluster.lease(0).await).expect("connections");
    let id =
        leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").into_inner().id;
    let mut longest = 0.0_f64;
    while !is_over.get() {
        let (key, value) = ("other".into(), "value".into());
        longest = longest.max(match probe {
            Probe::Put => seconds(kv.put(pb::PutRequest { key, value, ..Default::default() })).await,
            Probe::Read { serializable } => {
                seconds(kv.range(pb::RangeRequest { key, serializable, ..Default::default() })).await
            }
            Probe::KeepAlive => {
                let requests = stream::iter([pb::LeaseKeepAliveRequest { id }]);
                seconds(async { leases.lease_keep_alive(requests).await?.into_inner().message().await }).await
            }
        });
        OsRuntime::sleep(Duration::from_millis(2)).await;
    }
    longest
}
