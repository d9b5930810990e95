//! Follows the traces of running members, for the events and roles that a script waits for.

use std::path::{Path, PathBuf};

use etched::os::trace::record::{TraceEvent, TraceRecord, next_record};
use sim_world::{Activity, NodeId};

use super::processes::Processes;
use super::trace_file;

pub struct Traces {
    processes: Processes,
    members: Vec<Trace>,
}

struct Trace {
    node: NodeId,
    path: PathBuf,
    offset: u64,
    /// Whether a process has begun whose exit is not reported yet.
    is_running: bool,
}

impl Traces {
    pub fn new(folder: &Path, processes: &Processes) -> Traces {
        let trace = |node: NodeId| Trace {
            node,
            path: folder.join(format!("{node}.trace")),
            offset: 0,
            is_running: false,
        };
        Traces { processes: processes.clone(), members: processes.numbers().map(NodeId).map(trace).collect() }
    }

    /// Reports what the members have done since the last call, in order of time.
    pub fn read(&mut self, mut report: impl FnMut(NodeId, Activity<'_>)) -> Result<(), String> {
        let mut records = Vec::new();
        for (position, trace) in self.members.iter_mut().enumerate() {
            let new = trace
                .read()
                .map_err(|error| format!("the script cannot follow the trace of {}: {error}", trace.node))?;
            records.extend(new.into_iter().map(|record| (position, record)));
        }
        records.sort_by_key(|(_, record)| record.time_ns);
        for (position, record) in records {
            let Trace { node, is_running, .. } = &mut self.members[position];
            match record.event {
                TraceEvent::Observed(observation) => report(*node, Activity::Observed(&observation)),
                TraceEvent::Began { .. } if *is_running => report(*node, Activity::Exited),
                TraceEvent::Began { .. } => *is_running = true,
                TraceEvent::Lost(_) | TraceEvent::Continued(_) => {
                    return Err(format!("the script has missed events of {node}; lower the load"));
                }
            }
        }
        for trace in &mut self.members {
            if self.processes.has_ended(trace.node.0)? && std::mem::take(&mut trace.is_running) {
                report(trace.node, Activity::Exited);
            }
        }
        Ok(())
    }
}

impl Trace {
    fn read(&mut self) -> std::io::Result<Vec<TraceRecord>> {
        if self.path.with_extension("trace.old").exists() {
            return Err(std::io::Error::other("it is full; shorten the script or lower the load"));
        }
        let bytes = trace_file::read_from(&self.path, self.offset)?;
        let mut rest = bytes.as_slice();
        let records = std::iter::from_fn(|| next_record(&mut rest)).collect();
        self.offset += (bytes.len() - rest.len()) as u64;
        Ok(records)
    }
}
