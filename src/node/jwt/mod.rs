//! Tokens that carry their user and a signature (JSON Web Tokens, etcd:A15). Any member with the key verifies them
//! without knowing of the login, members of etcd included.

mod key;
mod method;
#[cfg(test)]
mod tests;
mod token;

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use self::key::{Key, KeyError};
pub use self::method::SignMethod;
pub use self::token::Claims;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};

/// Time between two looks at the key files.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The options of `--auth-token=jwt`.
#[derive(Clone, Debug, PartialEq)]
pub struct JwtSettings {
    /// How tokens are signed.
    pub sign_method: SignMethod,
    /// Path of the public key. Without a private key the member can only verify tokens.
    pub public_key: Option<String>,
    /// Path of the private key, or of the shared secret.
    pub private_key: Option<String>,
    /// Time from a login to the end of its token.
    pub ttl_seconds: u64,
}

/// Issues and verifies the tokens of one member.
pub struct Jwt<R> {
    settings: JwtSettings,
    current: Mutex<Current>,
    runtime: PhantomData<fn() -> R>,
}

struct Current {
    /// Contents of the files that were read last, usable or not.
    seen: Result<Contents, String>,
    key: Arc<Key>,
}

/// Contents of the public and the private key's file.
type Contents = [Option<Vec<u8>>; 2];

impl<R: Runtime> Jwt<R> {
    /// Reads the key files. Errors: one line with the option, the file and the fault.
    pub fn open(settings: JwtSettings) -> Result<Arc<Self>, String> {
        let contents = settings.read::<R>()?;
        let key = Arc::new(settings.key(&contents)?);
        let current = Mutex::new(Current { seen: Ok(contents), key });
        Ok(Arc::new(Jwt { settings, current, runtime: PhantomData }))
    }

    /// A token for the user of a login. `None` if there is only a public key.
    pub fn sign(&self, claims: &Claims) -> Option<String> {
        let ttl = i64::try_from(self.settings.ttl_seconds).unwrap_or(i64::MAX);
        token::sign(self.settings.sign_method, &self.key(), claims, now::<R>().saturating_add(ttl))
    }

    /// The claims of `token`, if it is valid.
    pub fn verify(&self, token: &str) -> Option<Claims> {
        token::verify(self.settings.sign_method, &self.key(), token, now::<R>())
    }

    /// Uses changed key files as soon as they are complete.
    pub async fn follow_files(self: Arc<Self>) -> Infallible {
        loop {
            R::sleep(FILE_CHECK_INTERVAL).await;
            let jwt = self.clone();
            // Fails when the member ends.
            let _ = R::spawn_blocking("token keys", move || jwt.read_again()).await;
        }
    }

    fn key(&self) -> Arc<Key> {
        lock(&self.current).key.clone()
    }

    /// Reads the files. If they are not usable, the last usable key goes on: a file may be half replaced.
    fn read_again(&self) {
        let contents = self.settings.read::<R>();
        if lock(&self.current).seen == contents {
            return;
        }
        let key = contents.as_ref().map_err(String::clone).and_then(|contents| self.settings.key(contents));
        let mut current = lock(&self.current);
        current.seen = contents;
        match key {
            Ok(key) => {
                tracing::info!("using the changed key for tokens; users have to log in again");
                current.key = Arc::new(key);
            }
            Err(error) => {
                tracing::warn!(error, "cannot use the changed key for tokens; the previous one stays in use");
            }
        }
    }
}

impl JwtSettings {
    fn read<R: Runtime>(&self) -> Result<Contents, String> {
        let read = |option: &str, path: &Option<String>| {
            let content = path.as_ref().map(|path| {
                R::read_file(path)
                    .map_err(|error| fault(option, path, &format!("cannot read the file: {error}")))
            });
            content.transpose()
        };
        Ok([read("pub-key", &self.public_key)?, read("priv-key", &self.private_key)?])
    }

    fn key(&self, [public, private]: &Contents) -> Result<Key, String> {
        let key = Key::read(self.sign_method, public.as_deref(), private.as_deref());
        key.map_err(|error| match error {
            KeyError::Public(text) => fault("pub-key", self.public_key.as_deref().unwrap_or(""), &text),
            KeyError::Private(text) => fault("priv-key", self.private_key.as_deref().unwrap_or(""), &text),
        })
    }
}

fn fault(option: &str, path: &str, fault: &str) -> String {
    format!("--auth-token: {option}={path}: {fault}")
}

/// Seconds since the Unix epoch.
fn now<R: Runtime>() -> i64 {
    i64::try_from(R::wall_time().0 / 1_000_000_000).unwrap_or(i64::MAX)
}
