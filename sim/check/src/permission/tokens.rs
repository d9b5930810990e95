//! What the members know about tokens. A member learns a token when it applies the entry of the login, and
//! forgets it at its end or when the token was not used there for [`AUTH_TOKEN_TTL_MS`] (etcd:A14).

use std::collections::BTreeMap;

use super::Caller;

/// Time after which members forget an unused token.
pub const AUTH_TOKEN_TTL_MS: u64 = 3000;
const TTL_NS: u64 = AUTH_TOKEN_TTL_MS * 1_000_000;

/// A token that a client uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// `None`: no member has issued the token.
    pub(super) issued: Option<Issued>,
}

/// The login that led to a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Issued {
    pub user: String,
    /// Number of changes of users when the client received the token.
    pub changes: usize,
    pub proof: Proof,
}

/// Why a member believes in the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// A simple token, with the log index of its login.
    Logged(u64),
    /// A JWT, with the number of its key and its expiry in Unix seconds.
    Signed { key: usize, expires: u64 },
    /// The common name of the client's certificate (etcd:A16).
    Certificate,
}

impl Token {
    /// What stands in for a token when a certificate names the user.
    pub fn certificate(user: &str) -> Self {
        Token { issued: Some(Issued { user: user.to_owned(), changes: 0, proof: Proof::Certificate }) }
    }

    /// A token for the same login, with another key or expiry.
    pub fn signed_anew(&self, key: usize, expires: u64) -> Self {
        Token {
            issued: self
                .issued
                .clone()
                .map(|issued| Issued { proof: Proof::Signed { key, expires }, ..issued }),
        }
    }

    /// A token that no member has issued.
    pub fn forged() -> Self {
        Token { issued: None }
    }
}

/// The log of one member since its start.
#[derive(Clone, Copy, Debug, Default)]
struct MemberLog {
    starts: u64,
    /// The member has applied every entry from here to `applied` by itself since its start.
    first: u64,
    applied: u64,
}

/// The last use of a token on a member, by the member's own clock.
#[derive(Clone, Copy, Debug)]
struct LastUse {
    /// Not earlier than this.
    from_ns: u64,
    /// Not later than this, unless the member has restarted since. `None`: unknown.
    to_ns: Option<u64>,
    /// Whether a request without an outcome may still use the token.
    is_pending: bool,
    /// Number of starts of the member at that time.
    starts: u64,
}

/// The knowledge of all members.
#[derive(Debug, Default)]
pub(super) struct Tokens {
    members: BTreeMap<u32, MemberLog>,
    /// The last reading of each member's own clock.
    clocks: BTreeMap<u32, u64>,
    /// By the log index of the login and the member.
    uses: BTreeMap<(u64, u32), LastUse>,
}

impl Tokens {
    pub fn clock(&mut self, node: u32, local_ns: u64) {
        self.clocks.insert(node, local_ns);
    }

    pub fn now(&self, node: u32) -> u64 {
        self.clocks.get(&node).copied().unwrap_or(0)
    }

    fn member(&self, node: u32) -> MemberLog {
        self.members.get(&node).copied().unwrap_or_default()
    }

    /// The applied index of `node`.
    pub fn applied_on(&self, node: u32) -> u64 {
        self.member(node).applied
    }

    /// `node` has applied the entry at `index`.
    pub fn applied(&mut self, node: u32, index: u64) {
        self.members.entry(node).or_default().applied = index;
    }

    /// `node` started with the state of `applied` and a log up to `last_log`. Tokens of that log are lost.
    pub fn started(&mut self, node: u32, applied: u64, last_log: u64) {
        let member = self.members.entry(node).or_default();
        *member = MemberLog { starts: member.starts + 1, first: applied.max(last_log) + 1, applied };
    }

    /// A snapshot replaced the state of `node`. It contains no tokens.
    pub fn installed(&mut self, node: u32, index: u64) {
        let member = self.members.entry(node).or_default();
        (member.first, member.applied) = (index + 1, index);
    }

    /// A login at `node` ended. `called_ns` are the clocks of all members when it was called.
    pub fn issued(&mut self, index: u64, node: u32, called_ns: &BTreeMap<u32, u64>) {
        for (member, from_ns) in called_ns {
            let to_ns = (*member == node || self.knows(*member, index)).then_some(self.now(*member));
            let starts = self.member(*member).starts;
            self.uses
                .insert((index, *member), LastUse { from_ns: *from_ns, to_ns, is_pending: false, starts });
        }
    }

    /// Whether `node` has learned the token of the login at `index` since its start.
    fn knows(&self, node: u32, index: u64) -> bool {
        let member = self.member(node);
        (member.first..=member.applied).contains(&index)
    }

    /// Whether the token of the login at `index` must have expired on `node`.
    pub fn is_expired(&self, node: u32, index: u64) -> bool {
        let Some(last) = self.uses.get(&(index, node)) else { return false };
        let is_running = last.starts == self.member(node).starts;
        is_running && last.to_ns.is_some_and(|to_ns| self.now(node) >= to_ns + TTL_NS)
    }

    /// Whether the member that received the request of `caller` must know the token, up to now.
    pub fn must_know(&self, caller: &Caller, index: u64) -> bool {
        let node = caller.node;
        let Some(last) = self.uses.get(&(index, node)) else { return false };
        let is_recent = self.now(node) < last.from_ns + TTL_NS;
        is_recent && index <= caller.applied_on_member && self.knows(node, index)
    }

    /// A request with the token of the login at `index` ended at the member of `caller`. `is_accepted`: the
    /// member knew the token. `None`: unknown, and the member may still use the token.
    pub fn used(&mut self, caller: &Caller, index: u64, is_accepted: Option<bool>) {
        let (now, starts) = (self.now(caller.node), self.member(caller.node).starts);
        let Some(last) = self.uses.get_mut(&(index, caller.node)) else { return };
        match is_accepted {
            Some(true) if starts == caller.starts => {
                let is_pending = last.is_pending && last.starts == starts;
                let to_ns = (!is_pending).then_some(now);
                *last = LastUse { from_ns: caller.called_ns, to_ns, is_pending, starts };
            }
            Some(_) => {}
            None => (last.to_ns, last.is_pending, last.starts) = (None, true, starts),
        }
    }

    /// The clock, the number of starts and the applied index of `node` now.
    pub fn moment(&self, node: u32) -> (u64, u64, u64) {
        let member = self.member(node);
        (self.now(node), member.starts, member.applied)
    }
}
