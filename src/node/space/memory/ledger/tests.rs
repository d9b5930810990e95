//! The account of a machine with 1,000 MiB, whose reserve is 100 MiB.

use super::*;

const MIB: u64 = 1 << 20;

fn store(mib: u64) -> Store {
    Store { bytes: mib * MIB, ..Store::default() }
}

fn read(ledger: &mut Ledger, available_mib: u64) -> bool {
    let memory = MachineMemory { total_bytes: 1000 * MIB, available_bytes: available_mib * MIB };
    ledger.read(Some(memory), ledger.taken());
    ledger.is_low()
}

fn ledger(store: Store, available_mib: u64) -> Ledger {
    let mut ledger = Ledger::default();
    ledger.published(store);
    read(&mut ledger, available_mib);
    ledger
}

fn puts(mib: u64) -> Growth {
    Growth { puts: mib * MIB, ..Growth::default() }
}

fn deletes(mib: u64) -> Growth {
    Growth { deletes: mib * MIB, ..Growth::default() }
}

fn report(available_mib: u64, deleting_mib: u64) -> Report {
    Report { available: available_mib * MIB, reserve: 40 * MIB, deleting: deleting_mib * MIB }
}

/// What is left for `growth` once it is promised, in MiB.
fn left_for(ledger: &mut Ledger, growth: Growth) -> u64 {
    ledger.promise(growth);
    let left = ledger.left_for_deletes(growth, true);
    ledger.release(growth);
    left / MIB
}

#[test]
fn memory_is_low_before_it_is_used_up() {
    let mut it = ledger(store(700), 101);
    assert_eq!([101, 99, 149, 150].map(|mib| read(&mut it, mib)), [false, true, true, false]);
    assert!(!ledger(store(124), 1).is_low(), "other programs use the memory");
}

#[test]
fn the_reserve_has_bounds() {
    let reserve = |mib| whole_reserve(MachineMemory { total_bytes: mib * MIB, available_bytes: 0 }) / MIB;
    assert_eq!([100, 512, 1000, 64_000].map(reserve), [20, 64, 100, 512]);
}

#[test]
fn gaps_that_the_allocator_keeps_end_a_shortage() {
    let mut it = ledger(store(700), 90);
    it.published(store(651));
    assert!(read(&mut it, 90));
    it.published(store(650));
    assert!(!read(&mut it, 90));
    it.published(store(699));
    assert_eq!([50, 49, 75].map(|mib| read(&mut it, mib)), [false, true, false]);
    it.published(store(700));
    assert!(read(&mut it, 90), "the gaps are filled");
}

#[test]
fn writes_count_between_readings() {
    let mut it = ledger(store(700), 135);
    assert_eq!([10, 10, 1].map(|mib| it.promise_at_once(puts(mib))), [true, true, false]);
    it.release(puts(20));
    // A reading that begins before the entry is published may not show it.
    assert!(it.take(puts(36)));
    let taken = it.taken();
    it.published(store(730));
    assert!(it.seems_low() && !it.promise_at_once(puts(9)));
    it.read(Some(MachineMemory { total_bytes: 1000 * MIB, available_bytes: 135 * MIB }), taken);
    assert!(it.seems_low() && !it.is_low());
}

#[test]
fn one_write_may_borrow_the_reserve_if_it_can_be_applied() {
    let mut it = ledger(store(700), 110);
    assert!(it.is_too_large(61 * MIB) && !it.is_too_large(60 * MIB));
    assert_eq!([60, 2].map(|mib| it.promise_at_once(puts(mib))), [true, false]);
    assert!(it.take(puts(60)));
}

#[test]
fn waiting_requests_stay_within_the_reserve() {
    let mut it = ledger(store(700), 90);
    assert_eq!([60, 41, 40].map(|mib| it.begin_waiting(mib * MIB)), [true, false, true]);
}

#[test]
fn memory_is_kept_for_the_expiry_of_leases() {
    let mut it = ledger(Store { expiry_bytes: 300 * MIB, ..store(500) }, 399);
    assert!(it.is_low());
    assert_eq!(left_for(&mut it, deletes(300)), 74);
    assert_eq!(left_for(&mut it, Growth { leased: 300 * MIB, ..deletes(300) }), 374);
}

#[test]
fn a_compaction_renews_the_allowance_for_deletes() {
    let mut it = ledger(store(900), 0);
    assert!(it.promise_at_once(deletes(1)) && !it.promise_at_once(deletes(1)));
    it.release(deletes(1));
    assert_eq!([1, 1, 1].map(|mib| it.take(deletes(mib))), [true, true, false]);
    assert!(!it.promise_at_once(deletes(1)));
    it.published(Store { compact_revision: 5, ..store(900) });
    assert!(it.promise_at_once(deletes(1)) && it.take(deletes(1)));
}

#[test]
fn an_exhausted_member_applies_puts_only_as_the_store_shrinks() {
    let mut it = ledger(store(900), 0);
    assert_eq!([1, 1, 1].map(|mib| it.take(puts(mib))), [true, true, false]);
    assert!(it.take(Growth::default()), "alarms and compactions take nothing");
    it.published(store(902));
    assert!(!it.take(puts(1)));
    it.published(store(901));
    assert_eq!([1, 1].map(|mib| it.take(puts(mib))), [true, false]);
    assert!(ledger(store(100), 0).take(puts(24)), "other programs use the memory");
}

#[test]
fn puts_that_leave_nothing_in_memory_never_use_up_the_allowance() {
    let mut it = ledger(store(900), 0);
    for _ in 0..10_000 {
        assert!(it.take(puts(1)));
        it.published(store(900));
    }
}

#[test]
fn low_memory_ends_once_the_reserve_has_stayed_free() {
    let mut it = ledger(store(900), 0);
    let low = it.last_reading().unwrap();
    let enough = MachineMemory { available_bytes: whole_reserve(low), ..low };
    for _ in 0..CALM_SECONDS {
        assert!(it.is_low());
        it.tick();
        it.read(Some(enough), it.taken());
    }
    assert!(!it.is_low());
}

#[test]
fn a_large_delete_must_fit_on_every_voter() {
    let mut it = ledger(store(200), 700);
    assert!(it.promise_at_once(deletes(4)) && !it.promise_at_once(deletes(1)));
    it.release(deletes(4));
    it.report_of(2, report(700, 0), 0);
    it.report_of(3, report(60, 0), 0);
    assert_eq!(left_for(&mut it, deletes(100)), 50);
    it.report_of(2, report(700, 20), 0);
    assert!(it.take(puts(5)));
    assert_eq!(left_for(&mut it, deletes(100)), 25);
}

#[test]
fn puts_slow_down_for_a_quorum_but_not_for_a_minority() {
    let mut it = ledger(store(200), 700);
    it.report_of(2, report(700, 0), 0);
    it.report_of(3, report(0, 0), 0);
    assert!(it.promise_at_once(puts(10)) && it.fits_puts(10 * MIB));
    it.report_of(2, report(89, 0), 0);
    assert!(!it.fits_puts(10 * MIB) && it.fits_puts(9 * MIB));
}

#[test]
fn readings_are_outdated_sooner_as_memory_runs_out() {
    for (available_mib, allowed_mib) in [(900, 100), (180, 10), (90, 0)] {
        let mut it = ledger(store(50), available_mib);
        assert!(it.take(puts(allowed_mib)) && !it.is_outdated());
        assert!(it.take(puts(1)) && it.is_outdated());
        it.published(store(50));
        read(&mut it, available_mib);
        assert!(!it.is_outdated());
    }
}

#[test]
fn voters_share_the_memory_for_puts_in_flight() {
    let mut it = ledger(store(700), 165);
    assert!(it.promise_at_once(puts(5)) && it.fits_puts(25 * MIB));
    [2, 3].into_iter().for_each(|member| it.report_of(member, report(700, 0), 0));
    assert!(it.fits_puts(5 * MIB) && !it.fits_puts(6 * MIB));
}
