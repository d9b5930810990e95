//! The memory of processes: each allocation is charged to the process that makes it, until anybody frees it.
//!
//! The model counts requested bytes. It knows nothing of fragmentation, stacks or the kernel's buffers.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;

use etched::runtime::MachineMemory;
use etched::types::allocations::owner;
use mimalloc::MiMalloc;

/// Precedes each charged block, and has its account.
const HEAD_BYTES: usize = 8;

/// The memory that a member's machine has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimit {
    pub bytes: u64,
    /// Whether the member can read the limit and its use. If not, it sees enough memory.
    pub is_readable: bool,
}

#[derive(Clone, Copy)]
struct Usage {
    bytes: i64,
    peak_bytes: i64,
}

thread_local! {
    static ACCOUNTS: [Cell<Usage>; 256] = const { [const { Cell::new(Usage { bytes: 0, peak_bytes: 0 }) }; 256] };
    static LAST_ACCOUNT: Cell<u8> = const { Cell::new(0) };
}

/// The account of one process.
#[derive(Clone, Copy)]
pub(super) struct Account {
    pub number: u8,
    limit: MemoryLimit,
    /// What an earlier process with this number has left in the hands of others.
    inherited_bytes: i64,
}

impl Account {
    pub fn open(limit: MemoryLimit) -> Account {
        let number = LAST_ACCOUNT.get() % u8::MAX + 1;
        LAST_ACCOUNT.set(number);
        let bytes = ACCOUNTS.with(|accounts| {
            let account = &accounts[usize::from(number)];
            account.update(|usage| Usage { peak_bytes: usage.bytes, ..usage });
            account.get().bytes
        });
        Account { number, limit, inherited_bytes: bytes }
    }

    /// The bytes now, and at the peak.
    pub fn used(self) -> (u64, u64) {
        let usage = ACCOUNTS.with(|accounts| accounts[usize::from(self.number)].get());
        [usage.bytes, usage.peak_bytes]
            .map(|bytes| u64::try_from(bytes - self.inherited_bytes).unwrap_or(0))
            .into()
    }

    /// The reason for a kill, if the process has been above its limit.
    pub fn excess(self) -> Option<String> {
        let (peak, limit) = (self.used().1, self.limit.bytes);
        (peak > limit).then(|| {
            format!("{OUT_OF_MEMORY}: it took {} MiB of {} MiB", peak.div_ceil(1 << 20), limit >> 20)
        })
    }

    pub fn reading(self) -> Option<MachineMemory> {
        let (total_bytes, used) = (self.limit.bytes, self.used().0);
        self.limit
            .is_readable
            .then(|| MachineMemory { total_bytes, available_bytes: total_bytes.saturating_sub(used) })
    }
}

/// The beginning of the reason for such a kill.
pub const OUT_OF_MEMORY: &str = "killed for lack of memory";

fn charge(account: u8, bytes: i64) {
    if account != 0 {
        ACCOUNTS.with(|accounts| {
            accounts[usize::from(account)].update(|it| Usage {
                bytes: it.bytes + bytes,
                peak_bytes: it.peak_bytes.max(it.bytes + bytes),
            });
        });
    }
}

/// The allocator of the simulator's program, on top of the product's. Without it, no process uses any memory. It is not
/// generic, so it is optimised with this crate.
#[doc(hidden)]
pub struct Accounting;

/// The layout with a head. `None` for wider alignments, which are not charged. Hash tables have them, and the moment at
/// which one grows depends on its random keys.
fn with_head(layout: Layout) -> Option<Layout> {
    Layout::from_size_align(layout.size() + HEAD_BYTES, HEAD_BYTES)
        .ok()
        .filter(|_| layout.align() <= HEAD_BYTES)
}

// SAFETY: a block with a head is `HEAD_BYTES` longer and aligned to them, so its rest has the requested layout. Whether a
// block has a head follows from its layout alone.
#[expect(unsafe_code, reason = "an allocator")]
unsafe impl GlobalAlloc for Accounting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe {
            let Some(whole) = with_head(layout) else { return MiMalloc.alloc(layout) };
            let head = MiMalloc.alloc(whole);
            if head.is_null() {
                return head;
            }
            head.write(owner());
            charge(head.read(), layout.size() as i64);
            head.add(HEAD_BYTES)
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            let Some(whole) = with_head(layout) else { return MiMalloc.dealloc(block, layout) };
            let head = block.sub(HEAD_BYTES);
            charge(head.read(), -(layout.size() as i64));
            MiMalloc.dealloc(head, whole);
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe {
            let Some(whole) = with_head(layout) else { return MiMalloc.realloc(block, layout, size) };
            if with_head(Layout::from_size_align_unchecked(size, layout.align())).is_none() {
                return std::ptr::null_mut();
            }
            let head = MiMalloc.realloc(block.sub(HEAD_BYTES), whole, size + HEAD_BYTES);
            if head.is_null() {
                return head;
            }
            charge(head.read(), size as i64 - layout.size() as i64);
            head.add(HEAD_BYTES)
        }
    }
}
