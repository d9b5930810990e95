//! Violations of permissions.

mod rpcs;
mod tokens;

use std::collections::BTreeMap;

use etched::runtime::Observation;
use etched::types::LogPosition;
use etched_proto::etcdserverpb as pb;
use etched_testkit::model::Model;
use etched_testkit::users::{Change, INVALID_TOKEN, OLD_REVISION, Permission, USER_EMPTY};
use etched_testkit::{Failure, Request, Response};
use tonic::Code;

use crate::history::History;
use crate::{Caller, Checked, Outcome, Token};

use super::{entry, violated};

const DENIED: &str = "etcdserver: permission denied";
const ENFORCED: &str = "auth:permissions-enforced";

/// Auth is enabled; `ann` may read and write key `a` only.
struct Script {
    history: History,
    store: Model,
    index: u64,
    op: u64,
    tokens: BTreeMap<String, Token>,
}

fn failure(text: &str) -> Failure {
    let code = match text {
        DENIED => Code::PermissionDenied,
        INVALID_TOKEN => Code::Unauthenticated,
        _ => Code::InvalidArgument,
    };
    Failure::new(code, text)
}

impl Script {
    fn new() -> Self {
        let (history, store, tokens) = (History::default(), Model::new(), BTreeMap::new());
        let mut script = Script { history, store, index: 0, op: 0, tokens };
        let range = (b"a".to_vec(), Vec::new());
        for one in [
            Change::UserAdd("root".into(), Some("root".into())),
            Change::UserGrantRole("root".into(), "root".into()),
            Change::UserAdd("ann".into(), Some("ann".into())),
            Change::RoleAdd("r".into()),
            Change::Grant("r".into(), Permission { read: true, write: true, range }),
            Change::UserGrantRole("ann".into(), "r".into()),
            Change::Enable,
        ] {
            script.change(one);
        }
        script.log_in("root");
        script.log_in("ann");
        script
    }

    /// `root` makes a change.
    fn change(&mut self, change: Change) {
        let op = self.changes(Some("root"), change);
        let done = Outcome::Response(Response::Put(pb::PutResponse::default()));
        self.history.permissions().change_returned(op, &done).unwrap();
    }

    /// `user` requests a change, which is logged.
    fn changes(&mut self, user: Option<&str>, change: Change) -> u64 {
        self.op += 1;
        let caller = self.caller(user);
        self.history.permissions().change_requested(self.op, caller, change);
        self.entry(self.op).unwrap();
        self.op
    }

    fn log_in(&mut self, user: &str) {
        let permissions = self.history.permissions();
        let call = permissions.login_called(user, user, 1, BTreeMap::from([(1, 0)]));
        let token = format!("abc.{}", self.index);
        let known = permissions.login_returned(&call, Ok(&token)).unwrap();
        self.tokens.insert(user.to_string(), known.expect("a token"));
    }

    fn caller(&mut self, user: Option<&str>) -> Caller {
        let token = user.and_then(|user| self.tokens.get(user));
        self.history.permissions().caller(token, Some(1))
    }

    fn entry(&mut self, op: u64) -> Checked {
        self.index += 1;
        self.history.permissions().proposed(1, op);
        let revision = self.store.revision();
        let checked = entry(&mut self.history, self.index, op, revision);
        let position = LogPosition { term: 1, leader: 1, index: self.index };
        let applied = Observation::Applied { position, hash: 0, request_id: None, revision, digest: None };
        self.history.permissions().observe(1, &applied);
        self.history.permissions().observe(1, &Observation::Published { revision });
        checked
    }

    fn call(&mut self, request: &Request, user: Option<&str>) -> u64 {
        self.op += 1;
        let caller = self.caller(user);
        self.history.call(self.op, 1, request.clone());
        self.history.authenticate(self.op, caller);
        self.op
    }

    /// The member carries out the write without a check.
    fn written(&mut self, request: &Request, user: Option<&str>) -> Checked {
        let op = self.call(request, user);
        let response = self.store.apply(request).unwrap();
        self.entry(op)?;
        self.history.returned(op, Outcome::Response(response))
    }

    /// The member refuses the request with `text`, after logging it if `logged`.
    fn refused(
        &mut self,
        request: &Request,
        user: Option<&str>,
        text: &'static str,
        logged: bool,
    ) -> Checked {
        let op = self.call(request, user);
        if logged {
            self.history.permissions().entry_refused(self.index + 1, text);
            self.entry(op)?;
        }
        self.history.returned(op, Outcome::Failure(failure(text)))
    }

    fn read(&mut self, request: &Request, user: Option<&str>) -> Checked {
        let op = self.call(request, user);
        let response = self.store.apply(request).unwrap();
        self.history.returned(op, Outcome::Response(response))
    }
}

fn put(key: &'static str) -> Request {
    Request::Put(pb::PutRequest { key: key.into(), ..Default::default() })
}

fn get(key: &'static str, serializable: bool) -> Request {
    Request::Range(pb::RangeRequest { key: key.into(), serializable, ..Default::default() })
}

#[test]
fn right_responses_pass() {
    let mut script = Script::new();
    script.written(&put("a"), Some("ann")).unwrap();
    script.written(&put("z"), Some("root")).unwrap();
    script.refused(&put("b"), Some("ann"), DENIED, false).unwrap();
    script.refused(&put("a"), None, USER_EMPTY, false).unwrap();
    script.read(&get("a", false), Some("ann")).unwrap();
    script.refused(&get("b", false), Some("ann"), DENIED, false).unwrap();
}

#[test]
fn requests_without_permission() {
    let logged = Script::new().refused(&put("b"), Some("ann"), DENIED, true);
    assert_eq!(violated(logged), ENFORCED, "a denied write takes space in the log");
    assert_eq!(violated(Script::new().written(&put("b"), Some("ann"))), ENFORCED);
    assert_eq!(violated(Script::new().read(&get("b", false), Some("ann"))), ENFORCED);
    assert_eq!(violated(Script::new().read(&get("b", true), Some("ann"))), ENFORCED);
    assert_eq!(violated(Script::new().read(&get("a", false), None)), ENFORCED);
}

#[test]
fn denials_despite_permission() {
    assert_eq!(violated(Script::new().refused(&put("a"), Some("ann"), DENIED, true)), ENFORCED);
    assert_eq!(violated(Script::new().refused(&get("a", false), Some("ann"), DENIED, false)), ENFORCED);
}

#[test]
fn other_errors_than_etcds() {
    assert_eq!(violated(Script::new().refused(&get("b", false), None, DENIED, false)), ENFORCED);
    assert_eq!(violated(Script::new().refused(&get("b", false), Some("ann"), USER_EMPTY, false)), ENFORCED);
    let mut script = Script::new();
    let op = script.call(&get("b", false), Some("ann"));
    let wrong_code = Failure::new(Code::Unknown, DENIED);
    assert_eq!(violated(script.history.returned(op, Outcome::Failure(wrong_code))), ENFORCED);
}

#[test]
fn a_revoked_permission() {
    let revoked = || {
        let mut script = Script::new();
        let read = script.call(&get("a", false), Some("ann"));
        script.change(Change::UserRevokeRole("ann".into(), "r".into()));
        (script, read)
    };
    // A read in flight may have been carried out before.
    let (mut script, read) = revoked();
    let response = script.store.apply(&get("a", false)).unwrap();
    script.history.returned(read, Outcome::Response(response)).unwrap();
    assert_eq!(violated(script.read(&get("a", false), Some("ann"))), ENFORCED);
    let (mut script, _) = revoked();
    assert_eq!(violated(script.read(&get("a", true), Some("ann"))), ENFORCED, "the member knows the change");
}

/// A write that was proposed before a change of users and applied after it must fail, although its user may
/// still write the key.
#[test]
fn a_write_with_an_old_auth_revision() {
    let proposed = || {
        let mut script = Script::new();
        let op = script.call(&put("a"), Some("ann"));
        script.history.permissions().proposed(1, op);
        script.change(Change::RoleAdd("s".into()));
        (script, op)
    };
    let (mut script, op) = proposed();
    script.store.apply(&put("a")).unwrap();
    let revision = script.store.revision();
    assert_eq!(violated(entry(&mut script.history, script.index + 1, op, revision)), ENFORCED);
    let (mut script, op) = proposed();
    script.history.permissions().entry_refused(script.index + 1, OLD_REVISION);
    entry(&mut script.history, script.index + 1, op, 1).unwrap();
    script.history.returned(op, Outcome::Failure(failure(OLD_REVISION))).unwrap();
    let refused = Script::new().refused(&put("a"), Some("ann"), OLD_REVISION, true);
    assert_eq!(violated(refused), ENFORCED, "no user has changed");
}

/// Lease 7 has the key `z`, which `ann` may not write.
#[test]
fn keys_of_a_lease() {
    let leased = || {
        let mut script = Script::new();
        let grant = Request::LeaseGrant(pb::LeaseGrantRequest { id: 7, ttl: 60 });
        script.history.lease_granted(script.index + 1, 7);
        script.written(&grant, Some("root")).unwrap();
        let put = pb::PutRequest { key: "z".into(), lease: 7, ..Default::default() };
        script.written(&Request::Put(put), Some("root")).unwrap();
        script
    };
    let revoke = Request::LeaseRevoke(pb::LeaseRevokeRequest { id: 7 });
    leased().refused(&revoke, Some("ann"), DENIED, true).unwrap();
    assert_eq!(violated(leased().written(&revoke, Some("ann"))), ENFORCED);
    assert_eq!(violated(leased().refused(&revoke, Some("root"), DENIED, true)), ENFORCED);
    let attach = Request::Put(pb::PutRequest { key: "a".into(), lease: 7, ..Default::default() });
    leased().refused(&attach, Some("ann"), DENIED, true).unwrap();
    assert_eq!(violated(leased().written(&attach, Some("ann"))), ENFORCED);
}

#[test]
fn a_change_without_permission() {
    let mut script = Script::new();
    script.op += 1;
    let caller = script.caller(Some("ann"));
    script.history.permissions().change_requested(script.op, caller, Change::Disable);
    assert_eq!(violated(script.entry(script.op)), ENFORCED);
}
