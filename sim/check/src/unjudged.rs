//! The checks that gave up or did not apply in the run of this process. A green run proves nothing about them.

use std::collections::BTreeSet;
use std::sync::Mutex;

use etched::runtime::lock;

static NOTES: Mutex<BTreeSet<(&str, &str)>> = Mutex::new(BTreeSet::new());

pub fn note(invariant: &'static str, reason: &'static str) {
    lock(&NOTES).insert((invariant, reason));
}

/// Each invariant with its reason.
pub fn all() -> BTreeSet<String> {
    lock(&NOTES).iter().map(|(invariant, reason)| format!("{invariant} {reason}")).collect()
}
