//! "Restore a cluster" from a snapshot file.

use sim_check::restored::SnapshotFile;
use sim_check::{Checked, Violation, violation};
use sim_world::Files;

use super::new_directory::{Restore, Saved};
use super::operator::{Operator, RUNBOOK};
use super::{Handover, Remains};

const FILE: &str = "backup.db";

fn files(content: &[u8]) -> Files {
    Files::from([(FILE.to_owned(), content.to_vec())])
}

impl Operator {
    pub async fn restore_snapshot(&mut self, remains: &Remains) -> Result<Option<Handover>, Violation> {
        let mut snapshots = std::mem::take(&mut *self.run.snapshots());
        let Some((index, file)) = snapshots.pop_last() else { return Ok(None) };
        self.check_snapshot_status(&file).await?;
        self.migrate_from_etcd(&file, index).await?;
        let command = format!("snapshot restore {}", self.console.path(FILE));
        let restore = self.plan_restore(&command, files(&file), Saved::Snapshot(index));
        self.restore_damaged_snapshots(&restore, &file).await?;
        let other = snapshots.pop_last().map(|(index, file)| Restore {
            inputs: files(&file),
            saved: Saved::Snapshot(index),
            ..restore.clone()
        });
        self.restore_cluster(remains, &restore, other.as_ref()).await.map(Some)
    }

    async fn check_snapshot_status(&self, file: &[u8]) -> Checked {
        let status = SnapshotFile::open(file).and_then(|file| file.status()).expect("the file was checked");
        let (command, inputs) = (format!("snapshot status {}", self.console.path(FILE)), files(file));
        let output = self.succeed(&format!("{command} -w json"), &inputs).await?;
        if output.lines().next().as_ref() != Some(&status) {
            violation!(RUNBOOK, "expected {status}, but {output}");
        }
        let [hash, revision, keys, size] =
            ["hash", "revision", "totalKey", "totalSize"].map(|name| status[name].as_u64().unwrap_or(0));
        let rounded = if size < 999_000 {
            format!("{:.0} kB", (size as f64 / 100.0).round() / 10.0)
        } else {
            String::new()
        };
        let fields =
            format!("\"Hash\" : {hash}\n\"Revision\" : {revision}\n\"Keys\" : {keys}\n\"Size\" : {size}\n");
        for (form, expected) in [
            ("", format!("{hash:x}, {revision}, {keys}, {rounded}")),
            ("--write-out=fields", fields),
            ("-w table", format!("{hash:x} │ {revision:>8} │ {keys:>10} │")),
        ] {
            self.succeed(&format!("{command} {form}"), &inputs).await?.expect(&expected)?;
        }
        self.refuse("a truncated file", &command, &files(&file[..file.len() / 2])).await
    }

    async fn restore_damaged_snapshots(&mut self, restore: &Restore, file: &[u8]) -> Checked {
        let node = self.any_member();
        let (command, data) = (self.command_for(restore, node), &file[..file.len() - 32]);
        self.refuse("a missing file", &command, &Files::new()).await?;
        self.refuse("a file without its hash", &command, &files(data)).await?;
        // Anywhere, in the last page, and in the hash.
        for intact in [0, 0, data.len() - 4096, data.len()] {
            let mut rest = file[intact..].to_vec();
            self.damage(&mut rest);
            self.refuse("a damaged file", &command, &files(&[&file[..intact], &rest].concat())).await?;
        }
        let unchecked = format!("{command} --skip-hash-check");
        let cut = self.random.below(data.len() as u64 - 4096) as usize;
        self.refuse("a truncated copy", &unchecked, &files(&data[..cut])).await?;
        // Each of the two meta pages has a checksum, and one is enough.
        let mut copy = data.to_vec();
        let first = self.pick(&[0, 4096]);
        copy[first + self.random.between(16, 79) as usize] ^= 1;
        let command = format!("{} --skip-hash-check", restore.command);
        self.write(&Restore { command, inputs: files(&copy), ..restore.clone() }, node).await?;
        copy[4096 - first + self.random.between(16, 79) as usize] ^= 1;
        self.refuse("a copy without a valid meta page", &unchecked, &files(&copy)).await
    }
}
