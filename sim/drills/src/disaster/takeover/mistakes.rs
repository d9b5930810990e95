//! What keeps a takeover from beginning, and how the preflight check and a waiting member report it.

use std::future::pending;
use std::time::Duration;

use etched::runtime::MachineMemory;
use sim_check::{Checked, violation};
use sim_member::etcd_program;
use sim_workloads::cluster::flags::initial_cluster;
use sim_workloads::cluster::{METRICS_PORT, PEER_PORT};
use sim_world::{DiskFaults, Files, NodeId};

use super::etcd::store_after;
use super::files::member_id;
use super::hash::HASH_PATH;
use super::machines::Machines;
use super::server::ECHO;
use super::{ABORT_FLAG, FLAG, TAKEOVER};
use crate::disaster::console::{Mishap, in_folder};
use crate::disaster::operator::{MISTAKE, Operator, RUNBOOK};

const SCARCE: MachineMemory = MachineMemory { total_bytes: 1 << 30, available_bytes: 100 };

impl Operator {
    pub async fn make_takeover_mistakes(&mut self) -> Checked {
        let Some(founders) = self.cluster.members.first_chunk::<3>().copied() else { return Ok(()) };
        let (node, mut machines) = (founders[0], self.start_etcd_anew(&founders).await);
        machines.stop(node).await;
        let directory = self.world.disk(node).synced_files();
        self.refuse_to_take_over(founders, &directory).await?;
        etcd_program::install(None);
        self.refuse_start_because("keep etcd's binary as etcd.orig", node, &directory).await?;
        machines.install_etcd();
        machines.start_etcd(node).await;
        self.check_preflight(&machines, founders, &directory).await?;
        self.fail_rehearsals(&mut machines, founders, &directory).await?;
        self.watch_waiting_member(&mut machines, founders, &directory).await?;
        self.abort(node, &directory).await?;
        self.fill_disk(node).await
    }

    /// A new cluster of etcd that has some keys.
    pub(super) async fn start_etcd_anew(&self, founders: &[NodeId]) -> Machines {
        self.restore_etcd(founders, founders, 0).await
    }

    /// The same on the machines `running` alone. Each `history` has other requests under the same ids.
    pub(super) async fn restore_etcd(
        &self,
        founders: &[NodeId],
        running: &[NodeId],
        history: u64,
    ) -> Machines {
        self.reset_machines();
        let mut machines = Machines::new(&self.world, &self.cluster, founders, history);
        for node in running {
            self.cluster.set_flag(*node, "initial-cluster", &initial_cluster(&self.world, founders));
            self.cluster.set_flag(*node, FLAG, "true");
            self.cluster.unset_flag(*node, ABORT_FLAG);
            while machines.first.history.len() < 3 {
                let request = machines.first.draw(&mut machines.random);
                machines.first.apply(&request);
            }
            machines.start_etcd(*node).await;
        }
        while running.iter().any(|node| machines.etcd.replicas[node].commit <= founders.len()) {
            machines.run_etcd(20, u64::MAX);
        }
        machines
    }

    async fn refuse_start_because(&self, reason: &str, node: NodeId, directory: &Files) -> Checked {
        self.refuse_start(reason, node, directory).await?;
        self.expect_exit(node, reason)
    }

    fn expect_exit(&self, node: NodeId, reason: &str) -> Checked {
        let cause =
            format!("{:?}", self.world.deaths().into_iter().rfind(|it| it.node == node).map(|it| it.cause));
        if !cause.contains(reason) {
            violation!(MISTAKE, "{node} must exit with {reason:?}, but its last end was {cause}");
        }
        Ok(())
    }

    async fn refuse_to_take_over(&self, [node, other, _]: [NodeId; 3], directory: &Files) -> Checked {
        self.world.set_memory(node, Some(SCARCE));
        self.refuse_start_because("MB of memory", node, directory).await?;
        self.world.set_memory(node, None);
        self.world.disk(node).report_free(Some(1000));
        self.refuse_start_because("MB on the disk of", node, directory).await?;
        self.world.disk(node).report_free(None);
        let mut damaged = directory.clone();
        damaged.insert("member/takeover".to_owned(), b"{".to_vec());
        self.refuse_start_because("member/takeover is corrupt", node, &damaged).await?;
        let (name, url) = (self.cluster.flag(node, "name").unwrap_or_default(), self.peer_url(node));
        let describe = |name: &str, url: &str| {
            self.cluster.set_flag(node, "name", name);
            self.cluster.set_flag(node, "initial-advertise-peer-urls", url);
        };
        describe(&other.to_string(), &self.peer_url(other));
        self.refuse_start_because("the etcd data of another member", node, directory).await?;
        describe(&name, &url);
        Ok(())
    }

    /// The report must have all `parts`, and the exit code that goes with its findings.
    async fn preflight(&self, directory: &Files, parts: &[&str]) -> Checked {
        let (command, files) =
            (format!("preflight --data-dir={}", self.console.path("etcd")), in_folder("etcd", directory));
        let output = self.console.run(&command, &files, Mishap::None).await;
        parts.iter().try_for_each(|part| output.expect(part))?;
        let is_refused = parts[0].starts_with("refused: ");
        if output.code != Some(is_refused.into()) || output.files != files {
            violation!(RUNBOOK, "the exit code is wrong, or files were changed: {output}");
        }
        output.expect(if is_refused { "The takeover must wait." } else { "This member can be taken over." })
    }

    async fn check_preflight(
        &self,
        machines: &Machines,
        [_, other, _]: [NodeId; 3],
        directory: &Files,
    ) -> Checked {
        let voter = format!("voter \"{other}\" ({:x})", member_id(other));
        let sizes =
            ["needs: 1 MB of memory and 196 MB of disk, for 3 MB of data", "about 2 s", "etcd.orig can run"];
        self.preflight(directory, &sizes).await?;
        for (path, page, kind, finding) in [
            ("/version", r#"{"etcdserver":"3.3.27"}"#, "refused", "runs etcd \"3.3.27\""),
            ("/version", r#"{"etcdserver":"3.8.0"}"#, "refused", "runs etcd \"3.8.0\""),
            ("/version", r#"{"etcdserver":"3.4.0"}"#, "ok", "runs etcd 3.4.0 and is healthy"),
            ("/version", r#"{"etcdserver":"3.7.1"}"#, "ok", "runs etcd 3.7.1 and is healthy"),
            ("/health", r#"{"health":"false"}"#, "refused", "is not healthy"),
        ] {
            machines.set_page(other, path, Some(page));
            self.preflight(directory, &[&format!("{kind}: {voter} {finding}")]).await?;
            machines.set_page(other, path, None);
        }
        let console = self.console.node();
        self.world.set_memory(console, Some(SCARCE));
        self.world.disk(console).report_free(Some(195_000_000));
        let needs =
            ["refused: the takeover needs 1 MB of memory", "refused: the takeover needs 196 MB on the disk"];
        self.preflight(directory, &needs).await?;
        self.world.set_memory(console, None);
        self.world.disk(console).report_free(None);
        self.preflight(&Files::new(), &["refused: cannot read", "run this on etcd's machine"]).await
    }

    /// What a rehearsal finds stops the preflight check and the first member. A member shows the health of its etcd.
    async fn fail_rehearsals(
        &self,
        machines: &mut Machines,
        [node, _, third]: [NodeId; 3],
        directory: &Files,
    ) -> Checked {
        self.preflight(directory, &["ok: the import matches etcd's HashKV"]).await?;
        machines.set_page(
            third,
            HASH_PATH,
            Some(r#"{"header":{"revision":9999},"hash":1,"compact_revision":-1}"#),
        );
        self.preflight(directory, &["refused: the import differs from etcd's data"]).await?;
        self.expect_unready(machines, node, "the import differs from etcd's data").await?;
        machines.set_page(third, HASH_PATH, None);
        self.cluster.set_flag(node, "quota-backend-bytes", "4096");
        if store_after(&machines.first, &machines.etcd.replicas[&node].log).has_alarm {
            machines.start_etched(node).await;
            self.eventually(|| self.cluster.is_ready(node)).await;
            if !self.monitor(node, "/readyz/takeover").await.contains(" 200 ") {
                violation!(TAKEOVER, "the quota must not stop {node} while etcd itself rejects writes");
            }
        } else {
            self.expect_unready(machines, node, "set --quota-backend-bytes to").await?;
        }
        self.cluster.unset_flag(node, "quota-backend-bytes");
        machines.set_page(node, "/health?exclude=CORRUPT", Some("ALARM NOSPACE"));
        machines.start_etched(node).await;
        self.eventually(|| self.cluster.is_ready(node)).await;
        let pages = [("/health?exclude=CORRUPT", true, "ALARM NOSPACE"), ("/readyz", true, "ok")];
        self.check_pages(node, &pages).await?;
        machines.start_etcd(node).await;
        Ok(())
    }

    /// The member says why, and its etcd serves all the same.
    async fn expect_unready(&self, machines: &mut Machines, node: NodeId, reason: &str) -> Checked {
        machines.start_etched(node).await;
        let mut page = String::new();
        for _ in 0..40 {
            self.world.sleep(Duration::from_millis(250)).await;
            page = self.monitor(node, "/readyz/takeover").await;
            if page.contains(reason) {
                break;
            }
        }
        if !self.ask(node, "once\n").await.contains(ECHO) || !page.contains(reason) || !page.contains(" 503 ")
        {
            violation!(TAKEOVER, "{node} must run etcd and not switch, because of {reason:?}: {page}");
        }
        self.check_pages(node, &[("/readyz", true, "ok")]).await
    }

    /// A majority of replaced members keeps running etcd, whether the last member runs etcd or nothing.
    async fn watch_waiting_member(
        &self,
        machines: &mut Machines,
        [node, replaced, third]: [NodeId; 3],
        directory: &Files,
    ) -> Checked {
        let logs = self.world.add_node("takeover log");
        self.world.start(logs, pending());
        self.cluster.set_flag(replaced, "log-outputs", &format!("{}/log", logs.mount_point()));
        machines.start_etched(replaced).await;
        self.eventually(|| self.cluster.is_ready(replaced)).await;
        let voter = |node: NodeId| format!("voter \"{node}\" ({:x})", member_id(node));
        self.preflight(directory, &[&format!("ok: {} runs Etched, in stage hosting", voter(replaced))])
            .await?;
        machines.start_etched(node).await;
        self.world.sleep(Duration::from_secs(3)).await;
        machines.stop(third).await;
        self.world.sleep(Duration::from_secs(11)).await;
        let log = self.world.disk(logs).edit(|tree| tree.read("log")).unwrap_or_default();
        let (log, absent) = (String::from_utf8_lossy(&log), format!("{}: ", third.address(PEER_PORT)));
        let names_it = |line: &str| line.contains(&absent) && !line.contains(&format!("{absent}etcd"));
        if log.matches("started etcd").count() != 1
            || !log.lines().any(names_it)
            || !machines.hosts_etcd(node)
        {
            violation!(
                TAKEOVER,
                "{replaced} must keep running etcd, and say that {third} is missing: {log:.900}"
            );
        }
        let pages = [
            ("/readyz/takeover", true, "until all members are ready"),
            ("/livez", true, "ok"),
            ("/health", true, "\"health\":\"true\""),
            ("/metrics", true, "etcd_debugging_mvcc_keys_total"),
            ("/takeover", true, "\"is_ready\":false"),
        ];
        self.check_pages(replaced, &pages).await?;
        machines.start_etcd(node).await;
        self.preflight(directory, &[&format!("refused: {} does not respond", voter(third))]).await?;
        self.reset_machines();
        Ok(())
    }

    pub(super) async fn monitor(&self, node: NodeId, path: &str) -> String {
        self.ask_at(node.address(METRICS_PORT), &format!("GET {path} HTTP/1.0\r\n\r\n")).await
    }

    /// For each path: whether it succeeds, and a part of its text.
    async fn check_pages(&self, node: NodeId, pages: &[(&str, bool, &str)]) -> Checked {
        for &(path, is_ok, part) in pages {
            let page = self.monitor(node, path).await;
            if (page.split(' ').nth(1) == Some("200")) != is_ok || !page.contains(part) {
                violation!(TAKEOVER, "{path} of {node} must succeed ({is_ok}) and have {part:?}: {page}");
            }
        }
        Ok(())
    }

    /// Etched was stopped while it wrote etcd's data. An abort leaves nothing of that.
    async fn abort(&self, node: NodeId, directory: &Files) -> Checked {
        let mut barred = directory.clone();
        barred.extend(
            [".touch/", "member/.touch/", "member/checkpoint/manifest"].map(|it| (it.to_owned(), Vec::new())),
        );
        self.cluster.unset_flag(node, FLAG);
        self.refuse_start_because("go back to etcd with --abort-takeover", node, &barred).await?;
        self.cluster.set_flag(node, ABORT_FLAG, "true");
        self.world.boot(node);
        self.eventually(|| self.world.disk(node).synced_files() == *directory).await;
        self.world.sleep(Duration::from_millis(500)).await;
        let pages = [
            ("/livez", true, "ok"),
            ("/health", false, "does not vote"),
            ("/health?serializable=true", true, ""),
        ];
        self.check_pages(node, &pages).await?;
        let page = self.monitor(node, "/readyz").await;
        self.world.power_cut(node);
        if self.world.disk(node).durable_files() != *directory || !page.contains("etcd can be started again")
        {
            violation!(TAKEOVER, "an abort leaves {:?}, and says {page}", self.world.disk(node).files());
        }
        Ok(())
    }

    /// A single member that cannot write its data leaves the directory to etcd.
    async fn fill_disk(&self, node: NodeId) -> Checked {
        let mut machines = self.start_etcd_anew(&[node]).await;
        machines.stop(node).await;
        let disk = self.world.disk(node);
        let directory = disk.synced_files();
        disk.report_free(Some(1 << 40));
        disk.set_faults(DiskFaults {
            capacity_bytes: Some(disk.used_bytes() + 100),
            ..DiskFaults::default()
        });
        self.refuse_start_because("etcd can be started again", node, &directory).await
    }
}
