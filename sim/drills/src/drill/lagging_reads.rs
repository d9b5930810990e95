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

    let login = pb::AuthenticateRequest { name: root(), password: root() };
    let pb::AuthenticateResponse { token, .. } = auth(it, "Authenticate", login).await?;
    let reply = it.grpc("/etcdserverpb.Auth/AuthDisable", &[("token", &token)], message(&())).await?;
    it.expect_status("AuthDisable", &reply, Code::Ok, "")?;
    auth(it, "UserDelete", pb::AuthUserDeleteRequest { name: root() }).await
}
