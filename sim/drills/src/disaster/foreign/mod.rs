//! Files that etcd may write and Etched never does, whole and damaged, as the input of `etched util`.

mod bbolt;
mod database;
mod directory;
mod facts;
mod members;
mod replay;
mod snapshot;

use sim_check::Checked;

use super::operator::Operator;

impl Operator {
    pub async fn read_foreign_files(&mut self) -> Checked {
        self.random = self.world.stream("foreign files", 0);
        self.restore_foreign_snapshot().await?;
        self.refuse_damaged_pages().await?;
        self.refuse_damaged_records().await?;
        self.replay_all_requests().await?;
        self.replay_nested_put_without_space().await?;
        self.refuse_unreadable_logs().await?;
        self.migrate_members().await?;
        self.report_v2_keys().await
    }
}
