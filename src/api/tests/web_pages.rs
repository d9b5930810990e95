//! What web pages can do, on each route (etcd:H10).

use super::v2::start;
use super::*;

const PUT: &str = "POST /v3/kv/put";
const V2_GET: &str = "GET /v2/keys/";
const V2_PUT: &str = "POST /v2/keys/a";
const SOCKET: &str = "GET /v3/watch";
const UPGRADE: &str = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
                       sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// The status, and the origin that may read the response.
async fn ask(address: &str, route: &str, host: &str, header: &str) -> (u16, String) {
    let mut stream = TestNet.dial(address).await.expect("a connection");
    let body = if route == PUT { r#"{"key":"YQ=="}"# } else { "" };
    let upgrade = if route == SOCKET { UPGRADE } else { "" };
    let header = if header.is_empty() { String::new() } else { format!("{header}\r\n") };
    let length = body.len();
    let request = format!(
        "{route} HTTP/1.1\r\nhost: {host}\r\n{upgrade}{header}content-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.expect("a response").into());
    }
    let origin = head.lines().find_map(|line| line.strip_prefix("access-control-allow-origin: "));
    (head[9..12].parse().expect("a status"), origin.unwrap_or_default().to_owned())
}

#[test]
fn a_foreign_page_can_neither_read_nor_write() {
    block_on(async {
        let member =
            start("pages", &["--enable-v2", "--advertise-client-urls=http://own.example:2379"]).await;
        for route in [PUT, V2_GET, V2_PUT, SOCKET, "OPTIONS /v3/kv/put", "GET /metrics"] {
            for (host, header, status) in [
                ("127.0.0.1:2379", "origin: https://page.example", 403),
                ("127.0.0.1:2379", "origin: null", 403),
                ("localhost:2379", "origin: http://localhost:8080", 403),
                ("localhost:2379", "sec-fetch-site: cross-site\r\nsec-fetch-dest: script", 403),
                // DNS rebinding.
                ("page.example:2379", "origin: http://page.example:2379", 421),
                ("page.example:2379", "user-agent: Mozilla/5.0", 421),
                ("page.example:2379", "user-agent: curl/8\r\naccept-language: *", 421),
            ] {
                let response = ask(&member.address, route, host, header).await;
                assert_eq!(response, (status, String::new()), "{route} at {host} with {header}");
            }
        }
        assert_eq!(member.node.view().revision(), 1);
        for (route, host, header, status) in [
            (PUT, "balancer.example", "user-agent: curl/8", 200),
            (V2_GET, "balancer.example", "accept-language: *\r\nsec-fetch-mode: cors", 200),
            (V2_GET, "own.example:2379", "user-agent: Mozilla/5.0", 200),
            ("GET /metrics", "[::1]:2379", "sec-fetch-site: cross-site\r\nsec-fetch-dest: document", 200),
            (SOCKET, "balancer.example", "", 101),
            (SOCKET, "own.example:2379", "origin: http://own.example:2379", 101),
        ] {
            let response = ask(&member.address, route, host, header).await;
            assert_eq!(response, (status, String::new()), "{route} at {host} with {header}");
        }
        member.stop().await;
    });
}

#[test]
fn flags_admit_pages() {
    block_on(async {
        for (flag, origin, status, allowed) in [
            ("--cors=https://a.example", "https://a.example", 200, "https://a.example"),
            ("--cors=https://a.example", "https://a.example.org", 421, ""),
            ("--cors=*", "https://b.example", 200, "*"),
            ("--host-whitelist=name.example", "http://name.example:2379", 200, ""),
            ("--host-whitelist=*", "http://name.example:2379", 403, ""),
        ] {
            let member = start("admitted-pages", &[flag]).await;
            let response = ask(&member.address, PUT, "name.example:2379", &format!("origin: {origin}")).await;
            assert_eq!(response, (status, allowed.to_owned()), "{flag} and {origin}");
            member.stop().await;
        }
    });
}

#[test]
fn the_port_for_metrics_is_closed_to_pages_but_not_to_probes() {
    block_on(async {
        let address = format!("127.0.0.1:{}", TestNet::free_port());
        let flags = [&format!("--listen-metrics-urls=http://{address}"), "--host-whitelist=own.example"];
        let member = start("metrics-pages", &flags).await;
        assert_eq!(ask(&address, "GET /metrics", "page.example", "user-agent: Mozilla/5.0").await.0, 421);
        assert_eq!(ask(&address, "GET /metrics", "pod.example", "user-agent: Prometheus/3").await.0, 200);
        member.stop().await;
    });
}
