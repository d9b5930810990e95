//! Programs with `--members-file` that are run like the pods of a StatefulSet: all have the same flags, an ended one is
//! started again, and each learns of a new size at another time. A client writes meanwhile.

use std::collections::BTreeSet;
use std::time::Duration;

use etched::runtime::timeout;
use sim_check::Checked;
use sim_member::outputs::STDERR;
use sim_world::{DiskControl, Files, SimRuntime};

use super::super::examiner::{Examined, Examiner, now_ms, pause};
use super::program::Program;

/// Longer than the pause between two replacements, and a process that has asked in vain before it.
const PATIENCE_MS: u64 = 100_000;

pub struct Pod {
    pub program: Program,
    /// Whether it is to run.
    pub is_scheduled: bool,
    /// The time before which it is not started.
    start_ms: u64,
    is_started: bool,
    /// The time at which its file gets the current size.
    update_ms: Option<u64>,
}

impl Pod {
    pub fn disk(&self) -> DiskControl {
        self.program.host.world.disk(self.program.host.node)
    }

    pub fn has_logged(&self, words: &str) -> bool {
        self.program.host.printed(STDERR).contains(words)
    }

    pub fn serves(&self) -> bool {
        self.is_started
            && self.program.end().is_none()
            && self.has_logged("ready to serve")
            && !self.is_replaced()
    }

    /// Only a new process gives up a simulated lock.
    fn is_replaced(&self) -> bool {
        self.has_logged("a new member replaces")
    }

    /// Cuts its power. If it is scheduled, it starts again after `down_ms`.
    pub fn stop(&mut self, down_ms: u64) {
        self.program.host.world.power_cut(self.program.host.node);
        (self.is_started, self.start_ms) = (false, now_ms() + down_ms);
    }

    /// Restarts it on another volume. Returns the one that it had.
    pub fn swap(&mut self, volume: &Files) -> Files {
        self.stop(0);
        let old = self.disk().synced_files();
        self.disk().set_files(volume);
        old
    }
}

pub struct Pods {
    pub all: [Pod; 5],
    pub size: usize,
    /// The keys whose puts were acknowledged.
    pub acknowledged: BTreeSet<String>,
    puts: u64,
    cluster_id: Option<u64>,
}

impl Pods {
    /// The first `size` pods start at random times.
    pub fn new(it: &mut Examiner, size: usize) -> Pods {
        let all = ["p0", "p1", "p2", "p3", "p4"].map(|name| {
            let mut program = Program::new(it, name);
            let file = format!("{}/members", program.host.node);
            program.set("members-file", &file).set("replace-lost-member", "true");
            Pod { program, is_scheduled: false, start_ms: 0, is_started: false, update_ms: None }
        });
        let mut pods = Pods { all, size, acknowledged: BTreeSet::new(), puts: 0, cluster_id: None };
        pods.resize(it, size);
        pods
    }

    /// Gives one pod a file with the first `size` pods.
    pub fn write_file(&self, pod: usize, size: usize) {
        let (program, lines) =
            (&self.all[pod].program, self.all[..size].iter().map(|it| it.program.entry() + "\n"));
        program.host.world.write_file(&program.flags["members-file"], lines.collect::<String>().into_bytes());
    }

    /// Surplus pods stop at once. A new pod has the new file, and the others get it within five seconds.
    pub fn resize(&mut self, it: &mut Examiner, size: usize) {
        self.size = size;
        for (number, pod) in self.all.iter_mut().enumerate() {
            let lag_ms = if pod.is_scheduled { it.random.below(5000) } else { 0 };
            if pod.is_scheduled != (number < size) {
                pod.stop(it.random.below(3000));
            }
            (pod.is_scheduled, pod.update_ms) = (number < size, Some(now_ms() + lag_ms));
        }
    }

    /// Does what the kubelet would do now, and tries one put.
    async fn tend(&mut self, it: &mut Examiner) {
        for number in 0..self.all.len() {
            if self.all[number].update_ms.take_if(|due| *due <= now_ms()).is_some() {
                self.write_file(number, self.size);
            }
            let pod = &mut self.all[number];
            let has_ended = !pod.is_started || pod.program.end().is_some() || pod.is_replaced();
            if pod.is_scheduled && has_ended && now_ms() >= pod.start_ms {
                pod.program.start();
                (pod.is_started, pod.start_ms) = (true, now_ms() + 500);
            }
        }
        let pod = &self.all[it.random.below(self.size as u64) as usize];
        if pod.serves() {
            self.puts += 1;
            let key = format!("key/{}/{}", pod.program.host.node, self.puts);
            let put = async { pod.program.keys(it).await.ok()?.put(&key, "value").await.ok() };
            if timeout::<SimRuntime, _>(Duration::from_millis(300), put).await.flatten().is_some() {
                self.acknowledged.insert(key);
            }
        }
        pause(200).await;
    }

    pub async fn run(&mut self, it: &mut Examiner, ms: u64) {
        let end_ms = now_ms() + ms;
        while now_ms() < end_ms {
            self.tend(it).await;
        }
    }

    /// The names of the members according to the first pod, and their IDs.
    pub async fn members(&self, it: &Examiner) -> Examined<BTreeSet<(String, u64)>> {
        let members = self.all[0].program.members(it).await?.members;
        Ok(members.into_iter().map(|member| (member.name, member.id)).collect())
    }

    async fn is_settled(&self, it: &Examiner) -> bool {
        let pods = &self.all[..self.size];
        if !pods.iter().all(|pod| pod.serves() && pod.update_ms.is_none()) {
            return false;
        }
        let names = || pods.iter().map(|pod| &pod.program.flags["name"]);
        self.members(it).await.is_ok_and(|members| members.iter().map(|(name, _)| name).eq(names()))
    }

    /// Waits until the scheduled pods are the members. They must be of the first cluster, and have all that it has
    /// acknowledged.
    pub async fn settle(&mut self, it: &mut Examiner) -> Checked {
        let (end_ms, mut calm) = (now_ms() + PATIENCE_MS, 0);
        while calm < 5 {
            if now_ms() > end_ms {
                let last = self.all[..self.size].iter().map(|pod| (pod.serves(), pod.program.log().pop()));
                return Err(it.failure(format!(
                    "{} pods have not settled: {:?}",
                    self.size,
                    Vec::from_iter(last)
                )));
            }
            self.tend(it).await;
            calm = if self.is_settled(it).await { calm + 1 } else { 0 };
        }
        for Pod { program, .. } in &self.all[..self.size] {
            let (name, (_, cluster_id)) = (&program.flags["name"], program.ids(it).await?);
            it.expect(
                &format!("the cluster of {name}"),
                cluster_id,
                *self.cluster_id.get_or_insert(cluster_id),
            )?;
            let found = it.wait("a range", program.keys(it).await?.range("key/", "key0")).await?;
            let lost = self.acknowledged.iter().find(|key| found.iter().all(|it| it.key != key.as_bytes()));
            it.expect(&format!("an acknowledged key that {name} lacks"), lost, None)?;
        }
        Ok(())
    }
}
