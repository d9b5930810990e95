//! No recovery reuses a revision, and nothing that a client has kept from before it hangs or counts twice.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::from_etcd::unpack;
use super::site::Site;

/// A command that writes `d0` from the directory `saved`.
fn recover(site: &Site) -> String {
    let url = site.peer_url(0);
    format!(
        "etched util recover saved --data-dir=d0 --name=m0 --initial-advertise-peer-urls={url} \
         --initial-cluster=m0={url}"
    )
}

fn post(site: &Site, path: &str, headers: &str, body: &Value) -> Value {
    site.stream(0, path, headers, body).next().expect("a response")
}

#[test]
fn every_route_begins_above_the_one_before() {
    let mut site = Site::stopped("routes", &[]);
    site.sh(&format!("mv d0 saved; {}; cp -a d0 unstarted", recover(&site)));
    unpack(&site, "3.7", "single");
    let (recover, mut seen) = (recover(&site), 2);
    let routes = [
        (recover.clone(), &[][..]),
        (recover + " --bump-revision=1000000000 --mark-compacted", &[]),
        ("cp -a unstarted d0".to_owned(), &[]),
        ("cp -a saved d0".to_owned(), &["--force-new-cluster"]),
        ("cp -a single d0".to_owned(), &[]),
        ("etched util migrate single --data-dir=d0".to_owned(), &[]),
    ];
    for (route, flags) in [&routes, &routes].into_iter().flatten() {
        site.sh(&format!("rm -r d0; {route}"));
        site.start(0, flags);
        let first = site.revision(0);
        assert!(first > seen && first < 1 << 53, "{route}: {first} after {seen}");
        site.put(0, "new");
        seen = site.revision(0);
        site.kill(0);
    }
    site.start(0, &[]);
    assert_eq!(site.revision(0), seen, "a restart is no recovery");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "real processes take real time")]
fn what_a_client_has_kept_is_answered_at_once() {
    let mut site = Site::serving("kept", 1, &["--bcrypt-cost=4"]);
    site.call(0, "auth/user/add", &json!({ "name": "root", "password": "pw" }));
    site.call(0, "auth/user/grant", &json!({ "user": "root", "role": "root" }));
    site.call(0, "auth/enable", &json!({}));
    let log_in = |site: &Site| {
        let login = site.call(0, "auth/authenticate", &json!({ "name": "root", "password": "pw" }));
        format!("Authorization: {}\r\n", login["token"].as_str().expect("a token"))
    };
    let numbered_put = |site: &Site, token: &str| {
        let headers = format!(
            "{token}Grpc-Metadata-etched-client-id: 7\r\nGrpc-Metadata-etched-client-sequence: 1\r\n"
        );
        post(site, "kv/put", &headers, &json!({ "key": "aw==" }))["header"]["revision"].take()
    };
    let written = numbered_put(&site, &log_in(&site));
    // The last token names a log index that the recovered cluster has not reached.
    let old_token = (0..30).map(|_| log_in(&site)).collect::<Vec<_>>().pop().expect("a token");
    site.kill(0);
    site.sh(&format!("mv d0 saved; {}", recover(&site)));
    site.start(0, &[]);

    let (token, began) = (log_in(&site), Instant::now());
    let refusal = post(&site, "kv/range", &old_token, &json!({ "key": "aw==" }));
    assert!(refusal.to_string().contains("invalid auth token"), "{refusal}");
    assert!(began.elapsed() < Duration::from_secs(5), "the token has waited for its log index");
    assert_eq!(numbered_put(&site, &token), written, "the retry was applied again");
    // The second is from a recovery on a machine whose clock was ahead.
    for start in [3, 7_000_000_000_000_000_i64] {
        let create = json!({ "create_request": { "key": "aw==", "start_revision": start.to_string() } });
        let canceled = site.stream(0, "watch", &token, &create).nth(1);
        assert!(canceled.is_some_and(|it| it["result"]["compact_revision"].is_string()), "{start}");
    }
}
