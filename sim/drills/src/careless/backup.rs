//! The continuous backup, as `etched util backup` and a look at its files show it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use sim_check::{Checked, violation};
use sim_workloads::cluster::backup::KEY_FILE;
use sim_world::{Files, NodeId, World};

use super::{RECOVERABLE, SECRET_KEPT, secrets};
use crate::disaster::console::{Console, Mishap};
use crate::readable::readable;

/// A line of `etched util backup status`.
#[derive(Clone)]
pub struct Span {
    pub cluster_id: String,
    pub revisions: RangeInclusive<i64>,
}

pub struct Backup {
    file_server: NodeId,
    /// The URL and the key, as commands take them.
    pub source: String,
    /// False once a member with wrong backup settings may have decided those of a cluster.
    pub is_judged: bool,
    is_encrypted: bool,
    /// What the last inspection has found.
    pub spans: Vec<Span>,
    pub writes: BTreeSet<u64>,
}

impl Backup {
    pub fn new(file_server: NodeId, url: &str, is_encrypted: bool) -> Backup {
        let source =
            if is_encrypted { format!("{url} --backup-key-file={KEY_FILE}") } else { url.to_owned() };
        Backup {
            file_server,
            source,
            is_judged: true,
            is_encrypted,
            spans: Vec::new(),
            writes: BTreeSet::new(),
        }
    }

    /// Restores the end of each span. Whatever could be restored before must still be there, since the retention
    /// outlasts every run.
    pub async fn inspect(&mut self, world: &World, console: &Console) -> Checked {
        if self.is_judged && self.is_encrypted {
            let files = world.disk(self.file_server).synced_files();
            if let Some((path, _)) =
                files.iter().find(|(_, file)| !secrets::positions(&readable(file)).is_empty())
            {
                violation!(SECRET_KEPT, "the encrypted backup has values in cleartext, in {path}");
            }
        }
        let status =
            console.run(&format!("backup status {}", self.source), &Files::new(), Mishap::None).await;
        let spans: Vec<Span> = status.text.lines().filter_map(span).collect();
        let (mut writes, mut problem) = (BTreeSet::new(), status.to_string());
        for Span { cluster_id, revisions } in &spans {
            let (source, at, folder) = (&self.source, revisions.end(), console.path("new"));
            let command =
                format!("backup restore {source} --cluster-id={cluster_id} --at={at} --data-dir={folder}");
            let output = console.run(&command, &Files::new(), Mishap::None).await;
            match output.code {
                Some(0) => writes.extend(secrets::in_files(&output.files)),
                _ => problem = output.to_string(),
            }
        }
        if let Some(lost) = self.writes.difference(&writes).next().filter(|_| self.is_judged) {
            violation!(RECOVERABLE, "the backup no longer restores the write {lost}: {problem}");
        }
        for Span { cluster_id, revisions } in self.spans.iter().filter(|_| self.is_judged) {
            let first = revisions.start();
            if !spans.iter().any(|span| span.cluster_id == *cluster_id && span.revisions.contains(first)) {
                violation!(
                    RECOVERABLE,
                    "the backup has lost its restore point at revision {first}: {status}"
                );
            }
        }
        (self.spans, self.writes) = (spans, writes);
        Ok(())
    }
}

/// Reads `cluster ID: TIME (revision FIRST) to TIME (revision LAST)`.
fn span(line: &str) -> Option<Span> {
    let (cluster_id, rest) = line.strip_prefix("cluster ")?.split_once(':')?;
    let mut revisions = rest.split("(revision ").skip(1).map(|part| part.split_once(')')?.0.parse().ok());
    Some(Span { cluster_id: cluster_id.to_owned(), revisions: revisions.next()??..=revisions.next()?? })
}
