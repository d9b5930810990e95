//! Which module may use which other, and which crates it may name (docs/internals/architecture.md).

use super::complain;
use super::source::{SIM_LAYERS, Source, all_rust, identifiers, rust, without_text};

/// Modules of `src/` and the modules they may use. `cli` may use all, so it is not listed.
const MAY_USE: &[(&str, &[&str])] = &[
    ("types", &[]),
    ("mutants", &[]),
    ("metrics", &[]),
    ("runtime", &["types"]),
    ("tls", &["types", "runtime"]),
    ("pages", &["types", "runtime"]),
    ("jwt", &["runtime", "tls"]),
    ("codec", &["types", "runtime", "v2", "state"]),
    ("mvcc", &["types"]),
    ("lease", &["types"]),
    ("members", &["types"]),
    ("auth", &["types"]),
    ("v2", &["types"]),
    ("state", &["types", "mvcc", "lease", "members", "auth", "v2"]),
    ("bbolt", &[]),
    ("backup", &["types", "codec", "lease", "v2", "state", "bbolt"]),
    ("archive", &["types", "runtime", "codec", "v2", "state"]),
    ("watch", &["types"]),
    ("insight", &["types", "v2", "state"]),
    ("wal", &["types", "metrics", "runtime", "codec"]),
    ("checkpoint", &["types", "metrics", "runtime", "codec", "v2", "state"]),
    ("raft", &["types", "metrics", "runtime", "tls", "pages", "codec", "v2", "state", "wal", "checkpoint"]),
    (
        "node",
        &[
            "types",
            "metrics",
            "runtime",
            "tls",
            "jwt",
            "codec",
            "lease",
            "members",
            "auth",
            "v2",
            "state",
            "backup",
            "archive",
            "watch",
            "insight",
            "wal",
            "checkpoint",
            "raft",
        ],
    ),
    ("server", &["types", "metrics", "runtime", "pages", "v2", "insight", "node"]),
    (
        "import",
        &["types", "runtime", "codec", "members", "auth", "v2", "state", "bbolt", "backup", "node", "server"],
    ),
    ("grpc_client", &["types", "runtime", "server"]),
    ("s3", &["types", "runtime", "tls", "archive", "server"]),
    ("os", &["types", "runtime"]),
    (
        "config",
        &[
            "types",
            "runtime",
            "tls",
            "jwt",
            "members",
            "archive",
            "node",
            "server",
            "grpc_client",
            "s3",
            "os",
        ],
    ),
    (
        "embed",
        &[
            "types",
            "metrics",
            "runtime",
            "tls",
            "pages",
            "jwt",
            "codec",
            "backup",
            "wal",
            "checkpoint",
            "node",
            "server",
            "import",
            "os",
            "config",
        ],
    ),
];

/// Crates that only some modules may name. tokio's vocabulary in `runtime`, `raft`, `node` and
/// `server` is bounded by clippy.toml: no time, threads, sockets or random selects.
const NAMED_IN: &[(&str, &[&str])] = &[
    ("openraft", &["raft"]),
    ("openraft_rt", &["raft"]),
    ("bincode", &["codec"]),
    ("serde", &["codec"]),
    ("serde_json", &["backup", "import", "jwt", "config", "embed", "cli", "server"]),
    ("redb", &["checkpoint"]),
    ("tonic", &["server", "grpc_client"]),
    ("hyper", &["server", "grpc_client", "s3"]),
    ("h2", &["server"]),
    ("prost", &["backup", "import", "server"]),
    ("prost_reflect", &["server"]),
    ("etched_proto", &["backup", "import", "insight", "server", "grpc_client"]),
    ("libc", &["os"]),
    ("framehop", &["os"]),
    ("object", &["os"]),
    ("rustc_demangle", &["os"]),
    ("im", &["mvcc", "members", "lease", "auth", "v2", "state"]),
    ("bcrypt", &["node"]),
    ("rustls", &["tls"]),
    ("tokio_rustls", &["tls"]),
    ("aws_lc_rs", &["backup", "import", "archive", "tls", "jwt", "s3", "node"]),
    ("rcgen", &["tls"]),
    ("x509_parser", &["tls"]),
    ("base64", &["tls", "jwt", "server", "os", "config", "cli"]),
    ("tokio", &["runtime", "tls", "pages", "embed", "archive", "raft", "node", "server", "s3", "os", "cli"]),
    ("hickory_resolver", &["os"]),
    ("rustix", &["os"]),
    ("reqwest", &["s3"]),
    ("opentelemetry", &["server"]),
    ("tokio_tungstenite", &["server"]),
    ("tracing_subscriber", &["cli"]),
    ("clap", &["cli"]),
    ("crossterm", &["os"]),
    ("libyaml_safer", &["config"]),
    ("yaml_rust2", &["config"]),
];

/// Modules without async, time or I/O.
const PURE: &[&str] = &[
    "types", "mvcc", "lease", "members", "auth", "v2", "state", "watch", "insight", "codec", "bbolt",
    "backup",
];

/// Where clippy's bans (clippy.toml) and `unsafe` may be excepted. Tests and benches measure real time
/// and files.
const EXCEPTIONS: &[&str] =
    &["src/os/", "sim/world/src/", "sim/src/chaos/", "sim/embed/", "tests/", "benches/", "src/raft/tests/"];

/// The product's files without its tests.
fn product() -> Vec<Source> {
    rust("src").into_iter().filter(|source| !source.is_test()).collect()
}

/// Modules named as `crate::module` or `crate::{module...}`.
fn modules_named(code: &str) -> Vec<String> {
    let mut modules = Vec::new();
    for (at, _) in code.match_indices("crate::") {
        if code[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == '$') {
            continue;
        }
        let after = &code[at + "crate::".len()..];
        let list = after.strip_prefix('{').map_or_else(|| vec![after], |inside| inside.split(',').collect());
        let names = list.iter().filter_map(|item| identifiers(item).next());
        modules.extend(names.map(|(_, name)| name.to_owned()));
    }
    modules
}

#[test]
fn modules_use_only_the_layers_below() {
    let mut faults = Vec::new();
    for source in product() {
        let Some(module) = source.module().filter(|module| *module != "cli") else { continue };
        let Some((_, allowed)) = MAY_USE.iter().find(|(name, _)| *name == module) else {
            faults.push(format!("{}: module {module} is not in the table of layers", source.path));
            continue;
        };
        for (number, code) in source.code_lines() {
            for named in modules_named(&code) {
                let is_module = MAY_USE.iter().any(|(name, _)| *name == named) || named == "cli";
                if is_module && named != module && !allowed.contains(&named.as_str()) {
                    faults.push(format!("{}:{number}: {module} must not use {named}", source.path));
                }
            }
        }
    }
    complain(faults);
}

#[test]
fn crates_are_named_in_their_modules_only() {
    let mut faults = Vec::new();
    for source in product() {
        let module = source.module().unwrap_or("");
        for (number, code) in source.code_lines() {
            for (at, word) in identifiers(&code) {
                let Some((name, modules)) = NAMED_IN.iter().find(|(name, _)| *name == word) else { continue };
                let is_path = code[at + word.len()..].starts_with("::");
                let is_ours = code[..at].ends_with("::") || code[..at].ends_with("mod ");
                if is_path && !is_ours && !modules.contains(&module) {
                    faults.push(format!(
                        "{}:{number}: {name} belongs in {}",
                        source.path,
                        modules.join(", ")
                    ));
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
        if !source.module().is_some_and(|module| PURE.contains(&module)) {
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
        ["Member::start", "Member::<", "Node::open", "Node::<", "server::serve", "cli::run_"];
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
        modules_named("use crate::{wal, raft::Consensus}; crate::os::x; mycrate::node"),
        ["wal", "raft", "os"]
    );
}
