//! All integration tests. They share one binary, because each binary compiles and links the server again.

mod bad_input;
mod blocked_output;
mod discovery;
mod drop_in;
mod embed;
mod launch;
mod model;
mod outside;
mod program;
mod protections;
mod released;
mod runbooks;
mod store;
mod tidy;
mod transcripts;
