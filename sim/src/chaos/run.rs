//! One run: start of the members, clients and faults, recovery, verdict.

use std::path::{Path, PathBuf};
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::context::ChaosRun;
use super::links::Links;
use super::processes::{MemberOptions, Processes};
use super::{clients, faults, watcher};
use crate::recorded::{self, HistoryWriter};
use crate::scenario::Scenario;
use crate::scenario::plan::Plan;

/// Longest wait for the first leader.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// What to run.
pub struct ChaosOptions<'a> {
    /// The program of the members.
    pub server: &'a Path,
    /// The folder for everything that the run writes.
    pub folder: &'a Path,
    /// The file of the page of a violation.
    pub html: Option<&'a Path>,
}

/// Runs the plan of a seed. Returns whether nothing was violated.
pub fn run(scenario: &Scenario, seed: u64, plan: &Plan, options: &ChaosOptions<'_>) -> Result<bool, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    runtime.block_on(simulate(scenario, seed, plan, options))?;
    drop(runtime);
    recorded::check(&[options.folder.to_owned()], options.html)
}

async fn simulate(
    scenario: &Scenario,
    seed: u64,
    plan: &Plan,
    options: &ChaosOptions<'_>,
) -> Result<(), String> {
    let links = Links::default();
    let members = MemberOptions {
        server: options.server.to_owned(),
        folder: options.folder.to_owned(),
        members: plan.cluster.members,
        snapshot_count: scenario.snapshot_count,
        catchup_entries: scenario.catchup_entries,
        replaces_lost_members: scenario.replaces_lost_members,
    };
    let processes = Processes::new(&members, &links);
    let run = ChaosRun::new(processes, links, history(options.folder)?);
    run.processes.start_all()?;
    run.ready(START_TIMEOUT).await?;
    let writers: Vec<_> = (1..=u64::from(scenario.clients))
        .map(|number| {
            OsRuntime::spawn("client", clients::run(run.clone(), seed, number, scenario.rate, plan.workload))
        })
        .collect();
    let watchers: Vec<_> = (1..=u64::from(scenario.watchers))
        .map(|number| number + u64::from(scenario.clients))
        .map(|number| OsRuntime::spawn("watcher", watcher::run(run.clone(), seed, number)))
        .collect();
    OsRuntime::spawn_detached("faults", faults::inject_all(run.clone(), plan.faults.clone()));
    let end = OsRuntime::now() + Duration::from_millis(plan.end_ms.unwrap_or(scenario.duration_ms));
    run.keep_alive_until(end).await?;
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
    run.check_failure()
}

fn history(folder: &Path) -> Result<HistoryWriter, String> {
    let path: PathBuf = folder.join("clients.history");
    #[expect(clippy::disallowed_types, reason = "the history of a real run is a real file")]
    let file = std::fs::File::create(&path);
    let file = file.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    Ok(HistoryWriter::new(file))
}
