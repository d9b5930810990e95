//! Removes the part of the backup that is older than the retention.

use std::io;

use super::clock::Reading;
use super::uploader::Uploader;
use crate::backup::archive::{History, Object, SKEW_MS, Section, has_intact_base, is_written_after};
use crate::runtime::{Runtime, lock};

/// Whether the last of these sections began by `time_ms`. Earlier sections that began later contradict that, unless they
/// are so few that it is their times that are wrong.
fn began_by(sections: &[(History, Section)], time_ms: i64) -> bool {
    let agreeing = sections.iter().rev().take_while(|(_, section)| section.time_ms <= time_ms).count();
    let is_later = |(_, section): &&(History, Section)| section.time_ms.saturating_sub(time_ms) > SKEW_MS;
    agreeing > 0 && agreeing > 2 * sections.iter().filter(is_later).count()
}

impl<R: Runtime> Uploader<'_, R> {
    /// Removes what is not needed to restore a state within the retention. Tries again after the next base.
    pub(super) async fn remove_old(&mut self) {
        if let Err(error) = self.remove().await {
            self.backlog.failures.increment();
            tracing::warn!(%error, "cannot remove old backup objects");
        }
    }

    async fn remove(&mut self) -> io::Result<()> {
        let Some(expired_ms) = lock(self.clock).expired_ms(Reading::take::<R>()) else { return Ok(()) };
        // One member's word does not do, neither on the time nor on the retention.
        let Some(lead_ms) = *lock(&self.backup.clock_lead_ms) else { return Ok(()) };
        let expired_ms = expired_ms.min(lock(self.clock).by_majority_ms(Reading::take::<R>(), lead_ms));
        let mut histories = self.archive.histories().await?;
        histories.retain(|history| history.cluster_id == self.cluster_id);
        let Some((needed, base)) = self.oldest_needed(&histories, expired_ms).await? else {
            return Ok(());
        };
        for history in histories.into_iter().filter(|history| *history <= needed) {
            let mut sections = self.archive.sections(history).await?;
            sections.retain(|section| history < needed || *section < base);
            // First all bases, because a base is of no use without its log, which may be in an earlier section.
            for section in &sections {
                assert!((history, *section) < (needed, base), "retention spares every base that is needed");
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

    /// The newest whole base that was saved at `time_ms` or before. If no other would be left, it is read back first.
    async fn oldest_needed(
        &self,
        histories: &[History],
        time_ms: i64,
    ) -> io::Result<Option<(History, Section)>> {
        let all = self.archive.sections_of(histories).await?;
        // Nothing is older than the first one.
        for at in (1..all.len()).rev() {
            let ((history, section), before) = (all[at], all[at - 1]);
            let last = if before.0 == history { section.index } else { u64::MAX };
            if began_by(&all[..=at], time_ms)
                && self.archive.has_base(history, section).await?
                && !is_written_after(self.archive, before, last, time_ms).await?
                && (at + 1 < all.len() || has_intact_base(self.archive, history, section).await?)
            {
                return Ok(Some((history, section)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_time_neither_expires_sections_nor_keeps_them_for_ever() {
        let is_expired = |seconds: &[i64]| {
            let section = |second: &i64| Section { index: 0, revision: 0, time_ms: 1000 * second };
            let history = History { cluster_id: 1, number: 1 };
            began_by(&Vec::from_iter(seconds.iter().map(|second| (history, section(second)))), 100_000)
        };
        assert!(is_expired(&[80, 100]) && !is_expired(&[80, 101]));
        assert!(!is_expired(&[80, 150, 0]) && !is_expired(&[80, 150, 0, 1]));
        assert!(is_expired(&[9999, 80, 90, 100]));
    }
}
