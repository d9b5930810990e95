//! The management of users and roles. Changes are checked when they are applied, queries on the view that
//! answers them.

use std::time::Duration;

use super::Password;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::lists::are_many;
use crate::runtime::Runtime;
use crate::state::auth::{Auth, ROOT};
use crate::types::{AuthCommand, Command, Error, Permission};

/// Pause after a step of `--enable-auth` has failed.
const ENABLE_RETRY: Duration = Duration::from_millis(500);

impl<R: Runtime> Node<R> {
    /// Enables authentication. A missing user root is added without a password. Other members may do the same meanwhile.
    pub(in crate::node) async fn enable_auth(&self) {
        let root = || ROOT.to_owned();
        loop {
            let auth = self.view().auth().clone();
            let step = match auth.user(ROOT) {
                _ if auth.is_enabled() => return,
                None => AuthCommand::UserAdd { name: root(), password_hash: Vec::new(), no_password: true },
                Some(_) if auth.role(ROOT).is_none() => AuthCommand::RoleAdd { name: root() },
                Some(user) if user.roles().any(|role| role == ROOT) => AuthCommand::Enable,
                Some(_) => AuthCommand::UserGrantRole { user: root(), role: root() },
            };
            sometimes!("a member enables authentication at its start");
            if let Err(error) = self.auth_change(step, RequestContext::default()).await {
                R::sleep(ENABLE_RETRY).await;
                if self.view().auth().revision() == auth.revision() && !self.view().auth().is_enabled() {
                    tracing::warn!(%error, "--enable-auth has not succeeded yet, so no client is served; will retry");
                }
            }
        }
    }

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

    /// Auth.UserGet: what `finish` makes of the roles of the user `name` (etcd:A10), perhaps on another thread.
    ///
    /// Errors: UserNotFound; as [`Node::permit_admin`] for other users; as a linearizable read; TooManyRequests.
    pub async fn user_get<T: Send + 'static>(
        &self,
        name: &str,
        context: RequestContext,
        finish: impl FnOnce(Vec<String>, Header) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_user_get(view.user_of(context.login)?, name)?;
        let user = view.auth().user(name).cloned().ok_or(Error::UserNotFound)?;
        let (is_long, header) = (are_many(user.roles().map(str::len)), self.header({ view }.revision()));
        self.make_list(is_long, context, move || finish(user.roles().map(str::to_owned).collect(), header))
            .await
    }

    /// Auth.RoleGet: the same for the permissions of the role `name`, `None` for the role root, which has all.
    ///
    /// Errors: RoleNotFound; otherwise as [`Node::user_get`].
    pub async fn role_get<T: Send + 'static>(
        &self,
        name: &str,
        context: RequestContext,
        finish: impl FnOnce(Option<Vec<Permission>>, Header) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_role_get(view.user_of(context.login)?, name)?;
        let role = view.auth().role(name).cloned().ok_or(Error::RoleNotFound)?;
        let is_long = are_many(role.ranges().map(|range| range.key.len() + range.range_end.len()));
        let (is_listed, header) = (name != ROOT, self.header({ view }.revision()));
        self.make_list(is_long, context, move || finish(is_listed.then(|| role.list()), header)).await
    }

    /// Auth.UserList: the same for the names of all users. Errors as [`Node::user_get`].
    pub async fn user_list<T: Send + 'static>(
        &self,
        context: RequestContext,
        finish: impl FnOnce(Vec<String>, Header) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (auth, header) = self.auth_for_admin(context).await?;
        let is_long = are_many(auth.users().map(|user| user.name.len()));
        let make = move || finish(auth.users().map(|user| user.name.to_string()).collect(), header);
        self.make_list(is_long, context, make).await
    }

    /// Auth.RoleList: the same for the names of all roles.
    pub async fn role_list<T: Send + 'static>(
        &self,
        context: RequestContext,
        finish: impl FnOnce(Vec<String>, Header) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (auth, header) = self.auth_for_admin(context).await?;
        let is_long = are_many(auth.roles().map(|(name, _)| name.len()));
        let make = move || finish(auth.roles().map(|(name, _)| name.to_owned()).collect(), header);
        self.make_list(is_long, context, make).await
    }

    async fn auth_for_admin(&self, context: RequestContext) -> Result<(Auth, Header), Error> {
        let view = self.read_barrier(context).await?;
        view.auth().permit_admin(view.user_of(context.login)?)?;
        Ok((view.auth().clone(), self.header(view.revision())))
    }

    /// The hash of a new password. Permission is checked first, so that only root can cause this work.
    ///
    /// Errors: as [`Node::permit_admin`]; PasswordTooLong; InvalidAuthMgmt for a hash of too high a cost.
    async fn hash(&self, user: &str, password: Password, context: RequestContext) -> Result<Vec<u8>, Error> {
        self.permit_admin(context)?;
        self.inner.logins.hash(self.reader(), user, password, context).await
    }
}
