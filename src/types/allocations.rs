//! Whose memory is allocated now, for the simulator's model of memory. The product is compiled without this file.

use std::cell::Cell;

thread_local! {
    static OWNER: Cell<u8> = const { Cell::new(0) };
    static IS_MEASURED: Cell<bool> = const { Cell::new(false) };
}

/// The account of the running process; 0 for the simulator itself.
pub fn owner() -> u8 {
    OWNER.get()
}

/// Restores the previous owner when dropped.
pub struct Owned(u8);

/// Charges allocations to `account` until the guard is dropped.
pub fn owned_by(account: u8) -> Owned {
    Owned(OWNER.replace(account))
}

/// For what the simulator keeps while a process runs: disks, traces and checks.
pub fn unowned() -> Owned {
    owned_by(0)
}

impl Drop for Owned {
    fn drop(&mut self) {
        OWNER.set(self.0);
    }
}

/// Whether members read their memory. Checks must then keep nothing of theirs.
pub fn is_measured() -> bool {
    IS_MEASURED.get()
}

/// Sets [`is_measured`] for this thread.
pub fn set_measured(is_measured: bool) {
    IS_MEASURED.set(is_measured);
}
