//! Users, roles and passwords.

use base64::Engine as _;

use super::*;

fn user(name: &str) -> pb::AuthUserGetRequest {
    pb::AuthUserGetRequest { name: name.into() }
}

fn role(name: &str) -> pb::AuthRoleGetRequest {
    pb::AuthRoleGetRequest { role: name.into() }
}

fn login_as(name: &str, password: &str) -> pb::AuthenticateRequest {
    pb::AuthenticateRequest { name: name.into(), password: password.into() }
}

/// etcd:A1.
#[test]
fn auth_needs_a_root_user() {
    block_on(async {
        let member = start("auth-enable", |_| {}).await;
        let mut auth = client(&member).await;
        let refused = auth.auth_enable(pb::AuthEnableRequest {}).await;
        let text = "etcdserver: root user does not exist";
        assert_eq!(refusal(refused), refused_with(Code::FailedPrecondition, text));
        let text = "etcdserver: authentication is not enabled";
        let refused = auth.authenticate(login_as("root", "x")).await;
        assert_eq!(refusal(refused), refused_with(Code::FailedPrecondition, text));
        let mut auth = set_up(&member).await;
        let status = auth.auth_status(pb::AuthStatusRequest {}).await.expect("a status").into_inner();
        assert!(status.enabled && status.auth_revision == 7, "{status:?}");
        assert_eq!(status.header.expect("a header").revision, 1);
        member.stop().await;
    });
}

#[test]
fn long_lists_arrive_whole() {
    block_on(async {
        let member = start("auth-lists", |_| {}).await;
        let mut auth = client(&member).await;
        let options = Some(etched_proto::authpb::UserAddOptions { no_password: true });
        let add = pb::AuthUserAddRequest { name: "ann".into(), options, ..Default::default() };
        auth.user_add(add).await.expect("a user");
        let names: Vec<String> = (0..80).map(|n| format!("{n:04000}")).collect();
        for name in &names {
            auth.role_add(pb::AuthRoleAddRequest { name: name.clone() }).await.expect("a role");
            let grant = pb::AuthUserGrantRoleRequest { user: "ann".into(), role: name.clone() };
            auth.user_grant_role(grant).await.expect("a grant");
        }
        assert!(auth.role_list(pb::AuthRoleListRequest {}).await.expect("all").into_inner().roles == names);
        assert!(auth.user_get(user("ann")).await.expect("the user").into_inner().roles == names);
        member.stop().await;
    });
}

/// etcd:A10.
#[test]
fn users_see_themselves_and_their_roles() {
    block_on(async {
        let member = start("auth-users", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, ann) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let denied = refused_with(Code::PermissionDenied, DENIED);
        let own = auth.user_get(with(&ann, user("ann"))).await.expect("her own user").into_inner();
        assert_eq!(own.roles, ["r"]);
        let text = "etcdserver: user name not found";
        assert_eq!(refusal(auth.user_get(user("")).await), refused_with(Code::FailedPrecondition, text));
        assert_eq!(refusal(auth.user_get(with(&ann, user("root"))).await), denied);
        assert_eq!(refusal(auth.user_list(with(&ann, pb::AuthUserListRequest {})).await), denied);
        let own = auth.role_get(with(&ann, role("r"))).await.expect("her role").into_inner();
        assert_eq!(own.perm, [permission(authpb::permission::Type::Readwrite, "a", "c")]);
        assert_eq!(refusal(auth.role_get(with(&ann, role("root"))).await), denied);

        auth.role_add(with(&root, pb::AuthRoleAddRequest { name: "root".into() })).await.expect("added");
        let all = auth.role_get(with(&root, role("root"))).await.expect("the role").into_inner();
        assert_eq!(all.perm, [permission(authpb::permission::Type::Readwrite, "", "\0")]);
        let roles = auth.role_list(with(&root, pb::AuthRoleListRequest {})).await.expect("all").into_inner();
        assert_eq!(roles.roles, ["r", "root"]);
        let users = auth.user_list(with(&root, pb::AuthUserListRequest {})).await.expect("all").into_inner();
        assert_eq!(users.users, ["ann", "root"]);
        let none = pb::AuthRoleGrantPermissionRequest { name: "r".into(), perm: None };
        let refused = refusal(auth.role_grant_permission(with(&root, none)).await);
        assert_eq!(refused, refused_with(Code::InvalidArgument, "etcdserver: permission not given"));
        member.stop().await;
    });
}

/// etcd:A13, etcd:A18.
#[test]
fn passwords_and_hashes() {
    block_on(async {
        let member = start("auth-passwords", |_| {}).await;
        let mut auth = set_up(&member).await;
        let root = login(&mut auth, "root").await;
        let text = "etcdserver: authentication failed, invalid user ID or password";
        for (name, password) in [("root", "x"), ("bob", "x")] {
            let refused = auth.authenticate(login_as(name, password)).await;
            assert_eq!(refusal(refused), refused_with(Code::InvalidArgument, text));
        }
        let add = |name: &str| pb::AuthUserAddRequest { name: name.into(), ..Default::default() };
        let options = Some(authpb::UserAddOptions { no_password: true });
        let without = pb::AuthUserAddRequest { options, ..add("cert") };
        auth.user_add(with(&root, without)).await.expect("added");
        let text = "auth: authentication failed, password was given for no password user";
        assert_eq!(refusal(auth.authenticate(login_as("cert", "")).await), refused_with(Code::Unknown, text));
        let long = pb::AuthUserAddRequest { password: "x".repeat(73), ..add("long") };
        let text = "bcrypt: password length exceeds 72 bytes";
        assert_eq!(refusal(auth.user_add(with(&root, long)).await), refused_with(Code::Unknown, text));

        // The bcrypt hash of "allmine", as a client sends it.
        let hashed = "JDJhJDEwJFhhampRdk5odnZSdDVHU2VGazF4RmV5cVJyc3hraEJrVWlRZWcwZHQud1UxcUQ0YUZEY2dh";
        let hashed = pb::AuthUserAddRequest { hashed_password: hashed.into(), ..add("hashed") };
        auth.user_add(with(&root, hashed)).await.expect("added");
        auth.authenticate(login_as("hashed", "allmine")).await.expect("a token");
        // A client cannot make all later logins expensive.
        let costly = "$2a$17$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga";
        let hashed_password = base64::engine::general_purpose::STANDARD.encode(costly);
        let costly = pb::AuthUserAddRequest { hashed_password, ..add("costly") };
        let text = "etcdserver: invalid auth management";
        assert_eq!(
            refusal(auth.user_add(with(&root, costly)).await),
            refused_with(Code::InvalidArgument, text)
        );
        member.stop().await;
    });
}
