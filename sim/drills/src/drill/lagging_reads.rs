//! Reads at a member that has not yet learned of a change of permissions.

use etched_proto::etcdserverpb as pb;
use pb::request_op::Request as Op;
use prost::Message;
use sim_check::{Checked, Link};
use sim_workloads::clients::transport::plain;
use tonic::Code;

use super::examiner::*;
use super::outages::set_links;

async fn auth<M: Message + Default>(it: &Examiner, method: &str, request: impl Message) -> Examined<M> {
    it.unary(&format!("/etcdserverpb.Auth/{method}"), message(&request)).await
}

async fn log_in(it: &Examiner) -> Examined<String> {
    let login = pb::AuthenticateRequest { name: "root".to_owned(), password: "root".to_owned() };
    Ok(auth::<pb::AuthenticateResponse>(it, "Authenticate", login).await?.token)
}

/// The follower still accepts a token, which is void when its request reaches the log.
async fn void_token(it: &mut Examiner) -> Checked {
    let (leader, follower, token) = (it.use_follower()?, it.member(), log_in(it).await?);
    it.settle().await?;
    let (http, metadata) = (it.connect().await?, [("token", token.as_str())]);
    set_links(it, Link::Cut);
    it.use_member(leader);
    let change = pb::AuthUserChangePasswordRequest {
        name: "root".to_owned(),
        password: "root".to_owned(),
        ..Default::default()
    };
    let reply = it.grpc("/etcdserverpb.Auth/UserChangePassword", &metadata, message(&change)).await?;
    it.expect_status("a new password", &reply, Code::Ok, "")?;
    it.use_member(follower);
    let role = message(&pb::AuthRoleAddRequest { name: "late".to_owned() });
    let addition = start(&http, plain::grpc("/etcdserverpb.Auth/RoleAdd", &metadata, role));
    pause(SLACK_MS).await;
    set_links(it, Link::Good);
    let (reply, _) = it.finish("a response", addition).await?;
    it.expect_status(
        "a change with a void token",
        &reply,
        Code::InvalidArgument,
        "revision of auth store is old",
    )
}

/// A linearizable read obeys every change that was acknowledged before it began.
pub async fn permissions(it: &mut Examiner) -> Checked {
    let root = || "root".to_owned();
    let user = pb::AuthUserAddRequest { name: root(), password: root(), ..Default::default() };
    auth::<()>(it, "UserAdd", user).await?;
    auth::<()>(it, "UserGrantRole", pb::AuthUserGrantRoleRequest { user: root(), role: root() }).await?;

    let leader = it.use_follower()?;
    let (follower, http) = (it.member(), it.connect().await?);
    set_links(it, Link::Cut);
    it.use_member(leader);
    auth::<()>(it, "AuthEnable", ()).await?;
    it.use_member(follower);
    let reads = [
        (RANGE, message(&range("secret"))),
        ("/etcdserverpb.KV/RangeStream", message(&range("secret"))),
        (TXN, message(&txn(vec![Op::RequestRange(range("secret"))], vec![]))),
    ];
    let reads = reads.map(|(path, body)| (path, start(&http, plain::grpc(path, &[], body))));
    pause(SLACK_MS).await;
    set_links(it, Link::Good);
    for (path, read) in reads {
        let (reply, _) = it.finish(path, read).await?;
        it.expect_status(path, &reply, Code::InvalidArgument, "user name is empty")?;
    }

    void_token(it).await?;
    let token = log_in(it).await?;
    let reply = it.grpc("/etcdserverpb.Auth/AuthDisable", &[("token", &token)], message(&())).await?;
    it.expect_status("AuthDisable", &reply, Code::Ok, "")?;
    auth(it, "UserDelete", pb::AuthUserDeleteRequest { name: root() }).await
}
