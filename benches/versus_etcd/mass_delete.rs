//! The longest wait of other clients while one request deletes all keys.

use std::cell::Cell;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use futures_util::future::{join, join_all};
use futures_util::stream;

use super::figure::figure;
use super::figures::seconds;
use super::load::key;
use super::servers::Cluster;

#[derive(Clone, Copy, PartialEq)]
enum Probe {
    Put,
    Read { serializable: bool },
    KeepAlive,
}

/// A request that times out counts with its time.
pub async fn delete_all(cluster: &Cluster) {
    let (is_over, range_end) = (Cell::new(false), bytes::Bytes::from("kez"));
    let delete = async {
        let mut kv = cluster.kv(0).await.expect("a connection");
        OsRuntime::sleep(Duration::from_secs(1)).await;
        let all = pb::DeleteRangeRequest { key: key(0), range_end: range_end.clone(), prev_kv: false };
        // etcd may time out, and delete the keys nevertheless.
        let _ = kv.delete_range(all).await;
        OsRuntime::sleep(Duration::from_secs(3)).await;
        is_over.set(true);
        cluster.ready().await;
        let left = pb::RangeRequest { key: key(0), range_end, count_only: true, ..Default::default() };
        assert_eq!(kv.range(left).await.expect("a read").into_inner().count, 0, "all keys are deleted");
    };
    let probes = [
        Probe::Put,
        Probe::Read { serializable: false },
        Probe::Read { serializable: true },
        Probe::KeepAlive,
    ];
    let ((), waits) =
        join(delete, join_all(probes.map(|probe| longest_wait(cluster, probe, &is_over)))).await;
    figure("Longest put while all keys are deleted, s", waits[0]);
    figure("Longest read meanwhile, s", waits[1].max(waits[2]));
    figure("Longest keep-alive meanwhile, s", waits[3]);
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
