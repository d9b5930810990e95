//! What keeps the crates building on other platforms, and outside this repository.

use std::path::{Component, Path, PathBuf};

use super::complain;
use super::source::{SIM_LAYERS, Source, identifiers, rust};

/// The directories of the packages, inner ones first.
fn packages() -> impl Iterator<Item = &'static str> {
    SIM_LAYERS.into_iter().chain(["sim/embed", "sim/testkit", "sim/threads", "sim", "proto", ""])
}

/// The files of those packages' libraries and binaries, each with its package.
fn packaged() -> impl Iterator<Item = (&'static str, Source)> {
    let sources = |package: &'static str| {
        let directory = Path::new(package).join("src").display().to_string();
        rust(&directory).into_iter().map(move |source| (package, source))
    };
    packages().flat_map(sources).filter(|(_, source)| !source.is_test())
}

#[test]
fn only_the_platform_module_refers_to_an_operating_system() {
    const NAMES: [&str; 7] =
        ["target_os", "target_family", "libc", "rustix", "rlimit", "windows_sys", "junction"];
    const PATHS: [&str; 5] = ["std::os::", "signal::unix", "signal::windows", "cfg(unix", "cfg(windows"];
    // The simulator needs madsim, which runs only on Unix.
    let is_portable = |(package, source): &(&str, Source)| {
        *package != "sim" && !SIM_LAYERS.contains(package) && !source.path.starts_with("src/os/platform/")
    };
    let mut faults = Vec::new();
    for (_, source) in packaged().filter(is_portable) {
        let lines: Vec<&str> = source.text.lines().collect();
        for (number, code) in source.code_lines() {
            let is_specific = identifiers(&code).any(|(_, word)| NAMES.contains(&word))
                || PATHS.iter().any(|path| code.contains(path));
            if is_specific && lines.get(number) != Some(&"#[cfg(test)]") {
                faults.push(format!("{}:{number}: this belongs in src/os/platform/", source.path));
            }
        }
    }
    complain(faults);
}

#[test]
fn packages_compile_in_only_their_own_files() {
    let mut faults = Vec::new();
    for (package, source) in packaged() {
        let text = source.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
        let named = ["include_str!(\"", "include_bytes!(\"", "#[path = \""].into_iter();
        for rest in named.flat_map(|start| text.split(start).skip(1)) {
            let name = rest.split('"').next().unwrap_or("");
            let path = normalized(&Path::new(&source.path).with_file_name(name));
            let is_inside = match package {
                // `include` in Cargo.toml.
                "" => path.starts_with("src") || path == Path::new("tests/embed/example.rs"),
                _ => packages().find(|other| path.starts_with(other)) == Some(package),
            };
            if !is_inside {
                faults.push(format!("{}: {name} is not in its package; link to it", source.path));
            }
        }
    }
    complain(faults);
}

fn normalized(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |mut result, part| {
        match part {
            Component::ParentDir => drop(result.pop()),
            _ => result.push(part),
        }
        result
    })
}
