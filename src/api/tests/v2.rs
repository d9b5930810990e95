//! The v2 API over HTTP.

use super::*;

pub(super) async fn start(name: &str, flags: &[&str]) -> Member {
    let data_dir = std::env::temp_dir().join(format!("etched-server-{}-{name}", std::process::id()));
    let _ = std::fs::remove_dir_all(&data_dir);
    let own = [
        format!("--data-dir={}", data_dir.display()),
        "--listen-client-urls=http://127.0.0.1:0".to_owned(),
        format!("--listen-peer-urls=http://127.0.0.1:{}", TestNet::free_port()),
    ];
    let flags = own.into_iter().chain(flags.iter().map(ToString::to_string)).collect();
    let running = embed::Member::start(Config::read(TestHost, flags, Vec::new()).expect("valid flags"));
    let address = running.ready().await.expect("the member starts").remove(0);
    Member { node: running.node().await.expect("it runs"), address, running, data_dir }
}

/// Takes "METHOD PATH [FORM]", and returns "STATUS INDEX BODY".
pub(super) async fn call(member: &Member, request: &str) -> String {
    let words: Vec<&str> = request.split(' ').collect();
    let (method, path, form) = (words[0], words[1], words.get(2).unwrap_or(&""));
    let (mut reader, mut writer) =
        tokio::io::split(TestNet.dial(&member.address).await.expect("a connection"));
    // HTTP/1.0 has no chunks.
    let head = format!("{method} {path} HTTP/1.0\r\ncontent-type: application/x-www-form-urlencoded\r\n");
    let request = format!("{head}content-length: {}\r\n\r\n{form}", form.len());
    let mut response = String::new();
    // A member may respond and close the connection before it has read the request.
    let _ = futures_util::join!(writer.write_all(request.as_bytes()), reader.read_to_string(&mut response));
    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    let head = head.to_ascii_lowercase();
    let index = head.lines().find_map(|line| line.strip_prefix("x-etcd-index: ")).unwrap_or("-");
    format!("{} {index} {}", head.split(' ').nth(1).expect("a status"), body.trim_end())
}

#[test]
fn responses_are_those_of_etcd() {
    block_on(async {
        let member = start("v2-transcript", &["--enable-v2"]).await;
        let transcript = include_str!("../../../tests/data/v2.transcript");
        for exchange in transcript.split("\n> ").skip(1) {
            let (request, expected) = exchange.split_once('\n').expect("a response");
            assert_eq!(call(&member, request).await, expected.trim_end(), "{request}");
        }
        assert_eq!(member.node.view().revision(), 1);
        member.stop().await;
    });
}

#[test]
fn a_long_poll_on_a_missing_key_sees_it_come_and_expire() {
    block_on(async {
        let member = start("v2-poll", &["--enable-v2"]).await;
        let create = async {
            TestRuntime::sleep(Duration::from_secs(100)).await;
            (TestRuntime::now(), call(&member, "PUT /v2/keys/lock value=a&ttl=3").await)
        };
        let (seen, (sent, created)) =
            futures_util::join!(call(&member, "GET /v2/keys/lock?wait=true"), create);
        assert!(created.starts_with("201 4 ") && seen.starts_with(r#"200 3 {"action":"set""#), "{seen}");
        let expired = call(&member, "GET /v2/keys/lock?wait=true&waitIndex=5").await;
        assert!(expired.starts_with(r#"200 4 {"action":"expire""#), "{expired}");
        assert!((3000..3500).contains(&(TestRuntime::now() - sent).as_millis()));
        member.stop().await;
    });
}

#[test]
fn a_recursive_delete_wakes_the_watchers_of_just_the_keys_that_it_removes() {
    block_on(async {
        let member = start("v2-removed", &["--enable-v2"]).await;
        for key in ["c/x", "d/a", "d/c", "d/e/f", "d/e/h", "d.e/x", "e/x"] {
            call(&member, &format!("PUT /v2/keys/{key} value=v")).await;
        }
        let watched = ["c/x", "d/a", "d/b", "d/c", "d/e", "d/e/g", "d/e/h", "d.e/x", "e/x"];
        let polls = watched.map(async |key| {
            let request = format!("GET /v2/keys/{key}?wait=true");
            timeout::<TestRuntime, _>(Duration::from_secs(10), call(&member, &request)).await.map(|_| key)
        });
        let delete = async {
            TestRuntime::sleep(Duration::from_secs(1)).await;
            call(&member, "DELETE /v2/keys/d?recursive=true").await
        };
        let (woken, _) = futures_util::join!(futures_util::future::join_all(polls), delete);
        assert_eq!(Vec::from_iter(woken.into_iter().flatten()), ["d/a", "d/c", "d/e", "d/e/h"]);
        member.stop().await;
    });
}

#[test]
fn users_are_listed_as_the_client_reads_them() {
    block_on(async {
        let member = start("v2-users", &["--enable-v2", "--bcrypt-cost=4"]).await;
        let patterns = serde_json::json!(Vec::from_iter((0..10_000).map(|number| format!("/{number}"))));
        let role = serde_json::json!({"role": "r", "permissions": {"kv": {"read": patterns, "write": null}}});
        let added = call(&member, &format!("PUT /v2/auth/roles/r {role}")).await;
        assert_eq!(added.strip_prefix("201 - ").map(|it| it.parse().ok()), Some(Some(role)));
        // Its JSON has 5 GB.
        let user = serde_json::json!({"user": "u", "password": "p", "roles": vec!["r"; 60_000]});
        assert!(call(&member, &format!("PUT /v2/auth/users/u {user}")).await.starts_with("200"));
        for path in ["users", "users/u"] {
            let mut stream = TestNet.dial(&member.address).await.expect("a connection");
            stream.write_all(format!("GET /v2/auth/{path} HTTP/1.0\r\n\r\n").as_bytes()).await.expect("sent");
            let mut start = vec![0; 200_000];
            stream.read_exact(&mut start).await.expect("a response");
            assert!(String::from_utf8_lossy(&start).contains(r#""/9999"],"write":null}}},{"role":"r""#));
        }
        member.stop().await;
    });
}

#[test]
fn the_limits_of_all_requests_apply() {
    block_on(async {
        let member = start("v2-limits", &["--enable-v2", "--max-request-bytes=1000"]).await;
        let put =
            async |bytes: usize| call(&member, &format!("PUT /v2/keys/k value={}", "v".repeat(bytes))).await;
        assert!(put(900).await.starts_with("201 4 "));
        assert!(put(1000).await.contains("request is too large"));
        assert!(call(&member, "GET /v2/keys/k").await.starts_with("200 4 "));
        member.stop().await;
    });
}

#[test]
fn nothing_is_served_without_the_flag() {
    block_on(async {
        let member = start("v2-off", &[]).await;
        for request in ["PUT /v2/keys/k value=v", "GET /v2/members", "GET /v2/stats/self"] {
            assert_eq!(call(&member, request).await, "404 - 404 page not found");
        }
        member.stop().await;
    });
}

#[test]
fn long_values_are_compared_on_a_kept_connection() {
    block_on(async {
        let member = start("v2-long-query", &["--enable-v2"]).await;
        for (length, buffer_bytes, expected) in
            [(9, 1, "200"), (20_000, 7, "200"), (700_000, 1 << 20, "200"), (1_100_000, 1 << 20, "400")]
        {
            crate::tests::BUFFER_BYTES.set(buffer_bytes);
            let (mut stream, value) =
                (TestNet.dial(&member.address).await.expect("a connection"), "v".repeat(length));
            assert!(call(&member, &format!("PUT /v2/keys/k value={value}")).await.starts_with("20"));
            // The second body looks like a request, and must arrive unchanged.
            let form = format!("PUT /v2/keys/k?&value={value}");
            for method in ["PUT", "PUT", "DELETE"] {
                let form = if method == "PUT" { &form[..] } else { "" };
                let head = format!(
                    "host: x\r\ncontent-type: application/x-www-form-urlencoded\r\ncontent-length: {}",
                    form.len()
                );
                let request =
                    format!("{method} /v2/keys/k?prevValue={value} HTTP/1.1\r\n{head}\r\n\r\n{form}");
                stream.write_all(request.as_bytes()).await.expect("sent");
                let mut response = Vec::new();
                timeout::<TestRuntime, _>(Duration::from_secs(1), stream.read_to_end(&mut response)).await;
                assert_eq!(String::from_utf8_lossy(&response[9..12]), expected, "{method} of {length} bytes");
            }
        }
        member.stop().await;
    });
}

#[test]
fn hundreds_of_requests_with_a_password_succeed_at_once() {
    block_on(async {
        let member = start("v2-burst", &["--enable-v2", "--bcrypt-cost=4"]).await;
        call(&member, r#"PUT /v2/auth/users/root {"user":"root","password":"secret"}"#).await;
        assert!(call(&member, "PUT /v2/auth/enable").await.starts_with("200"));
        let reads = (0..300).map(async |_| {
            let root = crate::node::v2::Credentials::Basic { name: "root".into(), password: "secret".into() };
            member.node.v2(root, Default::default()).expect("it serves v2").access(false).await.is_ok()
        });
        assert_eq!(futures_util::future::join_all(reads).await, [true; 300]);
        member.stop().await;
    });
}

#[test]
fn v3_authentication_closes_the_v2_api_until_that_has_its_own() {
    block_on(async {
        let member = start("v2-locked", &["--enable-v2", "--bcrypt-cost=4"]).await;
        let session = |name: &str, password: &str| {
            let basic = crate::node::v2::Credentials::Basic { name: name.into(), password: password.into() };
            member.node.v2(basic, Default::default()).expect("it serves v2")
        };
        assert!(call(&member, "PUT /v2/keys/a value=secret&ttl=5").await.starts_with("201"));
        let add_root = r#"PUT /v2/auth/users/root {"user":"root","password":"old"}"#;
        assert!(call(&member, add_root).await.starts_with("201"));
        assert!(call(&member, "PUT /v2/keys/b value=1").await.starts_with("201"));
        let (watched, _) =
            futures_util::join!(call(&member, "GET /v2/keys/a?wait=true"), auth::set_up(&member));
        assert!(!watched.contains("expire"), "{watched}");
        for request in ["GET /v2/keys/b", "PUT /v2/keys/b value=2", add_root, "PUT /v2/auth/enable"] {
            assert!(call(&member, request).await.starts_with("401"), "{request}");
        }
        let enable = async |name, password: &str| {
            session(name, password)
                .change_auth(crate::state::v2::AuthChange::Enable(true), None)
                .await
                .is_ok()
        };
        assert!(!enable("root", "old").await && !enable("ann", &auth::secret("ann")).await);
        assert!(enable("root", &auth::secret("root")).await);
        assert!(session("root", "old").access(false).await.is_ok(), "the users of the v2 API decide now");
        member.stop().await;
    });
}

#[test]
fn guests_get_only_what_they_are_granted() {
    block_on(async {
        for (guest, status) in [(None, "401"), (Some(r#"{"kv":{"read":["/*"]}}"#), "200")] {
            let member = start(&format!("v2-guest-{status}"), &["--enable-v2", "--bcrypt-cost=4"]).await;
            call(&member, "PUT /v2/keys/a value=secret").await;
            call(&member, r#"PUT /v2/auth/users/root {"user":"root","password":"secret"}"#).await;
            if let Some(permissions) = guest {
                let role = format!(r#"{{"role":"guest","permissions":{permissions}}}"#);
                call(&member, &format!("PUT /v2/auth/roles/guest {role}")).await;
            }
            assert!(call(&member, "PUT /v2/auth/enable").await.starts_with("200"));
            assert!(call(&member, "GET /v2/keys/a").await.starts_with(status));
            assert!(call(&member, "PUT /v2/keys/a value=mine").await.starts_with("401"));
            member.stop().await;
        }
    });
}
