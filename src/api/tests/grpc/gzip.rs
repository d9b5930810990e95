//! Compressed requests.

use std::io::Write as _;

use http_body_util::BodyExt;
use prost::Message;

use super::*;

fn compressed(message: &impl Message) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(&message.encode_to_vec()).expect("memory");
    let bytes = encoder.finish().expect("memory");
    [&[1][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat()
}

async fn call(member: &Member, path: &str, encoding: &str, frames: Vec<Vec<u8>>) -> Code {
    let request = Request::post(path).header("content-type", "application/grpc");
    let request = request.header("grpc-encoding", encoding).body(body(frames)).expect("a request");
    let (head, body) = member.channel().await.call(request).await.expect("a response").into_parts();
    let trailers = body.collect().await.expect("a body").trailers().cloned();
    Status::from_header_map(&trailers.unwrap_or(head.headers)).expect("a status").code()
}

/// etcd:M7.
#[test]
fn gzip_is_read_up_to_the_limit_of_a_message() {
    block_on(async {
        let member = Member::start("gzip", 1).await;
        let good = compressed(&put("a", &"b".repeat(100_000)));
        assert_eq!(call(&member, PUT, "gzip", good.chunks(7).map(<[u8]>::to_vec).collect()).await, Code::Ok);
        let stored = member.kv().await.range(get("a")).await.expect("a range").into_inner();
        assert_eq!(stored.kvs[0].value.len(), 100_000);

        let keep_alive = compressed(&pb::LeaseKeepAliveRequest { id: 1 });
        let stream = vec![keep_alive.clone(), keep_alive];
        assert_eq!(call(&member, "/etcdserverpb.Lease/LeaseKeepAlive", "gzip", stream).await, Code::Ok);

        let bomb = compressed(&put("a", &"b".repeat(3_000_000)));
        assert_eq!(call(&member, PUT, "gzip", vec![bomb]).await, Code::ResourceExhausted);
        assert_eq!(call(&member, PUT, "gzip", vec![vec![1, 0, 0, 0, 2, 7, 7]]).await, Code::Internal);
        assert_eq!(call(&member, PUT, "zstd", vec![good]).await, Code::Unimplemented);
        assert_eq!(member.node.inspect().revision(), 2);
        member.stop().await;
    });
}
