//! Tools for tests of an etcd server: a simple model of the store, a generator of requests, transcripts, free
//! ports, and a certificate authority. They share no code with the product.

pub mod certificates;
pub mod generate;
pub mod histogram;
pub mod model;
mod noise;
mod port;
mod request;
pub mod transcript;
pub mod users;

pub use noise::noise;
pub use port::free_port;
pub use request::{Failure, Request, Response};
