//! A client that saves snapshots of all members, some of them slowly.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use sim_check::Violation;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};
use tonic::Status;

use crate::clients::session::Session;
use crate::counters::Counter;
use crate::run_context::RunContext;

/// Time after which the client gives up.
const SAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// A client that saves one snapshot after the other until the run is over.
pub async fn run(context: RunContext, node: NodeId, number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "backup", node.0, 0, 0);
    let mut session = Session::new(&context, node, number);
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(500))).await;
        // Writes go on while a slow client reads.
        let pause = Duration::from_millis(if random.coin() { 0 } else { random.below(300) });
        let saved = timeout::<SimRuntime, _>(SAVE_TIMEOUT, save(&mut session, pause)).await;
        if saved.is_none_or(|result| result.is_err()) || random.coin() {
            session.next_member();
        }
    }
}

/// Saves a snapshot, with `pause` before each message.
pub(super) async fn save(session: &mut Session, pause: Duration) -> Result<(), Status> {
    let Some(channel) = session.connect().await else { return Ok(()) };
    let (run, mut request) = (&session.run, tonic::Request::new(pb::SnapshotRequest {}));
    if let Some(password) = root_password(run) {
        let login = pb::AuthenticateRequest { name: "root".to_owned(), password };
        let token = AuthClient::new(channel.clone()).authenticate(login).await?.into_inner().token;
        request.metadata_mut().insert("token", token.parse().expect("tokens are text"));
    }
    let recipient = session.recipient();
    let mut stream = MaintenanceClient::new(channel).snapshot(request).await?.into_inner();
    let (mut file, mut announced) = (Vec::new(), Vec::new());
    loop {
        SimRuntime::sleep(pause).await;
        let Some(message) = stream.message().await? else { break };
        file.extend_from_slice(&message.blob);
        announced.push(file.len() + message.remaining_bytes as usize);
    }
    // The hash has a message of its own, and is not among the remaining bytes (etcd:MA10).
    if announced.pop() != Some(file.len()) || announced.iter().any(|length| length + 32 != file.len()) {
        let message = format!("the messages of a snapshot of {} bytes announce {announced:?}", file.len());
        run.judge(Err(Violation::new("kv:snapshot", message)));
    }
    let checked = run.checks().on_snapshot_file(&recipient, &file);
    run.judge(checked.map(|index| keep(run, index, file)));
    Ok(())
}

/// `None` while authentication is disabled.
fn root_password(run: &RunContext) -> Option<String> {
    let users = run.checks().ledger().range(..).next_back()?.users.clone();
    let (_, password, _) = users.all_users().find(|(name, ..)| users.is_enabled() && *name == "root")?;
    password.map(str::to_owned)
}

/// Keeps the two newest files for a restore.
fn keep(run: &RunContext, index: u64, file: Vec<u8>) {
    run.count(Counter::SnapshotFilesJudged, 1);
    let mut snapshots = run.snapshots();
    snapshots.insert(index, file);
    if snapshots.len() > 2 {
        snapshots.pop_first();
    }
}
