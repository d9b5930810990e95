//! How the users of a run prove who they are: simple tokens or JWT, and perhaps certificates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use serde_json::json;
use sim_check::credentials::jwt::{DETERMINISTIC_METHODS, Key};
use sim_check::{SigningKeys, Token};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};
use tower::ServiceExt;

use super::tokens::HeldToken;
use super::{AuthUser, WITHOUT_PASSWORD};
use crate::clients::operator::connect;
use crate::clients::session::CALL_TIMEOUT;
use crate::cluster::Cluster;
use crate::cluster::certificates::{self, CLIENTS};
use crate::counters::Counter;
use crate::faults::FaultKind;
use crate::run_context::RunContext;
use crate::scenario::Scenario;

const PRIVATE_KEY: &str = "jwt/private.pem";
const PUBLIC_KEY: &str = "jwt/public.pem";
/// Time in which a member uses a changed key, by its own clock, with a little to spare.
const RELOAD_NS: u64 = 5_050_000_000;

/// What the certificates of users are good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certificates {
    /// Users have none of their own.
    Shared,
    /// They name a user, which must not count.
    Ignored,
    /// They name the user (`--client-cert-auth`).
    Identify,
}

/// Chooses what certificates are good for, before the members start.
pub fn choose_certificates(run: &RunContext, cluster: &Cluster, scenario: &Scenario) -> Certificates {
    // The operator of an `encrypted` scenario reissues only the shared certificate.
    if !certificates::is_encrypted(&run.world) || scenario.encrypted {
        return Certificates::Shared;
    }
    if run.world.stream("certificate users", 0).below(4) == 0 {
        return Certificates::Ignored;
    }
    certificates::name_client(&run.world, CLIENTS, "");
    run.members.iter().for_each(|member| cluster.set_flag(*member, "client-cert-auth", "true"));
    Certificates::Identify
}

impl Certificates {
    /// Gives the client of `user` on machine `node` a certificate, perhaps with another name.
    pub(super) fn issue(self, run: &RunContext, node: NodeId, user: &str) -> Option<Token> {
        let names = [user, user, WITHOUT_PASSWORD, "stranger"];
        let name = names[run.world.stream("common name", node.0.into()).below(4) as usize];
        if self != Certificates::Shared {
            certificates::name_client(&run.world, &run.world.name(node), name);
        }
        (self == Certificates::Identify).then(|| Token::certificate(name))
    }
}

/// Chooses `--auth-token`, before the members start. Returns the keys if tokens are signed.
pub fn choose_tokens(run: &RunContext, cluster: &Cluster, scenario: &Scenario) -> Option<Arc<[Key; 2]>> {
    let mut random = run.world.stream("auth token", 0);
    // The checks derive a member's wall clock from its monotonic one.
    let has_jumps = scenario.faults.contains_key(&FaultKind::ClockJump);
    if has_jumps || cluster.flag(run.members[0], "auth-token").is_some() || random.coin() {
        return None;
    }
    let (method, ttl_seconds) = (*random.pick(&DETERMINISTIC_METHODS)?, random.between(3, 9));
    let keys = Arc::new(Key::two(method));
    run.world.write_file(PRIVATE_KEY, keys[0].private_file.clone().into());
    run.world.write_file(PUBLIC_KEY, keys[0].public_file().unwrap_or_default().into());
    let mut epochs_ns = BTreeMap::new();
    for member in &run.members {
        let has_public = keys[0].public_file().is_some() && random.coin();
        let public = if has_public { format!(",pub-key={PUBLIC_KEY}") } else { String::new() };
        let flag = format!("jwt,sign-method={method},priv-key={PRIVATE_KEY},ttl={ttl_seconds}s{public}");
        cluster.set_flag(*member, "auth-token", &flag);
        // Members that share tokens need clocks that roughly agree. A backup that is examined has set them exactly.
        let clock = run.world.clock(*member);
        if cluster.backup().is_none_or(|backup| !backup.plan.is_examined) {
            clock.jump_wall(random.below(1_000_000_000) as i64 - clock.now_ns() as i64);
        }
        epochs_ns.insert(member.0, clock.unix_ns() - clock.now_ns());
    }
    run.checks().on_signing_keys(SigningKeys::new(keys.clone(), ttl_seconds, epochs_ns));
    Some(keys)
}

/// An operator who replaces the first key by the second, one file after the other.
pub async fn rotate_key(run: RunContext, node: NodeId, keys: Arc<[Key; 2]>) {
    let (world, pause) = (&run.world, |ms| SimRuntime::sleep(Duration::from_millis(ms)));
    let mut random = RandomStream::new(world.seed(), "key rotation", node.0, 0, 0);
    pause(random.below(run.until_ns / 1_500_000)).await;
    run.checks().on_signing_keys_in_use(0..=1);
    world.write_file(PRIVATE_KEY, keys[1].private_file.clone().into());
    pause(random.below(500)).await;
    world.write_file(PUBLIC_KEY, keys[1].public_file().unwrap_or_default().into());
    let due: Vec<_> = run.members.iter().map(|it| (*it, world.clock(*it).now_ns() + RELOAD_NS)).collect();
    for (member, due_ns) in due {
        while world.clock(member).now_ns() < due_ns || world.is_paused(member) {
            if run.is_over() {
                return;
            }
            pause(50).await;
        }
    }
    pause(10).await;
    run.checks().on_signing_keys_in_use(1..=1);
    run.count(Counter::KeyRotations, 1);
}

impl AuthUser {
    /// A variant of the client's signed token, as another holder of a key could make it. `None` without such a token.
    pub(super) fn draw_signed_token(&mut self) -> Option<HeldToken> {
        let (held, run) = (self.token.as_ref()?, &self.session.run);
        let keys = run.checks().permissions().signing_keys()?;
        let (own, mut claims) = (0..2).find_map(|key| Some((key, keys[key].claims(&held.text)?)))?;
        run.count(Counter::TokensAltered, 1);
        let (text, known) = match self.random.below(6) {
            0 | 1 => (keys[own].flawed(&claims, &mut self.random), Token::forged()),
            2 => {
                let (name, value) =
                    if self.random.coin() { ("revision", json!(1)) } else { ("username", json!("nobody")) };
                claims[name] = value;
                (keys[own].sign(&claims), Token::forged())
            }
            choice => {
                let key = if choice == 3 { 1 - own } else { own };
                let expires = run.world.clock(self.session.member()).unix_seconds().unsigned_abs()
                    + self.random.below(3);
                claims["exp"] = json!(expires);
                (keys[key].sign(&claims), held.known.signed_anew(key, expires))
            }
        };
        Some(HeldToken { text, known })
    }

    /// The JSON gateway refuses a client whose certificate names a user (etcd:A16).
    pub(super) async fn try_gateway(&mut self, node: NodeId) {
        let Some(channel) = connect(&self.session.run, node, self.session.member()).await else { return };
        let caller = self.caller(None);
        let request = http::Request::post("/v3/auth/status").body(tonic::body::Body::new("{}".to_owned()));
        let response =
            timeout::<SimRuntime, _>(CALL_TIMEOUT, channel.oneshot(request.expect("a request"))).await;
        if let Some(Ok(response)) = response {
            self.session
                .run
                .check(|checks| checks.permissions().gateway_returned(&caller, response.status()));
        }
    }
}
