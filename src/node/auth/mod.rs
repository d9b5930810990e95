//! Authentication and permissions: the user behind a token, logins, and the management of users and roles.
//!
//! A request carries its user in [`RequestContext::login`]. Each method of [`Node`] that reads or changes
//! data checks the permissions of that user itself.

mod manage;
mod password;
mod tokens;

pub(super) use tokens::Tokens;

use std::sync::Arc;

use rand_chacha::rand_core::Rng;

use super::Node;
use super::api::{Header, RequestContext};
use super::sharing::Requester;
use crate::jwt::Claims;
use crate::raft::CallError;
use crate::runtime::{Runtime, timeout};
use crate::types::{AuthCommand, Command, Error, Login, Response, UNKNOWN_USER};

/// Letters of a token (etcd:A14).
const TOKEN_LETTERS: usize = 16;
const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// A new password as the client sent it (etcd:A18).
pub enum Password {
    /// The password.
    Plain(String),
    /// Its bcrypt hash.
    Hash(Vec<u8>),
}

impl<R: Runtime> Node<R> {
    /// A handle for requests of a client whose certificate names a user.
    pub fn for_user(&self, name: Arc<str>) -> Node<R> {
        Node { user_name: Some(Arc::new(name)), ..self.clone() }
    }

    /// The login of the user in the client's certificate, for requests without a token (etcd:A16). Without such a user
    /// the login has no permissions.
    pub fn certificate_login(&self) -> Option<Login> {
        let name = self.user_name.as_ref()?;
        let user = self.view().auth().user(name).map_or(UNKNOWN_USER, |user| user.id);
        // A new password does not matter to the certificate.
        Some(Login { user, since: u64::MAX })
    }

    /// Whether requests without a token have the user in the client's certificate.
    pub fn has_certificate_user(&self) -> bool {
        self.user_name.is_some() && self.view().auth().is_enabled()
    }

    /// The login of `token`, `None` while authentication is disabled. Waits until this member has applied
    /// the login.
    ///
    /// Errors: InvalidAuthToken (etcd:A5), Stopped.
    pub async fn identify(&self, token: &str, context: RequestContext) -> Result<Option<Login>, Error> {
        if !self.view().auth().is_enabled() {
            return Ok(None);
        }
        if let Some(jwt) = &self.inner.jwt {
            return self.identify_by_claims(jwt.verify(token).ok_or(Error::InvalidAuthToken)?, context).await;
        }
        let (letters, index) = tokens::parse(token).ok_or(Error::InvalidAuthToken)?;
        let mut issued = self.inner.tokens().touch(letters, R::now());
        if issued.is_none() {
            sometimes!("a client uses a token before the member has applied its login");
            match self.inner.consensus.wait_applied(index, self.deadline(context)).await {
                Ok(()) => issued = self.inner.tokens().touch(letters, R::now()),
                Err(CallError::Stopped) => return Err(Error::Stopped),
                Err(_) => {}
            }
        }
        let issued = issued.filter(|issued| issued.index == index).ok_or(Error::InvalidAuthToken)?;
        let login = Login { user: issued.user, since: issued.auth_revision };
        // The permission check looks again: the token may be revoked between here and there.
        Ok(self.view().user_of(Some(login))?.map(|_| login))
    }

    /// The login of a signed token (etcd:A15).
    async fn identify_by_claims(
        &self,
        claims: Claims,
        context: RequestContext,
    ) -> Result<Option<Login>, Error> {
        let mut view = self.view();
        if claims.auth_revision > view.auth().revision() {
            sometimes!("a client uses a signed token before the member has applied the change of its user");
            view = self.read_barrier(context).await?;
        }
        let user = view.auth().user(&claims.user).ok_or(Error::InvalidAuthToken)?.id;
        let login = Login { user, since: claims.auth_revision };
        Ok(view.user_of(Some(login))?.map(|_| login))
    }

    /// Checks that the user has the role root, as far as this member knows.
    ///
    /// Errors: UserEmpty, UserNotFound, PermissionDenied, InvalidAuthToken.
    pub fn permit_admin(&self, context: RequestContext) -> Result<(), Error> {
        let view = self.view();
        view.auth().permit_admin(view.user_of(context.login)?)
    }

    /// Checks that there is a user, whatever its roles. Errors: UserEmpty, InvalidAuthToken.
    #[doc(hidden)]
    pub fn permit_any(&self, context: RequestContext) -> Result<(), Error> {
        let view = self.view();
        view.auth().permit_any(view.user_of(context.login)?)
    }

    /// Auth.Authenticate: a new token for the user `name`, if `password` is right (etcd:A13).
    ///
    /// Errors: AuthNotEnabled, AuthFailed, NoPasswordUser, TokenNotSigned; as [`Node::propose`].
    pub async fn authenticate(
        &self,
        name: String,
        password: String,
        context: RequestContext,
    ) -> Result<(String, Header), Error> {
        loop {
            let view = self.read_barrier(context).await?;
            let auth = view.auth();
            if !auth.is_enabled() {
                return Err(Error::AuthNotEnabled);
            }
            let user = auth.user(&name).ok_or(Error::AuthFailed)?;
            if user.no_password {
                return Err(Error::NoPasswordUser);
            }
            let (auth_revision, hash, given) =
                (auth.revision(), user.password_hash.clone(), password.clone());
            if !self.hashing(&name, context, move || password::verify(&given, &hash)).await? {
                tracing::warn!(user = name, "login with a wrong password");
                return Err(Error::AuthFailed);
            }
            if let Some(jwt) = &self.inner.jwt {
                let token = jwt.sign(&Claims { user: name, auth_revision }).ok_or(Error::TokenNotSigned)?;
                return Ok((token, self.header(view.revision())));
            }
            let command =
                AuthCommand::Authenticate { name: name.clone(), auth_revision, secret: self.pick_letters() };
            match self.propose(Command::Auth(command), context).await {
                // A user changed since the password was verified, perhaps this one.
                Err(Error::AuthOldRevision) => {
                    sometimes!("users change during a login");
                }
                Err(error) => return Err(error),
                Ok((Response::Authenticated { secret, .. }, header)) => {
                    let issued = self.inner.tokens().touch(&secret, R::now());
                    let index = issued.ok_or(Error::InvalidAuthToken)?.index;
                    return Ok((format!("{secret}.{index}"), header));
                }
                Ok((other, _)) => super::propose::unexpected(&other),
            }
        }
    }

    /// Runs `work`, which hashes a password of `user`, within the limits of `WorkSlots` and the deadline.
    ///
    /// Errors: TooManyRequests, Timeout, DeadlineExceeded, Stopped.
    async fn hashing<T: Send + 'static>(
        &self,
        user: &str,
        context: RequestContext,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let login = Requester { user: user.to_owned(), connection: context.connection };
        let done = self.inner.hashing.run::<R, _>(login, work);
        let in_time = timeout::<R, _>(self.deadline(context) - R::now(), done).await;
        in_time.unwrap_or_else(|| Err(self.timed_out(context)))
    }

    fn pick_letters(&self) -> String {
        let mut rng = self.inner.secrets();
        // The high half of 52 times 64 random bits: no letter is more likely than another by over 2^-58.
        let letter = |random: u64| LETTERS[((u128::from(random) * 52) >> 64) as usize] as char;
        (0..TOKEN_LETTERS).map(|_| letter(rng.next_u64())).collect()
    }
}
