//! The faults between a program and the members.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use serde_json::json;
use sim_workloads::history_file::Entry;
use sim_workloads::scenario::client_fault::{ClientFault, TimedClientFault};

use super::context::ChaosRun;
use super::owners;
use super::program::Clients;
use super::proxy::Proxy;

/// The key whose writes move the revision past that of every watch. It is deleted at once.
const COMPACTION_KEY: &str = "/etched-chaos/compaction";
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(2);
/// A pause does not wait for leases with a longer TTL.
const LONGEST_TTL_S: u64 = 30;
const POLL: Duration = Duration::from_millis(20);

/// Injects the faults of a plan. A fault of a kind waits for the one before it.
pub fn inject_all(run: &ChaosRun, proxy: &Proxy, clients: &Clients, faults: &[TimedClientFault]) {
    let began = OsRuntime::now();
    for kind in ClientFault::ALL {
        let faults: Vec<TimedClientFault> =
            faults.iter().filter(|timed| timed.fault == kind).copied().collect();
        let injector = Injector { run: run.clone(), proxy: proxy.clone(), clients: clients.clone() };
        OsRuntime::spawn_detached("client faults", async move {
            for timed in faults {
                OsRuntime::sleep_until(began + Duration::from_millis(timed.at_ms)).await;
                if !injector.run.is_over() {
                    injector.inject(timed).await;
                }
            }
        });
    }
}

struct Injector {
    run: ChaosRun,
    proxy: Proxy,
    clients: Clients,
}

/// Continues a process, also if the run ends with an error.
struct Paused(u32);

impl Drop for Paused {
    fn drop(&mut self) {
        owners::signal(self.0, libc::SIGCONT);
    }
}

impl Injector {
    async fn inject(&self, TimedClientFault { fault, for_ms, choice, .. }: TimedClientFault) {
        match fault {
            // The proxy records it when it strikes.
            ClientFault::LostResponse => self.proxy.lose_response(),
            ClientFault::BrokenWatch if self.proxy.has_watches() => {
                self.run.record(Entry::Fault { fault: json!({ "broken_watch": {} }), for_ms: 0 });
                self.proxy.break_watches();
            }
            ClientFault::CompactedWatch if self.proxy.has_watches() => {
                self.run.record(Entry::Fault { fault: json!({ "compacted_watch": {} }), for_ms });
                self.proxy.hold_watches();
                self.wait(for_ms).await;
                timeout::<OsRuntime, _>(COMPACTION_TIMEOUT, self.compact()).await;
                self.proxy.break_watches();
            }
            ClientFault::BrokenWatch | ClientFault::CompactedWatch => {}
            ClientFault::PauseClient => {
                let Some((client, process)) = self.clients.choose(choice) else { return };
                let for_ms = for_ms + 1000 * self.proxy.longest_ttl_s(client, LONGEST_TTL_S);
                self.run
                    .record(Entry::Fault { fault: json!({ "pause_client": { "client": client } }), for_ms });
                owners::signal(process, libc::SIGSTOP);
                let _paused = Paused(process);
                self.wait(for_ms).await;
            }
        }
    }

    /// Waits until a fault ends, or all of them do.
    async fn wait(&self, for_ms: u64) {
        let end = OsRuntime::now() + Duration::from_millis(for_ms);
        while OsRuntime::now() < end && !self.run.is_over() {
            OsRuntime::sleep(POLL).await;
        }
    }

    /// No effect without a leader.
    async fn compact(&self) -> Option<()> {
        let connection = self.run.connect(self.run.leader().await?).await?;
        let (mut client, key) = (KvClient::new(connection.channel.clone()), COMPACTION_KEY.into());
        client.put(connection.request(pb::PutRequest { key, ..Default::default() })).await.ok()?;
        let delete = pb::DeleteRangeRequest { key: COMPACTION_KEY.into(), ..Default::default() };
        let revision =
            client.delete_range(connection.request(delete)).await.ok()?.into_inner().header?.revision;
        client
            .compact(connection.request(pb::CompactionRequest { revision, physical: false }))
            .await
            .ok()
            .map(drop)
    }
}
