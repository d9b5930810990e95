//! Authentication and permissions: the user behind a token, logins, and the management of users and roles.
//!
//! A request carries its user in [`RequestContext::login`]. Each method of [`Node`] that reads or changes
//! data checks the permissions of that user itself.
//!
//! Passwords are hashed and compared outside the apply path, so the log has only hashes. A write is checked before it
//! is proposed, and again when it is applied. Its entry carries the caller and the auth revision at which the caller
//! was identified, and is rejected if users or roles have changed since.

mod logins;
mod manage;
mod password;
mod tokens;
mod verified;

pub(super) use logins::Logins;
pub(crate) use password::hash as hash_password;

use std::sync::Arc;

use super::Node;
use super::api::{Header, RequestContext};
use crate::runtime::Runtime;
use crate::types::{Command, Duty, Error, Login};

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
        Node { inner: self.inner.clone(), scope: self.scope.with_certificate_user(name) }
    }

    /// The login of the user in the client's certificate, for requests without a token (etcd:A16). Without such a user
    /// the login has no permissions.
    pub fn certificate_login(&self) -> Option<Login> {
        self.scope.certificate_user().map(|name| self.view().certificate_login(name))
    }

    /// Whether requests without a token have the user in the client's certificate.
    pub fn has_certificate_user(&self) -> bool {
        self.scope.certificate_user().is_some() && self.view().auth().is_enabled()
    }

    /// The login of `token`, `None` while authentication is disabled. Waits until this member has applied
    /// the login.
    ///
    /// Errors: InvalidAuthToken (etcd:A5), Stopped.
    pub async fn identify(&self, token: &str, context: RequestContext) -> Result<Option<Login>, Error> {
        let login = self.inner.logins.identify(self.reader(), token, context).await?;
        Ok(login.inspect(|login| self.note_login(*login)))
    }

    /// Checks that the user has the role root, as far as this member knows.
    ///
    /// Errors: UserEmpty, UserNotFound, PermissionDenied, InvalidAuthToken.
    pub fn permit_admin(&self, context: RequestContext) -> Result<(), Error> {
        let view = self.view();
        view.auth().permit_admin(view.user_of(context.login)?)
    }

    /// The same for the role root or that of `duty`.
    pub fn permit_duty(&self, context: RequestContext, duty: Duty) -> Result<(), Error> {
        let view = self.view();
        view.auth().permit_duty(view.user_of(context.login)?, duty)
    }

    /// Checks that there is a user, whatever its roles. Errors: UserEmpty, InvalidAuthToken.
    #[doc(hidden)]
    pub fn permit_any(&self, context: RequestContext) -> Result<(), Error> {
        let view = self.view();
        view.auth().permit_any(view.user_of(context.login)?)
    }

    /// Rejects a command that apply would deny, so that it takes no space in the log and the backup. This member may not
    /// know a new permission yet, so only the newest state denies.
    ///
    /// Errors: PermissionDenied, UserNotFound; then also those of a linearizable read.
    pub(super) async fn permit_proposal(
        &self,
        command: &Command,
        context: RequestContext,
    ) -> Result<(), Error> {
        let is_denied =
            |result: &Result<(), Error>| matches!(result, Err(Error::PermissionDenied | Error::UserNotFound));
        if context.login.is_none() || !is_denied(&self.view().permit_command(context.login, command)) {
            return Ok(());
        }
        sometimes!("a write is denied before it reaches the log");
        Box::pin(self.read_barrier(context)).await?.permit_command(context.login, command)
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
        let (token, revision) =
            self.inner.logins.log_in(self.reader(), self.proposer(), name, password, context).await?;
        Ok((token, self.header(revision)))
    }
}
