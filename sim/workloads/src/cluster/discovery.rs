//! Members that find each other in SRV records or in the registry of another cluster.

use std::time::Duration;

use etched::runtime::{Machine, Runtime};
use sim_member::host::{SimHost, set_services};
use sim_member::{client, embedded};
use sim_world::SimRuntime;

use super::{CLIENT_PORT, Cluster, PEER_PORT, certificates};

/// The name of the machine with the other cluster.
const REGISTRY: &str = "registry";
const TOKEN: &str = "8c1f";

/// Replaces `--initial-cluster` of all members by the flags of a discovery.
pub fn set_up(cluster: &Cluster) {
    let world = &cluster.world;
    let mut random = world.stream("discovery", 0);
    let flags = if random.coin() {
        let (name, suffix) = if random.coin() { ("blue", "-blue") } else { ("", "") };
        let service = if certificates::is_encrypted(world) { "etcd-server-ssl" } else { "etcd-server" };
        let records = cluster.members.iter().map(|node| (node.ip(), PEER_PORT));
        set_services(world, &format!("_{service}{suffix}._tcp.example.org"), records.collect());
        [("discovery-srv", "example.org".to_owned()), ("discovery-srv-name", name.to_owned())]
    } else {
        let node = world.add_node(REGISTRY);
        let delay = Duration::from_millis(random.below(1500));
        world.start(node, run_registry(cluster.host(node), cluster.members.len(), delay));
        // Nothing listens on the first endpoint.
        let endpoints = format!("{},http://{}", node.address(1), node.address(CLIENT_PORT));
        [("discovery-endpoints", endpoints), ("discovery-token", TOKEN.to_owned())]
    };
    for node in &cluster.members {
        cluster.unset_flag(*node, "initial-cluster");
        flags.iter().for_each(|(name, value)| cluster.set_flag(*node, name, value));
    }
}

/// Runs a cluster of one member, in which the operator has announced a cluster of `size`.
async fn run_registry(host: SimHost, size: usize, delay: Duration) {
    SimRuntime::sleep(delay).await;
    let flags = vec![
        format!("--data-dir={}", host.node.mount_point()),
        format!("--listen-client-urls=http://{}", host.node.address(CLIENT_PORT)),
        format!("--listen-peer-urls=http://{}", host.node.address(PEER_PORT)),
    ];
    let mut config = embedded::read_config(host.clone(), flags, Vec::new()).expect("valid flags");
    config.options.node.segment_bytes = 64 * 1024;
    let member = embedded::start(config);
    let address = member.ready().await.expect("a machine without faults").remove(0);
    let mut client = client::connect_keys(&client::plain(host.net()), &address).await.expect("it serves");
    // A member of a cluster whose token begins like ours.
    let other = client.put(&format!("/_etcd/registry/{TOKEN}0/members/1"), "other=http://other:2380").await;
    let own = client.put(&format!("/_etcd/registry/{TOKEN}/_config/size"), &size.to_string()).await;
    other.and(own).expect("a machine without faults");
    let end = member.ended().await;
    panic!("the registry has ended: {end:?}");
}
