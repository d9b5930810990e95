//! Logins: the name, the password and the token that a member issues for them (etcd:A13, etcd:A14).

use std::collections::BTreeMap;

use etched_testkit::Failure;
use etched_testkit::users::AUTH_FAILED;

use super::tokens::{Issued, Proof, Token};
use super::{Permissions, SigningKeys};
use crate::operation::is_ambiguous;
use crate::violation::{Violation, violation};

/// A login that a client has requested.
#[derive(Clone, Debug)]
pub struct LoginCall {
    name: String,
    password: String,
    node: u32,
    changes: usize,
    /// The oldest key that members may have signed with.
    oldest_key: usize,
    /// The clocks of all members.
    called_ns: BTreeMap<u32, u64>,
}

impl Permissions {
    /// A client is about to log in at `node`.
    pub fn login_called(
        &self,
        name: &str,
        password: &str,
        node: u32,
        called_ns: BTreeMap<u32, u64>,
    ) -> LoginCall {
        let (name, password) = (name.to_string(), password.to_string());
        LoginCall {
            name,
            password,
            node,
            changes: self.versions.len() - 1,
            oldest_key: self.oldest_key(),
            called_ns,
        }
    }

    /// The login ended with a token or an error.
    pub fn login_returned(
        &mut self,
        call: &LoginCall,
        outcome: Result<&str, &Failure>,
    ) -> Result<Option<Token>, Violation> {
        let versions = &self.versions[call.changes..];
        let mut results = versions.iter().map(|users| users.log_in(&call.name, &call.password));
        let is_right = match outcome {
            Ok(_) => results.any(|result| result.is_ok()),
            Err(failure) if is_ambiguous(failure) && !is_of_login(failure) => true,
            // The user may have changed between the check of the password and the issue of the token.
            Err(failure) if failure.text == AUTH_FAILED && versions.len() > 1 => true,
            Err(failure) => results.any(|result| result == Err(&failure.text)),
        };
        if !is_right {
            violation!("auth:permissions-enforced", "{call:?} ended with {outcome:?}");
        }
        let Ok(token) = outcome else { return Ok(None) };
        if let Some(signing) = &self.signing {
            let Some(issued) = self.signed_login(signing, call, token) else {
                violation!(
                    "auth:signed-tokens",
                    "{call:?} ended with the key and claims {:?}",
                    signing.read(token, 0)
                );
            };
            return Ok(Some(Token { issued: Some(issued) }));
        }
        let Some(index) = token.split_once('.').and_then(|(_, index)| index.parse().ok()) else {
            violation!("auth:permissions-enforced", "{call:?} ended with the token {token}");
        };
        self.tokens.issued(index, call.node, &call.called_ns);
        let changes = self.changes_at(index);
        Ok(Some(Token {
            issued: Some(Issued { user: call.name.clone(), changes, proof: Proof::Logged(index) }),
        }))
    }

    /// The login that a signed token stands for. `None` if the token does not fit the call.
    fn signed_login(&self, signing: &SigningKeys, call: &LoginCall, token: &str) -> Option<Issued> {
        let (key, claims) = signing.read(token, call.oldest_key)?;
        let changes = (call.changes..self.versions.len()).find(|changes| {
            let users = &self.versions[*changes];
            claims["revision"] == users.revision() && users.log_in(&call.name, &call.password).is_ok()
        })?;
        let [earliest, latest] = [*call.called_ns.get(&call.node)?, self.tokens.now(call.node)]
            .map(|at| signing.expiry(call.node, at));
        let expires = claims["exp"].as_u64().filter(|expires| (earliest..=latest).contains(expires))?;
        (claims["username"] == call.name).then(|| Issued {
            user: call.name.clone(),
            changes,
            proof: Proof::Signed { key, expires },
        })
    }
}

/// Whether the error is one that only a login has.
fn is_of_login(failure: &Failure) -> bool {
    failure.text == AUTH_FAILED
        || failure.text == "etcdserver: authentication is not enabled"
        || failure.text.starts_with("auth: ")
}
