//! The account of a member's memory: the last reading, less what writes have taken since or are going to take.
//!
//! The *reserve* is about a tenth of the memory. Below it memory is low. The closer a write is to being unavoidable, the more
//! of the reserve it may use: see [`Line`].

use std::collections::BTreeMap;

use crate::runtime::MachineMemory;
use crate::state::Growth;
use crate::store::codec::memory::Report;

const RESERVE_PART: u64 = 10;
/// The buffers of clients, replication, the log and the checkpoint do not shrink with the machine...
const MIN_RESERVE_BYTES: u64 = 64 << 20;
/// ... but the smallest machines need most of their memory for data.
const MAX_RESERVE_PART: u64 = 5;
/// This much reserve is enough on any machine.
const MAX_RESERVE_BYTES: u64 = 512 << 20;
/// Refused puts help only if the store has at least this part of the memory. Otherwise other programs use it.
const STORE_PART: u64 = 8;
/// A put in flight is also in its request, the log's buffers and the messages to other members.
const COPIES_IN_FLIGHT: u64 = 3;
/// What may be proposed although no memory seems left, so that deletes can always make a start. A compaction renews it.
const ALLOWANCE_BYTES: u64 = 1 << 20;
/// Writes in flight up to this size do not depend on the memory of other members.
const UNASKED_BYTES: u64 = 4 << 20;

/// An entry passes through many buffers, and the allocator holds on to them when they are freed. So a reading is
/// outdated once entries have taken this part of what it found to spare...
const OUTDATED_PART: u64 = 8;
/// ... but readings are too slow for every small entry.
const MIN_OUTDATED_BYTES: u64 = 512 << 10;

/// A store that leaves just the reserve has worked before a burst, and must work again after this time.
const CALM_SECONDS: u32 = 15;

/// The eighths of the reserve that must be left.
#[derive(Clone, Copy)]
enum Line {
    ProposePut = 6,
    ApplyPut = 4,
    ProposeDelete = 2,
    ApplyDelete = 1,
}

/// The memory of this member or another one.
#[derive(Clone, Copy, Debug)]
struct Room {
    available: u64,
    reserve: u64,
}

impl Room {
    fn above(self, line: Line) -> u64 {
        self.available.saturating_sub(self.reserve / 8 * line as u64)
    }
}

fn whole_reserve(memory: MachineMemory) -> u64 {
    let reserve = (memory.total_bytes / RESERVE_PART).clamp(MIN_RESERVE_BYTES, MAX_RESERVE_BYTES);
    reserve.min(memory.total_bytes / MAX_RESERVE_PART)
}

/// What the account needs of a published state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Store {
    pub bytes: u64,
    pub records: u64,
    /// Kept free, because neither an expiry nor a save of users and roles can be refused.
    pub expiry_bytes: u64,
    pub compact_revision: i64,
    pub is_out_of_space: bool,
}

/// See the head of this file. Without a reading everything fits.
#[derive(Debug, Default)]
pub struct Ledger {
    /// With the value of `taken` before it was made.
    reading: Option<(MachineMemory, u64)>,
    /// The reports of other voters, likewise.
    reports: BTreeMap<u64, (Report, u64)>,
    /// All that was ever taken. Never decreases.
    taken: u64,
    /// Taken by entries that are being applied. A reading may not show it yet.
    applying: u64,
    /// The writes that this member is proposing.
    promised: Growth,
    /// The puts that wait to be proposed.
    waiting: u64,
    /// What was applied on the allowance.
    overdraft: Growth,
    store: Store,
    is_low: bool,
    /// The seconds for which memory has counted as low although the whole reserve was free.
    calm_seconds: u32,
    /// The size of the store when memory became low.
    full_bytes: Option<u64>,
    /// Whether the store has shrunk since, but the process has not. The allocator then has gaps for new records, so
    /// half the reserve is enough.
    has_gaps: bool,
}

/// Readings.
impl Ledger {
    /// The value to pass to [`Ledger::read`] or [`Ledger::report_of`] for a reading that begins now.
    pub fn taken(&self) -> u64 {
        self.taken
    }

    /// Notes a reading. So that low memory does not come and go, it ends only when half as much again is free, or when
    /// the reserve has been free for a while.
    pub fn read(&mut self, memory: Option<MachineMemory>, taken: u64) {
        let earliest = self.reading.map_or(0, |(_, taken)| taken);
        assert!((earliest..=self.taken).contains(&taken), "readings arrive in the order in which they began");
        self.reading = memory.map(|memory| (memory, taken));
        let Some(reserve) = memory.filter(|_| self.is_major(0)).map(whole_reserve) else {
            self.is_low = false;
            return self.recover();
        };
        // Estimates do not raise the alarm. They only cause the next reading.
        let spare = memory.map_or(0, |it| it.available_bytes).saturating_sub(self.store.expiry_bytes);
        let store = self.store.bytes;
        if spare >= reserve + reserve / 2 {
            self.recover();
        }
        let least_shrinkage = if self.has_gaps { 1 } else { reserve / 2 };
        self.has_gaps = self.full_bytes.is_some_and(|full| store + least_shrinkage <= full);
        let level = self.room().map_or(reserve, |room| room.reserve);
        if spare < level || !self.is_low {
            self.calm_seconds = 0;
        }
        self.is_low =
            spare < if self.is_low && self.calm_seconds < CALM_SECONDS { level + level / 2 } else { level };
        if self.is_low {
            self.full_bytes = self.full_bytes.max(Some(store));
        }
    }

    /// Call this about once per second.
    pub fn tick(&mut self) {
        assert!(
            self.full_bytes.is_some() || !(self.is_low || self.has_gaps),
            "during a shortage, the size of the full store is known"
        );
        self.calm_seconds += u32::from(self.is_low);
    }

    /// Forgets a shortage. Under an alarm the deletes still count, because other members may be short.
    fn recover(&mut self) {
        (self.full_bytes, self.has_gaps) = (None, false);
        let deletes = if self.store.is_out_of_space { self.overdraft.deletes } else { 0 };
        self.overdraft = Growth { deletes, ..Growth::default() };
    }

    /// Notes a published state, whose entries have now taken their memory.
    pub fn published(&mut self, store: Store) {
        let applied = std::mem::take(&mut self.applying);
        self.taken += applied;
        // Only what stays in the store uses up the allowance. Large values pass, and the saver limits how many at a time.
        let [before, after] = [self.store, store].map(|it| Growth::of_store(it.records, it.bytes));
        self.overdraft.puts = self.overdraft.puts.saturating_sub((before + applied).saturating_sub(after));
        if store.compact_revision > self.store.compact_revision {
            self.overdraft.deletes = 0;
        }
        self.store = store;
    }

    pub fn is_known(&self) -> bool {
        self.reading.is_some()
    }

    pub fn last_reading(&self) -> Option<MachineMemory> {
        self.reading.map(|(memory, _)| memory)
    }

    /// Whether so much was taken since the last reading that the estimate is no longer safe.
    pub fn is_outdated(&self) -> bool {
        self.reading.is_some_and(|(memory, taken)| {
            let spare = memory.available_bytes.saturating_sub(whole_reserve(memory));
            self.taken - taken + self.applying > MIN_OUTDATED_BYTES.max(spare / OUTDATED_PART)
        })
    }

    pub fn is_low(&self) -> bool {
        self.is_low
    }

    /// Whether a reading now would probably find that memory has become low.
    pub fn seems_low(&self) -> bool {
        let is_below = |room: Room| self.spare() < room.reserve;
        !self.is_low && self.is_major(0) && self.room().is_some_and(is_below)
    }

    /// Whether memory that the allocator holds back could decide anything.
    pub fn is_tight(&self) -> bool {
        self.room().is_some_and(|room| self.spare() < 2 * room.reserve + self.promised.bytes())
    }

    /// Whether the cache must be empty. It returns only with a margin, so that it does not come and go.
    pub fn needs_cache_memory(&self, is_empty: bool) -> bool {
        self.room().is_some_and(|room| self.spare() < room.reserve * if is_empty { 3 } else { 2 })
    }

    /// Whether less than half of the memory is left.
    pub fn is_half_used(&self) -> bool {
        self.reading.is_some_and(|(memory, _)| self.spare() < memory.total_bytes / 2)
    }

    fn is_major(&self, more: u64) -> bool {
        self.reading.is_some_and(|(memory, _)| self.store.bytes + more >= memory.total_bytes / STORE_PART)
    }

    /// The two numbers that decide whether memory is low. `None` without a reading.
    pub fn available_and_reserve(&self) -> Option<(u64, u64)> {
        self.room().map(|room| (self.spare(), room.reserve))
    }

    fn room(&self) -> Option<Room> {
        let (memory, taken) = self.reading?;
        let reserve = whole_reserve(memory) / if self.has_gaps { 2 } else { 1 };
        Some(self.room_since(memory.available_bytes, reserve, taken))
    }

    fn room_since(&self, available: u64, reserve: u64, taken: u64) -> Room {
        Room { available: available.saturating_sub(self.taken - taken + self.applying), reserve }
    }

    fn spare(&self) -> u64 {
        self.room().map_or(u64::MAX, |room| room.available.saturating_sub(self.store.expiry_bytes))
    }
}

/// Entries that are committed, and their events.
impl Ledger {
    /// Takes memory for an entry if that leaves the whole reserve.
    pub fn take_if_ample(&mut self, growth: Growth) -> bool {
        let is_ample = self.room().is_none_or(|room| room.available >= room.reserve + growth.bytes());
        self.applying += if is_ample { growth.bytes() } else { 0 };
        is_ample
    }

    /// Takes memory for an entry, unless the entry would exhaust it.
    pub fn take(&mut self, growth: Growth) -> bool {
        let Some(room) = self.room() else { return true };
        // More lenient than the member that has proposed the entry, whose reading differed.
        let needed = growth.bytes() - growth.deletes / 8;
        let fits_deletes = growth.deletes == 0
            || needed <= room.above(Line::ApplyDelete)
            || self.overdraft.deletes + growth.deletes <= 2 * ALLOWANCE_BYTES;
        if !fits_deletes || !self.may_apply_puts(room, growth.puts) {
            return false;
        }
        let is_below = |line| self.is_major(0) && growth.bytes() > room.above(line);
        let counts =
            [is_below(Line::ProposePut), is_below(Line::ProposeDelete) || self.store.is_out_of_space];
        self.overdraft.puts += if counts[0] { growth.puts } else { 0 };
        self.overdraft.deletes += if counts[1] { growth.deletes } else { 0 };
        self.applying += growth.bytes();
        true
    }

    fn may_apply_puts(&self, room: Room, bytes: u64) -> bool {
        bytes <= room.above(Line::ApplyPut)
            || self.overdraft.puts + bytes <= 2 * ALLOWANCE_BYTES
            || !self.is_major(bytes)
    }

    /// Whether a snapshot, of which `held` bytes are in memory, can take `more`.
    pub fn fits_snapshot(&self, held: u64, more: u64) -> bool {
        self.room().is_none_or(|room| more <= room.above(Line::ApplyPut)) || !self.is_major(held + more)
    }

    /// Takes memory for the events of a large revision, if they fit.
    pub fn take_for_events(&mut self, bytes: u64) -> bool {
        let left = |room: Room| room.above(Line::ApplyPut).saturating_sub(self.store.expiry_bytes);
        let fits = self.room().is_none_or(|room| bytes <= left(room));
        self.taken += if fits { bytes } else { 0 };
        fits
    }
}

/// Writes that are not proposed yet.
impl Ledger {
    /// Promises memory to a write that needs no closer look.
    pub fn promise_at_once(&mut self, growth: Growth) -> bool {
        let fits = (growth.puts == 0 || self.fits_puts(growth.puts))
            && (growth.deletes == 0
                || self.is_on_allowance(growth.deletes)
                || !self.must_ask(growth.deletes) && self.fits_here(growth, growth.deletes));
        if fits {
            self.promise(growth);
        }
        fits
    }

    pub fn promise(&mut self, growth: Growth) {
        self.promised.puts += growth.puts;
        self.promised.deletes += growth.deletes;
    }

    pub fn release(&mut self, growth: Growth) {
        assert!(growth.puts <= self.promised.puts && growth.deletes <= self.promised.deletes, "was promised");
        self.promised.puts -= growth.puts;
        self.promised.deletes -= growth.deletes;
    }

    /// Counts puts that wait, unless their requests would use up the reserve.
    pub fn begin_waiting(&mut self, bytes: u64) -> bool {
        let fits = self.waiting == 0 || self.room().is_none_or(|room| self.waiting + bytes <= room.reserve);
        self.waiting += if fits { bytes } else { 0 };
        fits
    }

    pub fn end_waiting(&mut self, bytes: u64) {
        self.waiting = self.waiting.checked_sub(bytes).expect("was waiting");
    }

    /// Whether further puts fit here, and on a quorum of the voters.
    pub fn fits_puts(&self, bytes: u64) -> bool {
        let Some(room) = self.room() else { return true };
        let (needed, in_flight) = (bytes * COPIES_IN_FLIGHT, self.promised.puts + bytes);
        let is_alone = self.promised.puts == 0;
        // Each voter may be proposing as much, and all of it passes through here.
        let of_others = in_flight * COPIES_IN_FLIGHT * self.reports.len() as u64;
        let fits_here = needed + of_others <= self.left_for_puts(room)
            || self.lends_reserve() && self.may_apply_puts(room, bytes)
            || self.overdraft.puts + in_flight <= ALLOWANCE_BYTES;
        fits_here && (is_alone || in_flight * COPIES_IN_FLIGHT <= UNASKED_BYTES || self.fits_quorum(needed))
    }

    /// Whether the reserve is free for the copies of one write.
    fn lends_reserve(&self) -> bool {
        self.promised.puts == 0 && !self.is_low && !self.seems_low()
    }

    /// Whether puts do not fit although memory is not low, so that neither an alarm nor other writes will end their wait.
    pub fn is_too_large(&self, bytes: u64) -> bool {
        self.lends_reserve() && !self.fits_puts(bytes)
    }

    fn fits_quorum(&self, needed: u64) -> bool {
        let short = self.rooms_of_others().filter(|(_, room)| needed > self.left_for_puts(*room)).count();
        // This member has the memory. A voter without a report may be down, so it does not count.
        2 * short <= self.reports.len()
    }

    /// Whether deletes of `more` bytes, with those in flight, are so small that they are never refused.
    pub fn is_on_allowance(&self, more: u64) -> bool {
        self.overdraft.deletes + self.promised.deletes + more <= ALLOWANCE_BYTES
    }

    /// Whether they depend on the memory of the other voters.
    pub fn must_ask(&self, more: u64) -> bool {
        self.is_known() && (self.store.is_out_of_space || self.promised.deletes + more > UNASKED_BYTES)
    }

    fn fits_here(&self, growth: Growth, unpromised: u64) -> bool {
        self.room().is_none_or(|room| unpromised <= self.left_for(growth, room, 0))
    }

    /// The most bytes that the promised deletes of `growth` may have. With `asks`, the least over all voters.
    pub fn left_for_deletes(&self, growth: Growth, asks: bool) -> u64 {
        assert!(growth.deletes <= self.promised.deletes, "deletes are promised before they are checked");
        let Some(room) = self.room() else { return u64::MAX };
        let others = || self.rooms_of_others().filter(|_| asks);
        let elsewhere = others().fold(0, |sum: u64, (report, _)| sum.saturating_add(report.deleting));
        let rooms = others().map(|(_, room)| room).chain([room]);
        rooms
            .map(|room| self.left_for(growth, room, growth.deletes).saturating_sub(elsewhere))
            .min()
            .unwrap_or(0)
    }

    /// What `room` leaves for the deletes of `growth`, of which `own` bytes are promised. Deletes of leased keys may use
    /// what is kept for their expiry.
    fn left_for(&self, growth: Growth, room: Room, own: u64) -> u64 {
        let left = room.above(Line::ProposeDelete).saturating_sub(self.in_flight() - own);
        left.saturating_sub(self.store.expiry_bytes).saturating_add(growth.leased).min(left)
    }

    fn left_for_puts(&self, room: Room) -> u64 {
        room.above(Line::ProposePut).saturating_sub(self.store.expiry_bytes + self.in_flight())
    }

    fn in_flight(&self) -> u64 {
        self.promised.puts * COPIES_IN_FLIGHT + self.promised.deletes
    }
}

/// Other members. All apply the same entries, so what this one takes, they take too.
impl Ledger {
    pub fn report(&self) -> Option<Report> {
        let Room { available, reserve } = self.room()?;
        Some(Report { available, reserve, deleting: self.promised.deletes })
    }

    pub fn report_of(&mut self, member: u64, report: Report, taken: u64) {
        assert!(taken <= self.taken, "the total of memory taken never decreases");
        self.reports.insert(member, (report, taken));
    }

    pub fn retain_reports(&mut self, mut keep: impl FnMut(u64) -> bool) {
        self.reports.retain(|member, _| keep(*member));
    }

    fn rooms_of_others(&self) -> impl Iterator<Item = (Report, Room)> {
        self.reports.values().map(|&(it, taken)| (it, self.room_since(it.available, it.reserve, taken)))
    }
}

#[cfg(test)]
mod tests;
