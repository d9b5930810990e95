//! The server on a simulated machine.
//!
//! The server is generic over its runtime, so it is compiled in whichever crate starts it. In the simulator, only this
//! one does. Its entry points are not generic and return boxed futures, because the body of an `async fn` is compiled
//! where it is polled. It has no unit tests, which would compile the server again.
//!
//! This crate is a layer of `etched-sim`. Its API is internal and may change in any release.

pub mod client;
pub mod embedded;
pub mod etcd_program;
mod file_system;
pub mod host;
pub mod outputs;
pub mod process;
pub mod program;
pub mod spans;
