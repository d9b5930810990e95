//! Passwords and tokens: what a member knows of its users beyond the replicated state.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::Password;
use super::password::{self, MAX_CLIENT_COST};
use super::tokens::{self, Tokens};
use super::verified::Verified;
use crate::node::NodeConfig;
use crate::node::api::{RequestContext, unexpected};
use crate::node::handles::{Proposer, Reader};
use crate::node::jwt::{Claims, Jwt};
use crate::node::sharing::Requester;
use crate::node::sharing::slots::WorkSlots;
use crate::raft::CallError;
use crate::runtime::{Either, Runtime, SideJob, lock, select, timeout};
use crate::store::AppliedEntry;
use crate::types::{AuthCommand, Command, Error, Gauges, LogPosition, Login, Response};

/// Logins that may wait.
const WAITING_LOGINS: usize = 1024;
/// Letters of a token (etcd:A14).
const TOKEN_LETTERS: usize = 16;
const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Issues tokens and finds their users.
pub(in crate::node) struct Logins<R: Runtime> {
    tokens: Mutex<Tokens>,
    /// Set if tokens are signed. Then `tokens` stays empty.
    jwt: Option<Arc<Jwt<R>>>,
    /// For hashing passwords. A user is a name here, because anybody may try to log in.
    hashing: WorkSlots<String>,
    verified: Arc<Verified>,
    bcrypt_cost: u32,
    /// False if only certificates name users.
    has_tokens: bool,
    /// Source of password salts and tokens.
    secrets: Mutex<ChaCha8Rng>,
}

impl<R: Runtime> Logins<R> {
    /// `recovered` is the end of the log at the member's start.
    pub fn new(config: &NodeConfig, jwt: Option<Arc<Jwt<R>>>, recovered: Option<LogPosition>) -> Self {
        Logins {
            tokens: Mutex::new(Tokens::new(Duration::from_millis(config.auth_token_ttl_ms), recovered)),
            jwt,
            hashing: WorkSlots::new(config.hashes_at_a_time, WAITING_LOGINS),
            verified: Arc::new(Verified::new(R::rng("verified passwords"))),
            bcrypt_cost: config.bcrypt_cost,
            has_tokens: config.auth_token_ttl_ms > 0,
            secrets: Mutex::new(R::rng("secrets")),
        }
    }

    /// Takes up changes of the key files from now on.
    pub fn follow_keys(&self) {
        if let Some(jwt) = self.jwt.clone() {
            let follow = move || jwt.clone().follow_files();
            R::spawn("token keys", SideJob::Credentials.keep_running::<R, _>(follow, pending::<()>()))
                .detach();
        }
    }

    /// Every member keeps every token, because a client may use it on any member.
    pub fn applied(&self, entry: &AppliedEntry) {
        if let Ok(Response::Authenticated { user, auth_revision, secret }) = &entry.applied.response {
            lock(&self.tokens).add(secret.clone(), *user, *auth_revision, entry.position, R::now());
        }
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        lock(&self.tokens).gauges(gauges);
        self.hashing.gauges(["auth.passwords_hashed", "auth.logins_waiting"], gauges);
    }

    /// See [`crate::node::Node::identify`].
    pub async fn identify(
        &self,
        state: Reader<'_, R>,
        token: &str,
        context: RequestContext,
    ) -> Result<Option<Login>, Error> {
        if !state.view().auth().is_enabled() {
            return Ok(None);
        }
        if let Some(jwt) = &self.jwt {
            return Self::identify_by_claims(
                state,
                jwt.verify(token).ok_or(Error::InvalidAuthToken)?,
                context,
            )
            .await;
        }
        let (letters, index) = tokens::parse(token).ok_or(Error::InvalidAuthToken)?;
        let mut issued = lock(&self.tokens).touch(letters, R::now());
        if issued.is_none() {
            sometimes!("a client uses a token before the member has applied its login");
            // A token from before a recovery may name an index that the log will not reach for a long time.
            let is_stopped =
                match select(state.applied(index, context), Box::pin(state.barrier(context))).await {
                    Either::First(applied) => applied == Err(CallError::Stopped),
                    Either::Second(view) => view.err() == Some(Error::Stopped),
                };
            if is_stopped {
                return Err(Error::Stopped);
            }
            issued = lock(&self.tokens).touch(letters, R::now());
        }
        let issued = issued.filter(|issued| issued.index == index).ok_or(Error::InvalidAuthToken)?;
        let login = Login { user: issued.user, since: issued.auth_revision };
        // The permission check looks again: the token may be revoked between here and there.
        Ok(state.view().user_of(Some(login))?.map(|_| login))
    }

    /// The login of a signed token (etcd:A15).
    async fn identify_by_claims(
        state: Reader<'_, R>,
        claims: Claims,
        context: RequestContext,
    ) -> Result<Option<Login>, Error> {
        let mut view = state.view();
        if claims.auth_revision > view.auth().revision() {
            sometimes!("a client uses a signed token before the member has applied the change of its user");
            view = state.barrier(context).await?;
        }
        let user = view.auth().user(&claims.user).ok_or(Error::InvalidAuthToken)?.id;
        let login = Login { user, since: claims.auth_revision };
        Ok(view.user_of(Some(login))?.map(|_| login))
    }

    /// The hash of a new password. Errors: PasswordTooLong; InvalidAuthMgmt for a hash of too high a cost.
    pub async fn hash(
        &self,
        state: Reader<'_, R>,
        user: &str,
        password: Password,
        context: RequestContext,
    ) -> Result<Vec<u8>, Error> {
        let cost = self.bcrypt_cost;
        let plain = match password {
            Password::Plain(plain) => plain,
            Password::Hash(hash) => {
                let is_costly = password::cost(&hash).is_some_and(|given| given > cost.max(MAX_CLIENT_COST));
                return if is_costly { Err(Error::InvalidAuthMgmt) } else { Ok(hash) };
            }
        };
        let mut salt = [0; 16];
        lock(&self.secrets).fill_bytes(&mut salt);
        self.hashing(state, user, context, move || password::hash(&plain, cost, salt)).await?
    }

    /// A new token and the revision of the store. See [`crate::node::Node::authenticate`].
    pub async fn log_in(
        &self,
        state: Reader<'_, R>,
        log: Proposer<'_, R>,
        name: String,
        password: String,
        context: RequestContext,
    ) -> Result<(String, i64), Error> {
        loop {
            let view = state.barrier(context).await?;
            let auth = view.auth();
            if !auth.is_enabled() {
                return Err(Error::AuthNotEnabled);
            }
            let user = auth.user(&name).ok_or(Error::AuthFailed)?;
            if user.no_password {
                return Err(Error::NoPasswordUser);
            }
            let auth_revision = auth.revision();
            if !self.verify(state, &name, password.clone(), user.password_hash.clone(), context).await? {
                tracing::warn!(user = name, "login with a wrong password");
                return Err(Error::AuthFailed);
            }
            if !self.has_tokens {
                return Err(Error::AuthFailed);
            }
            // Only now, or a stranger could use up the user's rate.
            state
                .admit(RequestContext {
                    login: Some(Login { user: user.id, since: auth_revision }),
                    ..context
                })
                .await?;
            if let Some(jwt) = &self.jwt {
                let token = jwt.sign(&Claims { user: name, auth_revision }).ok_or(Error::TokenNotSigned)?;
                return Ok((token, view.revision()));
            }
            let command =
                AuthCommand::Authenticate { name: name.clone(), auth_revision, secret: self.pick_letters() };
            match log.propose(Command::Auth(command), context).await {
                // A user changed since the password was verified, perhaps this one.
                Err(Error::AuthOldRevision) => {
                    sometimes!("users change during a login");
                }
                Err(error) => return Err(error),
                Ok((Response::Authenticated { secret, .. }, header)) => {
                    let issued = lock(&self.tokens).touch(&secret, R::now());
                    let index = issued.ok_or(Error::InvalidAuthToken)?.index;
                    return Ok((format!("{secret}.{index}"), header.revision));
                }
                Ok((other, _)) => unexpected(&other),
            }
        }
    }

    /// Whether `hash` is that of `password`. Errors as those of [`Logins::hashing`].
    pub async fn verify(
        &self,
        state: Reader<'_, R>,
        user: &str,
        password: String,
        hash: Vec<u8>,
        context: RequestContext,
    ) -> Result<bool, Error> {
        // A known password waits for its turn too. Otherwise a quick answer would confirm a guess that costs no hash.
        let verified = self.verified.clone();
        self.hashing(state, user, context, move || verified.verify(&password, hash)).await
    }

    /// Runs `work`, which hashes a password of `user`, within the limits of `WorkSlots` and the deadline.
    ///
    /// Errors: TooManyRequests, Timeout, DeadlineExceeded, Stopped.
    async fn hashing<T: Send + 'static>(
        &self,
        state: Reader<'_, R>,
        user: &str,
        context: RequestContext,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let login = Requester { user: user.to_owned(), connection: context.connection };
        let done = self.hashing.run::<R, _>(login, work);
        let in_time = timeout::<R, _>(state.deadline(context) - R::now(), done).await;
        in_time.unwrap_or_else(|| Err(state.timed_out(context)))
    }

    fn pick_letters(&self) -> String {
        let mut rng = lock(&self.secrets);
        // The high half of 52 times 64 random bits: no letter is more likely than another by over 2^-58.
        let letter = |random: u64| LETTERS[((u128::from(random) * 52) >> 64) as usize] as char;
        (0..TOKEN_LETTERS).map(|_| letter(rng.next_u64())).collect()
    }
}
