//! Headers and metadata of requests.

use http::StatusCode;
use tonic::metadata::{AsciiMetadataValue, MetadataValue};

use super::*;

/// Sends a Put of the key `a` with the given method and headers.
async fn put_with_headers(
    member: &Member,
    method: &str,
    headers: &[(&str, &str)],
) -> (StatusCode, (Code, String)) {
    let mut request = Request::builder().method(method).uri(PUT);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let message = b"\0\0\0\0\x06\x0a\x01a\x12\x01b".to_vec();
    let request = request.body(body(vec![message])).expect("a request");
    let response = member.channel().await.call(request).await.expect("a response");
    let status = Status::from_header_map(response.headers()).unwrap_or_else(|| Status::ok(""));
    (response.status(), (status.code(), status.message().to_string()))
}

const GRPC: (&str, &str) = ("content-type", "application/grpc");

/// etcd:M12.
#[test]
fn grpc_requests_use_post() {
    block_on(async {
        let member = Member::start("methods", 1).await;
        for method in ["GET", "PUT", "OPTIONS", "post"] {
            let (code, status) = put_with_headers(&member, method, &[GRPC]).await;
            let text = format!("Received a HEADERS frame with :method \"{method}\" which should be POST");
            assert_eq!((code, status), (StatusCode::METHOD_NOT_ALLOWED, refused_with(Code::Internal, &text)));
        }
        assert_eq!(member.node.inspect().revision(), 1);
        member.stop().await;
    });
}

/// etcd:M12.
#[test]
fn content_types() {
    block_on(async {
        let member = Member::start("content-types", 1).await;
        for content_type in ["application/grpcfoo", "application/grpc-web", "text/plain"] {
            let (code, _) = put_with_headers(&member, "POST", &[("content-type", content_type)]).await;
            assert_eq!(code, StatusCode::NOT_FOUND, "{content_type}");
        }
        assert_eq!(member.node.inspect().revision(), 1);
        for content_type in ["application/grpc+proto", "application/grpc;x=y"] {
            let response = put_with_headers(&member, "POST", &[("content-type", content_type)]).await;
            assert_eq!(response, (StatusCode::OK, refused_with(Code::Ok, "")), "{content_type}");
        }
        assert_eq!(member.node.inspect().revision(), 3);
        member.stop().await;
    });
}

/// etcd:M11.
#[test]
fn malformed_and_expired_deadlines_are_refused() {
    block_on(async {
        let member = Member::start("timeouts", 1).await;
        for timeout in ["", "1", "S", "abc", "-1S", "1.5S", "1s", "123456789S"] {
            let (_, status) = put_with_headers(&member, "POST", &[GRPC, ("grpc-timeout", timeout)]).await;
            assert_eq!(status, refused_with(Code::Internal, &format!("malformed grpc-timeout: {timeout:?}")));
        }
        for timeout in ["0n", "0S", "1n", "00000000H"] {
            for _ in 0..20 {
                let (_, status) = put_with_headers(&member, "POST", &[GRPC, ("grpc-timeout", timeout)]).await;
                let expired = refused_with(Code::DeadlineExceeded, "context deadline exceeded");
                assert_eq!(status, expired, "{timeout}");
            }
        }
        assert_eq!(member.node.inspect().revision(), 1);
        member.stop().await;
    });
}

#[test]
fn the_deadline_ends_a_request_without_a_message() {
    block_on(async {
        let member = Member::start("no-body", 1).await;
        let pending = futures_util::stream::pending::<Result<http_body::Frame<Bytes>, Status>>();
        let request = Request::post(PUT)
            .header("content-type", "application/grpc")
            .header("grpc-timeout", "100m")
            .body(Body::new(StreamBody::new(pending)))
            .expect("a request");
        let response = member.channel().await.call(request).await.expect("a response");
        let status = Status::from_header_map(response.headers()).expect("a status");
        assert_eq!(
            refusal(Err::<(), _>(status)),
            refused_with(Code::DeadlineExceeded, "context deadline exceeded")
        );
        member.stop().await;
    });
}

fn put_with_metadata(name: &'static str, value: AsciiMetadataValue) -> tonic::Request<pb::PutRequest> {
    let mut request = tonic::Request::new(put("a", "1"));
    request.metadata_mut().insert(name, value);
    request
}

/// etcd:M1, etcd:M2, etcd:M11.
#[test]
fn requests_without_a_leader() {
    block_on(async {
        // One member of three cannot elect a leader.
        let member = Member::start("leaderless", 3).await;
        let mut kv = member.kv().await;
        let request = put_with_metadata("hasleader", MetadataValue::from_static("true"));
        assert_eq!(refusal(kv.put(request).await), refused_with(Code::Unavailable, "etcdserver: no leader"));
        let version = AsciiMetadataValue::try_from(b"3\xff".as_slice()).expect("opaque bytes are legal");
        let request = put_with_metadata("client-api-version", version);
        let invalid = refused_with(Code::InvalidArgument, "etcdserver: invalid client api version");
        assert_eq!(refusal(kv.put(request).await), invalid);
        let begin = TestRuntime::now();
        let request = put_with_metadata("grpc-timeout", MetadataValue::from_static("200m"));
        let expired = refused_with(Code::DeadlineExceeded, "context deadline exceeded");
        assert_eq!(refusal(kv.put(request).await), expired);
        let after = TestRuntime::now() - begin;
        assert!(after >= Duration::from_millis(200) && after < Duration::from_secs(3), "{after:?}");
        member.stop().await;
    });
}
