//! Values that responses keep in memory, where the store may have replaced them. Each is charged once, however many
//! responses share it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use super::account::Charge;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;

/// By the address of the value.
#[derive(Debug, Default)]
pub(super) struct KeptValues(Mutex<BTreeMap<usize, Weak<KeptValue>>>);

#[derive(Debug)]
pub(crate) struct KeptValue {
    all: Arc<KeptValues>,
    /// Keeps its address from being reused.
    value: Arc<[u8]>,
    _charge: Charge,
}

impl KeptValues {
    /// `charge` is called unless another response keeps `value` already.
    pub fn keep(
        self: &Arc<Self>,
        value: &Arc<[u8]>,
        charge: impl FnOnce() -> Option<Charge>,
    ) -> Option<Arc<KeptValue>> {
        let mut all = lock(&self.0);
        if let Some(kept) = all.get(&value.as_ptr().addr()).and_then(Weak::upgrade) {
            return Some(kept);
        }
        let kept = Arc::new(KeptValue { _charge: charge()?, all: self.clone(), value: value.clone() });
        all.insert(value.as_ptr().addr(), Arc::downgrade(&kept));
        Some(kept)
    }
}

impl Drop for KeptValue {
    fn drop(&mut self) {
        let (mut all, address) = (lock(&self.all.0), self.value.as_ptr().addr());
        // Another thread may have charged the value again just now.
        if all.get(&address).is_some_and(|kept| kept.strong_count() == 0) {
            all.remove(&address);
        }
    }
}
