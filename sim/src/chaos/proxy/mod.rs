//! The proxies between a program and the members. They pass on the bytes as they are, read along to record the
//! program's requests, and lose responses and break watches on request.

mod calls;
mod http1;
mod http2;
mod wire;
mod words;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::os::{OsNet, OsRuntime};
use etched::runtime::{Listener, Net, Runtime, Stream, lock, select};
use etched::transport::tls::{SecureListener, SecureStream};
use serde_json::json;
use sim_workloads::history_file::Entry;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};

use self::calls::{Calls, Seen};
use self::wire::Side;
use super::context::ChaosRun;
use super::exposure::LOST_RESPONSE;
use super::owners;
use super::program::Clients;

const CHUNK_BYTES: usize = 16 * 1024;
/// Time after which a connection looks for faults again.
const POLL: Duration = Duration::from_millis(20);

/// The proxies of all members. Cheap to clone.
#[derive(Clone)]
pub struct Proxy {
    run: ChaosRun,
    clients: Clients,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The number of connections so far.
    connections: u64,
    /// The number of calls so far.
    calls: u64,
    loses_response: bool,
    holds_watches: bool,
    /// Whether a fault has broken it, for each connection that has had a watch.
    watching: BTreeMap<u64, bool>,
    /// The TTLs of the leases that each client was granted.
    ttls_s: BTreeMap<u64, Vec<u64>>,
}

impl Proxy {
    /// Serves one listener for each member.
    pub fn start(run: &ChaosRun, clients: &Clients, listeners: Vec<SecureListener<OsRuntime>>) -> Proxy {
        let proxy = Proxy { run: run.clone(), clients: clients.clone(), state: Arc::default() };
        for (member, mut listener) in (1..).zip(listeners) {
            let proxy = proxy.clone();
            OsRuntime::spawn_detached("client proxy", async move {
                loop {
                    match listener.accept().await {
                        Ok(accepted) => {
                            OsRuntime::spawn_detached("client proxy", proxy.clone().serve(accepted, member))
                        }
                        Err(_) => OsRuntime::sleep(POLL).await,
                    }
                }
            });
        }
        proxy
    }

    /// Breaks the connection that carries the next response to a write.
    pub fn lose_response(&self) {
        lock(&self.state).loses_response = true;
    }

    pub fn has_watches(&self) -> bool {
        !lock(&self.state).watching.is_empty()
    }

    /// Holds back all that members send on connections with watches, until those break.
    pub fn hold_watches(&self) {
        lock(&self.state).holds_watches = true;
    }

    pub fn break_watches(&self) {
        let mut state = lock(&self.state);
        state.watching.values_mut().for_each(|is_broken| *is_broken = true);
        state.holds_watches = false;
    }

    /// The longest TTL up to `limit_s` that `client` was granted, or 0.
    pub fn longest_ttl_s(&self, client: u64, limit_s: u64) -> u64 {
        let state = lock(&self.state);
        state
            .ttls_s
            .get(&client)
            .into_iter()
            .flatten()
            .copied()
            .filter(|ttl| *ttl <= limit_s)
            .max()
            .unwrap_or(0)
    }

    async fn serve(self, mut accepted: SecureStream<OsRuntime>, member: u32) {
        let (port, clients) = (owners::port_of(&accepted.peer_address()), self.clients.clone());
        let Ok(client) = OsRuntime::spawn_blocking("find a client", move || clients.owner(port)).await else {
            return;
        };
        let url = self.run.processes.client_url(member);
        let Ok(dialed) = OsNet.dial(url.trim_start_matches("http://")).await else { return };
        if accepted.establish().await.is_err() {
            return;
        }
        let number = {
            let mut state = lock(&self.state);
            state.connections += 1;
            state.connections
        };
        let connection = Connection { proxy: self, number, client, member, calls: Mutex::default() };
        let ((from_client, to_client), (from_member, to_member)) = (split(accepted), split(dialed));
        let requests = async {
            connection.pump(Side::Request, from_client, to_member).await;
            // A client that has only closed its side still waits for responses.
            std::future::pending::<()>().await;
        };
        let responses = connection.pump(Side::Response, from_member, to_client);
        select(Box::pin(select(Box::pin(requests), Box::pin(responses))), Box::pin(connection.broken()))
            .await;
        lock(&connection.proxy.state).watching.remove(&number);
        let unanswered = lock(&connection.calls).end();
        connection.record(unanswered, false);
    }
}

struct Connection {
    proxy: Proxy,
    number: u64,
    client: u64,
    member: u32,
    calls: Mutex<Calls>,
}

impl Connection {
    async fn broken(&self) {
        while lock(&self.proxy.state).watching.get(&self.number) != Some(&true) {
            OsRuntime::sleep(POLL).await;
        }
    }

    fn is_held(&self) -> bool {
        let state = lock(&self.proxy.state);
        state.watching.get(&self.number).is_some_and(|is_broken| *is_broken || state.holds_watches)
    }

    async fn pump(&self, side: Side, mut input: impl AsyncRead + Unpin, mut output: impl AsyncWrite + Unpin) {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(length @ 1..) = input.read(&mut buffer).await {
            while side == Side::Response && self.is_held() {
                OsRuntime::sleep(POLL).await;
            }
            let next_op = &mut || {
                let mut state = lock(&self.proxy.state);
                state.calls += 1;
                self.client << 32 | state.calls
            };
            let seen = lock(&self.calls).read(side, &buffer[..length], next_op);
            let has_written = seen.iter().any(|seen| matches!(seen, Seen::Return { is_write: true, .. }));
            let may_lose = has_written && !self.proxy.run.is_over();
            let is_lost = may_lose && std::mem::take(&mut lock(&self.proxy.state).loses_response);
            self.record(seen, is_lost);
            if is_lost || output.write_all(&buffer[..length]).await.is_err() || output.flush().await.is_err()
            {
                return;
            }
        }
        // The other end may be gone already.
        let _ = output.shutdown().await;
    }

    fn record(&self, seen: Vec<Seen>, is_lost: bool) {
        let Connection { proxy: Proxy { run, state, .. }, number, client, member, .. } = self;
        if is_lost {
            run.record(Entry::Fault { fault: json!({ "lost_response": { "client": client } }), for_ms: 0 });
        }
        for seen in seen {
            match seen {
                Seen::Call { op, text } => run.record(Entry::ProgramCall { op, member: *member, text }),
                Seen::Return { op, text, .. } if is_lost => {
                    run.record(Entry::ProgramReturn { op, text: format!("{LOST_RESPONSE} {text}") });
                }
                Seen::Return { op, text, .. } => run.record(Entry::ProgramReturn { op, text }),
                Seen::Watching => _ = lock(state).watching.entry(*number).or_default(),
                Seen::Events(_) | Seen::Granted { .. } if is_lost => {}
                Seen::Events(response) => run.record(Entry::WatchResponse { stream: client << 32, response }),
                Seen::Granted { ttl_s } => lock(state).ttls_s.entry(*client).or_default().push(ttl_s),
            }
        }
    }
}
