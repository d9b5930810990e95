//! `/health` and `/version` over HTTP/1.1 and HTTP/2, and gRPC's health service.

use etched_proto::health::health_check_response::ServingStatus;
use etched_proto::health::health_client::HealthClient;
use etched_proto::health::{HealthCheckRequest, HealthListRequest};
use http_body_util::BodyExt;
use tower::Service;

use super::*;

#[test]
fn health_and_version() {
    block_on(async {
        let member = Member::start("health", 1).await;
        member.kv().await.put(put("a", "1")).await.expect("a put");
        let response = http1(&member.address, "GET /health").await;
        assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
        assert!(response.ends_with("\r\n\r\n{\"health\":\"true\",\"reason\":\"\"}"), "{response}");
        let response = http1(&member.address, "GET /version").await;
        let version = "{\"etcdserver\":\"3.7.5\",\"etcdcluster\":\"3.7.0\",\"storage\":\"3.7.0\"}";
        assert!(response.ends_with(version), "{response}");
        let response = http1(&member.address, "POST /health").await;
        assert!(response.starts_with("HTTP/1.1 405 ") && response.contains("allow: GET"), "{response}");
        // PUT starts with the same letter as the HTTP/2 preface.
        assert!(http1(&member.address, "PUT /health").await.starts_with("HTTP/1.1 405 "));
        assert!(http1(&member.address, "GET /nothing").await.starts_with("HTTP/1.1 404 "));
        member.stop().await;
    });
}

#[test]
fn health_without_a_leader() {
    block_on(async {
        let member = Member::start("unhealthy", 3).await;
        let response = http1(&member.address, "GET /health").await;
        assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
        assert!(response.ends_with("{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n"), "{response}");
        let response = http1(&member.address, "GET /health?serializable=true").await;
        assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
        member.stop().await;
    });
}

#[test]
fn version_over_http2() {
    block_on(async {
        let member = Member::start("version-http2", 1).await;
        let request = http::Request::get("/version").body(tonic::body::Body::empty()).expect("a request");
        let response = member.channel().await.call(request).await.expect("a response");
        assert_eq!(response.status(), http::StatusCode::OK);
        assert_eq!(response.headers()[http::header::CONTENT_TYPE], "application/json");
        let length = response.headers()[http::header::CONTENT_LENGTH].clone();
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        assert_eq!(length, body.len().to_string());
        member.stop().await;
    });
}

fn check(service: &str) -> HealthCheckRequest {
    HealthCheckRequest { service: service.to_string() }
}

#[test]
fn grpc_health() {
    block_on(async {
        let member = Member::start("grpc-health", 1).await;
        let mut health = HealthClient::new(member.channel().await);
        let response = health.check(check("")).await.expect("a response").into_inner();
        assert_eq!(response.status(), ServingStatus::Serving);
        assert_eq!(refusal(health.check(check("x")).await), refused_with(Code::NotFound, "unknown service"));
        let list = health.list(HealthListRequest {}).await.expect("a response").into_inner();
        assert_eq!(list.statuses[""].status(), ServingStatus::Serving);
        member.stop().await;
    });
}

#[test]
fn grpc_health_watch() {
    block_on(async {
        let member = Member::start("grpc-health-watch", 1).await;
        let mut health = HealthClient::new(member.channel().await);
        let mut unknown = health.watch(check("x")).await.expect("a stream").into_inner();
        let first = unknown.message().await.expect("no error").expect("a message");
        assert_eq!(first.status(), ServingStatus::ServiceUnknown);
        let mut stream = health.watch(check("")).await.expect("a stream").into_inner();
        let first = stream.message().await.expect("no error").expect("a message");
        assert_eq!(first.status(), ServingStatus::Serving);
        let begin = TestRuntime::now();
        let (second, ()) = futures_util::join!(stream.message(), member.stop());
        let second = second.expect("no error").expect("a message");
        assert_eq!(second.status(), ServingStatus::NotServing);
        assert!(TestRuntime::now() - begin < Duration::from_secs(4));
    });
}
