//! Panics that the caller handles. Outside of side jobs, all other panics end the process (`cli/logging/panic.rs`).

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

thread_local! {
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`. A panic is logged like any other, and then returned to the caller.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Box<dyn Any + Send>> {
    let before = IS_CAUGHT.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    IS_CAUGHT.set(before);
    result
}

/// Whether [`catch`] would catch a panic of this thread now.
pub fn is_caught() -> bool {
    IS_CAUGHT.get()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_caught_only_inside_catch() {
        assert_eq!((catch(is_caught).ok(), is_caught()), (Some(true), false));
        assert!(catch(|| panic!("on purpose")).is_err() && !is_caught());
    }
}
