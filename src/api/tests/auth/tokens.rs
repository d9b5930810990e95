//! Tokens, from login to expiry.

use super::*;

/// etcd:A4, etcd:A5, etcd:A14, etcd:M3.
#[test]
fn requests_need_a_valid_token() {
    block_on(async {
        let member = start("auth-tokens", |_| {}).await;
        let mut auth = set_up(&member).await;
        let token = login(&mut auth, "ann").await;
        let (letters, index) = token.split_once('.').expect("two parts");
        assert!(letters.len() == 16 && letters.bytes().all(|byte| byte.is_ascii_alphabetic()));
        let index: u64 = index.parse().expect("a log index");

        let mut kv = member.kv().await;
        kv.put(with(&token, put("a", "1"))).await.expect("her key");
        assert_eq!(
            refusal(kv.put(with(&token, put("c", "1"))).await),
            refused_with(Code::PermissionDenied, DENIED)
        );
        assert_eq!(refusal(kv.range(get("a")).await), refused_with(Code::InvalidArgument, NO_USER));
        let mut bearer = Request::new(get("a"));
        bearer.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("ascii"));
        assert_eq!(kv.range(bearer).await.expect("her key").into_inner().count, 1);
        let other_index = format!("{letters}.{}", index - 1);
        for bad in ["x", "abcdefghijklmnop.1", letters, other_index.as_str()] {
            assert_eq!(
                refusal(kv.range(with(bad, get("a"))).await),
                refused_with(Code::Unauthenticated, BAD_TOKEN)
            );
        }
        member.stop().await;
    });
}

/// Requests without a token cannot fill the log.
#[test]
fn writes_without_a_token_are_not_logged() {
    block_on(async {
        let member = start("auth-not-logged", |_| {}).await;
        set_up(&member).await;
        let mut kv = member.kv().await;
        // The reported index may be some entries behind, but not as many as there are writes.
        let logged = member.node.inspect_status().0.raft_index;
        for _ in 0..50 {
            assert_eq!(refusal(kv.put(put("a", "1")).await), refused_with(Code::InvalidArgument, NO_USER));
        }
        assert!(member.node.inspect_status().0.raft_index < logged + 25);
        member.stop().await;
    });
}

#[test]
fn a_new_password_revokes_tokens() {
    block_on(async {
        let member = start("auth-revoked", |_| {}).await;
        let mut auth = set_up(&member).await;
        let (root, token) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        let mut kv = member.kv().await;
        let change = pb::AuthUserChangePasswordRequest {
            name: "ann".into(),
            password: secret("ann"),
            ..Default::default()
        };
        let refused = auth.user_change_password(with(&token, change.clone())).await;
        assert_eq!(refusal(refused), refused_with(Code::PermissionDenied, DENIED));
        auth.user_change_password(with(&root, change)).await.expect("changed");
        assert_eq!(
            refusal(kv.range(with(&token, get("a"))).await),
            refused_with(Code::Unauthenticated, BAD_TOKEN)
        );
        // A login ignores the token that comes with it.
        let again = pb::AuthenticateRequest { name: "ann".into(), password: secret("ann") };
        auth.authenticate(with(&token, again)).await.expect("a token");
        auth.auth_disable(with(&root, pb::AuthDisableRequest {})).await.expect("disabled");
        kv.range(with(&token, get("z"))).await.expect("tokens are not checked any more");
        member.stop().await;
    });
}

/// etcd:A14.
#[test]
fn unused_tokens_expire() {
    block_on(async {
        let member = start("auth-ttl", |config| config.auth_token_ttl_ms = 400).await;
        let mut auth = set_up(&member).await;
        let token = login(&mut auth, "ann").await;
        let mut kv = member.kv().await;
        for _ in 0..4 {
            TestRuntime::sleep(Duration::from_millis(200)).await;
            kv.range(with(&token, get("a"))).await.expect("used in time");
        }
        TestRuntime::sleep(Duration::from_millis(450)).await;
        assert_eq!(
            refusal(kv.range(with(&token, get("a"))).await),
            refused_with(Code::Unauthenticated, BAD_TOKEN)
        );
        member.stop().await;
    });
}

/// Each wrong password keeps a processor busy for a while.
#[test]
fn wrong_passwords_do_not_keep_others_out() {
    block_on(async {
        let member = start("auth-guesses", |config| config.bcrypt_cost = 8).await;
        let mut auth = set_up(&member).await;
        let guessing = client(&member).await;
        let guesses: Vec<_> = (0..100)
            .map(|n| {
                let guess = pb::AuthenticateRequest { name: "root".into(), password: format!("guess {n}") };
                let mut guessing = guessing.clone();
                TestRuntime::spawn("guess", async move { guessing.authenticate(guess).await.map(drop) })
            })
            .collect();
        while member.node.gauges().get("auth.logins_waiting") < Some(64) {
            TestRuntime::sleep(Duration::from_millis(1)).await;
        }
        for _ in 0..3 {
            login(&mut auth, "ann").await;
        }
        // The one who guesses root's password does not keep root out either.
        login(&mut auth, "root").await;
        assert!(member.node.gauges().get("auth.logins_waiting") > Some(30), "the guesses still wait");
        drop(guesses);
        member.stop().await;
    });
}

/// etcd:A14.
#[test]
fn every_member_knows_a_token() {
    block_on(async {
        let members = Member::cluster("auth-members").await;
        let mut auth = set_up(&members[0]).await;
        let token = login(&mut auth, "ann").await;
        for member in &members {
            let mut kv = member.kv().await;
            kv.put(with(&token, put("a", "1"))).await.expect("her key");
            assert_eq!(
                refusal(kv.put(with(&token, put("d", "1"))).await),
                refused_with(Code::PermissionDenied, DENIED)
            );
        }
        for member in members {
            member.stop().await;
        }
    });
}

/// Users and roles are on disk, tokens are only in memory.
#[test]
fn users_survive_a_restart() {
    block_on(async {
        let member = start("auth-restart", |_| {}).await;
        let mut auth = set_up(&member).await;
        let token = login(&mut auth, "ann").await;
        drop(auth);
        let member = member.restart().await;
        let mut kv = member.kv().await;
        assert_eq!(refusal(kv.range(get("a")).await), refused_with(Code::InvalidArgument, NO_USER));
        assert_eq!(
            refusal(kv.range(with(&token, get("a"))).await),
            refused_with(Code::Unauthenticated, BAD_TOKEN)
        );
        let token = login(&mut client(&member).await, "ann").await;
        kv.put(with(&token, put("b", "1"))).await.expect("hers");
        member.stop().await;
    });
}
