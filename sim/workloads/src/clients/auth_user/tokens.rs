//! Logins, and the tokens of a client.

use std::collections::BTreeMap;

use etched::runtime::timeout;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_testkit::Failure;
use sim_check::Token;
use sim_world::SimRuntime;

use super::{AuthUser, WITHOUT_PASSWORD};
use crate::clients::session::CALL_TIMEOUT;

/// Earlier tokens that a client keeps.
const MAX_OLD: usize = 6;

/// A token of a client.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct HeldToken {
    /// The token on the wire.
    pub text: String,
    /// The token as the checks know it.
    pub known: Token,
}

/// The passwords that a user has in a run, at different times.
pub(super) fn passwords_of(name: &str) -> [String; 2] {
    [format!("secret of {name}"), format!("secret of {name}, changed")]
}

impl AuthUser {
    /// Gets a new token. Without one the client sends requests without a user.
    pub(super) async fn log_in(&mut self) {
        let replaced = self.token.take();
        self.old_tokens.extend(replaced);
        let (name, password) = (self.name.clone(), passwords_of(&self.name)[self.password].clone());
        let times = if self.random.below(3) == 0 { 2 } else { 1 };
        for _ in 0..times {
            // The first of two tokens stays unused for a while.
            self.old_tokens.extend(self.token.take());
            self.token = self.log_in_as(&name, &password).await;
        }
        if self.token.is_none() {
            self.password = 1 - self.password;
        }
        if self.old_tokens.len() > MAX_OLD {
            self.old_tokens.drain(..self.old_tokens.len() - MAX_OLD);
        }
    }

    /// Logs in with a name and a password that may be wrong.
    pub(super) async fn log_in_as_another(&mut self) {
        let names = [self.name.as_str(), WITHOUT_PASSWORD, "nobody", ""];
        let name = (*self.random.pick(&names).unwrap_or(&"")).to_string();
        let mut passwords = passwords_of(&name).to_vec();
        passwords.extend(["".to_string(), "wrong".to_string()]);
        let password = self.random.pick(&passwords).cloned().unwrap_or_default();
        let token = self.log_in_as(&name, &password).await;
        self.old_tokens.extend(token);
    }

    async fn log_in_as(&mut self, name: &str, password: &str) -> Option<HeldToken> {
        let channel = self.session.connect().await?;
        let run = self.session.run.clone();
        let clocks: BTreeMap<u32, u64> =
            run.members.iter().map(|member| (member.0, run.world.clock(*member).now_ns())).collect();
        let call = run.checks().on_login_call(name, password, self.session.member().0, clocks);
        let request = pb::AuthenticateRequest { name: name.to_string(), password: password.to_string() };
        let mut auth = AuthClient::new(channel);
        let response = timeout::<SimRuntime, _>(CALL_TIMEOUT, auth.authenticate(request)).await;
        for member in &run.members {
            run.checks().on_local_clock(member.0, run.world.clock(*member).now_ns());
        }
        let outcome = match response {
            Some(Ok(response)) => Ok(response.into_inner().token),
            Some(Err(status)) => Err(Failure::from(&status)),
            None => {
                self.session.next_member();
                return None;
            }
        };
        let known = run.checks().on_login_return(&call, outcome.as_deref());
        match known {
            Ok(known) => Some(HeldToken { text: outcome.ok()?, known: known? }),
            Err(violation) => {
                run.judge(Err(violation));
                None
            }
        }
    }

    /// The client's simple token with a slight flaw. `None` without a token.
    fn draw_misspelled_token(&mut self) -> Option<HeldToken> {
        let (letters, index) = self.token.as_ref()?.text.split_once('.')?;
        let text = match self.random.below(4) {
            0 => format!("{letters}.0{index}"),
            1 => format!("{letters}.+{index}"),
            2 => format!("{}.{index}", letters.get(1..)?),
            _ => format!("{letters}x.{index}"),
        };
        Some(HeldToken { text, known: Token::forged() })
    }

    /// The token of the next request: mostly the newest one, sometimes an earlier one, a forged one or none.
    pub(super) fn draw_token(&mut self) -> Option<HeldToken> {
        match self.random.below(20) {
            0 => None,
            1 => {
                let forged = ["", "x", "abcdefghijklmnop.1", "abcdefghijklmnop.12x", "abc.1.2"];
                let text = (*self.random.pick(&forged).unwrap_or(&"x")).to_string();
                Some(HeldToken { text, known: Token::forged() })
            }
            2..5 => self.random.pick(&self.old_tokens).cloned().or_else(|| self.token.clone()),
            5 | 6 => self.draw_signed_token().or_else(|| self.draw_misspelled_token()),
            7..13 if self.certificate.is_some() => None,
            _ => self.token.clone(),
        }
    }
}
