//! Messages in any number of frames, and malformed ones.

use http_body_util::BodyExt;
use prost::Message;

use super::*;

/// Sends a Put whose body consists of `frames`. Returns the length of the response.
async fn raw_put(member: &Member, frames: Vec<Vec<u8>>) -> Result<usize, Status> {
    let request =
        Request::post(PUT).header("content-type", "application/grpc").body(body(frames)).expect("a request");
    let response = member.channel().await.call(request).await.expect("a response");
    if let Some(status) = Status::from_header_map(response.headers()) {
        return Err(status);
    }
    let body = response.into_body().collect().await.expect("a body");
    let trailers = body.trailers().cloned().expect("trailers");
    assert_eq!(Status::from_header_map(&trailers).expect("a status").code(), Code::Ok);
    Ok(body.to_bytes().len())
}

/// A Put with its gRPC prefix.
fn framed_put() -> Vec<u8> {
    let message = put("a", "value").encode_to_vec();
    [&[0, 0, 0, 0, message.len() as u8], message.as_slice()].concat()
}

#[test]
fn malformed_messages_are_refused() {
    block_on(async {
        let member = Member::start("malformed", 1).await;
        let put = framed_put();
        let mut compressed = put.clone();
        compressed[0] = 1;
        let cases = [
            (vec![], Code::Internal),
            (vec![vec![0, 0]], Code::Internal),
            (vec![put[..put.len() - 1].to_vec()], Code::Internal),
            (vec![[put.clone(), vec![0]].concat()], Code::Internal),
            (vec![put.clone(), put.clone()], Code::Internal),
            (vec![compressed], Code::Unimplemented),
            (vec![vec![0, 0, 0, 0, 3, 0xff, 0xff, 0xff]], Code::Internal),
            (vec![vec![0, 255, 255, 255, 255]], Code::ResourceExhausted),
            // An empty message is a Put without a key.
            (vec![vec![0; 5]], Code::InvalidArgument),
        ];
        for (frames, code) in cases {
            let status = raw_put(&member, frames.clone()).await.expect_err("an error");
            assert_eq!(status.code(), code, "{frames:?}");
        }
        assert_eq!(member.node.inspect().revision(), 1);
        member.stop().await;
    });
}

/// etcd:M7.
#[test]
fn large_messages() {
    block_on(async {
        let member = Member::start("large", 1).await;
        let mut kv = member.kv().await;
        let request = put("a", &"x".repeat(1_600_000));
        let too_large = refused_with(Code::InvalidArgument, "etcdserver: request is too large");
        assert_eq!(refusal(kv.put(request).await), too_large);
        let request = put("a", &"x".repeat(2_200_000));
        let size = request.encoded_len();
        let text = format!("grpc: received message larger than max ({size} vs. 2097152)");
        assert_eq!(refusal(kv.put(request).await), refused_with(Code::ResourceExhausted, &text));
        kv.put(put("a", &"x".repeat(1_500_000))).await.expect("a put below the limit");
        assert_eq!(kv.range(get("a")).await.expect("a read").into_inner().kvs[0].value.len(), 1_500_000);
        member.stop().await;
    });
}
