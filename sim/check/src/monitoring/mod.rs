//! `cluster:health` and `cluster:metrics`: what a member tells its monitoring is true, the good news and the bad.

mod activity;
pub mod health;
pub mod insight;
pub mod metrics;
mod page;
mod truth;

pub use activity::{Activity, Moment};
pub use page::Page;
pub use truth::{Condition, Truth};
