//! `auth:signed-tokens` for what the members of a run cannot show: methods whose signatures are random, key files that
//! stop a start, and the exact second of an expiry. The product's signer runs on the tester's own machine.

use std::sync::Arc;

use etched::node::jwt::{Claims, Jwt, JwtSettings, SignMethod};
use etched::runtime::Runtime;
use serde_json::json;
use sim_check::credentials::certificate::Certificate;
use sim_check::credentials::jwt::{DETERMINISTIC_METHODS, Key, RANDOMIZED_METHODS};
use sim_check::credentials::pem;
use sim_check::{Checked, Violation};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::pause;
use crate::run_context::RunContext;

const PRIVATE: &str = "tester/private.pem";
const PUBLIC: &str = "tester/public.pem";
const TTL_SECONDS: i64 = 60;

struct Tester {
    run: RunContext,
    node: NodeId,
    method: &'static str,
    keys: [Key; 2],
}

/// Tries two methods. Seven consecutive seeds try all.
pub async fn run(context: RunContext, node: NodeId, _number: u64) {
    let seed = context.world.seed() as usize;
    let testers = [RANDOMIZED_METHODS[seed % 6], DETERMINISTIC_METHODS[seed % 7]].map(|method| Tester {
        run: context.clone(),
        node,
        method,
        keys: Key::two(method),
    });
    for tester in &testers {
        context.judge(tester.try_tokens().and_then(|()| tester.try_key_files()));
    }
    context.judge(testers[seed % 2].try_rotation().await);
}

fn user() -> Claims {
    Claims { user: "ann".to_owned(), auth_revision: 7 }
}

fn accepts(jwt: &Jwt<SimRuntime>, key: &Key) -> bool {
    jwt.verify(&key.sign(&json!({ "username": "ann", "revision": 7 }))) == Some(user())
}

impl Tester {
    fn fault(&self, fault: &str) -> Violation {
        Violation::new("auth:signed-tokens", format!("{}: {fault}", self.method))
    }

    fn require(&self, holds: bool, otherwise: &str) -> Checked {
        if holds { Ok(()) } else { Err(self.fault(otherwise)) }
    }

    fn open(&self, private: Option<&str>, public: Option<&str>) -> Result<Arc<Jwt<SimRuntime>>, Violation> {
        let write = |path: &str, content: Option<&str>| {
            self.run.world.write_file(path, content?.into());
            Some(path.to_owned())
        };
        let (private_key, public_key) = (write(PRIVATE, private), write(PUBLIC, public));
        let ttl_seconds = TTL_SECONDS.unsigned_abs();
        SignMethod::find(self.method)
            .and_then(|sign_method| {
                Jwt::open(JwtSettings { sign_method, public_key, private_key, ttl_seconds })
            })
            .map_err(|error| self.fault(&error))
    }

    fn try_tokens(&self) -> Checked {
        let ([key, other], now) = (&self.keys, self.run.world.clock(self.node).unix_seconds());
        let jwt = self.open(Some(&key.private_file), key.public_file().as_deref())?;
        let claims = json!({ "username": "ann", "revision": 7, "exp": now + TTL_SECONDS });
        let signed = jwt.sign(&user()).and_then(|token| key.claims(&token));
        self.require(
            signed.as_ref() == Some(&claims),
            &format!("a token has the claims {signed:?}, not {claims}"),
        )?;
        self.require(!accepts(&jwt, other), "a token of another key is accepted")?;
        for (start, end, is_valid) in [(0, 1, true), (-1, 0, false), (1, 2, false)] {
            let token =
                key.sign(&json!({ "username": "ann", "revision": 7, "nbf": now + start, "exp": now + end }));
            let fault = format!("a token for the time from {start} s to {end} s from now is misjudged");
            self.require(jwt.verify(&token) == is_valid.then(user), &fault)?;
        }
        let mut random = RandomStream::new(self.run.world.seed(), self.method, self.node.0, 0, 0);
        self.require(
            (0..4).all(|_| jwt.verify(&key.flawed(&claims, &mut random)).is_none()),
            "a flawed token is accepted",
        )
    }

    fn try_key_files(&self) -> Checked {
        let [key, other] = &self.keys;
        self.require(self.open(Some(""), None).is_err(), "an empty key is accepted")?;
        let Some(public) = key.public_file() else { return Ok(()) };
        let is_refused = self.open(Some(&other.private_file), Some(&public)).is_err();
        self.require(is_refused, "keys that do not belong together are accepted")?;
        let verifier = self.open(None, Some(&public))?;
        let verifies = accepts(&verifier, key) && !accepts(&verifier, other);
        self.require(
            verifies && verifier.sign(&user()).is_none(),
            "a public key alone does not just verify",
        )?;
        let ed25519 = Certificate::root(1);
        let (private, public) = (pem("PRIVATE KEY", &ed25519.key()), pem("CERTIFICATE", &ed25519.der()));
        let is_usable = self.open(Some(&private), Some(&public)).is_ok();
        self.require(
            is_usable == (self.method == "EdDSA"),
            "an Ed25519 key with its certificate is misjudged",
        )
    }

    async fn try_rotation(&self) -> Checked {
        let [old, new] = &self.keys;
        let jwt = self.open(Some(&old.private_file), None)?;
        let _reloads = SimRuntime::spawn("token keys", jwt.clone().follow_files());
        let steps = [
            ("", old, new, "an empty file has displaced the key"),
            (new.private_file.as_str(), new, old, "a new key is not in use after five seconds"),
            (old.private_file.as_str(), old, new, "a key that has returned is not in use after five seconds"),
        ];
        // A run has time for two.
        for (content, valid, void, fault) in
            steps.into_iter().skip(self.run.world.seed() as usize / 2 % 2).take(2)
        {
            self.run.world.write_file(PRIVATE, content.into());
            pause(5010).await;
            self.require(accepts(&jwt, valid) && !accepts(&jwt, void), fault)?;
        }
        Ok(())
    }
}
