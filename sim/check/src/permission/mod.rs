//! Checker `auth:permissions-enforced`, against a model of users and roles and the table of what each RPC
//! needs (`etched_testkit::users`). A request must not succeed without permission, must not be refused with
//! it, and must be refused with etcd's error.
//!
//! A logged request is judged by the users at its place in the log ([`Permissions::refuse`]). Any other
//! request must be right by the users of some moment between its call and its response ([`Permissions::may_end`]).
//! For a linearizable one this range begins with the changes that were committed at the call, for others with
//! the changes that the member had applied.

mod certificates;
mod changes;
mod log;
mod logins;
mod rpcs;
mod signed;
mod tokens;

use std::collections::BTreeMap;

use etched::runtime::Observation;
use etched::types::LogPosition;
use etched_testkit::model::Model;
use etched_testkit::users::{DENIED, INVALID_TOKEN, NO_USER, Need, OLD_REVISION, USER_EMPTY, Users};
use etched_testkit::{Failure, Request};
use tonic::Code;

use super::operation::{OpId, Outcome, is_ambiguous};
use changes::RequestedChange;
use log::names_lease;
pub use logins::LoginCall;
use rpcs::needs_since;
pub use rpcs::{RpcCall, RpcOutcome};
pub use signed::SigningKeys;
pub use tokens::{AUTH_TOKEN_TTL_MS, Token};
use tokens::{Proof, Tokens};

/// The user behind a request, and what its member knew when the request was called.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    token: Option<Token>,
    /// The member that receives the request; 0 if that is unknown.
    node: u32,
    /// The member's own clock.
    called_ns: u64,
    /// How often the member has started.
    starts: u64,
    applied_on_member: u64,
    /// Number of changes of users that any member had applied.
    changes_at_call: usize,
    /// Whether the token must have expired on the member.
    is_expired: bool,
    /// The oldest key for signed tokens that the member may have used.
    oldest_key: usize,
}

impl Caller {
    /// Whether the request has a token.
    pub(super) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    fn proof(&self) -> Option<Proof> {
        Some(self.token.as_ref()?.issued.as_ref()?.proof)
    }

    /// The user of the token.
    fn user(&self) -> Option<&str> {
        Some(self.token.as_ref()?.issued.as_ref()?.user.as_str())
    }
}

/// Numbers of a run, to tell whether it exercised permissions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PermissionCounts {
    /// Changes of users and roles that were applied.
    pub changes: u64,
    /// Requests that were refused because of their user, without the log.
    pub denied_requests: u64,
    /// Watches that were refused.
    pub refused_watches: u64,
    /// Permitted writes of users.
    pub permitted_writes: u64,
}

/// The history of users and roles in a run.
#[derive(Debug)]
pub struct Permissions {
    /// Users and roles after each change; the first element is the state before any.
    versions: Vec<Users>,
    /// Changes that revoked tokens: the change's number, and the user, or `None` for all users.
    revoked: Vec<(usize, Option<String>)>,
    /// Number of changes after an entry, by the entry's index.
    by_index: BTreeMap<u64, usize>,
    /// The index of the entry that has led to each revision.
    revisions: BTreeMap<i64, u64>,
    /// The newest revision that each member has published.
    published: BTreeMap<u32, i64>,
    /// Requested changes, by operation.
    requested: BTreeMap<OpId, RequestedChange>,
    /// Number of changes that the proposing member had applied, by operation. The entry has no later auth
    /// revision.
    proposed: BTreeMap<OpId, usize>,
    /// Errors about callers with which members are about to refuse entries, by index.
    refused: BTreeMap<u64, &'static str>,
    tokens: Tokens,
    /// `None` with simple tokens.
    signing: Option<SigningKeys>,
    counts: PermissionCounts,
}

impl Default for Permissions {
    fn default() -> Self {
        Permissions {
            versions: vec![Users::default()],
            revoked: Vec::new(),
            by_index: BTreeMap::new(),
            revisions: BTreeMap::new(),
            published: BTreeMap::new(),
            requested: BTreeMap::new(),
            proposed: BTreeMap::new(),
            refused: BTreeMap::new(),
            tokens: Tokens::default(),
            signing: None,
            counts: PermissionCounts::default(),
        }
    }
}

impl Permissions {
    /// Numbers of this run.
    pub fn counts(&self) -> PermissionCounts {
        self.counts
    }

    /// Whether auth is enabled after the whole committed log.
    pub fn is_enabled(&self) -> bool {
        self.newest().is_enabled()
    }

    /// The clock of `node` shows `local_ns`.
    pub fn clock(&mut self, node: u32, local_ns: u64) {
        self.tokens.clock(node, local_ns);
    }

    /// `node` reports what it has applied and shows to clients.
    pub fn observe(&mut self, node: u32, observation: &Observation) {
        match observation {
            Observation::Applied { position, revision, .. } => {
                self.tokens.applied(node, position.index);
                self.revisions.entry(*revision).or_insert(position.index);
            }
            Observation::SnapshotInstalled { position, .. } => self.tokens.installed(node, position.index),
            Observation::Recovered { applied, last_log, .. } => {
                let index = |position: &Option<LogPosition>| position.map_or(0, |position| position.index);
                self.tokens.started(node, index(applied), index(last_log));
                self.published.remove(&node);
            }
            Observation::Published { revision } => {
                self.published.insert(node, *revision);
            }
            _ => {}
        }
    }

    /// The cluster begins with these users.
    pub(super) fn inherit(&mut self, users: &Users) {
        self.versions = vec![users.clone()];
    }

    /// The entry at `index` raises the auth revision after a recovery, which voids all tokens.
    pub(super) fn raise_revision(&mut self, index: u64, by: u64) {
        let mut next = self.newest().clone();
        next.bump_revision(by);
        self.revoked.push((self.versions.len(), None));
        self.by_index.insert(index, self.versions.len());
        self.versions.push(next);
    }

    pub(super) fn newest(&self) -> &Users {
        self.versions.last().expect("the first version is always there")
    }

    /// Number of changes in the log up to `index`.
    fn changes_at(&self, index: u64) -> usize {
        self.by_index.range(..=index).next_back().map_or(0, |(_, changes)| *changes)
    }

    /// The fewest changes that the member may have applied when it received the request of `caller`.
    fn changes_on_member(&self, caller: &Caller) -> usize {
        self.changes_at(caller.applied_on_member)
    }

    /// The caller of a request that is about to be sent to `node` with `token`.
    pub fn caller(&self, token: Option<&Token>, node: Option<u32>) -> Caller {
        let node = node.unwrap_or(0);
        let (called_ns, starts, applied_on_member) = self.tokens.moment(node);
        let issued = token.and_then(|token| token.issued.as_ref());
        Caller {
            token: token.cloned(),
            node,
            called_ns,
            starts,
            applied_on_member,
            changes_at_call: self.versions.len() - 1,
            is_expired: issued.is_some_and(|issued| match issued.proof {
                Proof::Logged(index) => self.tokens.is_expired(node, index),
                Proof::Signed { expires, .. } => self.has_passed(node, expires),
                Proof::Certificate => false,
            }),
            oldest_key: self.oldest_key(),
        }
    }

    /// Whether the token of `caller` is void after `changes` changes.
    fn is_void(&self, caller: &Caller, changes: usize) -> bool {
        let Some(issued) = caller.token.as_ref().and_then(|token| token.issued.as_ref()) else {
            return caller.has_token();
        };
        let revokes = |(change, of): &(usize, Option<String>)| {
            (issued.changes + 1..=changes).contains(change)
                && of.as_ref().is_none_or(|user| *user == issued.user)
        };
        match issued.proof {
            Proof::Certificate => false,
            Proof::Signed { key, .. } if !self.possible_keys(caller).contains(&key) => true,
            _ => caller.is_expired || self.revoked.iter().any(revokes),
        }
    }

    /// The outcome of a request with these `needs` that is decided after `changes` changes.
    fn verdict(&self, changes: usize, caller: &Caller, needs: &[Need]) -> Result<(), &'static str> {
        let users = &self.versions[changes];
        if users.is_enabled() && self.is_void(caller, changes) {
            return Err(INVALID_TOKEN);
        }
        users.check(caller.user(), needs)
    }

    /// Whether a member may decide the request of `caller` in this way, without the log. Each element of
    /// `needs` is what the request needed at some moment between its call and now.
    pub(super) fn may_end(
        &self,
        caller: &Caller,
        is_linearizable: bool,
        needs: &[Vec<Need>],
        outcome: Result<(), &str>,
    ) -> bool {
        let first = if is_linearizable { caller.changes_at_call } else { self.changes_on_member(caller) };
        match outcome {
            Err(USER_EMPTY) => self.may_be_user_empty(caller),
            Err(error) if self.may_refuse_stranger(caller, error) => true,
            Err(INVALID_TOKEN) => self.may_be_invalid_token(caller),
            _ => (first..self.versions.len())
                .any(|changes| needs.iter().any(|needs| self.verdict(changes, caller, needs) == outcome)),
        }
    }

    /// Whether auth may have been disabled on the member that received the request.
    fn may_have_been_disabled(&self, caller: &Caller) -> bool {
        self.versions[self.changes_on_member(caller)..].iter().any(|users| !users.is_enabled())
    }

    fn may_have_been_enabled(&self, caller: &Caller) -> bool {
        self.versions[self.changes_on_member(caller)..].iter().any(Users::is_enabled)
    }

    /// Whether the error UserEmpty is right: for a request without a token if auth is enabled, for a
    /// request with one if auth was disabled when the member looked for a user.
    fn may_be_user_empty(&self, caller: &Caller) -> bool {
        self.may_have_been_enabled(caller) && (!caller.has_token() || self.may_have_been_disabled(caller))
    }

    /// Whether the error InvalidAuthToken is right: the token is void, or the member may not know it.
    fn may_be_invalid_token(&self, caller: &Caller) -> bool {
        let is_known = caller.proof().is_some_and(|proof| match proof {
            Proof::Logged(index) => self.tokens.must_know(caller, index),
            Proof::Signed { key, expires } => {
                self.possible_keys(caller) == (key..=key) && !self.has_passed(caller.node, expires)
            }
            Proof::Certificate => true,
        });
        caller.has_token()
            && self.may_have_been_enabled(caller)
            && (!is_known || self.is_void(caller, self.versions.len() - 1))
    }

    /// A read of the store succeeded.
    pub(super) fn read_succeeded(&self, caller: &Caller, request: &Request) -> bool {
        let needs = [request.needs(&Default::default())];
        self.may_end(caller, !request.is_serializable(), &needs, Ok(()))
    }

    /// Whether a member may refuse a request to the store with `failure` without logging it. It had `revision` or a
    /// later one when it received the request.
    pub(super) fn may_refuse(
        &mut self,
        caller: &Caller,
        (model, revision): (&Model, i64),
        request: &Request,
        failure: &Failure,
    ) -> bool {
        self.counts.denied_requests += 1;
        // A member checks the caller of a compaction by its own state.
        let is_linearizable = !request.is_serializable() && !matches!(request, Request::Compact(_));
        let needs = match names_lease(request) {
            true => needs_since(model, revision, |leases| request.needs(leases)),
            false => vec![request.needs(&Default::default())],
        };
        failure.code == code_of(&failure.text)
            && self.may_end(caller, is_linearizable, &needs, Err(&failure.text))
    }

    /// The request of `caller` ended for its client.
    pub(super) fn request_ended(&mut self, caller: &Caller, outcome: &Outcome) {
        let Some(Proof::Logged(index)) = caller.proof() else { return };
        let is_accepted = match outcome {
            Outcome::Response(_) => Some(true),
            Outcome::Failure(failure) if failure.text == INVALID_TOKEN => Some(false),
            Outcome::Failure(failure) if is_refusal(failure) || !is_ambiguous(failure) => Some(true),
            Outcome::Failure(_) | Outcome::Unknown => None,
        };
        self.tokens.used(caller, index, is_accepted);
    }
}

/// Whether a failure is about the caller of a request to the store.
pub(super) fn is_refusal(failure: &Failure) -> bool {
    matches!(failure.text.as_str(), DENIED | USER_EMPTY | OLD_REVISION | INVALID_TOKEN | NO_USER)
}

/// The code of an error about a caller.
pub(super) fn code_of(text: &str) -> Code {
    match text {
        DENIED => Code::PermissionDenied,
        INVALID_TOKEN => Code::Unauthenticated,
        NO_USER => Code::FailedPrecondition,
        _ => Code::InvalidArgument,
    }
}
