//! Data of released builds keeps opening. `data/COMMIT` has what each of them wrote and answered; `run` records it, and
//! upgrades a cluster from a release to the current build.

#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

mod client;
mod contents;
mod directories;
mod fixture;
mod member;
mod record;
mod roll;
mod tools;
