//! etcd's protobuf messages and gRPC services, generated from `proto/` (sim/data/api.md). Independent of
//! the product, so that the simulator's model and clients can share them.
//!
//! Field names follow prost's conversion: `ID` becomes `id`, `peerURLs` becomes `peer_ur_ls`.
#![allow(missing_docs, rustdoc::all, clippy::all)]

/// Users, roles and permissions.
pub mod authpb {
    tonic::include_proto!("authpb");
}

/// The services of the client port.
pub mod etcdserverpb {
    tonic::include_proto!("etcdserverpb");
}

/// Etched's own service, behind `etched util du` and `etched util top`.
pub mod etchedpb {
    tonic::include_proto!("etchedpb");
}

/// Records and events.
pub mod mvccpb {
    tonic::include_proto!("mvccpb");
}

/// Leader election.
pub mod v3electionpb {
    tonic::include_proto!("v3electionpb");
}

/// Locks.
pub mod v3lockpb {
    tonic::include_proto!("v3lockpb");
}

/// gRPC's health checking protocol.
pub mod health {
    tonic::include_proto!("grpc.health.v1");
}

/// The paths of all methods, such as `/etcdserverpb.KV/Range`.
pub const METHODS: &[&str] = include!(concat!(env!("OUT_DIR"), "/methods.rs"));

/// The descriptors of all messages and services, as an encoded `google.protobuf.FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

#[cfg(test)]
mod tests;
