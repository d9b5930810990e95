//! Runs of real processes: the traces of members (`--trace-file`) and the histories of clients, judged by the checks of
//! the simulator.

mod command;
mod input;
mod judge;
mod order;
mod outsiders;
mod robustness;
#[cfg(test)]
mod tests;

pub use command::{Judged, check, judge_folder, write_page};
