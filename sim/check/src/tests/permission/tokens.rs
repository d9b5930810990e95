//! Tokens that are refused although they are valid, or accepted although they are void.

use super::*;
use crate::AUTH_TOKEN_TTL_MS;

#[test]
fn a_valid_token_is_refused() {
    let refused = Script::new().refused(&put("a"), Some("ann"), INVALID_TOKEN, false);
    assert_eq!(violated(refused), ENFORCED);
}

#[test]
fn a_write_with_a_refused_token() {
    let mut script = Script::new();
    let op = script.call(&put("a"), Some("ann"));
    script.store.apply(&put("a")).unwrap();
    script.entry(op).unwrap();
    assert_eq!(violated(script.history.returned(op, Outcome::Failure(failure(INVALID_TOKEN)))), ENFORCED);
}

#[test]
fn a_change_with_a_refused_token() {
    let mut script = Script::new();
    let op = script.changes(Some("root"), Change::Disable);
    let refused = Outcome::Failure(failure(INVALID_TOKEN));
    assert_eq!(violated(script.history.permissions().change_returned(op, &refused)), ENFORCED);
}

#[test]
fn a_restarted_member_knows_no_tokens() {
    let mut script = Script::new();
    let position = Some(LogPosition { term: 1, leader: 1, index: script.index });
    script.history.permissions().observe(
        1,
        &Observation::Recovered {
            member: 1,
            incarnation: 2,
            applied: position,
            digest: 0,
            last_log: position,
            vote: None,
        },
    );
    script.refused(&put("a"), Some("ann"), INVALID_TOKEN, false).unwrap();
}

#[test]
fn a_revoked_token() {
    let revocations = [
        Change::UserChangePassword("ann".into(), "other".into()),
        Change::UserDelete("ann".into()),
        Change::Disable,
    ];
    for revocation in revocations {
        let mut script = Script::new();
        script.change(revocation.clone());
        match revocation {
            // Another user with the same name and permissions.
            Change::UserDelete(_) => {
                script.change(Change::UserAdd("ann".into(), Some("ann".into())));
                script.change(Change::UserGrantRole("ann".into(), "r".into()));
            }
            Change::Disable => script.change(Change::Enable),
            _ => {}
        }
        script.refused(&get("a", false), Some("ann"), INVALID_TOKEN, false).unwrap();
        assert_eq!(violated(script.refused(&get("a", false), Some("ann"), DENIED, false)), ENFORCED);
        assert_eq!(violated(script.read(&get("a", false), Some("ann"))), ENFORCED);
        assert_eq!(violated(script.written(&put("a"), Some("ann"))), ENFORCED);
    }
}

#[test]
fn an_expired_token() {
    let mut script = Script::new();
    script.history.permissions().clock(1, 1_000_000);
    script.read(&get("a", false), Some("ann")).unwrap();
    script.history.permissions().clock(1, AUTH_TOKEN_TTL_MS * 1_000_000);
    script.read(&get("a", false), Some("ann")).unwrap();
    script.history.permissions().clock(1, 2 * AUTH_TOKEN_TTL_MS * 1_000_000);
    script.refused(&get("a", false), Some("ann"), INVALID_TOKEN, false).unwrap();
    assert_eq!(violated(script.read(&get("a", false), Some("ann"))), ENFORCED);
}

#[test]
fn a_forged_token() {
    let mut script = Script::new();
    script.tokens.insert("eve".into(), Token::forged());
    script.refused(&get("a", false), Some("eve"), INVALID_TOKEN, false).unwrap();
    assert_eq!(violated(script.refused(&get("a", false), Some("eve"), USER_EMPTY, false)), ENFORCED);
    assert_eq!(violated(script.read(&get("a", false), Some("eve"))), ENFORCED);
}

#[test]
fn logins() {
    let log_in = |name: &str, password: &str, outcome: Result<&str, &Failure>| {
        let mut script = Script::new();
        let permissions = script.history.permissions();
        let call = permissions.login_called(name, password, 1, BTreeMap::new());
        permissions.login_returned(&call, outcome).map(|_| ())
    };
    let refused = Failure::new(Code::InvalidArgument, etched_testkit::users::AUTH_FAILED);
    log_in("ann", "wrong", Err(&refused)).unwrap();
    log_in("eve", "eve", Err(&refused)).unwrap();
    assert_eq!(violated(log_in("ann", "wrong", Ok("abc.9"))), ENFORCED);
    assert_eq!(violated(log_in("ann", "ann", Err(&refused))), ENFORCED);
    let disabled = Failure::new(Code::FailedPrecondition, "etcdserver: authentication is not enabled");
    assert_eq!(violated(log_in("ann", "ann", Err(&disabled))), ENFORCED);
}
