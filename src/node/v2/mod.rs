//! The operations of the v2 API. Each checks the permissions of its client itself.
//!
//! A write is checked again when it is applied. A member that lags may not know a new user or permission, so writes and
//! quorum reads are denied only by the newest state.

mod counts;
mod hub;
mod queues;
mod statistics;
mod watch;

pub(super) use hub::Hub;
pub(crate) use hub::Snapshot;
pub(crate) use statistics::Statistics;
pub(crate) use watch::{Watch, Watcher};

use std::sync::Arc;

use super::Node;
use super::api::RequestContext;
use super::auth::Password;
use super::sharing::budgets::ClientMemory;
use crate::runtime::Runtime;
use crate::state::insight::Quoted;
use crate::state::v2::{Access, AuthChange, Caller, Command, Listing, Need, Outcome, Read, Refusal, Write};
use crate::types::{Error, Member};

/// What a request says about its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Credentials {
    None,
    Basic { name: String, password: String },
    Malformed,
}

/// The v2 API of a member that serves it, for one request.
pub(crate) struct V2Session<R: Runtime> {
    node: Node<R>,
    hub: Arc<Hub<R>>,
    credentials: Credentials,
    pub context: RequestContext,
}

impl<R: Runtime> Node<R> {
    pub(crate) fn serves_v2(&self) -> bool {
        self.inner.v2.is_some()
    }

    /// `None` without `--enable-v2`.
    pub(crate) fn v2(&self, credentials: Credentials, context: RequestContext) -> Option<V2Session<R>> {
        Some(V2Session { node: self.clone(), hub: self.inner.v2.clone()?, credentials, context })
    }

    /// Whether only the v3 API has authentication. Its users and roles do not apply to v2 keys, so nobody may use those.
    fn locks_v2(&self, access: &Access) -> bool {
        !access.is_enabled() && self.view().auth().is_enabled()
    }

    pub(super) fn warn_if_v2_is_closed(&self) {
        let view = self.view();
        match view.v2().summary() {
            Some(summary) if !self.serves_v2() => {
                tracing::warn!(
                    "this member does not serve the v2 API's {summary}; add --enable-v2 if clients need them"
                );
            }
            _ if self.serves_v2() && self.locks_v2(view.v2().access()) => {
                tracing::warn!(
                    "authentication is enabled for the v3 API but not for the v2 API, so v2 keys are refused; enable it \
                     through /v2/auth as the v3 API's root, or remove --enable-v2"
                )
            }
            _ => {}
        }
    }
}

impl<R: Runtime> V2Session<R> {
    pub fn node(&self) -> &Node<R> {
        &self.node
    }

    /// The state on this member, or with `is_quorum` one that has all completed writes.
    async fn snapshot(&self, is_quorum: bool) -> Result<Snapshot, Error> {
        if is_quorum {
            self.node.read_barrier(self.context).await?;
        }
        if self.node.has_diverged() { Err(Error::Stopped) } else { Ok(self.hub.snapshot()) }
    }

    /// A [`Self::snapshot`] in which the v2 API is not locked, or in which the v3 API's root sets up its authentication.
    async fn unlocked(&self, need: &Need, is_quorum: bool) -> Result<Snapshot, Refusal> {
        let is_locked = |snapshot: &Snapshot| self.node.locks_v2(snapshot.store.access());
        let mut snapshot = self.snapshot(is_quorum).await?;
        if is_locked(&snapshot) && !is_quorum {
            snapshot = self.snapshot(true).await?;
        }
        let is_allowed = !is_locked(&snapshot) || matches!(need, Need::Root) && self.is_v3_root().await?;
        if is_allowed { Ok(snapshot) } else { Err(Refusal::Denied) }
    }

    async fn is_v3_root(&self) -> Result<bool, Error> {
        let (name, password) = match &self.credentials {
            Credentials::Basic { name, password } => (Some(name.as_str()), Some(password)),
            Credentials::None => (self.node.scope.certificate_user().map(|name| &**name), None),
            Credentials::Malformed => (None, None),
        };
        let user = name.and_then(|name| self.node.view().auth().user(name).cloned());
        let Some(user) = user.filter(|user| self.node.view().auth().permit_admin(Some(user.id)).is_ok())
        else {
            return Ok(false);
        };
        let (logins, state) = (&self.node.inner.logins, self.node.reader());
        let is_root = match password {
            None => true,
            Some(_) if user.no_password => false,
            Some(password) => {
                logins.verify(state, &user.name, password.clone(), user.password_hash, self.context).await?
            }
        };
        if is_root {
            self.node.note_user(&user.name);
        }
        Ok(is_root)
    }

    async fn identify(&self, access: &Access) -> Result<Caller, Error> {
        let (name, password) = match &self.credentials {
            Credentials::Basic { name, password } if access.is_enabled() => (name, password),
            Credentials::Basic { .. } | Credentials::Malformed => return Ok(Caller::Unverified),
            Credentials::None => {
                let named = self.node.scope.certificate_user().and_then(|name| access.user(name).ok());
                return Ok(named.map_or(Caller::Guest, |user| Caller::User {
                    name: user.name.clone(),
                    password_hash: None,
                }));
            }
        };
        let Ok(user) = access.user(name) else { return Ok(Caller::Unverified) };
        let (logins, state, hash) = (&self.node.inner.logins, self.node.reader(), user.password_hash.clone());
        if !logins.verify(state, name, password.clone(), hash.clone(), self.context).await? {
            tracing::warn!(user = name, "v2 request with a wrong password");
            self.node.note_content(format_args!("wrong_password_of:{}", Quoted(name)));
            return Ok(Caller::Unverified);
        }

        self.node.note_user(name);
        Ok(Caller::User { name: user.name.clone(), password_hash: Some(hash) })
    }

    /// The state that permits `need`, and the client in it.
    async fn permitted(&self, need: &Need, is_quorum: bool) -> Result<(Snapshot, Caller), Refusal> {
        let snapshot = self.unlocked(need, is_quorum).await?;
        let caller = self.identify(snapshot.store.access()).await?;
        snapshot.store.access().permit(&caller, need).map(|()| (snapshot, caller))
    }

    /// The client, if the newest state may permit `need`.
    async fn admitted(&self, need: &Need) -> Result<Caller, Refusal> {
        let own = self.unlocked(need, false).await?.store;
        let caller = self.identify(own.access()).await?;
        if own.access().permit(&caller, need).is_ok() {
            return Ok(caller);
        }
        let newest = self.unlocked(need, true).await?.store;
        if newest.access().digest() == own.access().digest() {
            return Err(Refusal::Denied);
        }
        sometimes!("a member learns of a v2 permission before it denies a write");
        let caller = self.identify(newest.access()).await?;
        newest.access().permit(&caller, need).map(|()| caller)
    }

    async fn commit(&self, need: &Need, mut caller: Caller, command: impl Fn(Caller) -> Command) -> Outcome {
        self.node.require_common_level(self.context).await?;
        loop {
            match self.node.propose_v2(command(caller.clone()), &self.hub, self.context).await {
                Err(Refusal::Denied) => {}
                outcome => return outcome,
            }
            // Users have changed since the client was identified, or authentication was enabled.
            let newest = self.hub.snapshot().store;
            let known = self.identify(newest.access()).await?;
            if known == caller {
                return Err(Refusal::Denied);
            }
            caller = known;
            newest.access().permit(&caller, need)?;
        }
    }

    pub async fn write(&self, write: Write) -> Outcome {
        let need = write.need();
        let caller = self.admitted(&need).await?;
        // A member that lags may lack the directories.
        if self.hub.snapshot().store.is_too_deep(&write)
            && self.snapshot(true).await?.store.is_too_deep(&write)
        {
            return Err(Error::RequestTooLarge.into());
        }
        self.commit(&need, caller, |caller| Command::Write(caller, write.clone())).await
    }

    /// For root. A `password` replaces the hash in [`AuthChange::PutUser`].
    pub async fn change_auth(&self, mut change: AuthChange, password: Option<String>) -> Outcome {
        let caller = self.admitted(&Need::Root).await?;
        if let (AuthChange::PutUser { user, .. }, Some(password)) = (&mut change, password) {
            let (logins, state) = (&self.node.inner.logins, self.node.reader());
            user.password_hash =
                logins.hash(state, &user.name, Password::Plain(password), self.context).await?;
        }
        let commit = async |change: &AuthChange| {
            self.commit(&Need::Root, caller.clone(), |caller| Command::Auth(caller, change.clone())).await
        };
        if let Some(precaution) = self.snapshot(true).await?.store.access().precaution(&change) {
            commit(&precaution).await?;
        }
        commit(&change).await
    }

    pub async fn get(&self, read: &Read, is_quorum: bool) -> Result<(Listing, Snapshot), Refusal> {
        let (snapshot, _) = self.permitted(&read.need(), is_quorum).await?;
        let listing = Listing::new(snapshot.store.clone(), read.path.clone(), read.is_recursive);
        self.hub.counts.read(read.is_recursive, listing.is_ok());
        Ok((listing?, snapshot))
    }

    /// Begins a watch. The watcher's queue is charged to `memory`. Returns it with the store's index.
    pub async fn watch(
        &self,
        read: &Read,
        watch: Watch,
        memory: &ClientMemory,
    ) -> Result<(Watcher<R>, u64), Refusal> {
        let (_, caller) = self.permitted(&read.need(), false).await?;
        Watcher::begin(self.node.clone(), self.hub.clone(), read, watch, caller, memory)
    }

    /// The users and roles, for root.
    pub async fn access(&self, is_quorum: bool) -> Result<Access, Refusal> {
        Ok(self.permitted(&Need::Root, is_quorum).await?.0.store.access().clone())
    }

    /// Open to everyone.
    pub fn is_auth_enabled(&self) -> bool {
        self.hub.snapshot().store.access().is_enabled()
    }

    /// Raft's commit index as etcd counts it, and its term.
    pub fn raft_position(&self) -> (u64, u64) {
        let status = self.node.inner.consensus.status();
        (status.committed_index.map_or(0, |index| index + 1), status.term)
    }

    pub fn statistics(&self) -> Statistics {
        Statistics::of(&self.node, &self.hub)
    }

    /// Open to everyone.
    pub fn members(&self) -> Vec<Member> {
        self.node.view().members()
    }

    pub fn is_removed(&self, member: u64) -> bool {
        self.node.view().is_removed(member)
    }

    /// Open to everyone.
    pub fn leader(&self) -> Option<u64> {
        self.node.inner.consensus.status().leader
    }
}
