//! Requests with compressed messages.

use std::io::Write;

use etched_proto::etcdserverpb as pb;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::stream::{self, StreamExt};
use http_body_util::{BodyStream, StreamBody};
use prost::Message;
use sim_check::Checked;
use sim_workloads::clients::transport::framed;
use sim_workloads::clients::transport::plain::{self, whole};
use tonic::Code;
use tonic::body::Body;

use super::budgets::unfinished;
use super::examiner::*;
use super::sizes::{Padding, message_limit};

const GZIP: (&str, &str) = ("grpc-encoding", "gzip");
const MEMBERS: &str = "/etcdserverpb.Cluster/MemberList";

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("writing to memory")
}

/// `payload` behind the prefix of a compressed message.
fn flagged(payload: &[u8]) -> Vec<u8> {
    [&[1][..], &(payload.len() as u32).to_be_bytes(), payload].concat()
}

/// Each message of a request may be compressed or not, and gets the same response.
pub async fn messages(it: &mut Examiner) -> Checked {
    let requests = [
        (RANGE, framed(&range("missing")), 1),
        (MEMBERS, framed(&pb::MemberListRequest { linearizable: true }), 1),
        (KEEP_ALIVE, framed(&pb::LeaseKeepAliveRequest { id: 404 }), 3),
    ];
    for (path, plain, count) in requests {
        let expected = it.grpc(path, &[], whole(plain.repeat(count))).await?.body;
        let zipped = gzip(&plain[5..]);
        // A gzip file may have several members.
        let in_parts = flagged(&[gzip(&plain[5..6]), gzip(&plain[6..])].concat());
        let forms = [flagged(&zipped), plain, in_parts];
        for first in 0..forms.len() {
            let bytes: Vec<u8> = forms.iter().cycle().skip(first).take(count).flatten().copied().collect();
            let body = in_pieces(&bytes, it.random.log_uniform(3, 200) as usize);
            let (what, reply) = (format!("{bytes:?} to {path}"), it.grpc(path, &[GZIP], body).await?);
            it.expect_status(&what, &reply, Code::Ok, "")?;
            it.expect(&what, &reply.body, &expected)?;
        }
        let mut corrupt = zipped.clone();
        // In the checksum.
        corrupt[zipped.len() - 8] ^= 1;
        let malformed = [
            (GZIP, flagged(&corrupt), Code::Internal),
            (GZIP, flagged(&zipped[..zipped.len() - 1]), Code::Internal),
            (GZIP, forms[0][..forms[0].len() - 1].to_vec(), Code::Internal),
            (GZIP, vec![2, 0, 0, 0, 0], Code::Internal),
            (("grpc-encoding", "zstd"), flagged(&zipped), Code::Unimplemented),
        ];
        for (encoding, bytes, code) in malformed {
            let what = format!("{bytes:?} in {} to {path}", encoding.1);
            it.expect_status(&what, &it.grpc(path, &[encoding], whole(bytes)).await?, code, "")?;
        }
    }
    Ok(())
}

/// etcd:M7.
pub async fn sizes(it: &mut Examiner) -> Checked {
    let limit = message_limit(it);
    let path = [STATUS, KEEP_ALIVE][it.random.below(2) as usize];
    for (bytes, code, text) in
        [(limit, Code::Ok, ""), (limit + 1, Code::ResourceExhausted, "after decompression")]
    {
        let body = whole(flagged(&gzip(&Padding(vec![0; bytes - 5]).encode_to_vec())));
        let what = format!("a message to {path} that expands to {bytes} of {limit} bytes");
        it.expect_status(&what, &it.grpc(path, &[GZIP], body).await?, code, text)?;
    }
    let prefix = [&[1][..], &(limit as u32 + 1).to_be_bytes()].concat();
    let reply = it.grpc(path, &[GZIP], endless(prefix)).await?;
    it.expect_status("too large a compressed message", &reply, Code::ResourceExhausted, "larger than max")
}

/// The transfer timeout applies within a message of a stream, but not after one that came in pieces.
pub async fn stalls(it: &mut Examiner) -> Checked {
    let (limit_ms, http) = (it.shape.bounds.unwrap_or_default().transfer_timeout_ms, it.connect().await?);
    let late = format!("{}m", 4 * limit_ms / 3);
    let metadata = [GZIP, ("grpc-timeout", &late)];
    let stalled = start(&http, plain::grpc(WATCH, &metadata, unfinished(9)));
    let paused = start(&http, plain::grpc(WATCH, &metadata, then_silent(in_pieces(&flagged(&gzip(&[])), 9))));
    let (reply, took_ms) = it.finish("a timeout", stalled).await?;
    it.expect_status("an unfinished message", &reply, Code::Unavailable, TIMED_OUT)?;
    it.expect_in("its ms", took_ms, limit_ms..=limit_ms * 5 / 4 + SLACK_MS)?;
    it.expect_status(
        "an idle stream",
        &it.finish("its deadline", paused).await?.0,
        Code::DeadlineExceeded,
        "",
    )
}

/// A body that stays open after `body`.
fn then_silent(body: Body) -> Body {
    Body::new(StreamBody::new(BodyStream::new(body).chain(stream::pending())))
}
