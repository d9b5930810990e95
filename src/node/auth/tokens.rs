//! The tokens that logins gave out. Every member has all of them, in memory only. A token expires once it
//! has not been used on this member for `auth-token-ttl` (etcd:A14).

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use crate::runtime::Instant;
use crate::types::{Gauges, LogPosition, UserId};

/// Number of tokens below which expired ones are not looked for.
const MIN_SWEEP: usize = 64;
/// Tokens that a sweep examines for each new one. So it ends before their number has doubled.
const SWEEP_STEP: usize = 8;

/// The tokens of one member.
#[derive(Debug)]
pub(in crate::node) struct Tokens {
    ttl: Duration,
    /// The end of the log when the member started. Tokens of entries up to here were lost with the process
    /// that had them in memory.
    lost: Option<LogPosition>,
    /// By their letters.
    issued: BTreeMap<String, IssuedToken>,
    /// Number of tokens at which the removal of expired ones begins.
    sweep_at: usize,
    /// The last token that it has examined, while it is in progress.
    swept: Option<String>,
}

/// The user of a token and its entry in the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct IssuedToken {
    pub user: UserId,
    /// The auth revision of the login.
    pub auth_revision: u64,
    /// The log index of the login, which is the second part of the token.
    pub index: u64,
    expires: Instant,
}

impl Tokens {
    /// No tokens. `lost` is the end of the log at the start of the member.
    pub fn new(ttl: Duration, lost: Option<LogPosition>) -> Self {
        Tokens { ttl, lost, issued: BTreeMap::new(), sweep_at: knob!(MIN_SWEEP, 2), swept: None }
    }

    /// Adds the gauge of the tokens. Expired tokens count until the next removal.
    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("auth.tokens", self.issued.len()).limit(2 * self.sweep_at).idle_limit(2 * self.sweep_at);
    }

    /// Adds the token of the login at position `at` of the log.
    pub fn add(&mut self, letters: String, user: UserId, auth_revision: u64, at: LogPosition, now: Instant) {
        // A later term may have replaced the uncommitted end of the log, so the index alone does not decide.
        if self.lost.is_some_and(|lost| at.term <= lost.term && at.index <= lost.index) {
            return;
        }
        if self.swept.is_some() || self.issued.len() >= self.sweep_at {
            self.sweep(now);
        }
        let token = IssuedToken { user, auth_revision, index: at.index, expires: now + self.ttl };
        self.issued.insert(letters, token);
        assert!(self.issued.len() <= 2 * self.sweep_at, "expired tokens are swept as more are added");
    }

    /// Takes the next step of the removal.
    fn sweep(&mut self, now: Instant) {
        let swept = self.swept.take().unwrap_or_default();
        let next = self.issued.range::<String, _>((Excluded(&swept), Unbounded)).take(SWEEP_STEP);
        let next: Vec<_> = next.map(|(letters, token)| (letters.clone(), token.expires)).collect();
        for (letters, _) in next.iter().filter(|(_, expires)| *expires <= now) {
            self.issued.remove(letters);
        }
        self.swept = next.into_iter().nth(SWEEP_STEP - 1).map(|(letters, _)| letters);
        if self.swept.is_none() {
            self.sweep_at = knob!(MIN_SWEEP, 2).max(2 * self.issued.len());
        }
    }

    /// The token with `letters`, unless it has expired. Its time begins anew.
    pub(super) fn touch(&mut self, letters: &str, now: Instant) -> Option<IssuedToken> {
        let token = self.issued.get_mut(letters)?;
        if token.expires <= now {
            sometimes!("a client uses a token that has expired");
            self.issued.remove(letters);
            return None;
        }
        token.expires = now + self.ttl;
        Some(*token)
    }
}

/// Splits a token into its letters and the log index of its login.
pub(super) fn parse(token: &str) -> Option<(&str, u64)> {
    let (letters, index) = token.split_once('.')?;
    // Only the exact form that was given out: no sign, no leading zeros.
    let is_exact =
        index.bytes().all(|byte| byte.is_ascii_digit()) && !(index.len() > 1 && index.starts_with('0'));
    if !is_exact {
        return None;
    }
    Some((letters, index.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// etcd:A14.
    #[test]
    fn unused_tokens_expire() {
        let at = |ms: u64| Instant::default() + Duration::from_millis(ms);
        let entry = |term, index| LogPosition { term, leader: 1, index };
        let mut tokens = Tokens::new(Duration::from_millis(300), Some(entry(2, 5)));
        tokens.add("lost".into(), 2, 3, entry(2, 5), at(0));
        tokens.add("new".into(), 2, 3, entry(2, 6), at(0));
        tokens.add("replaced".into(), 2, 3, entry(3, 5), at(0));
        assert!(tokens.touch("replaced", at(1)).is_some(), "its term is later");
        assert!(tokens.touch("lost", at(1)).is_none(), "the log had it at the start");
        assert_eq!(tokens.touch("new", at(299)).map(|token| (token.user, token.index)), Some((2, 6)));
        assert!(tokens.touch("new", at(598)).is_some());
        assert!(tokens.touch("new", at(898)).is_none());
        assert!(tokens.touch("new", at(0)).is_none(), "an expired token is removed");
    }

    #[test]
    fn expired_tokens_are_removed() {
        let mut tokens = Tokens::new(Duration::from_millis(100), None);
        for n in 0..10_000 {
            let at = LogPosition { term: 1, leader: 1, index: n + 1 };
            tokens.add(format!("{n}"), 2, 2, at, Instant(n * 1_000_000));
        }
        assert!(tokens.issued.len() <= 300, "{}", tokens.issued.len());
    }

    #[test]
    fn a_login_removes_only_a_few_expired_tokens() {
        let mut tokens = Tokens::new(Duration::from_secs(1), None);
        for n in 0..20_000 {
            let (at, before) = (LogPosition { term: 1, leader: 1, index: n + 1 }, tokens.issued.len());
            tokens.add(format!("{n}"), 2, 2, at, Instant(n / 4000 * 2_000_000_000));
            assert!(tokens.issued.len() + SWEEP_STEP > before, "login {n}");
        }
        assert!(tokens.issued.len() < 10_000, "{}", tokens.issued.len());
    }

    #[test]
    fn tokens_have_two_parts() {
        assert_eq!(parse("abc.12"), Some(("abc", 12)));
        for bad in
            ["", "abc", "abc.", "abc.x", "abc.-1", "abc.+1", "abc.1.2", "abc.012", "a.99999999999999999999"]
        {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
