//! YAML documents as trees, with aliases, merge keys and repeated keys resolved as etcd resolves them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::scalar::{Kind, Scalar};
use super::syntax::{self, Event};

/// Levels of lists and maps, those behind aliases included. Bounds all recursion over a tree.
const MAX_DEPTH: usize = 200;
/// Nodes and bytes that all aliases together may stand for.
const MAX_ALIASED_SIZE: usize = 4 << 20;

/// Sorted by key, which is the order in which etcd applies them.
pub type Map = BTreeMap<String, Node>;

pub enum Value {
    Scalar(Scalar),
    List(Vec<Node>),
    Map(Map),
}

#[derive(Clone)]
pub struct Node {
    value: Rc<Value>,
    /// Whether an anchor is defined here.
    pub has_anchor: bool,
    /// Nodes and bytes with all aliases expanded.
    size: usize,
    height: usize,
}

impl Node {
    pub fn value(&self) -> &Value {
        &self.value
    }

    pub fn scalar(&self) -> Option<&Scalar> {
        if let Value::Scalar(scalar) = self.value() { Some(scalar) } else { None }
    }

    pub fn map(&self) -> Option<&Map> {
        if let Value::Map(map) = self.value() { Some(map) } else { None }
    }

    /// The items of a list, or else the node itself.
    pub fn items(&self) -> &[Node] {
        if let Value::List(items) = self.value() { items } else { std::slice::from_ref(self) }
    }

    pub fn is_null(&self) -> bool {
        self.scalar().is_some_and(|scalar| scalar.kind == Kind::Null)
    }

    /// Whether the node asks for nothing: it is null, empty, false or 0.
    pub fn is_zero(&self) -> bool {
        match self.value() {
            Value::Scalar(one) => {
                one.string().is_empty() || one.boolean() == Some(false) || one.integer() == Some(0)
            }
            Value::List(items) => items.is_empty(),
            Value::Map(map) => map.values().all(Node::is_zero),
        }
    }
}

/// The contents of a file.
#[derive(Default)]
pub struct Documents {
    /// All documents up to the first invalid one.
    pub roots: Vec<Node>,
    /// Why the rest of the file is not in `roots`.
    pub error: Option<String>,
    /// Keys that occur more than once in a map.
    pub repeated: BTreeSet<String>,
    /// Sections that a later one has replaced, and values that a later entry has cleared, by their dotted keys.
    pub replaced: Vec<(String, Node)>,
}

/// Errors: the first document is invalid. etcd does not look further.
pub fn parse(text: &str) -> Result<Documents, String> {
    if text.contains('\0') {
        return Err("it contains NUL bytes; save it as UTF-8".to_owned());
    }
    let mut builder = Builder::default();
    let result = syntax::events(text.trim_start_matches('\u{feff}')).try_for_each(|event| {
        let (event, anchor, line) = event?;
        builder.add(event, anchor, line)
    });
    match result {
        Err(error) if builder.documents.roots.is_empty() => Err(error),
        _ => Ok(Documents { error: result.err(), ..builder.documents }),
    }
}

/// A list or map whose end has not been read.
struct Open {
    is_map: bool,
    anchor: Option<String>,
    line: usize,
    children: Vec<Node>,
}

#[derive(Default)]
struct Builder {
    open: Vec<Open>,
    root: Option<Node>,
    anchors: BTreeMap<String, Node>,
    aliased_size: usize,
    documents: Documents,
}

impl Builder {
    fn add(&mut self, event: Event, anchor: Option<String>, line: usize) -> Result<(), String> {
        if let Some(anchor) = &anchor {
            self.anchors.remove(anchor);
        }
        let mut height = 0;
        match event {
            Event::DocumentEnd => self.documents.roots.extend(self.root.take()),
            Event::ListStart => self.open.push(Open { is_map: false, anchor, line, children: Vec::new() }),
            Event::MapStart => self.open.push(Open { is_map: true, anchor, line, children: Vec::new() }),
            Event::End => self.close()?,
            Event::Scalar(Scalar { kind: Kind::Invalid, .. }) => {
                return Err(format!("line {line}: the value does not match its tag"));
            }
            Event::Scalar(scalar) => {
                let size = 1 + scalar.text.len();
                self.attach(
                    Node { value: Rc::new(Value::Scalar(scalar)), has_anchor: false, size, height },
                    anchor,
                );
            }
            Event::Alias(name) => {
                let missing =
                    || format!("line {line}: *{name} must come after the end of the value with &{name}");
                let node = self.anchors.get(&name).ok_or_else(missing)?.clone();
                self.aliased_size += node.size;
                height = node.height;
                self.attach(node, None);
            }
        }
        if self.aliased_size > MAX_ALIASED_SIZE {
            return Err(format!("line {line}: aliases expand to more than {} MiB", MAX_ALIASED_SIZE >> 20));
        }
        if self.open.len() + height > MAX_DEPTH {
            return Err(format!("line {line}: more than {MAX_DEPTH} levels of nesting"));
        }
        Ok(())
    }

    fn attach(&mut self, mut node: Node, anchor: Option<String>) {
        if let Some(anchor) = anchor {
            // An anchor of the same name inside the node is the later one.
            self.anchors.entry(anchor).or_insert_with(|| node.clone());
            node.has_anchor = true;
        }
        match self.open.last_mut() {
            Some(parent) => parent.children.push(node),
            None => self.root = Some(node),
        }
    }

    fn close(&mut self) -> Result<(), String> {
        let Open { is_map, anchor, line, children } = self.open.pop().ok_or("unbalanced brackets")?;
        let size = 1 + children.iter().map(|child| child.size).sum::<usize>();
        let height = 1 + children.iter().map(|child| child.height).max().unwrap_or(0);
        let value = if is_map {
            Value::Map(self.map(&children).map_err(|fault| format!("in the map at line {line}: {fault}"))?)
        } else {
            Value::List(children)
        };
        self.attach(Node { value: Rc::new(value), has_anchor: false, size, height }, anchor);
        Ok(())
    }

    /// Later entries replace earlier ones. Unlike in the YAML specification, that holds for `<<` too.
    fn map(&mut self, children: &[Node]) -> Result<Map, &'static str> {
        let (mut map, mut written) = (Map::new(), BTreeSet::new());
        for [key, value] in children.as_chunks().0 {
            let key = key.scalar().ok_or("a key must be a single value")?;
            let mut replaced = Vec::new();
            if key.kind == Kind::Merge {
                // Within one list of maps, the first one wins.
                for source in value.items().iter().rev() {
                    let source = source.map().ok_or("<< needs a map or a list of maps")?;
                    replaced.extend(source.keys().filter(|key| written.contains(key)));
                    source.iter().for_each(|(key, value)| self.insert(&mut map, key, value));
                }
            } else {
                replaced.extend(written.replace(&key.text));
                self.insert(&mut map, &key.text, value);
            }
            self.documents.repeated.extend(replaced.into_iter().cloned());
        }
        Ok(map)
    }

    /// Adds an entry to the map that is being closed.
    fn insert(&mut self, map: &mut Map, key: &str, value: &Node) {
        let Some(old) = map.insert(key.to_owned(), value.clone()) else { return };
        let is_cleared = value.scalar().is_some_and(|scalar| scalar.string().is_empty());
        if old.map().is_some() || is_cleared {
            let maps = self.open.iter().filter(|open| open.is_map);
            let outer = maps.filter_map(|open| Some(open.children.last()?.scalar()?.text.as_str()));
            self.documents.replaced.push((Vec::from_iter(outer.chain([key])).join("."), old));
        }
    }
}
