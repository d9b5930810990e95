//! Signed tokens (etcd:A15).

use super::*;
use crate::node::jwt::{JwtSettings, SignMethod};

#[test]
fn signed_tokens_name_their_user() {
    block_on(async {
        let path = std::env::temp_dir().join(format!("etched-signed-tokens-{}", std::process::id()));
        std::fs::write(&path, "secret").expect("written");
        let settings = JwtSettings {
            sign_method: SignMethod::find("HS256").expect("known"),
            public_key: None,
            private_key: Some(path.display().to_string()),
            ttl_seconds: 300,
        };
        let member = start("auth-signed", |config| config.jwt = Some(settings)).await;
        let mut auth = set_up(&member).await;
        let (root, token) = (login(&mut auth, "root").await, login(&mut auth, "ann").await);
        assert_eq!(token.split('.').count(), 3, "{token}");
        let mut kv = member.kv().await;
        kv.put(with(&token, put("a", "1"))).await.expect("her key");
        assert_eq!(
            refusal(kv.put(with(&token, put("c", "1"))).await),
            refused_with(Code::PermissionDenied, DENIED)
        );
        for bad in ["abcdefghijklmnop.1", &token[..token.len() - 2]] {
            assert_eq!(
                refusal(kv.range(with(bad, get("a"))).await),
                refused_with(Code::Unauthenticated, BAD_TOKEN)
            );
        }
        // A new password makes tokens of earlier logins void.
        let change = pb::AuthUserChangePasswordRequest {
            name: "ann".into(),
            password: "new".into(),
            ..Default::default()
        };
        auth.user_change_password(with(&root, change)).await.expect("changed");
        assert_eq!(
            refusal(kv.range(with(&token, get("a"))).await),
            refused_with(Code::Unauthenticated, BAD_TOKEN)
        );
        kv.range(with(&root, get("a"))).await.expect("root goes on");
        member.stop().await;
        let _ = std::fs::remove_file(path);
    });
}
