//! A cluster of etcd members inside a [turmoil](https://docs.rs/turmoil) or [madsim](https://docs.rs/madsim) simulation: the
//! production code of Etched on the simulated network and clock, with disks in memory.
//!
//! ```ignore
//! let seed = 42;
//! let mut sim = turmoil::Builder::new().rng_seed(seed).build();
//! let etcd = etched_embed::Cluster::builder(seed).members(3).start(&mut sim);
//! sim.client("service", async move {
//!     let mut client = etcd.client().await?;
//!     client.put("greeting", "hello", None).await?;
//!     Ok(())
//! });
//! sim.run()?;
//! ```
//!
//! Each member is a host of the simulation, so the simulator's own functions crash, restart and partition it.
//! [`Cluster::wipe`] and [`Cluster::pause`] add what they lack. The repository's `docs/simulate/embedding.md` is a tutorial.

mod builder;
mod client;
mod cluster;
mod disk;
mod machine;
mod member;
#[cfg(feature = "madsim")]
mod on_madsim;
#[cfg(feature = "turmoil")]
mod on_turmoil;
mod process;
mod runtime;
mod simulation;
mod simulator;
#[cfg(feature = "madsim")]
mod tokio_time;

pub use builder::ClusterBuilder;
pub use cluster::Cluster;
#[cfg(feature = "etcd-client")]
pub use etcd_client;
pub use simulation::Simulation;

#[cfg(all(feature = "madsim", not(madsim)))]
compile_error!("the feature `madsim` needs madsim's simulator: set RUSTFLAGS=\"--cfg madsim\"");
