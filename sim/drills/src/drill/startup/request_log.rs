//! The line that each kind of request leaves in the log (docs/operate/monitor.md, "The request log").

use serde_json::{Value, json};
use sim_check::Checked;
use sim_workloads::clients::transport::plain;

use super::super::examiner::{Examiner, pause};
use super::program::Program;

const REJECTED: &str = "the request was rejected";
const FAILED: &str = "an administrative request failed";

/// A path of the JSON gateway, a request, and the message and the `request content` of its line. An empty message
/// stands for no line. In base64, `YQ==` is `a`, `Yg==` is `b`, and `Ig==` is a quote.
const REQUESTS: &[(&str, &str, &str, &str)] = &[
    ("kv/put", r#"{"key":"YQ==","value":"Yg=="}"#, "", ""),
    ("kv/put", r#"{"key":"Ig==","value":"Yg==","lease":9}"#, REJECTED, r#"key:"\"" value_size:1"#),
    (
        "kv/range",
        r#"{"key":"YQ==","range_end":"Yg==","limit":2,"revision":99}"#,
        REJECTED,
        r#"key:"a" range_end:"b" limit:2"#,
    ),
    ("kv/deleterange", r#"{"range_end":"Yg=="}"#, REJECTED, r#"range_end:"b""#),
    ("kv/txn", r#"{"compare":[{"key":"YQ==","target":"VERSION","version":9}]}"#, "", ""),
    (
        "kv/txn",
        r#"{"success":[{"request_put":{"key":"YQ=="}},{"request_put":{"key":"Yg==","value":"Yg==","lease":9}}]}"#,
        REJECTED,
        r#"key:"b" value_size:1"#,
    ),
    ("kv/compaction", r#"{"revision":99}"#, FAILED, "revision:99"),
    ("lease/grant", r#"{"TTL":9000000001}"#, REJECTED, "TTL:9000000001"),
    ("lease/revoke", r#"{"ID":26}"#, REJECTED, "ID:1a"),
    ("lock/lock", r#"{"name":"YQ==","lease":9}"#, REJECTED, r#"key:"a""#),
    ("election/campaign", r#"{"name":"YQ==","lease":9}"#, REJECTED, r#"key:"a""#),
    ("election/leader", r#"{"name":"Yg=="}"#, REJECTED, r#"key:"b""#),
    ("election/proclaim", r#"{"leader":{"key":"Yg==","rev":9}}"#, REJECTED, r#"key:"b""#),
    ("auth/authenticate", r#"{"name":"u","password":"secret"}"#, REJECTED, r#"name:"u""#),
    ("auth/enable", "{}", FAILED, ""),
    ("auth/user/add", r#"{"name":"u","password":"secret"}"#, "added a user", r#"name:"u""#),
    (
        "auth/user/changepw",
        r#"{"name":"u","password":"secret"}"#,
        "changed a password of a user",
        r#"name:"u""#,
    ),
    ("auth/role/add", r#"{"name":"r"}"#, "created a role", r#"name:"r""#),
    ("auth/user/grant", r#"{"user":"u","role":"r"}"#, "granted a role to a user", r#"name:"u" role:"r""#),
    (
        "auth/role/grant",
        r#"{"name":"r","perm":{"permType":"WRITE","key":"YQ==","range_end":"Yg=="}}"#,
        "granted a permission to a role",
        r#"name:"r" key:"a" range_end:"b" permType:WRITE"#,
    ),
    (
        "auth/role/revoke",
        r#"{"role":"r","key":"YQ==","range_end":"Yg=="}"#,
        "revoked a permission on range",
        r#"name:"r" key:"a" range_end:"b""#,
    ),
    ("auth/user/revoke", r#"{"name":"u","role":"r"}"#, "revoked a role from a user", r#"name:"u" role:"r""#),
    ("auth/role/delete", r#"{"role":"r"}"#, "deleted a role", r#"name:"r""#),
    ("auth/user/delete", r#"{"name":"u"}"#, "deleted a user", r#"name:"u""#),
    ("auth/user/delete", r#"{"name":"u"}"#, FAILED, r#"name:"u""#),
    ("cluster/member/remove", r#"{"ID":26}"#, FAILED, "ID:1a"),
    ("cluster/member/promote", r#"{"ID":26}"#, FAILED, "ID:1a"),
    (
        "cluster/member/update",
        r#"{"ID":26,"peerURLs":["http://u:secret@b:1"]}"#,
        FAILED,
        r#"ID:1a peerURLs:["…@b:1"]"#,
    ),
    ("maintenance/transfer-leadership", r#"{"targetID":26}"#, FAILED, "targetID:1a"),
    ("maintenance/defragment", "{}", "defragmented the data directory", ""),
    ("maintenance/alarm", "{}", "", ""),
    (
        "maintenance/alarm",
        r#"{"action":"ACTIVATE","memberID":26,"alarm":"NOSPACE"}"#,
        "raised an alarm",
        "alarm:NOSPACE memberID:1a",
    ),
    (
        "maintenance/alarm",
        r#"{"action":"DEACTIVATE","memberID":26,"alarm":"NOSPACE"}"#,
        "disarmed an alarm",
        "alarm:NOSPACE memberID:1a",
    ),
    ("maintenance/downgrade", r#"{"action":"ENABLE","version":"9"}"#, FAILED, r#"version:"9""#),
];

pub async fn lines(it: &mut Examiner) -> Checked {
    let (mut program, version) = (Program::new(it, "a"), it.draw_version());
    program.set("warning-unary-request-duration", "1h").start().expect_ready(it).await?;
    let (http, mut seen) = (program.http(it, version).await?, 0);
    for &(path, body, message, content) in REQUESTS {
        let request = plain::request("POST", &format!("/v3/{path}"), &[], plain::whole(body));
        it.wait(path, http.fetch(request)).await?;
        pause(20).await;
        let log = program.log();
        let new = log[seen..].iter().filter(|line| line["response type"].is_string());
        let found: Vec<Value> = new.map(|line| json!([line["msg"], line["request content"]])).collect();
        let expected = Vec::from_iter((!message.is_empty()).then(|| json!([message, content])));
        it.expect(&format!("the lines for {path} {body}"), found, expected)?;
        seen = log.len();
    }
    let leak = program.log().into_iter().find(|line| line.to_string().contains("secret"));
    it.expect("the line with a password", leak, None)
}
