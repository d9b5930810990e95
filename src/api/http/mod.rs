//! HTTP/1.1 and HTTP/2 connections over the runtime's byte streams. Knows neither gRPC nor etcd: requests go
//! to a [`handler::Handler`].

mod authority;
pub(super) mod closing;
pub(super) mod connection;
mod delayed_ack;
pub(super) mod door;
mod forward_writes;
mod frame_parser;
mod h1_body;
mod h1_connection;
mod h1_head;
mod h1_input;
mod h1_unread;
mod h2_connection;
mod h2_response;
pub(super) mod h2_rewriter;
pub(super) mod handler;
mod huffman;
pub(super) mod idle_hint;
mod inbox;
mod keepalive;
pub mod long_query;
pub mod paid;
mod ping_enforcer;
mod ping_policy;
pub(super) mod request_body;
pub(super) mod revocation;
mod rewind;
mod target;
mod turn;
pub(super) mod upgrade;
pub(super) mod write_batcher;

pub(super) use h2_connection::SEND_BUFFER_BYTES;
