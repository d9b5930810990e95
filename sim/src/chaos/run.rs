//! One run: start of the members, clients and faults, recovery.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use etched::os::{OsRuntime, machine_time};
use etched::runtime::{Net, Runtime};
use etched_testkit::free_port;
use sim_workloads::history_file::HistoryWriter;
use sim_workloads::scenario::Scenario;

use super::context::ChaosRun;
use super::links::Links;
use super::processes::{MemberOptions, Processes};
use super::program::Program;
use super::proxy::Proxy;
use super::script::{Progress, RealScript};
use super::security::Security;
use super::{client_faults, clients, faults, owners, trace_file, watcher};
use crate::runner::entry::Entry;
use crate::runner::failure::PLAN_FILE;

/// Longest wait for the first leader.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest wait for a script after the end of the faults.
const LAST_STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// What to run.
#[derive(Clone, Copy)]
pub struct Run<'a> {
    pub scenario: &'a Scenario,
    pub entry: &'a Entry,
    /// The program of the members.
    pub server: &'a Path,
    /// The folder for everything that the run writes. It is emptied first.
    pub folder: &'a Path,
}

/// How a run has ended.
pub struct End {
    pub script: Progress,
    pub program: Option<ProgramEnd>,
}

pub struct ProgramEnd {
    pub has_passed: bool,
    /// In a sentence.
    pub text: String,
    /// On the clock of the history.
    pub exit_ns: u64,
}

/// Why a run has no verdict of its clients.
pub enum Error {
    /// The user has to change something.
    Setup(String),
    /// The members have failed.
    Members(String),
}

impl Run<'_> {
    /// Runs the simulator's own clients.
    pub fn with_clients(self) -> Result<End, Error> {
        self.block_on(async {
            let (run, _) = self.start(false).await?;
            self.drive_clients(&run).await.map_err(Error::Members)
        })
    }

    /// Runs a program as the client. Its output goes to the file `log`, or else to ours.
    pub fn with_program(self, words: &[String], log: Option<&Path>) -> Result<End, Error> {
        self.block_on(async {
            let (run, options) = self.start(true).await?;
            let (net, mut listeners) = (options.security.server_net().map_err(Error::Setup)?, Vec::new());
            for url in &options.client_proxies {
                let listener = net.listen(url).await;
                listeners.push(
                    listener.map_err(|error| Error::Setup(format!("cannot listen on {url}: {error}")))?,
                );
            }
            let own = [
                ("CHAOS_SEED", self.entry.seed),
                ("CHAOS_SECONDS", self.duration().as_millis().div_ceil(1000) as u64),
            ];
            let variables =
                options.security.variables().chain(own.map(|(name, number)| (name, number.to_string())));
            let program = Program::start(words, &options.client_proxies.join(","), variables, log)
                .map_err(Error::Setup)?;
            let proxy = Proxy::start(&run, &program.clients, listeners);
            client_faults::inject_all(&run, &proxy, &program.clients, &self.entry.plan.client_faults);
            self.drive_program(&run, program).await.map_err(Error::Members)
        })
    }

    /// All processes have ended when it returns.
    fn block_on<T>(self, run: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let failed = |error: std::io::Error| {
            Error::Setup(format!("cannot prepare {}: {error}", self.folder.display()))
        };
        if self.folder.exists() {
            std::fs::remove_dir_all(self.folder).map_err(failed)?;
        }
        std::fs::create_dir_all(self.folder).map_err(failed)?;
        self.entry.write(&self.folder.join(PLAN_FILE)).map_err(Error::Setup)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let ended = runtime
            .map_err(|error| Error::Setup(format!("cannot start the async runtime: {error}")))?
            .block_on(run);
        owners::kill_descendants();
        for member in 1..=self.entry.plan.cluster.members {
            // It only saves space, and an error must not hide how the run has ended.
            let _ = trace_file::trim(&self.folder.join(format!("n{member}.trace")));
        }
        ended
    }

    fn duration(self) -> Duration {
        Duration::from_millis(self.entry.plan.end_ms.unwrap_or(self.scenario.duration_ms))
    }

    /// Starts the members and waits until they serve.
    async fn start(self, has_proxies: bool) -> Result<(ChaosRun, MemberOptions), Error> {
        let (run, options) = self.prepare(has_proxies).map_err(Error::Setup)?;
        run.processes.start_all().map_err(Error::Setup)?;
        run.ready(START_TIMEOUT).await.map_err(Error::Members)?;
        if options.security.has_users {
            run.enable_users().await.map_err(Error::Members)?;
            run.ready(START_TIMEOUT).await.map_err(Error::Members)?;
        }
        Ok((run, options))
    }

    fn prepare(self, has_proxies: bool) -> Result<(ChaosRun, MemberOptions), String> {
        let (scenario, members) = (self.scenario, self.entry.plan.cluster.members);
        // The program may change its working directory.
        let folder = std::path::absolute(self.folder).map_err(|error| error.to_string())?;
        let security = Security::new(scenario, &folder)?;
        let sizes = [
            ("snapshot-count", scenario.snapshot_count),
            ("snapshot-catchup-entries", scenario.catchup_entries),
        ];
        let mut flags = BTreeMap::from(sizes.map(|(flag, number)| (flag.to_owned(), number.to_string())));
        flags.extend(scenario.quota_bytes.map(|bytes| ("quota-backend-bytes".to_owned(), bytes.to_string())));
        flags.extend(scenario.flags.clone());
        let proxies =
            (0..members).filter(|_| has_proxies).map(|_| security.url(&format!("127.0.0.1:{}", free_port())));
        let options = MemberOptions {
            server: self.server.to_owned(),
            members,
            replaces_lost_members: scenario.replaces_lost_members,
            flags,
            client_proxies: proxies.collect(),
            security,
            folder,
        };
        let links = Links::default();
        let processes = Processes::new(&options, &links);
        processes.check_flags()?;
        Ok((
            ChaosRun::new(processes, links, options.security.client_net()?, history(&options.folder)?),
            options,
        ))
    }

    /// Starts the random faults and the script.
    fn start_faults(self, run: &ChaosRun) -> Arc<RealScript> {
        let Entry { scenario: file, seed, plan, .. } = self.entry.clone();
        OsRuntime::spawn_detached("faults", faults::inject_all(run.clone(), plan.faults));
        let script = RealScript::new(run, seed, self.folder);
        OsRuntime::spawn_detached("script", script.clone().play(file, plan.steps, self.duration()));
        script
    }

    /// Waits until the faults are over or `is_done`.
    async fn await_faults(
        self,
        run: &ChaosRun,
        script: &RealScript,
        mut is_done: impl FnMut() -> bool,
    ) -> Result<(), String> {
        let end = OsRuntime::now() + self.duration();
        // A script that is late reports that itself, and must have done so before the run is judged.
        let is_over = || is_done() || script.has_failed() || script.is_done() && OsRuntime::now() >= end;
        run.keep_alive_until(end + LAST_STEP_TIMEOUT, is_over).await
    }

    async fn drive_clients(self, run: &ChaosRun) -> Result<End, String> {
        let (scenario, seed, plan) = (self.scenario, self.entry.seed, &self.entry.plan);
        let writer = |number| clients::run(run.clone(), seed, number, scenario.rate, plan.workload);
        let writers: Vec<_> =
            (1..=u64::from(scenario.clients)).map(|it| OsRuntime::spawn("client", writer(it))).collect();
        let watchers: Vec<_> = (1..=u64::from(scenario.watchers))
            .map(|number| number + u64::from(scenario.clients))
            .map(|number| OsRuntime::spawn("watcher", watcher::run(run.clone(), seed, number)))
            .collect();
        let script = self.start_faults(run);
        self.await_faults(run, &script, || false).await?;
        if script.has_failed() {
            return Ok(End { script: script.progress(), program: None });
        }
        run.heal();
        run.ready(Duration::from_millis(scenario.liveness_ms)).await?;
        for writer in writers {
            writer.await.map_err(|_| "a client ended early")?;
        }
        run.settle().await?;
        for watcher in watchers {
            watcher.await.map_err(|_| "a watcher ended early")?;
        }
        run.processes.check_logs()?;
        run.check_failure()?;
        Ok(End { script: script.progress(), program: None })
    }

    async fn drive_program(self, run: &ChaosRun, mut program: Program) -> Result<End, String> {
        let (script, mut exit_ns) = (self.start_faults(run), None);
        // The expectations of a script count even if the program is content early.
        let is_done = || {
            let Some(status) = program.status() else { return false };
            exit_ns.get_or_insert_with(machine_time);
            !status.success() || script.is_done()
        };
        self.await_faults(run, &script, is_done).await?;
        let patience = Duration::from_millis(self.scenario.liveness_ms);
        if program.status().is_none() && !script.has_failed() {
            run.heal();
            run.keep_alive_until(OsRuntime::now() + patience, || program.status().is_some()).await?;
        }
        run.processes.check_logs()?;
        run.check_failure()?;
        let text = match program.status().map(|status| (status.code(), status)) {
            Some((Some(code), _)) => format!("The command exited with status {code}"),
            Some((None, status)) => {
                format!("The command was ended by signal {}", status.signal().unwrap_or(0))
            }
            None if script.has_failed() => "The command was killed when a step failed".to_owned(),
            None => format!(
                "The command still ran {} s after the faults (`liveness_ms`), and was killed",
                patience.as_secs()
            ),
        };
        let has_passed = program.status().is_some_and(|status| status.success());
        let program = ProgramEnd { has_passed, text, exit_ns: exit_ns.unwrap_or_else(machine_time) };
        Ok(End { script: script.progress(), program: Some(program) })
    }
}

fn history(folder: &Path) -> Result<HistoryWriter, String> {
    let path: PathBuf = folder.join("clients.history");
    #[expect(clippy::disallowed_types, reason = "the history of a real run is a real file")]
    let file = std::fs::File::create(&path);
    let file = file.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    Ok(HistoryWriter::new(file))
}
