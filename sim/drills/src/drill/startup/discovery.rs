//! Discovery in the registry of another cluster and in SRV records (docs/operate/configure.md).

use etched_proto::etcdserverpb as pb;
use pb::auth_client::AuthClient;
use sim_check::Checked;
use sim_member::host::set_services;
use sim_workloads::cluster::PEER_PORT;

use super::super::examiner::{Examined, Examiner, pause};
use super::program::{Program, found};

const TOKEN: &str = "production";

/// A machine that looks for its cluster in `registry`.
fn seeker(it: &Examiner, name: &str, registry: &Program) -> Program {
    let mut program = Program::new(it, name);
    program.set("discovery-endpoints", &registry.client_address()).set("discovery-token", TOKEN);
    program
}

async fn put(it: &Examiner, registry: &Program, key: &str, value: &str) -> Checked {
    let mut keys = registry.keys(it).await?;
    it.wait("a put", keys.put(&format!("/_etcd/registry/{TOKEN}/{key}"), value)).await
}

/// The peer URLs of all members that `program` knows, sorted.
async fn peer_urls(it: &Examiner, program: &Program) -> Examined<Vec<String>> {
    let mut urls =
        Vec::from_iter(program.members(it).await?.members.into_iter().flat_map(|it| it.peer_ur_ls));
    urls.sort();
    Ok(urls)
}

/// Members wait for each other, and register under their IDs as etcd's do. The first ones get the places.
pub async fn registry(it: &mut Examiner) -> Checked {
    let [mut registry] = found(it, ["registry"]).await?;
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|name| seeker(it, name, &registry));
    put(it, &registry, "_config/size", "2").await?;
    put(it, &registry, "members/note", "no member").await?;
    a.start();
    a.until(|| !a.logged("1 of 2 members have registered").is_null()).await;
    pause(300).await;
    it.expect("the states and files of a member that waits", (a.states(), a.files()), Default::default())?;
    // It loses its connection, and goes on waiting.
    registry.start().expect_ready(it).await?;
    b.start();
    b.until(|| !b.logged("discovery found").is_null()).await;
    put(it, &registry, "members/0", &c.entry()).await?;
    a.expect_ready(it).await?;
    b.expect_ready(it).await?;
    let mut urls = vec![a.peer_url(), b.peer_url()];
    urls.sort();
    it.expect("the members", peer_urls(it, &a).await?, urls)?;
    let (id, cluster_id) = a.ids(it).await?;
    let (mut keys, key) = (registry.keys(it).await?, format!("/_etcd/registry/{TOKEN}/members/{id:x}"));
    let registered = it.wait("a range", keys.range(&key, "")).await?.pop().map(|found| found.value);
    it.expect(&format!("the value of {key}"), registered, Some(a.entry().into_bytes()))?;
    c.expect_refusal(it, "the cluster is full").await?;
    // A member with data does not ask again.
    registry.kill();
    a.start().expect_ready(it).await?;
    it.expect("the IDs after a restart", a.ids(it).await?, (id, cluster_id))
}

pub async fn wrong_registrations(it: &mut Examiner) -> Checked {
    let [registry] = found(it, ["registry"]).await?;
    let mut a = seeker(it, "a", &registry);
    a.expect_refusal(it, &format!("'etcdctl put /_etcd/registry/{TOKEN}/_config/size 3'")).await?;
    for size in ["0", "-1", "three"] {
        put(it, &registry, "_config/size", size).await?;
        a.expect_refusal(it, "set it to the number of members").await?;
    }
    put(it, &registry, "_config/size", "2").await?;
    for (other, words) in [(format!("a={}", registry.peer_url()), "unique --name"), ("b=c".to_owned(), "b=c")]
    {
        put(it, &registry, "members/1", &other).await?;
        a.expect_refusal(it, words).await?;
    }
    Ok(())
}

/// A registry with authentication. A wrong password ends the start, and an outage does not.
pub async fn logins(it: &mut Examiner) -> Checked {
    let mut registry = Program::new(it, "registry");
    registry.set("bcrypt-cost", "4").start().expect_ready(it).await?;
    put(it, &registry, "_config/size", "1").await?;
    let (mut auth, root) = (AuthClient::new(registry.channel(it).await?), || "root".to_owned());
    let user = pb::AuthUserAddRequest { name: root(), password: "se:cret".to_owned(), ..Default::default() };
    it.wait("a user", auth.user_add(user)).await?;
    it.wait("a grant", auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: root(), role: root() }))
        .await?;
    it.wait("authentication", auth.auth_enable(pb::AuthEnableRequest {})).await?;
    let mut a = seeker(it, "a", &registry);
    a.expect_refusal(it, "user name is empty").await?;
    a.set("discovery-user", "root:wrong").expect_refusal(it, "authentication failed").await?;
    match it.random.coin() {
        true => a.set("discovery-user", "root:se:cret"),
        false => a.set("discovery-user", "root").set("discovery-password", "se:cret"),
    };
    // The first endpoint accepts connections, and never responds.
    let mut waiting = Program::new(it, "waiting");
    waiting.set("initial-cluster", &format!("{},b=http://{}", waiting.entry(), it.node.address(1))).start();
    a.set("discovery-endpoints", &format!("{},{}", waiting.client_address(), registry.client_address()));
    registry.kill();
    a.set("discovery-dial-timeout", "300ms").start();
    pause(500).await;
    registry.start();
    a.expect_ready(it).await?;
    let shows_password = a.log().iter().any(|line| line.to_string().contains("se:cret"));
    it.expect("whether the log shows the password", shows_password, false)
}

/// Exactly one record must lead to the member, by any name of its machine.
pub async fn records(it: &mut Examiner) -> Checked {
    let (mut a, world) = (Program::new(it, "a"), it.run.world.clone());
    let (own, alias) = (a.host.node.ip(), "a.example.org".to_owned());
    let publish = |service: &str, records: &[(&String, u16)]| {
        let records = records.iter().map(|(host, port)| ((*host).clone(), *port)).collect();
        set_services(&world, &format!("_{service}._tcp.example.org"), records);
    };
    world.net().add_name(a.host.node, &alias);
    publish("etcd-server", &[(&own, PEER_PORT)]);
    a.set("discovery-srv", "example.org").set("discovery-srv-name", "x");
    a.expect_refusal(it, "_etcd-server-x._tcp.example.org have no SRV records").await?;
    publish("etcd-server-x", &[(&own, 1), (&it.node.ip(), PEER_PORT)]);
    a.expect_refusal(it, "none points to this member").await?;
    publish("etcd-server-x", &[(&own, PEER_PORT), (&alias, PEER_PORT)]);
    a.expect_refusal(it, "several SRV records point to this member").await?;
    publish("etcd-server-ssl-y", &[(&own, PEER_PORT)]);
    a.set("discovery-srv-name", "y").expect_refusal(it, "none points to this member").await?;
    publish("etcd-server-z", &[(&alias, PEER_PORT)]);
    a.set("discovery-srv-name", "z").start().expect_ready(it).await?;
    it.expect("the members", peer_urls(it, &a).await?, vec![format!("http://{alias}:{PEER_PORT}")])
}
