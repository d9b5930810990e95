//! Mutants: deliberate bugs that the simulator's checks must find.
//!
//! `sim/mutants` compiles this source a second time with `--cfg mutants`. Only that compilation contains
//! mutants, and at most one is active in a process. In the product `mutant!` expands to nothing or to
//! `false`, so product code reads correctly without the lines that contain it:
//!
//! - `mutant!(Name => statement);` executes a statement, for example a `return`.
//! - `mutant!(Name => let x = value);` replaces the value of the local variable `x`.
//! - `mutant!(Name)` is a condition.
//!
//! Each form accepts `mutant!(Name if condition ...)`, which limits the mutant to states where it makes a
//! difference. The simulator counts how often a run gets that far.
//!
//! `mutant!(Name | Other)` is a condition that counts nothing, for assertions that the mutants break.
//!
//! `sometimes!(text, condition);` marks a rare branch that simulated runs must reach.
//!
//! `registry/` lists the mutants by module. The wrong behaviour of module `a` is in `src/mutants/a.rs`, which that
//! module includes as its private child `mutants`, so that it can use private items.

#[cfg(mutants)]
pub mod blocks;
#[cfg(mutants)]
mod buggify;
#[cfg(mutants)]
pub mod marks;
#[cfg(mutants)]
pub(crate) mod registry;
#[cfg(mutants)]
pub use buggify::{buggify, lower_knobs, set_buggify, use_usual_sizes};
#[cfg(mutants)]
pub(crate) use buggify::{has_usual_sizes, is_lowered};
#[cfg(mutants)]
pub use registry::{Mutant, activate, in_simulator};

/// A hook for the mutant `$id`. It has no effect in the product.
#[cfg(not(mutants))]
#[allow(unused_macros)]
macro_rules! mutant {
    ($id:ident $(| $other:ident)*) => {
        false
    };
    ($id:ident if $condition:expr) => {
        false
    };
    ($id:ident if $condition:expr => $($behaviour:tt)*) => {};
    ($id:ident => $($behaviour:tt)*) => {};
}

/// A hook for the mutant `$id`, with an effect if it is active in this process.
#[cfg(mutants)]
#[allow(unused_macros)]
macro_rules! mutant {
    ($id:ident) => {
        $crate::mutants::registry::$id.reach()
    };
    ($($id:ident)|+) => {
        [$(&$crate::mutants::registry::$id),+].into_iter().any(|mutant| mutant.is_active())
    };
    ($id:ident if $condition:expr) => {
        ($condition) && mutant!($id)
    };
    ($id:ident if $condition:expr => let $variable:ident = $value:expr) => {
        let $variable = if mutant!($id if $condition) { $value } else { $variable };
    };
    ($id:ident if $condition:expr => $($behaviour:tt)*) => {
        if mutant!($id if $condition) {
            $($behaviour)*
        }
    };
    ($id:ident => let $variable:ident = $value:expr) => {
        let $variable = if mutant!($id) { $value } else { $variable };
    };
    ($id:ident => $($behaviour:tt)*) => {
        if mutant!($id) {
            $($behaviour)*
        }
    };
}

/// Whether unusual but correct behaviour happens at `$site` now. Always `false` in the product.
#[cfg(not(mutants))]
#[allow(unused_macros)]
macro_rules! buggify {
    ($site:literal) => {
        false
    };
}

/// Whether unusual but correct behaviour happens at `$site` now. The simulator decides.
#[cfg(mutants)]
#[allow(unused_macros)]
macro_rules! buggify {
    ($site:literal) => {
        $crate::mutants::buggify($site)
    };
}

/// A threshold that affects only speed or memory. Always `$usual` in the product.
#[cfg(not(mutants))]
macro_rules! knob {
    ($usual:ident, $low:literal) => {
        $usual
    };
}

/// A threshold that affects only speed or memory. Some runs have `$low` throughout, so that a light load takes the paths
/// of a heavy one. Knobs with the same name and value are lowered together.
#[cfg(mutants)]
macro_rules! knob {
    ($usual:ident, $low:literal) => {
        match $crate::mutants::is_lowered(concat!(stringify!($usual), $low)) {
            true => $low,
            false => $usual,
        }
    };
}

/// A size or an interval. Always `$usual` in the product.
#[cfg(not(mutants))]
macro_rules! scaled {
    ($usual:ident, $small:expr) => {
        $usual
    };
}

/// A size or an interval. It is `$small`, which suits small stores and short runs, unless a run measures costs.
#[cfg(mutants)]
macro_rules! scaled {
    ($usual:ident, $small:expr) => {
        if $crate::mutants::has_usual_sizes() { $usual } else { $small }
    };
}

/// A mark at a rare branch. The simulator counts the runs in which `$condition` was true here, and
/// `cargo sim coverage` lists the marks that no run hits. It has no effect in the product.
#[cfg(not(mutants))]
#[allow(unused_macros)]
macro_rules! sometimes {
    ($mark:literal $(,)?) => {};
    ($mark:literal, $condition:expr $(,)?) => {
        if false {
            let _ = $condition;
        }
    };
}

/// A mark at a rare branch. The simulator counts the runs in which `$condition` was true here, and
/// `cargo sim coverage` lists the marks that no run hits.
#[cfg(mutants)]
#[macro_export]
macro_rules! sometimes {
    ($mark:literal $(,)?) => {
        $crate::mutants::marks::hit($mark)
    };
    ($mark:literal, $condition:expr $(,)?) => {
        if $condition {
            $crate::mutants::marks::hit($mark);
        }
    };
}
