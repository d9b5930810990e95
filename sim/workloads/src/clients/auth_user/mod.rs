//! Clients that authenticate as users. They send every kind of RPC, with and without permission, with valid
//! and void tokens and without one.

mod admin;
mod changes;
mod coordination;
mod credentials;
mod requests;
mod root;
mod rpcs;
mod tokens;

use std::time::Duration;

use etched::runtime::Runtime;
use etched_proto::v3electionpb::LeaderKey;
use etched_testkit::Failure;
use etched_testkit::users::{INVALID_TOKEN, USER_EMPTY};
use sim_check::{Caller, Outcome, Token};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::session::Session;
use crate::counters::Counter;
use crate::run_context::RunContext;
use credentials::Certificates;
use tokens::HeldToken;

pub use admin::{run as run_admin, run_rival};
pub use credentials::{choose_certificates, choose_tokens, rotate_key};
pub use root::Root;

const KEYS: [&str; 5] = ["u/1", "u/2", "u/3", "v/1", "v/2"];
/// Ranges of requests and of permissions.
const RANGES: [(&str, &str); 10] = [
    ("u/1", ""),
    ("u/2", ""),
    ("v/1", ""),
    ("u/", "u0"),
    ("u/2", "v/"),
    ("v/", "v0"),
    ("u/1", "v/2"),
    ("v/1", "\0"),
    ("u/3", "\0"),
    ("\0", "\0"),
];
/// Roles of a run. The role root allows everything.
const ROLES: [&str; 4] = ["one", "two", "three", "root"];

/// A user that cannot log in.
const WITHOUT_PASSWORD: &str = "certificate";

/// User name of client `number`.
fn user_name(number: u64) -> String {
    format!("user{number}")
}

struct AuthUser {
    session: Session,
    name: String,
    random: RandomStream,
    /// Whether the client may enable authentication.
    enables: bool,
    /// The password that the client uses next, as an index in [`tokens::passwords_of`].
    password: usize,
    /// The user of requests without a token.
    certificate: Option<Token>,
    /// The newest token.
    token: Option<HeldToken>,
    /// Earlier tokens, which may be void.
    old_tokens: Vec<HeldToken>,
    /// Leases that the client was granted.
    leases: Vec<i64>,
    /// The key of the last lock or leadership.
    key: Option<LeaderKey>,
}

/// A client that sends requests as its user until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64, enables: bool, certificates: Certificates) {
    let certificate = certificates.issue(&context, node, &user_name(number));
    let mut user =
        AuthUser { certificate, ..AuthUser::new(&context, node, number, enables, user_name(number)) };
    while !context.is_over() {
        let pause = 1 + user.random.below(90);
        SimRuntime::sleep(Duration::from_millis(pause)).await;
        match user.random.below(24) {
            0 if certificates != Certificates::Shared && user.random.below(4) == 0 => {
                user.try_gateway(node).await
            }
            0..13 => user.request().await,
            13..19 => user.rpc().await,
            19 => user.change_without_right().await,
            20 => user.log_in_as_another().await,
            _ => user.coordinate().await,
        }
    }
}

impl AuthUser {
    fn new(context: &RunContext, node: NodeId, number: u64, enables: bool, name: String) -> Self {
        AuthUser {
            session: Session::new(context, node, number),
            name,
            random: RandomStream::new(context.world.seed(), "auth user", node.0, 0, 0),
            enables,
            password: 0,
            certificate: None,
            token: None,
            old_tokens: Vec::new(),
            leases: Vec::new(),
            key: None,
        }
    }

    /// The sender of a request with `token`, as the checks know it.
    fn caller(&self, token: Option<&HeldToken>) -> Caller {
        self.session.observe_clock();
        let member = self.session.member().0;
        self.session
            .run
            .count(Counter::CertificateLogins, (token.is_none() && self.certificate.is_some()).into());
        self.session
            .run
            .checks()
            .caller(token.map(|token| &token.known).or(self.certificate.as_ref()), member)
    }

    /// Reacts to the outcome of a request with `token`: logs in again after the newest one is void, uses
    /// another member after a lost connection and sometimes without a reason.
    async fn react(&mut self, token: Option<&HeldToken>, outcome: &Outcome) {
        let text = match outcome {
            Outcome::Failure(Failure { text, .. }) => text.as_str(),
            Outcome::Response(_) => "",
            Outcome::Unknown => return self.session.next_member(),
        };
        let is_newest = token == self.token.as_ref();
        // Nobody asks a user with a certificate for a token.
        let wants_token = token.is_none() && self.certificate.is_some() && self.random.below(4) == 0;
        if is_newest && (wants_token || text.ends_with(INVALID_TOKEN) || text.ends_with(USER_EMPTY)) {
            self.log_in().await;
        } else if self.random.below(20) == 0 {
            self.session.next_member();
        } else {
            self.session.hop();
        }
    }

    fn draw_range(&mut self) -> (Vec<u8>, Vec<u8>) {
        let (key, end) = *self.random.pick(&RANGES).unwrap_or(&RANGES[0]);
        (key.as_bytes().into(), end.as_bytes().into())
    }

    /// An own lease, or one of another client.
    fn draw_lease(&mut self) -> i64 {
        let all: Vec<i64> = self.session.run.leases().iter().copied().collect();
        let leases = if self.random.coin() { &self.leases } else { &all };
        self.random.pick(leases).copied().unwrap_or(1)
    }
}
