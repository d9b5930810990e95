//! A client without a valid certificate. No member may serve it, on any port.

use std::time::Duration;

use etched::codec::join;
use etched::grpc_client::GrpcChannel;
use etched::runtime::{Net, Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::check::Violation;
use crate::cluster::certificates::{Invalid, address, invalid_net, renew};
use crate::cluster::{CLIENT_PORT, PEER_PORT};
use crate::run_context::RunContext;
use crate::world::rng::RandomStream;
use crate::world::{NodeId, SimRuntime};

const TIMEOUT: Duration = Duration::from_secs(2);
const INVALID: [Invalid; 5] =
    [Invalid::Missing, Invalid::Foreign, Invalid::Forged, Invalid::Revoked, Invalid::Client];

/// Tries all members until the run is over. In between members get new certificates, which they use at once.
pub async fn run(context: RunContext, node: NodeId, _number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "untrusted client", node.0, 0, 0);
    let mut renewals = 0;
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(random.below(300))).await;
        let member = *random.pick(&context.members).unwrap_or(&NodeId(1));
        let invalid = *random.pick(&INVALID).unwrap_or(&Invalid::Missing);
        // Clients may have any name.
        let is_peer = invalid == Invalid::Client || random.coin();
        let served = if is_peer {
            asks_for_cluster(&context, node, member, invalid).await
        } else {
            reads_key(&context, node, member, invalid).await
        };
        if served {
            let port = if is_peer { PEER_PORT } else { CLIENT_PORT };
            let message = format!("{member} served a client on port {port} with the certificate {invalid:?}");
            context.judge(Err(Violation::new("cluster:valid-certificate", message)));
        }
        if random.below(10) == 0 {
            renewals += 1;
            renew(&context.world, member, renewals);
        }
    }
}

/// Whether the member answers a read.
async fn reads_key(run: &RunContext, node: NodeId, member: NodeId, invalid: Invalid) -> bool {
    let net = invalid_net(&run.world, node, invalid);
    let address = address(&run.world, member, CLIENT_PORT);
    let read = async {
        let channel = GrpcChannel::connect::<SimRuntime>(&net, &address).await.ok()?;
        let request =
            pb::RangeRequest { key: b"a".to_vec().into(), serializable: true, ..Default::default() };
        KvClient::new(channel).range(request).await.ok()
    };
    timeout::<SimRuntime, _>(TIMEOUT, read).await.flatten().is_some()
}

/// Whether the member answers the first question of a new member.
async fn asks_for_cluster(run: &RunContext, node: NodeId, member: NodeId, invalid: Invalid) -> bool {
    let net = invalid_net(&run.world, node, invalid);
    let address = address(&run.world, member, PEER_PORT);
    let ask = async {
        let mut stream = net.dial(&address).await.ok()?;
        let question = join::Question { peer_urls: vec!["http://nowhere:1".to_owned()], replacement: None };
        stream.write_all(&join::encode_question(&question)).await.ok()?;
        stream.flush().await.ok()?;
        stream.read_u8().await.ok()
    };
    timeout::<SimRuntime, _>(TIMEOUT, ask).await.flatten().is_some()
}
