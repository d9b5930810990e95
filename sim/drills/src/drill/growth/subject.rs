//! The member whose cost is measured, with its clients. It has authentication and the v2 API enabled.

use etched::runtime::{Machine, Task};
use etched_proto::etcdserverpb as pb;
use http::Version;
use sim_member::client::plain;
use sim_member::host::SimHost;
use sim_workloads::clients::transport::WINDOW_BYTES;
use sim_workloads::clients::transport::plain::{HttpClient, request, whole};

use super::super::examiner::Examiner;
use super::super::startup::program::{Program, READY};
use super::client::{Client, Done, Duplex};
use super::requests::{
    GRANT_LEASE, GRANT_PERMISSION, GRANT_ROLE, ROLE_ADD, USER_ADD, membership, permission, role,
};

/// The ordinary user, and its role. It may read and write all keys that begin with a slash.
pub const USER: &str = "app";
/// A lease of that user.
pub const LEASE: i64 = 1;
/// Longer than any run.
pub const TTL: i64 = 100_000;

pub struct Subject {
    member: Program,
    learner: Program,
    /// The machine of the clients.
    host: SimHost,
    pub root: Client,
    pub user: Client,
    /// The same user on another connection.
    pub bystander: Client,
    /// The size of the dimension that is being added or removed.
    pub n: u64,
    /// Streams whose watchers are to be canceled one by one.
    pub canceling: Vec<Duplex>,
    /// Streams and calls that stay open until the clients exit.
    pub streams: Vec<Duplex>,
    pub calls: Vec<Task<Done>>,
}

impl Subject {
    pub async fn start(it: &Examiner, scale: u64) -> Done<Subject> {
        let [mut member, learner] = ["member", "learner"].map(|name| {
            let mut program = Program::new(it, &format!("{name}-{scale}"));
            program.set("enable-v2", "true").set("snapshot-catchup-entries", "1").set("log-level", "warn");
            program.set("heartbeat-interval", "500").set("election-timeout", "5000");
            program.set("strict-reconfig-check", "false").set("auth-token-ttl", "100000");
            program
        });
        let host = it.cluster.host(it.node);
        start(&mut member).await?;
        enable_auth(&connect(&host, &member).await?).await?;
        let [root, user, bystander] = log_in_all(&host, &member).await?;
        user.send(GRANT_LEASE, pb::LeaseGrantRequest { id: LEASE, ttl: TTL }).await?;
        let (canceling, streams, calls) = Default::default();
        Ok(Subject { member, learner, host, root, user, bystander, n: 0, canceling, streams, calls })
    }

    /// The steps that the member and its learner have taken.
    pub fn steps(&self) -> u64 {
        [&self.member, &self.learner].map(|program| self.host.world.cost(program.host.node)).iter().sum()
    }

    /// A new connection of the ordinary user.
    pub async fn connect(&self) -> Done<Client> {
        Ok(Client { token: self.user.token.clone(), ..connect(&self.host, &self.member).await? })
    }

    pub async fn restart(&mut self) -> Done {
        start(&mut self.member).await?;
        [self.root, self.user, self.bystander] = log_in_all(&self.host, &self.member).await?;
        Ok(())
    }

    /// Lets a learner catch up, and then removes it.
    pub async fn catch_up_learner(&mut self) -> Done {
        let request = pb::MemberAddRequest { peer_ur_ls: vec![self.learner.peer_url()], is_learner: true };
        let added: pb::MemberAddResponse = self.root.ask("/etcdserverpb.Cluster/MemberAdd", &request).await?;
        let members = format!("{},{}", self.member.entry(), self.learner.entry());
        start(self.learner.set("initial-cluster", &members).set("initial-cluster-state", "existing")).await?;
        self.learner.kill();
        let id = added.member.unwrap_or_default().id;
        self.root.send("/etcdserverpb.Cluster/MemberRemove", pb::MemberRemoveRequest { id }).await
    }
}

async fn start(program: &mut Program) -> Done {
    program.start();
    program.until(|| !program.states().is_empty()).await;
    if program.states() == READY { Ok(()) } else { Err(format!("no start: {:?}", program.end())) }
}

async fn connect(host: &SimHost, member: &Program) -> Done<Client> {
    let (net, address) = (plain(host.net()), member.client_address());
    let http = HttpClient::connect(&net, &address, Version::HTTP_2, WINDOW_BYTES).await;
    Ok(Client { http: http.map_err(|error| error.to_string())?, token: None })
}

async fn enable_auth(client: &Client) -> Done {
    for name in ["root", USER] {
        let user = pb::AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
        client.send(USER_ADD, user).await?;
        client.send(ROLE_ADD, role(name)).await?;
        client.send(GRANT_ROLE, membership(name, name)).await?;
    }
    client.send(GRANT_PERMISSION, permission(USER, "/")).await?;
    // The v2 API stays open only with authentication of its own.
    let guest = r#"{"role":"guest","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
    for (path, body) in
        [("users/root", r#"{"user":"root","password":"x"}"#), ("roles/guest", guest), ("enable", "")]
    {
        client.fetch_all(vec![request("PUT", &format!("/v2/auth/{path}"), &[], whole(body))]).await?;
    }
    client.send("/etcdserverpb.Auth/AuthEnable", ()).await
}

/// Returns a token. Each user's password is its name.
pub async fn log_in(client: &Client, name: &str) -> Done<String> {
    let request = pb::AuthenticateRequest { name: name.into(), password: name.into() };
    Ok(client.ask::<pb::AuthenticateResponse>("/etcdserverpb.Auth/Authenticate", &request).await?.token)
}

async fn log_in_all(host: &SimHost, member: &Program) -> Done<[Client; 3]> {
    let client = async |name| {
        let client = connect(host, member).await?;
        Done::Ok(Client { token: Some(log_in(&client, name).await?), ..client })
    };
    Ok([client("root").await?, client(USER).await?, client(USER).await?])
}
