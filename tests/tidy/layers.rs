//! Which module may use which other, and which crates it may name (docs/internals/architecture.md).

use super::complain;
use super::imports::paths_in;
use super::source::{SIM_LAYERS, Source, all_rust, identifiers, rust, without_text};

/// The folders of `src/`, lowest first, and what each may use. A subfolder with a row of its own follows that row.
/// `cli` and `internals` may use all, so they are not listed.
const MAY_USE: &[(&str, &str)] = &[
    ("mutants", ""),
    ("types", ""),
    ("metrics", ""),
    ("state", "types"),
    ("state/auth", "types"),
    ("state/lease", "types"),
    ("state/members", "types"),
    ("state/mvcc", "types"),
    ("state/v2", "types"),
    ("state/watch", "types"),
    ("runtime", "types"),
    ("transport", "types runtime"),
    ("store", "types metrics state runtime"),
    ("store/codec", "types state runtime"),
    ("store/placeholders", "runtime"),
    ("store/wal", "types metrics runtime store/codec store/placeholders"),
    ("store/checkpoint", "types metrics state runtime store/codec store/placeholders"),
    ("legacy", "types state runtime store"),
    ("raft", "types metrics state runtime transport store"),
    ("backup", "types state runtime store/codec"),
    ("backup/bbolt", ""),
    ("backup/s3", "types runtime transport backup/archive"),
    ("backup/continuous", "types metrics state runtime store raft backup"),
    ("node", "types metrics state runtime transport store legacy raft backup"),
    ("api", "types metrics state/v2 state/insight runtime transport node"),
    ("os", "types runtime"),
    ("config", "types state/members runtime transport backup node api os"),
    ("etcd", "types state runtime store/codec backup node api"),
    ("embed", "types metrics runtime transport store backup node api os config etcd"),
];

/// Crates that only some modules may name. tokio's vocabulary in `runtime`, `raft`, `node` and
/// `api` is bounded by clippy.toml: no time, threads, sockets or random selects.
const NAMED_IN: &[(&str, &str)] = &[
    ("openraft", "raft"),
    ("openraft_rt", "raft"),
    ("bincode", "store/codec"),
    ("serde", "store/codec legacy/format_1/codec"),
    ("serde_json", "backup/snapshot etcd node/jwt node/directory/paths config embed cli api"),
    ("redb", "legacy"),
    ("zstd", "types/compression"),
    ("tonic", "api"),
    ("hyper", "api backup/s3"),
    ("hyper_util", "api backup/s3"),
    ("h2", "api"),
    ("prost", "backup/snapshot etcd api"),
    ("prost_reflect", "api"),
    ("etched_proto", "backup/snapshot etcd state/insight api"),
    ("libc", "os"),
    ("framehop", "os"),
    ("object", "os"),
    ("rustc_demangle", "os"),
    ("im", "state"),
    ("bcrypt", "node"),
    ("rustls", "transport/tls"),
    ("tokio_rustls", "transport/tls"),
    ("aws_lc_rs", "backup/snapshot etcd backup/archive transport/tls node/jwt backup/s3 node"),
    ("rcgen", "transport/tls"),
    ("x509_parser", "transport/tls"),
    ("base64", "transport/tls node/jwt api os config cli"),
    ("tokio", "runtime embed raft node api os cli transport store backup"),
    ("hickory_resolver", "os"),
    ("rustix", "os"),
    ("reqwest", "backup/s3"),
    ("opentelemetry", "api"),
    ("tokio_tungstenite", "api"),
    ("tracing_subscriber", "cli"),
    ("clap", "cli"),
    ("crossterm", "os"),
    ("libyaml_safer", "config"),
    ("quick_xml", "backup/s3"),
];

/// Modules without async, time or I/O.
const PURE: &str = "types state store/codec backup/bbolt backup/snapshot etcd/files";

/// Where clippy's bans (clippy.toml) and `unsafe` may be excepted. Tests and benches measure real time
/// and files.
const EXCEPTIONS: &[&str] =
    &["src/os/", "sim/world/src/", "sim/src/chaos/", "sim/embed/", "tests/", "benches/", "src/raft/tests/"];

/// The product's files without its tests.
fn product() -> Vec<Source> {
    rust("src").into_iter().filter(|source| !source.is_test()).collect()
}

/// Whether `module` is one of `folders`, or lies below one.
fn is_within(module: &str, folders: &str) -> bool {
    folders.split_whitespace().any(|folder| format!("{module}/").starts_with(&format!("{folder}/")))
}

/// The paths that follow `crate::`, with slashes.
fn modules_named(code: &str) -> Vec<String> {
    let paths = paths_in(code).filter(|path| path.len() > 1 && path[0] == "crate");
    paths.map(|path| path[1..].join("/")).collect()
}

#[test]
fn modules_use_only_the_layers_below() {
    let mut faults = Vec::new();
    for source in product() {
        let Some(module) = source.module().filter(|module| !is_within(module, "cli internals")) else {
            continue;
        };
        let Some((own, allowed)) = MAY_USE.iter().rfind(|(folder, _)| is_within(&module, folder)) else {
            faults.push(format!("{}: its folder is not in the table of layers", source.path));
            continue;
        };
        for named in modules_named(&source.code()) {
            let is_module =
                MAY_USE.iter().any(|(folder, _)| is_within(&named, folder)) || is_within(&named, "cli");
            if is_module && !is_within(&named, own) && !is_within(&named, allowed) {
                faults.push(format!("{}: {own} must not use {named}", source.path));
            }
        }
    }
    complain(faults);
}

#[test]
fn crates_are_named_in_their_modules_only() {
    let mut faults = Vec::new();
    for source in product() {
        let module = source.module().unwrap_or_default();
        for (number, code) in source.code_lines() {
            for (at, word) in identifiers(&code) {
                let Some((name, modules)) = NAMED_IN.iter().find(|(name, _)| *name == word) else { continue };
                let is_path = code[at + word.len()..].starts_with("::");
                let is_ours = code[..at].ends_with("::") || code[..at].ends_with("mod ");
                if is_path && !is_ours && !is_within(&module, modules) {
                    faults.push(format!("{}:{number}: {name} belongs in {modules}", source.path));
                }
            }
        }
    }
    complain(faults);
}

#[test]
fn pure_modules_are_pure() {
    const FORBIDDEN: [&str; 6] = ["async", "await", "fs", "net", "thread", "Runtime"];
    let mut faults = Vec::new();
    for source in product() {
        if !source.module().is_some_and(|module| is_within(&module, PURE)) {
            continue;
        }
        for (number, code) in source.code_lines() {
            // It has addresses and no sockets.
            let code = code.replace("core::net::", "");
            for (_, word) in identifiers(&code).filter(|(_, word)| FORBIDDEN.contains(word)) {
                faults.push(format!("{}:{number}: {word} in a pure module", source.path));
            }
        }
    }
    complain(faults);
}

#[test]
fn exceptions_to_clippys_bans_have_a_place_and_a_reason() {
    let mut faults = Vec::new();
    for source in all_rust() {
        for (index, line) in source.text.lines().enumerate() {
            let line = line.trim_start();
            let is_attribute = line.starts_with("#[") || line.starts_with("#![");
            if !is_attribute || !(line.contains("clippy::disallowed_") || line.contains("unsafe_code")) {
                continue;
            }
            let place = format!("{}:{}", source.path, index + 1);
            if !EXCEPTIONS.iter().any(|folder| source.path.starts_with(folder)) {
                faults.push(format!("{place}: exceptions belong in {}", EXCEPTIONS.join(", ")));
            }
            if !line.contains("expect(") || !line.contains("reason = \"") {
                faults.push(format!("{place}: use expect(.., reason = ..)"));
            }
        }
    }
    complain(faults);
}

/// Any other crate that called one of these would compile the whole server again.
#[test]
fn only_one_layer_of_the_simulator_starts_the_server() {
    const CALLS: [&str; 6] =
        ["Member::start", "Member::<", "Node::open", "Node::<", "api::serve", "cli::run_"];
    const IMPORTS: [&str; 4] = ["run_member", "run_util", "serve", "serve_monitoring"];
    let folders =
        SIM_LAYERS.into_iter().filter(|layer| *layer != "sim/member").chain(["sim/src", "sim/tests"]);
    let mut faults = Vec::new();
    for source in folders.flat_map(rust) {
        let code = without_text(&source.text);
        let imports = code.split("use etched::").skip(1).filter_map(|rest| rest.split(';').next());
        let imported =
            imports.flat_map(identifiers).map(|(_, name)| name).filter(|name| IMPORTS.contains(name));
        for name in CALLS.into_iter().filter(|call| code.contains(call)).chain(imported) {
            faults.push(format!("{}: use an entry point of sim/member instead of {name}", source.path));
        }
    }
    complain(faults);
}

#[test]
fn named_modules_are_found() {
    assert_eq!(
        modules_named("use crate::{store::wal, raft::Consensus};\ncrate::os::x; mycrate::node"),
        ["store/wal", "raft/Consensus", "os/x"]
    );
}
