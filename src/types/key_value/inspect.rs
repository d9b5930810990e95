//! Records for tests and the simulator. The product is compiled without this file.

use std::cell::Cell;
#[cfg(mutants)]
use std::{cell::RefCell, collections::BTreeMap};

use triomphe::ThinArc;

use super::large::{Large, SharedBytes, Slot};
#[cfg(mutants)]
use super::large::{Summary, Value};
use super::{Header, KeyValue};

thread_local! {
    static INLINE_BYTES: Cell<Option<u16>> = const { Cell::new(None) };
    /// All large values of a run by hash and checksum, so that checks need no member's disk.
    #[cfg(mutants)]
    static VALUES: RefCell<BTreeMap<([u64; 2], u32), SharedBytes>> = const { RefCell::new(BTreeMap::new()) };
}

/// Sets the size from which the values of new records count as large on this thread, and begins a new run.
pub fn set_inline_bytes(bytes: u16) {
    assert!(bytes > 0, "an empty value is inline");
    INLINE_BYTES.set(Some(bytes));
    #[cfg(mutants)]
    VALUES.take();
}

pub(super) fn inline_bytes() -> Option<u16> {
    INLINE_BYTES.get()
}

/// Does nothing outside a run.
#[cfg(mutants)]
pub(super) fn remember(summary: Summary, value: &[u8]) {
    if inline_bytes().is_some() {
        let _unowned = crate::types::allocations::unowned();
        let copy = || SharedBytes::new(value.into());
        VALUES.with_borrow_mut(|values| {
            _ = values.entry((summary.hash, summary.checksum)).or_insert_with(copy)
        });
    }
}

impl KeyValue {
    /// A copy whose [`KeyValue::value`] touches neither a disk nor a cache.
    #[cfg(mutants)]
    pub fn inspect(&self) -> KeyValue {
        let Some(large) = self.large() else { return self.clone() };
        let key = (large.summary.hash, large.summary.checksum);
        let remembered = || VALUES.with_borrow(|values| values.get(&key).cloned()).map(Value::Shared);
        self.loaded(large.in_memory().or_else(remembered).unwrap_or_else(|| self.read_or_panic()))
    }

    /// The bytes of the value that are in memory.
    #[cfg(mutants)]
    pub(crate) fn bytes_in_memory(&self) -> usize {
        if self.large().is_some_and(|large| large.in_memory().is_none()) { 0 } else { self.value_len() }
    }

    /// The record with one other bit, as a fault of the memory would leave it. Bits count from the end of the value.
    pub fn with_flipped_bit(&self, bit: usize) -> KeyValue {
        let mut slice = self.0.slice.to_vec();
        let mut value = self.large().and_then(Large::in_memory).map_or_else(Vec::new, |value| value.to_vec());
        if let Some(byte) = slice.iter_mut().chain(&mut value).rev().nth(bit / 8) {
            *byte ^= 1 << (bit % 8);
        }
        let header = match self.0.header.header {
            Header::Inline { layout, value_length, checksum, mod_revision } => {
                Header::Inline { layout, value_length, checksum, mod_revision }
            }
            Header::Large { layout, checksum, ref large } => {
                let value = (!value.is_empty()).then(|| SharedBytes::new(value.into()));
                let slot = Slot { value, ..large.slot().clone() };
                Header::Large {
                    layout,
                    checksum,
                    large: Box::new(Large::new(large.mod_revision, large.summary, slot)),
                }
            }
        };
        KeyValue(ThinArc::from_header_and_slice(header, &slice))
    }
}
