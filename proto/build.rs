//! Compiles `proto/` without `protoc`: protox parses, prost and tonic generate.

use prost::Message;

const PROTOS: [&str; 14] = [
    "authpb/auth.proto",
    "etcdserverpb/auth.proto",
    "etcdserverpb/cluster.proto",
    "etcdserverpb/header.proto",
    "etcdserverpb/kv.proto",
    "etcdserverpb/lease.proto",
    "etcdserverpb/maintenance.proto",
    "etcdserverpb/watch.proto",
    "etchedpb/insight.proto",
    "etchedpb/tenants.proto",
    "grpc/health/health.proto",
    "mvccpb/kv.proto",
    "v3electionpb/election.proto",
    "v3lockpb/lock.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-changed=proto");
    let mut descriptors = protox::compile(PROTOS, ["proto"])?;
    let methods = descriptors.file.iter().flat_map(|file| {
        file.service.iter().flat_map(|service| {
            let path = |method: &str| format!("/{}.{}/{method}", file.package(), service.name());
            service.method.iter().map(move |method| path(method.name()))
        })
    });
    let methods = format!("&{:?}", methods.collect::<Vec<_>>());
    let out_dir = std::env::var("OUT_DIR")?;
    std::fs::write(format!("{out_dir}/methods.rs"), methods)?;
    // Without the comments.
    descriptors.file.iter_mut().for_each(|file| file.source_code_info = None);
    std::fs::write(format!("{out_dir}/descriptors.bin"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        .build_server(false)
        .build_transport(false)
        .bytes(".")
        .btree_map(".")
        .emit_rerun_if_changed(false)
        .compile_fds(descriptors)?;
    Ok(())
}
