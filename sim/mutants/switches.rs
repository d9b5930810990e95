//! The switches of the mechanical bugs that `build/plant.rs` has planted. `ETCHED_PLANTED` names the one that is on.

use std::cmp::Ordering;
use std::io::Write;
use std::sync::{LazyLock, Once};

/// A bug's name ends with its number.
static ACTIVE: LazyLock<Option<u32>> =
    LazyLock::new(|| u32::from_str_radix(std::env::var("ETCHED_PLANTED").ok()?.rsplit_once('-')?.1, 16).ok());

/// Whether the bug takes effect now. Each process in which it does adds a byte to the file `effects`.
pub(crate) fn is_on(bug: u32) -> bool {
    static NOTED: Once = Once::new();
    let is_on = *ACTIVE == Some(bug);
    if is_on {
        NOTED.call_once(|| {
            let file = std::fs::OpenOptions::new().create(true).append(true).open("effects");
            file.and_then(|mut file| file.write_all(b".")).expect("a writable working directory");
        });
    }
    is_on
}

pub(crate) fn force(bug: u32, forced: bool, value: bool) -> bool {
    if value != forced && is_on(bug) { forced } else { value }
}

pub(crate) fn shift(bug: u32, shifted: Ordering, ordering: Option<Ordering>) -> Option<Ordering> {
    if ordering == Some(Ordering::Equal) && is_on(bug) { Some(shifted) } else { ordering }
}
