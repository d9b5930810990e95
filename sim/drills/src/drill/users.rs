//! The limits of passwords and names, and what authentication needs before it can be enabled.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etched_proto::{authpb, etcdserverpb as pb};
use prost::Message;
use sim_check::Checked;
use tonic::Code;

use super::examiner::*;

type Answer = (Code, &'static str);

const DONE: Answer = (Code::Ok, "");
const INVALID: Answer = (Code::InvalidArgument, "invalid auth management");
const MAX_NAME_BYTES: usize = 4096;

async fn expect(
    it: &Examiner,
    method: &str,
    what: &str,
    request: impl Message,
    (code, text): Answer,
) -> Checked {
    let reply = it.grpc(&format!("/etcdserverpb.Auth/{method}"), &[], message(&request)).await?;
    it.expect_status(&format!("{method} with {what}"), &reply, code, text)
}

fn user(name: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest { name: name.to_owned(), password: "secret".to_owned(), ..Default::default() }
}

async fn delete_user(it: &Examiner, name: &str) -> Checked {
    expect(it, "UserDelete", "a user", pb::AuthUserDeleteRequest { name: name.to_owned() }, DONE).await
}

/// etcd:A18.
pub async fn passwords(it: &mut Examiner) -> Checked {
    let hash = |cost: u32| STANDARD.encode(format!("$2a${cost}${}", ".".repeat(53)));
    let too_long = (Code::Unknown, "password length exceeds 72 bytes");
    expect(it, "UserAdd", "a password", user("ann"), DONE).await?;
    for (what, password, hashed_password, answer) in [
        ("72 bytes", "é".repeat(36), String::new(), DONE),
        ("73 bytes", "é".repeat(36) + "e", String::new(), too_long),
        ("a hash of cost 16", String::new(), hash(16), DONE),
        ("a hash of cost 17", String::new(), hash(17), INVALID),
        ("a password beside a hash", "secret".to_owned(), hash(17), DONE),
        ("a hash that is not base64", String::new(), "$".to_owned(), (Code::Unknown, "no password user")),
    ] {
        let add = pb::AuthUserAddRequest { password, hashed_password, ..user("bob") };
        let pb::AuthUserAddRequest { password, hashed_password, .. } = add.clone();
        let change = pb::AuthUserChangePasswordRequest { name: "ann".to_owned(), password, hashed_password };
        expect(it, "UserChangePassword", what, change, answer).await?;
        expect(it, "UserAdd", what, add, answer).await?;
        if answer == DONE {
            delete_user(it, "bob").await?;
        }
    }
    delete_user(it, "ann").await
}

/// etcd:A7, etcd:A12.
pub async fn names(it: &mut Examiner) -> Checked {
    let (longest, too_long) = ("n".repeat(MAX_NAME_BYTES), "n".repeat(MAX_NAME_BYTES + 1));
    let empty = (Code::InvalidArgument, "name is empty");
    for (name, answer) in [("", empty), (&too_long, INVALID), (&longest, DONE)] {
        let what = format!("a name of {} bytes", name.len());
        expect(it, "UserAdd", &what, user(name), answer).await?;
        expect(it, "RoleAdd", &what, pb::AuthRoleAddRequest { name: name.to_owned() }, answer).await?;
    }
    delete_user(it, &longest).await?;
    expect(it, "RoleDelete", "a role", pb::AuthRoleDeleteRequest { role: longest.clone() }, DONE).await?;
    expect(it, "RoleAdd", "a name", pb::AuthRoleAddRequest { name: "r".to_owned() }, DONE).await?;
    for (what, key, end, answer) in [
        ("the longest key", longest.as_str(), "", DONE),
        ("the longest end", "a", &longest, DONE),
        ("a longer key", &too_long, "", INVALID),
        ("a longer end", "a", &too_long, INVALID),
        ("no key", "", "b", INVALID),
        ("an empty range", "b", "b", INVALID),
    ] {
        let (key, range_end) = (key.to_owned().into(), end.to_owned().into());
        let perm = Some(authpb::Permission { key, range_end, ..Default::default() });
        let grant = pb::AuthRoleGrantPermissionRequest { name: "r".to_owned(), perm };
        expect(it, "RoleGrantPermission", what, grant, answer).await?;
    }
    expect(it, "RoleDelete", "a role", pb::AuthRoleDeleteRequest { role: "r".to_owned() }, DONE).await
}

/// etcd:A1.
pub async fn root(it: &mut Examiner) -> Checked {
    expect(it, "AuthEnable", "no root", (), (Code::FailedPrecondition, "root user does not exist")).await?;
    expect(it, "UserAdd", "the name root", user("root"), DONE).await?;
    expect(it, "AuthEnable", "no role", (), (Code::FailedPrecondition, "does not have root role")).await?;
    delete_user(it, "root").await
}
