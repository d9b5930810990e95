//! The clients of a run. They speak gRPC or JSON over the simulated network and report calls and responses to the
//! checks.

mod auth_user;
mod availability_prober;
mod bulk_writer;
mod dependent;
mod election_observer;
mod exchange;
mod frozen_watcher;
mod greedy;
mod kv;
mod lease_holder;
pub mod monitor;
mod operator;
mod retrying_writer;
mod service_response;
pub mod session;
mod space_filler;
pub mod transport;
mod v2;
pub mod watcher;

pub use operator::errands::Errands;
use operator::{backup, downgrader, maintenance, member_replacer, stop_drill};
use operator::{certificate_rotator, chain_tester, expiry_tester, file_tester, reconfigurer, token_tester};

use sim_world::NodeId;

use crate::cluster::Cluster;
use crate::run_context::RunContext;
use crate::scenario::Scenario;
use crate::scenario::exemptions::Exemption;
use crate::scenario::plan::Plan;
use crate::scenario::variation::Variation;

/// The machines of the clients.
#[derive(Debug, Default)]
pub struct Clients {
    /// Clients that write, or change leases or users.
    pub writers: Vec<NodeId>,
    /// Clients with streams, which stay open until all events had time to arrive.
    pub readers: Vec<NodeId>,
    /// A client that never ends by itself.
    pub frozen: Option<NodeId>,
    /// The writer that may enable authentication, and disables it at its end.
    pub administrator: Option<NodeId>,
}

/// Starts all clients, each on a machine of its own.
pub fn start_clients(run: &RunContext, cluster: &Cluster, scenario: &Scenario, plan: &Plan) -> Clients {
    let mut start = Start { run, clients: Clients::default() };
    start_workloads(&mut start, cluster, scenario, plan);
    if plan.variations.contains(&Variation::Session) {
        start.client(lease_holder::keep_sessions);
    }
    // They have no users. With authentication, two administrators collide instead.
    if plan.variations.contains(&Variation::Collisions) && (!plan.users || scenario.auth_stays_disabled) {
        for position in 0..lease_holder::COLLIDERS {
            start.client(|run, node, number| {
                lease_holder::collide(run, node, number, position, scenario.buggify)
            });
        }
    }
    if plan.variations.contains(&Variation::FrozenWatcher) {
        start.clients.frozen = Some(start.start(|run, node, _| frozen_watcher::run(run, node)).1);
    }
    start.clients
}

/// Starts `program` as the only client of the run.
pub fn start_only_client<F>(run: &RunContext, program: impl FnOnce(RunContext, NodeId, u64) -> F) -> Clients
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut start = Start { run, clients: Clients::default() };
    start.client(program);
    start.clients
}

fn start_workloads(start: &mut Start<'_>, cluster: &Cluster, scenario: &Scenario, plan: &Plan) {
    let varies = |variation| plan.variations.contains(&variation);
    for _ in 0..scenario.clients {
        start.client(|run, node, number| kv::run(run, node, number, kv::Load::new(scenario.rate, plan)));
    }
    let watchers = if plan.without_watchers { 0 } else { scenario.watchers };
    for _ in 0..watchers {
        let (is_hasty, may_require_leader) = (scenario.hasty_watchers, varies(Variation::RequiredLeader));
        start.reader(|run, node, number| watcher::run(run, node, number, is_hasty, may_require_leader));
    }
    if !plan.leases.is_empty() {
        let habits = lease_holder::Habits {
            fates: plan.leases.clone(),
            campaigns: plan.elections,
            renews_during_queries: scenario.buggify,
            locks_without_lease: scenario.locks_without_lease,
        };
        for _ in 0..scenario.lease_holders {
            start.client(|run, node, number| lease_holder::run(run, node, number, habits.clone()));
        }
    }
    if plan.retries {
        for _ in 0..scenario.retrying_writers {
            start.client(retrying_writer::run);
        }
    }
    for _ in 0..scenario.space_fillers {
        start.client(space_filler::run);
    }
    if plan.elections {
        for _ in 0..scenario.election_observers {
            start.reader(election_observer::run);
        }
    }
    if plan.users {
        start_users(start, cluster, scenario, varies(Variation::Collisions));
    }
    // The gateway refuses clients whose certificates name a user (etcd:A16).
    let has_named_clients = cluster.flag(cluster.members[0], "client-cert-auth").is_some();
    if (scenario.gateway || varies(Variation::Gateway)) && !has_named_clients {
        start.move_to_gateway();
    }
    if scenario.v2_clients > 0 {
        start.client(|run, node, _| v2::run(run, node, scenario.v2_clients, scenario.rate));
    }
    if varies(Variation::BulkWriter) {
        start.client(|run, node, number| bulk_writer::run(run, node, number, plan.cluster.max_request_bytes));
    }
    if varies(Variation::GreedyClient) {
        start.client(greedy::run);
    }
    if varies(Variation::Operator) {
        start.client(operator::run);
    }
    start_monitors(start, cluster, scenario, varies(Variation::Monitor));
    if scenario.stops_members {
        start.client(|run, node, number| stop_drill::run(run, node, number, cluster.clone(), plan.network));
    }
    start_operators(start, cluster, scenario);
}

/// Starts the scenario's monitors, and one in any case if the seed `adds_one`.
fn start_monitors(start: &mut Start<'_>, cluster: &Cluster, scenario: &Scenario, adds_one: bool) {
    if scenario.monitors > 0 {
        monitor::secure_metrics_port(&start.run.world, cluster);
    }
    for _ in 0..scenario.monitors.max(u32::from(adds_one)) {
        start.client(|run, node, _| monitor::run(run, node, cluster.clone(), scenario.encrypted));
    }
}

/// Starts the users and their administrator. Chooses their credentials, so no member may have started.
fn start_users(start: &mut Start<'_>, cluster: &Cluster, scenario: &Scenario, has_rival: bool) {
    let enables = !scenario.auth_stays_disabled;
    let certificates = auth_user::choose_certificates(start.run, cluster, scenario);
    let user = |run, node, number| auth_user::run(run, node, number, enables, certificates);
    let users: Vec<u64> = (0..scenario.auth_users).map(|_| start.client(user)).collect();
    if has_rival {
        start.client(|run, node, number| auth_user::run_rival(run, node, number, users.clone()));
    }
    start.client(|run, node, number| auth_user::run_admin(run, node, number, enables, users));
    start.clients.administrator = start.clients.writers.last().copied();
    if enables {
        start.client(token_tester::run);
        if let Some(keys) = auth_user::choose_tokens(start.run, cluster, scenario) {
            start.client(|run, node, _| auth_user::rotate_key(run, node, keys));
        }
    }
}

/// Starts clients that look at the members themselves.
fn start_operators(start: &mut Start<'_>, cluster: &Cluster, scenario: &Scenario) {
    if scenario.encrypted {
        start.client(|run, node, _| certificate_rotator::run(run, node, cluster.clone(), scenario));
        start.client(chain_tester::run);
        start.client(|run, node, _| file_tester::run(run, cluster.host(node)));
        start.client(|run, node, _| expiry_tester::run(run, cluster.host(node)));
    }
    for _ in 0..scenario.backup_clients {
        start.client(backup::run);
    }
    if !scenario.is_exempt(Exemption::Availability) {
        for member in 0..start.run.members.len() {
            start.client(|run, node, number| {
                availability_prober::run(run, node, number, member, scenario.rate)
            });
        }
    }
    if scenario.downgrades {
        start.client(|run, node, _| downgrader::run(run, node, cluster.clone()));
    }
    if scenario.reconfigures {
        start.client(|run, node, _| reconfigurer::run(run, node, cluster.clone()));
    } else if scenario.replaces_members && scenario.variations.contains(&Variation::Impatient) {
        start.client(member_replacer::run_impatiently);
    } else if scenario.replaces_members {
        start.client(|run, node, number| member_replacer::run(run, node, number, cluster.clone()));
    } else if !scenario.replaces_lost_members && !scenario.encrypted && cluster.is_complete() {
        // Its checks of the member list expect the first members.
        start.client(maintenance::run);
    }
}

struct Start<'a> {
    run: &'a RunContext,
    clients: Clients,
}

impl Start<'_> {
    /// Starts a client that writes. Returns its number; the first client has number 1.
    fn client<F>(&mut self, program: impl FnOnce(RunContext, NodeId, u64) -> F) -> u64
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (number, node) = self.start(program);
        self.clients.writers.push(node);
        number
    }

    /// Lets two in three of the clients so far use the JSON gateway.
    fn move_to_gateway(&self) {
        let mut random = self.run.world.stream("gateway clients", 0);
        for node in self.clients.writers.iter().chain(&self.clients.readers) {
            let version =
                [http::Version::HTTP_11, http::Version::HTTP_2].get(random.below(3) as usize).copied();
            self.run.gateway_clients().extend(version.map(|version| (*node, version)));
        }
    }

    /// Starts a client with streams.
    fn reader<F>(&mut self, program: impl FnOnce(RunContext, NodeId, u64) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (_, node) = self.start(program);
        self.clients.readers.push(node);
    }

    fn start<F>(&mut self, program: impl FnOnce(RunContext, NodeId, u64) -> F) -> (u64, NodeId)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let number = (self.clients.writers.len() + self.clients.readers.len()) as u64 + 1;
        let node = self.run.world.add_node(&format!("c{number}"));
        self.run.world.start(node, program(self.run.clone(), node, number));
        (number, node)
    }
}
