//! The management of users and roles. Changes are checked when they are applied, queries on the view that
//! answers them.

use super::Password;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::runtime::Runtime;
use crate::types::{AuthCommand, Command, Error, Permission};

impl<R: Runtime> Node<R> {
    /// Auth.UserAdd; without a password nobody can log in as this user.
    ///
    /// Errors: UserEmpty, UserAlreadyExist, PasswordTooLong; as [`Node::auth_change`].
    pub async fn user_add(
        &self,
        name: String,
        password: Option<Password>,
        context: RequestContext,
    ) -> Result<Header, Error> {
        let no_password = password.is_none();
        let password_hash = match password {
            Some(password) => self.hash(&name, password, context).await?,
            None => Vec::new(),
        };
        self.auth_change(AuthCommand::UserAdd { name, password_hash, no_password }, context).await
    }

    /// Auth.UserChangePassword. Errors: UserNotFound, PasswordTooLong; as [`Node::auth_change`].
    pub async fn user_change_password(
        &self,
        name: String,
        password: Password,
        context: RequestContext,
    ) -> Result<Header, Error> {
        let password_hash = self.hash(&name, password, context).await?;
        self.auth_change(AuthCommand::UserChangePassword { name, password_hash }, context).await
    }

    /// All other changes of users and roles.
    ///
    /// Errors: those of the change itself; UserEmpty, UserNotFound and PermissionDenied without the role
    /// root; as [`Node::propose`].
    pub async fn auth_change(&self, command: AuthCommand, context: RequestContext) -> Result<Header, Error> {
        debug_assert!(!matches!(command, AuthCommand::Authenticate { .. }), "a login needs a password");
        self.propose(Command::Auth(command), context).await.map(|(_, header)| header)
    }

    /// Auth.AuthStatus, open to everyone: whether authentication is enabled, and the auth revision.
    pub async fn auth_status(&self, context: RequestContext) -> Result<(bool, u64, Header), Error> {
        let view = self.read_barrier(context).await?;
        view.user_of(context.login)?;
        Ok((view.auth().is_enabled(), view.auth().revision(), self.header(view.revision())))
    }

    /// Auth.UserGet: the roles of the user `name` (etcd:A10).
    ///
    /// Errors: UserNotFound; as [`Node::permit_admin`] for other users; as a linearizable read.
    pub async fn user_get(
        &self,
        name: &str,
        context: RequestContext,
    ) -> Result<(Vec<String>, Header), Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_user_get(view.user_of(context.login)?, name)?;
        let user = view.auth().user(name).ok_or(Error::UserNotFound)?;
        Ok((user.roles.clone(), self.header(view.revision())))
    }

    /// Auth.RoleGet: the permissions of the role `name` (etcd:A10), `None` for the role root, which has all.
    ///
    /// Errors: RoleNotFound; as [`Node::permit_admin`] for roles of other users; as a linearizable read.
    pub async fn role_get(
        &self,
        name: &str,
        context: RequestContext,
    ) -> Result<(Option<Vec<Permission>>, Header), Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_role_get(view.user_of(context.login)?, name)?;
        let role = view.auth().role(name).ok_or(Error::RoleNotFound)?;
        let permissions = (name != crate::auth::ROOT).then(|| role.permissions.clone());
        Ok((permissions, self.header(view.revision())))
    }

    /// Auth.UserList. Errors as those of [`Node::permit_admin`] and of a linearizable read.
    pub async fn user_list(&self, context: RequestContext) -> Result<(Vec<String>, Header), Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_admin(view.user_of(context.login)?)?;
        let names = view.auth().users().map(|user| user.name.clone()).collect();
        Ok((names, self.header(view.revision())))
    }

    /// Auth.RoleList. Errors as those of [`Node::permit_admin`] and of a linearizable read.
    pub async fn role_list(&self, context: RequestContext) -> Result<(Vec<String>, Header), Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_admin(view.user_of(context.login)?)?;
        let names = view.auth().roles().map(|role| role.name.clone()).collect();
        Ok((names, self.header(view.revision())))
    }

    /// The hash of a new password. Permission is checked first, so that only root can cause this work.
    ///
    /// Errors: as [`Node::permit_admin`]; PasswordTooLong; InvalidAuthMgmt for a hash of too high a cost.
    async fn hash(&self, user: &str, password: Password, context: RequestContext) -> Result<Vec<u8>, Error> {
        self.permit_admin(context)?;
        self.inner.logins.hash(self.reader(), user, password, context).await
    }
}
