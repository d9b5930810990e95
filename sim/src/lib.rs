//! The simulator. It runs unchanged Etched members in a world made from one seed, injects faults and checks
//! everything that members and clients observe.

#[cfg(not(madsim))]
compile_error!(
    "the simulator needs `--cfg madsim`: set RUSTFLAGS=\"--cfg madsim\", or run cargo inside the repository \
     without RUSTFLAGS, where .cargo/config.toml sets it"
);

#[macro_use]
mod stdout;

mod build_info;
mod chaos;
#[doc(hidden)]
pub mod check;
pub mod cli;
mod clients;
mod cluster;
mod counters;
mod credentials;
mod disaster;
mod faults;
pub mod fuzz;
mod git;
mod history_file;
mod idle_streams;
mod invariants;
mod names;
mod recorded;
mod resources;
mod run_context;
mod runner;
mod scenario;
mod timeline;
#[doc(hidden)]
pub mod world;
