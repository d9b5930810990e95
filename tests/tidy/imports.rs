//! Sibling modules must not use each other in a circle. A parent and its children may.

use std::collections::{BTreeMap, BTreeSet};

use super::complain;
use super::source::{SIM_LAYERS, rust};

type Path = Vec<String>;

/// The modules of one crate: their code and what each gives on under another name.
struct Crate {
    code: BTreeMap<Path, String>,
    /// By module and name: the path that a `pub use` names.
    exports: BTreeMap<(Path, String), Path>,
}

impl Crate {
    /// The crate whose source is in `folder`.
    fn read(folder: &str) -> Self {
        let sources = rust(folder).into_iter().filter(|source| !source.is_test());
        let code =
            sources.map(|source| (module_path(&source.path[folder.len() + 1..]), source.code())).collect();
        let mut this = Crate { code, exports: BTreeMap::new() };
        let mut exports = BTreeMap::new();
        for (module, code) in &this.code {
            for statement in use_statements(code).filter(|statement| statement.is_public) {
                for leaf in leaves(statement.tree) {
                    let name = leaf.last().cloned().unwrap_or_default();
                    exports.extend(this.absolute(module, &leaf).map(|path| ((module.clone(), name), path)));
                }
            }
        }
        this.exports = exports;
        this
    }

    /// `path` as seen from `module`, from the crate's root on. `None` for other crates' paths.
    fn absolute(&self, module: &[String], path: &[String]) -> Option<Path> {
        let supers = path.iter().take_while(|part| *part == "super").count();
        let (base, rest) = match path.first()?.as_str() {
            "crate" => (&[][..], &path[1..]),
            "self" => (module, &path[1..]),
            "super" => (&module[..module.len().saturating_sub(supers)], &path[supers..]),
            first if self.code.contains_key(&[module, &[first.to_owned()]].concat()) => (module, path),
            _ => return None,
        };
        Some([base, rest].concat())
    }

    /// The module in which the item at `path` is defined.
    fn definition(&self, mut path: Path) -> Path {
        for _ in 0..8 {
            let module = self.module_of(&path);
            let Some(name) = path.get(module.len()) else { return module };
            let Some(next) = self.exports.get(&(module.clone(), name.clone())) else { return module };
            path = next.clone();
        }
        self.module_of(&path)
    }

    fn module_of(&self, path: &[String]) -> Path {
        let lengths = (0..=path.len()).rev();
        lengths
            .map(|length| path[..length].to_vec())
            .find(|path| self.code.contains_key(path))
            .unwrap_or_default()
    }

    /// By parent module: which of its children uses which other.
    fn siblings(&self) -> BTreeMap<Path, BTreeMap<String, BTreeSet<String>>> {
        let mut graphs = BTreeMap::<Path, BTreeMap<String, BTreeSet<String>>>::new();
        for (module, code) in &self.code {
            for path in paths_in(code) {
                let Some(used) = self.absolute(module, &path).map(|path| self.definition(path)) else {
                    continue;
                };
                let shared = module.iter().zip(&used).take_while(|(own, other)| own == other).count();
                if let (Some(own), Some(other)) = (module.get(shared), used.get(shared)) {
                    let graph = graphs.entry(module[..shared].to_vec()).or_default();
                    graph.entry(own.clone()).or_default().insert(other.clone());
                }
            }
        }
        graphs
    }
}

/// The module's path of a file below a crate's source folder.
fn module_path(file: &str) -> Path {
    let parts = file.trim_end_matches(".rs").split('/');
    parts.filter(|part| !["mod", "lib", "main"].contains(part)).map(str::to_owned).collect()
}

struct UseStatement<'a> {
    is_public: bool,
    tree: &'a str,
}

fn use_statements(code: &str) -> impl Iterator<Item = UseStatement<'_>> {
    code.match_indices("use ").filter_map(|(at, _)| {
        let line = code[..at].rsplit('\n').next().unwrap_or("").trim();
        let is_statement = line.is_empty() || line.starts_with("pub") && !line.contains(['{', ';', '=']);
        let tree = code[at + 4..].split(';').next()?;
        is_statement.then_some(UseStatement { is_public: line.starts_with("pub"), tree })
    })
}

/// The single paths of a `use` tree.
fn leaves(tree: &str) -> Vec<Path> {
    let (head, list) = tree.split_once('{').map_or((tree, None), |(head, list)| (head, Some(list)));
    let without_alias = head.split(" as ").next().unwrap_or("");
    let parts = without_alias.split("::").map(str::trim).filter(|part| !part.is_empty() && *part != "*");
    let head: Path = parts.map(str::to_owned).collect();
    let Some(list) = list.and_then(|list| list.rsplit_once('}')).map(|(list, _)| list) else {
        return vec![head];
    };
    let mut items = vec![String::new()];
    let mut depth = 0;
    for character in list.chars() {
        depth += i32::from(character == '{') - i32::from(character == '}');
        if character == ',' && depth == 0 {
            items.push(String::new());
        } else {
            items.last_mut().expect("never empty").push(character);
        }
    }
    let inner = items.iter().filter(|item| !item.trim().is_empty()).flat_map(|item| leaves(item));
    inner.map(|leaf| if leaf == ["self"] { head.clone() } else { [&head[..], &leaf].concat() }).collect()
}

/// All paths that `code` imports, or writes out from `crate`, `super` or `self`.
pub fn paths_in(code: &str) -> impl Iterator<Item = Path> {
    use_statements(code).flat_map(|statement| leaves(statement.tree)).chain(inline_paths(code))
}

/// Paths that begin with `crate`, `super` or `self` outside of `use`.
fn inline_paths(code: &str) -> impl Iterator<Item = Path> {
    let is_part = |character: char| character.is_alphanumeric() || character == '_' || character == ':';
    let paths = code.split(move |character| !is_part(character));
    // A path that ends with `::` goes on with a list, which `leaves` reads.
    let own = paths.filter(|path| {
        !path.ends_with("::") && ["crate::", "super::", "self::"].iter().any(|root| path.starts_with(root))
    });
    own.map(|path| path.split("::").filter(|part| !part.is_empty()).map(str::to_owned).collect())
}

/// All that can be reached from `from`.
fn reachable<'a>(graph: &'a BTreeMap<String, BTreeSet<String>>, from: &'a str) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut open = vec![from];
    while let Some(module) = open.pop() {
        for next in graph.get(module).into_iter().flatten() {
            if reached.insert(next.as_str()) {
                open.push(next);
            }
        }
    }
    reached
}

#[test]
fn sibling_modules_use_each_other_one_way() {
    let mut faults = Vec::new();
    let layers = SIM_LAYERS.map(|layer| format!("{layer}/src"));
    let others = ["src", "sim/src", "sim/embed/src", "sim/testkit/src"];
    for folder in layers.iter().map(String::as_str).chain(others) {
        for (parent, graph) in Crate::read(folder).siblings() {
            for (module, used) in &graph {
                for other in used.iter().filter(|other| reachable(&graph, other).contains(module.as_str())) {
                    let parent = parent.join("/");
                    faults.push(format!("{folder}/{parent}: {module} uses {other}, which uses {module}"));
                }
            }
        }
    }
    complain(faults);
}

#[test]
fn use_trees_are_read() {
    let paths: Vec<String> =
        leaves("crate::{a::{self, B as C}, d::*, e}").iter().map(|path| path.join("::")).collect();
    assert_eq!(paths, ["crate::a", "crate::a::B", "crate::d", "crate::e"]);
}
