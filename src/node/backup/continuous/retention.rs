//! Removes the part of the backup that is older than the retention.

use std::io;

use super::uploader::Uploader;
use crate::archive::{History, Object, Section};
use crate::runtime::Runtime;

impl<R: Runtime> Uploader<'_, R> {
    /// Removes what is not needed to restore a state within the retention. Tries again after the next base.
    pub(super) async fn remove_old(&mut self) {
        if let Err(error) = self.remove().await {
            self.backlog.failures.increment();
            tracing::warn!(%error, "cannot remove old backup objects");
        }
    }

    async fn remove(&mut self) -> io::Result<()> {
        let retention_ms = i64::try_from(self.settings.retention_ms).unwrap_or(i64::MAX);
        mutant!(RetentionIgnored => let retention_ms = 0);
        mutant!(OldBasesStay => return Ok(()));
        let now_ms = i64::try_from(R::wall_time().0 / 1_000_000).unwrap_or(i64::MAX);
        let mut histories = self.archive.histories().await?;
        histories.retain(|history| history.cluster_id == self.cluster_id);
        let Some((needed, base)) =
            self.oldest_needed(&histories, now_ms.saturating_sub(retention_ms)).await?
        else {
            return Ok(());
        };
        for history in histories.into_iter().filter(|history| *history <= needed) {
            let mut sections = self.archive.sections(history).await?;
            sections.retain(|section| history < needed || *section < base);
            // First all bases, because a base is of no use without its log, which may be in an earlier section.
            for section in &sections {
                self.remove_objects(history, *section, |object| matches!(object, Object::Base { .. }))
                    .await?;
            }
            // Another leader may have written a part of the newer log here.
            let is_old = |object: &Object| {
                history < needed || !matches!(object, Object::Log { last, .. } if *last > base.index)
            };
            for section in sections {
                if self.remove_objects(history, section, is_old).await? {
                    self.archive.delete_section(history, section).await?;
                }
                self.upload_log_if_due().await;
            }
            if history < needed {
                self.archive.delete_history(history).await?;
            }
        }
        Ok(())
    }

    /// The newest whole base that was saved at `time_ms` or before.
    async fn oldest_needed(
        &self,
        histories: &[History],
        time_ms: i64,
    ) -> io::Result<Option<(History, Section)>> {
        for history in histories.iter().rev() {
            for section in self.archive.sections(*history).await?.into_iter().rev() {
                if section.time_ms <= time_ms && self.archive.has_base(*history, section).await? {
                    return Ok(Some((*history, section)));
                }
            }
        }
        Ok(None)
    }

    /// Removes the old objects of a section. Returns whether none is left.
    async fn remove_objects(
        &mut self,
        history: History,
        section: Section,
        is_old: impl Fn(&Object) -> bool,
    ) -> io::Result<bool> {
        let objects = self.archive.objects(history, section).await?;
        let (old, kept): (Vec<Object>, Vec<Object>) = objects.into_iter().partition(is_old);
        for object in old {
            self.archive.delete(history, section, object).await?;
            self.upload_log_if_due().await;
        }
        Ok(kept.is_empty())
    }
}
