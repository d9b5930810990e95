//! The keys of one lease. Most leases have at most one, which needs no allocation.

use std::sync::Arc;

use im::OrdSet;

use super::verdicts::{Question, Verdicts};
use crate::types::{ByKey, KeyValue, RangeEnd};

/// Records by key.
#[derive(Clone, Debug, Default)]
pub(super) enum Keys {
    #[default]
    None,
    One(KeyValue),
    /// Any number, also none.
    Many(Arc<Many>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Many {
    records: OrdSet<ByKey>,
    /// The total length of the keys.
    key_bytes: u64,
    verdicts: Verdicts,
}

impl Many {
    fn insert(&mut self, record: KeyValue) {
        self.verdicts.attached(&record);
        let bytes = record.key().len() as u64;
        if self.records.insert(ByKey(record)).is_none() {
            self.key_bytes += bytes;
        }
    }

    fn remove(&mut self, key: &[u8]) {
        if self.records.remove(key).is_some() {
            self.verdicts.detached(key);
            self.key_bytes -= key.len() as u64;
        }
    }
}

impl Keys {
    /// Adds `record` or replaces the record of the same key.
    pub fn insert(&mut self, record: KeyValue) {
        match self {
            Keys::Many(many) => Arc::make_mut(many).insert(record),
            Keys::One(one) if one.key() != record.key() => {
                let mut many = Many::default();
                [one.clone(), record].into_iter().for_each(|record| many.insert(record));
                *self = Keys::Many(Arc::new(many));
            }
            Keys::None | Keys::One(_) => *self = Keys::One(record),
        }
    }

    pub fn remove(&mut self, key: &[u8]) {
        match self {
            Keys::One(one) if one.key() == key => *self = Keys::None,
            Keys::Many(many) => Arc::make_mut(many).remove(key),
            _ => {}
        }
    }

    pub fn len(&self) -> usize {
        match self {
            Keys::None => 0,
            Keys::One(_) => 1,
            Keys::Many(many) => many.records.len(),
        }
    }

    /// The total length of the keys.
    pub fn key_bytes(&self) -> u64 {
        match self {
            Keys::None => 0,
            Keys::One(one) => one.key().len() as u64,
            Keys::Many(many) => many.key_bytes,
        }
    }

    /// The records in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &KeyValue> {
        let (one, many) = match self {
            Keys::None => (None, None),
            Keys::One(one) => (Some(one), None),
            Keys::Many(many) => (None, Some(&many.records)),
        };
        one.into_iter().chain(many.into_iter().flatten().map(|record| &record.0))
    }

    /// See [`super::Lease::is_permitted`].
    pub fn are_permitted<'a>(
        &self,
        question: Question,
        mut reach: impl FnMut(&[u8]) -> Option<RangeEnd<'a>>,
    ) -> bool {
        match self {
            Keys::None => true,
            Keys::One(one) => reach(one.key()).is_some(),
            Keys::Many(many) => many.verdicts.decide(question, &many.records, reach),
        }
    }
}
