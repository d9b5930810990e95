//! Explains a recorded timeline. [`Report`] selects the events around the violation and describes them, and
//! [`page()`] shows all of them.

mod fault;
mod invariant;
mod message;
mod numbers;
mod page;
mod story;
mod subject;
#[cfg(test)]
mod tests;

pub use page::{NeededFault, RunTitle, page, picture};
pub use story::Report;
