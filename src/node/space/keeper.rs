//! The space keeper of a member: raises the alarm NOSPACE while the member has no space, and ends it afterwards.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use super::disk::{DiskWatch, Volume};
use super::guard::{Shortage, SpaceGuard};
use crate::node::NodeConfig;
use crate::node::api::RequestContext;
use crate::node::published::Published;
use crate::node::sharing::budgets::Budgets;
use crate::runtime::sync::atomic::Ordering;
use crate::runtime::{Disk, Either, Instant, Runtime, fit_to_volume, lock, select};
use crate::state::watch::SharedHub;
use crate::store::wal;
use crate::types::{AlarmCause, AlarmKind};

/// Time between two looks at the machine.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time after which the leader ends the alarms of a member that it cannot reach. A member that is down needs no space,
/// and raises its alarm again when it returns.
const LOST: Duration = Duration::from_secs(10);
/// Free disk space at which the alarm is raised, in segments of the log. Deletes and compactions need some.
const RESERVED_SEGMENTS: u64 = 2;

/// The space keeper of one member.
pub(super) struct Keeper<'a, R: Runtime> {
    pub guard: SpaceGuard<'a, R>,
    pub disk: &'a R::Disk,
    pub config: &'a NodeConfig,
    pub budgets: &'a Budgets,
    pub published: &'a Published,
}

impl<R: Runtime> Keeper<'_, R> {
    /// Runs until its future is dropped.
    pub async fn run(&self) {
        let mut disk = DiskWatch::default();
        let mut silent = BTreeMap::new();
        loop {
            self.review_holds();
            let shortage = self.look(&mut disk).await;
            self.guard.space.is_machine_short.store(shortage.is_some(), Ordering::Relaxed);
            self.keep_alarm(shortage).await;
            if self.guard.consensus.status().leader == Some(self.guard.space.member_id) {
                self.clear_alarms_of_silent_members(&mut silent).await;
            } else {
                silent.clear();
            }
            self.pause(&mut disk).await;
        }
    }

    /// Waits until the next look is due. Writes can fill a small volume sooner, so it is measured while the store grows.
    async fn pause(&self, disk: &mut DiskWatch) {
        let (space, was_low) = (self.guard.space, disk.was_low());
        let mut due = pin!(select(R::sleep(INTERVAL), space.exceeded.notified()));
        while let Either::Second(()) = select(due.as_mut(), space.grown.notified()).await {
            if self.is_disk_low(disk).await != was_low {
                break;
            }
        }
    }

    /// Takes compacted tables from watch streams that do not read, and from all readers before the disk runs short.
    fn review_holds(&self) {
        let values = self.guard.consensus.values();
        self.guard.space.memory.old_views.held_values(values.garbage().held_value_bytes());
        if values.garbage().held_table_bytes() > 0 {
            let looks = self.config.transfer_timeout_ms.div_ceil(INTERVAL.as_millis() as u64);
            self.published.change(|hub| hub.shed_stalled(looks));
            values.sweep_soon();
        }
    }

    /// The shortage of the machine. What cannot be read is not short.
    async fn look(&self, disk: &mut DiskWatch) -> Option<Shortage> {
        let memory = &self.guard.space.memory;
        memory.stranded_bytes.store(self.guard.consensus.stranded_bytes(), Ordering::Relaxed);
        memory.tick();
        memory.read::<R>().await;
        self.budgets.fit(memory.last_reading());
        let is_disk_low = self.is_disk_low(disk).await;
        let is_memory_low = memory.is_low() || self.guard.consensus.lacks_memory();
        is_memory_low.then_some(Shortage::Memory).or(is_disk_low.then_some(Shortage::Disk))
    }

    /// Also has space freed well before that.
    async fn is_disk_low(&self, disk: &mut DiskWatch) -> bool {
        let segment_bytes = async |folder| fit_to_volume(self.disk, folder, self.config.segment_bytes).await;
        // The log may be on another disk.
        let (data, log) = (self.disk.free_bytes("").await, self.disk.free_bytes(wal::DIRECTORY).await);
        mutant!(LogDiskIgnored => let log = log.map(|_| u64::MAX));
        let (data, log) = (data.unwrap_or(u64::MAX), log.unwrap_or(u64::MAX));
        let (data_segment, log_segment) = (segment_bytes("").await, segment_bytes(wal::DIRECTORY).await);
        let step_bytes = data_segment.min(log_segment) / 2;
        self.guard.space.growth_until_look.store(step_bytes, Ordering::Relaxed);
        // What the checkpoint has set aside counts as free, also for the log if that seems to be on the same disk.
        let set_aside = self.guard.consensus.reserved_bytes().min(data_segment);
        let volumes = [(data, data_segment), (log, log_segment)].map(|(free, segment_bytes)| Volume {
            free_bytes: free.saturating_add(if data.abs_diff(free) < set_aside { set_aside } else { 0 }),
            reserve_bytes: segment_bytes * RESERVED_SEGMENTS,
        });
        if volumes.iter().any(|volume| volume.free_bytes < 2 * volume.reserve_bytes) {
            self.guard.consensus.note_short_disk();
        }
        *lock(&self.guard.space.volumes) = Some(volumes);
        disk.is_low(&volumes)
    }

    /// Raises this member's alarm, changes its cause, or ends it.
    async fn keep_alarm(&self, shortage: Option<Shortage>) {
        let has_exceeded = self.has_exceeded_quota().await;
        let (view, space) = (self.guard.state.view(), self.guard.space);
        let active =
            view.alarms().get(AlarmKind::NO_SPACE, self.guard.space.member_id).map(|alarm| alarm.cause);
        // An operator may have ended the alarm. Then the store has to grow before it is raised again.
        let is_over_quota = match active {
            Some(AlarmCause::Quota) => !space.is_released(view.size_bytes()),
            _ => has_exceeded,
        };
        mutant!(AlarmNeverEnds if active == Some(AlarmCause::Quota) => return);
        let needed = if is_over_quota { Some(Shortage::Quota) } else { shortage };
        drop(view);
        match (active, needed) {
            (Some(AlarmCause::Operator), _) => {}
            (Some(_), None) => self.guard.clear_alarm(self.guard.space.member_id).await,
            (_, Some(needed)) if active != Some(needed.cause()) => self.guard.raise_alarm(needed).await,
            _ => {}
        }
    }

    /// Whether the store has grown beyond the quota since the last call, and is still beyond it.
    async fn has_exceeded_quota(&self) -> bool {
        let space = self.guard.space;
        if !space.has_exceeded.swap(false, Ordering::Relaxed) {
            return false;
        }
        // A member that catches up passes sizes that a compaction has since reduced. If no quorum answers, the next
        // write raises the alarm.
        let newest = self.guard.state.barrier(RequestContext::default()).await;
        newest.is_ok_and(|view| view.size_bytes() > space.quota)
    }

    /// Ends the alarms of members that this leader has not reached for [`LOST`]. `silent` has the time since when.
    async fn clear_alarms_of_silent_members(&self, silent: &mut BTreeMap<u64, Instant>) {
        let now = R::now();
        let own = self.guard.space.member_id;
        let raised: Vec<u64> = {
            let view = self.guard.state.view();
            let of_others = view.alarms().iter().filter(|alarm| {
                alarm.kind == AlarmKind::NO_SPACE
                    && alarm.cause != AlarmCause::Operator
                    && alarm.member != own
            });
            of_others.map(|alarm| alarm.member).collect()
        };
        silent.retain(|member, _| raised.contains(member) && !self.guard.consensus.is_connected(*member));
        for member in raised {
            if self.guard.consensus.is_connected(member) {
                continue;
            }
            if now - *silent.entry(member).or_insert(now) >= LOST {
                sometimes!("the leader ends the alarm of a member that is down");
                self.guard.clear_alarm(member).await;
            }
        }
    }
}
