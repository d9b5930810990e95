//! The tasks of docs/operate/data-directories.md, most of them after a mistake. Each leaves the member running with all its
//! data, and no other copy of it on the disk.

use serde::{Deserialize, Serialize};
use sim_check::{Checked, violation};

use super::site::{RUNBOOK, START_OPERATIONS, Site, advice};

/// The files of a member. Releases up to 0.1.4 leave links to them at the top of its data directory.
const NAMES: [&str; 6] = ["identity", "LOCK", "contacts", "newest-segment", "wal", "checkpoint"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Chore {
    /// Upgrades from a released build, which has its files at the top.
    Upgrade,
    /// Upgrades again after a released build has replaced a link by a newer file.
    UpgradeAgain,
    MoveLog,
    CopyLog,
    MoveDirectory,
    CopyDirectory,
    /// Copies the directory with a tool that follows links.
    CopyThroughLinks,
    /// Starts before the disk of the log or of the data is mounted.
    ForgetMount,
    /// Starts on files of etcd.
    MeetEtcd,
    /// Starts with another store beside `member/`.
    MeetTwoStores,
}

impl Chore {
    pub const ALL: [Chore; 11] = {
        use Chore::*;
        [
            Upgrade,
            Upgrade,
            UpgradeAgain,
            MoveLog,
            CopyLog,
            MoveDirectory,
            CopyDirectory,
            CopyThroughLinks,
            ForgetMount,
            MeetEtcd,
            MeetTwoStores,
        ]
    };
}

impl Site {
    pub async fn perform(&mut self, chore: Chore) -> Checked {
        let (top, log) = (self.top.clone(), self.log());
        let outside = Some(log.as_str()).filter(|log| *log != format!("{top}/member/wal"));
        // The data directory remembers the flag.
        let is_named = self.random.coin();
        self.set_wal_dir(outside.filter(|_| is_named));
        if self.random.coin() || matches!(chore, Chore::UpgradeAgain | Chore::CopyThroughLinks) {
            self.add_links(&top)?;
        }
        match chore {
            Chore::Upgrade => self.upgrade(&top, outside).await?,
            Chore::UpgradeAgain => self.sh(&format!(
                "rm -rf {top}/identity && cp -a {top}/member/identity {top} && echo stale > {top}/member/identity"
            ))?,
            Chore::MoveLog => self.move_log(&log).await?,
            Chore::CopyLog => self.copy_log(&log, outside.is_some()).await?,
            Chore::MoveDirectory => self.move_directory(&top).await?,
            Chore::CopyDirectory => self.copy_directory(&top, outside).await?,
            Chore::CopyThroughLinks => self.copy_through_links(&top, &log)?,
            Chore::ForgetMount => self.forget_mount(&top, &log, outside.is_some()).await?,
            Chore::MeetEtcd => self.meet_etcd(&top, &log).await?,
            Chore::MeetTwoStores => self.meet_two_stores(&top).await?,
        }
        if self.random.below(3) == 0 {
            self.start_with_mishap().await?;
        }
        self.start().await?;
        self.check_layout()
    }

    /// The folder that has the log.
    fn log(&self) -> String {
        self.resolve(&format!("{}/member/wal", self.top)).unwrap_or_default()
    }

    /// Those of the member's files, or of the links to them, that `folder` has.
    fn all_in(&self, folder: &str) -> String {
        let paths = NAMES.iter().map(|name| format!("{folder}/{name}"));
        paths.filter(|path| self.resolve(path).is_some()).collect::<Vec<_>>().join(" ")
    }

    /// Leaves the directory as 0.1.4 would.
    fn add_links(&self, top: &str) -> Checked {
        let mut names = NAMES.iter().filter(|name| self.resolve(&format!("{top}/member/{name}")).is_some());
        names.try_for_each(|name| self.sh(&format!("ln -sfn member/{name} {top}/{name}")))
    }

    /// The top has at most links to the member's files, etcd is barred, and the log is where the flag says.
    fn check_layout(&self) -> Checked {
        let (top, node) = (&self.top, self.node);
        for name in NAMES {
            let outer = self.resolve(&format!("{top}/{name}"));
            if outer.is_some() && outer != self.resolve(&format!("{top}/member/{name}")) {
                violation!(RUNBOOK, "{top}/{name} leads to {outer:?}, which is not in member/");
            }
        }
        if self
            .run
            .world
            .disk(node)
            .edit(|tree| tree.find(&format!("{top}/.touch")).and(tree.find(&format!("{top}/member/.touch"))))
            .is_err()
        {
            violation!(RUNBOOK, "nothing keeps etcd from starting in {top}");
        }
        match self.cluster.flag(node, "wal-dir") {
            Some(named) if named != self.log() => {
                violation!(RUNBOOK, "{node} logs to {}, not to {named}", self.log())
            }
            _ => Ok(()),
        }
    }

    async fn upgrade(&mut self, top: &str, outside: Option<&str>) -> Checked {
        let (links, files) = (self.all_in(top), self.all_in(&format!("{top}/member")));
        self.sh(&format!("rm -rf {links} && mv {files} {top} && rm -rf {top}/member {top}/wal/owner.wal"))?;
        self.set_wal_dir(outside);
        for _ in 0..self.random.below(4) {
            self.start_with_mishap().await?;
            // A released build that finds no identity writes one under this name, and serves an empty store.
            if ["identity", "identity.tmp"]
                .iter()
                .all(|name| self.resolve(&format!("{top}/{name}")).is_none())
            {
                violation!(
                    RUNBOOK,
                    "after an interrupted upgrade, a released build would start empty in {top}"
                );
            }
        }
        Ok(())
    }

    async fn move_log(&mut self, log: &str) -> Checked {
        let new = self.fresh("log") + "/wal";
        self.set_wal_dir(Some(&new));
        match self.random.coin() {
            true => self
                .sh(advice(&self.refuse("a --wal-dir without its log", "has no log").await?, "move the log")),
            false => self.sh(&format!("mkdir -p {new} && mv {log}/* {new}")),
        }
    }

    async fn copy_log(&mut self, log: &str, is_outside: bool) -> Checked {
        // After a failed sync, a copy would get bytes that the next power cut takes from the original, and be rightly refused.
        self.run.world.power_cut(self.node);
        let (parent, top) = (self.fresh("log"), &self.top);
        self.sh(&format!("mkdir {parent} && cp -a {log} {parent}"))?;
        self.set_wal_dir(Some(&format!("{parent}/wal")));
        if is_outside {
            // Each start gets one operation further, until one has switched to the copy.
            for operations in (0..START_OPERATIONS).take_while(|_| self.log() == log) {
                self.start_disturbed(|disk| disk.cut_after(operations)).await?;
            }
            self.start().await?;
            self.run.world.kill(self.node);
            return self.sh(&format!("rm -rf {log}"));
        }
        self.sh(advice(&self.refuse("two logs", "is a current copy").await?, "is a current copy"))?;
        self.sh(&format!("rm -rf {top}/unused-1"))
    }

    async fn move_directory(&mut self, top: &str) -> Checked {
        let new = self.fresh("data");
        self.sh(&format!("mkdir {new} && mv {top}/member {new} && rm -rf {}", self.all_in(top)))?;
        self.set_data_dir(&format!("{new}/member"));
        self.refuse("member/ as its data directory", "is the member/ subdirectory").await?;
        self.set_data_dir(&new);
        Ok(())
    }

    async fn copy_directory(&mut self, top: &str, outside: Option<&str>) -> Checked {
        let (new, original) = (self.fresh("data"), format!("{top}/member {}", self.all_in(top)));
        self.sh(&format!("mkdir {new} && cp -a {original} {new}"))?;
        self.set_data_dir(&new);
        let Some(log) = outside else { return self.sh(&format!("rm -rf {original}")) };
        let message = self.refuse("the log of its original", "a copy needs its own log").await?;
        self.set_wal_dir(None);
        if self.random.coin() {
            let parent = self.fresh("log");
            self.sh(&format!("mkdir {parent}"))?;
            self.sh(&advice(&message, "original is stopped").replace("NEW", &format!("{parent}/wal")))?;
            return self.sh(&format!("rm -rf {original} {log}"));
        }
        self.sh(&format!("rm -rf {original}"))?;
        self.refuse("the log of its deleted original", &format!("start once with --wal-dir={log}")).await?;
        self.set_wal_dir(Some(log));
        Ok(())
    }

    fn copy_through_links(&mut self, top: &str, log: &str) -> Checked {
        let (new, original) = (self.fresh("data"), format!("{top}/member {}", self.all_in(top)));
        self.set_data_dir(&new);
        self.set_wal_dir(None);
        self.sh(&format!("mkdir {new} && cp -rL {original} {new} && rm -rf {original} {log}"))
    }

    async fn forget_mount(&mut self, top: &str, log: &str, is_outside: bool) -> Checked {
        let away = self.fresh("unmounted");
        if is_outside && self.random.coin() {
            self.set_wal_dir(Some(log));
            self.sh(&format!("mv {top}/member {away}"))?;
            self.refuse("its log and no data", "is its disk mounted?").await?;
            return self.sh(&format!("mv {away} {top}/member"));
        }
        self.sh(&format!("mv {log} {away}"))?;
        if is_outside {
            self.sh(advice(
                &self.refuse("no folder for its log", "is its disk mounted?").await?,
                "if it is lost",
            ))?;
        }
        self.refuse("its data and no log", "log").await?;
        self.sh(&format!("rm -rf {log} && mv {away} {log}"))
    }

    async fn meet_etcd(&mut self, top: &str, log: &str) -> Checked {
        let other = self.fresh("etcd");
        self.sh(&format!("mkdir -p {other}/member/snap && echo bolt > {other}/member/snap/db"))?;
        self.set_data_dir(&other);
        self.refuse("the directory of etcd", &format!("'etched util migrate {other} ")).await?;
        self.set_data_dir(top);
        let has_database = self.random.coin();
        self.sh(&match has_database {
            true => format!("rm -rf {top}/member/snap && mv {other}/member/snap {top}/member"),
            false => format!("echo entries > {log}/0000000000000000-0000000000000000.wal"),
        })?;
        self.sh(advice(&self.refuse("files of etcd", "two stores").await?, "Etched's, run"))?;
        self.sh(&format!("rm -rf {other} {top}/unused-1"))
    }

    async fn meet_two_stores(&mut self, top: &str) -> Checked {
        let (links, files) = (self.all_in(top), self.all_in(&format!("{top}/member")));
        self.sh(&format!("rm -rf {links} && cp -a {files} {top} && echo other > {top}/identity"))?;
        self.sh(advice(&self.refuse("two stores", "two stores").await?, "continue with member/"))?;
        self.sh(&format!("rm -rf {top}/unused-1"))
    }
}
