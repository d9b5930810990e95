//! Reads of values that a member cannot get at the moment, or no longer keeps.

use etched_proto::etcdserverpb as pb;
use futures_util::FutureExt;
use http::Version;
use prost::Message;
use sim_check::{Checked, Link};
use sim_workloads::clients::transport::plain::{self, Reply};
use sim_workloads::cluster::CLIENT_PORT;
use tonic::Code;

use super::alarms::{LOOK_MS, clear, compact};
use super::examiner::*;
use super::outages::set_links;
use super::tables::{all_keys, defragment, empty_cache, rot_value, write_values};

/// A value is not lost while the members with a good copy are out of reach.
pub async fn unreachable_copies(it: &mut Examiner) -> Checked {
    clear(it).await?;
    it.use_follower()?;
    write_values(it, 0xd0..0xd8).await?;
    empty_cache(it).await?;
    let (node, request) = (it.member(), pb::RangeRequest { serializable: true, ..all_keys() });
    set_links(it, Link::Cut);
    rot_value(it, node, 0xd0)?;
    let reply = it.grpc(RANGE, &[], message(&request)).await?;
    it.expect_status("a read without a copy", &reply, Code::Unavailable, TIMED_OUT)?;
    it.expect_metric("etched_storage_lost_values", ..=0.0).await?;
    set_links(it, Link::Good);
    it.settle().await?;
    it.call("a range", etched_testkit::Request::Range(request), "").await
}

/// A slow response outlasts the compaction of its values, unless the disk needs their space.
pub async fn slow_reader(it: &mut Examiner) -> Checked {
    clear(it).await?;
    it.use_follower()?;
    write_values(it, 0..50).await?;
    for free_bytes in [None, Some(1)] {
        let expected: pb::RangeResponse = it.unary(RANGE, message(&all_keys())).await?;
        empty_cache(it).await?;
        let http = it.connect_to(CLIENT_PORT, Version::HTTP_2, 16_000).await?;
        let unread = it.wait("a response", http.send(plain::grpc(RANGE, &[], message(&all_keys())))).await?;
        write_values(it, 0..50).await?;
        compact(it, "").await?;
        defragment(it).await?;
        let disk = it.run.world.disk(it.member());
        disk.report_free(free_bytes);
        pause(LOOK_MS + 6000).await;
        let reply = it.wait("its end", Reply::read(unread).unit_error()).await?.ok();
        let found = reply
            .filter(|it| it.grpc_status().code() == Code::Ok)
            .map(|it| pb::RangeResponse::decode(it.body.slice(5..)));
        let is_right = found.map(|found| found.is_ok_and(|found| found.kvs == expected.kvs));
        it.expect("whether a complete response is right", is_right, free_bytes.is_none().then_some(true))?;
        it.expect_metric("etched_storage_lost_values", ..=0.0).await?;
    }
    clear(it).await
}
