//! Auth tokens in requests of the gateway (etcd:M3, etcd:H7).

use serde_json::{Value, json};
use sim_check::Checked;
use sim_workloads::clients::transport::json::read_error;
use sim_workloads::clients::transport::plain::{Reply, request, whole};
use tonic::Code;

use super::examiner::*;
use super::websockets::WebSocket;

const READ: &str = r#"{"key":"YQ=="}"#;

async fn post(it: &mut Examiner, route: &str, headers: Headers<'_>, json: &str) -> Examined<Reply> {
    let version = it.draw_version();
    it.fetch(version, request("POST", &format!("/v3/{route}"), headers, whole(json.to_owned()))).await
}

async fn succeed(it: &mut Examiner, route: &str, headers: Headers<'_>, json: Value) -> Examined<Value> {
    let reply = post(it, route, headers, &json.to_string()).await?;
    it.expect(&format!("the status of {route} with {}", reply.text()), reply.status, 200)?;
    Ok(serde_json::from_slice(&reply.body).unwrap_or_default())
}

async fn log_in(it: &mut Examiner, name: &str) -> Examined<String> {
    let response = succeed(it, "auth/authenticate", &[], json!({"name": name, "password": name})).await?;
    Ok(response["token"].as_str().unwrap_or_default().to_owned())
}

/// Each header that may carry a token identifies its user, and a cookie does not.
pub async fn carriers(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    for name in ["root", "guest"] {
        succeed(it, "auth/user/add", &[], json!({"name": name, "password": name})).await?;
    }
    succeed(it, "auth/role/add", &[], json!({"name": "root"})).await?;
    succeed(it, "auth/user/grant", &[], json!({"user": "root", "role": "root"})).await?;
    succeed(it, "auth/enable", &[], json!({})).await?;
    let (root, guest) = (log_in(it, "root").await?, log_in(it, "guest").await?);
    for (token, code) in
        [(&*root, Code::Ok), (&guest, Code::PermissionDenied), ("other.1", Code::Unauthenticated)]
    {
        let posted = [
            ("authorization", token.to_owned(), code),
            ("authorization", format!("Bearer {token}"), code),
            ("grpc-metadata-token", token.to_owned(), code),
            ("cookie", format!("token={token}"), Code::InvalidArgument),
        ];
        for (name, value, code) in &posted {
            let reply = post(it, "kv/range", &[(name, value)], READ).await?;
            let found = if reply.status == 200 {
                Ok(Code::Ok)
            } else {
                read_error(&reply, false).map(|it| it.code())
            };
            it.expect(&format!("a read with `{name}: {value}`"), found, Ok(*code))?;
        }
        let protocols = ("sec-websocket-protocol", format!("Bearer, {token}"), code);
        for (name, value, code) in [&protocols, &posted[1], &posted[3]] {
            let mut socket = WebSocket::call(it, "kv/range", &format!("{name}: {value}\r\n"), READ).await?;
            let has_protocol = socket.head.contains("sec-websocket-protocol: Bearer\r\n");
            let found = (socket.message(it).await?["code"].as_i64().unwrap_or(0), has_protocol);
            it.expect(
                &format!("a socket with `{name}: {value}`"),
                found,
                (*code as i64, *name == protocols.0),
            )?;
        }
    }
    succeed(it, "auth/disable", &[("authorization", &root)], json!({})).await?;
    for name in ["root", "guest"] {
        succeed(it, "auth/user/delete", &[], json!({"name": name})).await?;
    }
    succeed(it, "auth/role/delete", &[], json!({"role": "root"})).await.map(drop)
}
