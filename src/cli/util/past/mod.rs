//! `etched util history` and `etched util undo`: who has changed some keys, and how they were before.

pub(super) mod history;
mod selection;
mod testimony;
pub(super) mod undo;
