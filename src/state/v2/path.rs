//! The name of a key or directory.

use std::cmp::Ordering;
use std::sync::Arc;

/// A clean, absolute path of any bytes, such as `/a/b`. That of the root is empty.
///
/// Paths are ordered by their directory first, so the entries of a directory are adjacent.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Path {
    text: Arc<[u8]>,
    /// The position of the last slash.
    slash: usize,
}

impl Path {
    pub fn root() -> Path {
        Path::of(b"")
    }

    /// Resolves `.`, `..` and repeated slashes. No text leads above the root.
    pub fn clean(text: &[u8]) -> Path {
        let mut clean = Vec::with_capacity(text.len() + 1);
        for name in text.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." => clean.truncate(last_slash(&clean)),
                name => clean.extend([&b"/"[..], name].into_iter().flatten()),
            }
        }
        Path::of(&clean)
    }

    fn of(text: &[u8]) -> Path {
        Path { text: text.into(), slash: last_slash(text) }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.text
    }

    pub fn is_root(&self) -> bool {
        self.text.is_empty()
    }

    /// Listings leave it out.
    pub(super) fn is_hidden(&self) -> bool {
        self.text[self.slash..].starts_with(b"/_")
    }

    /// With an empty `name`, the bound before all entries of this directory.
    pub(super) fn join(&self, name: &[u8]) -> Path {
        Path::of(&[&self.text[..], b"/", name].concat())
    }

    /// The root is its own parent.
    pub(super) fn parent(&self) -> Path {
        Path::of(self.directory())
    }

    pub(super) fn directory(&self) -> &[u8] {
        &self.text[..self.slash]
    }

    /// The ancestor with `length` bytes.
    pub fn cut(&self, length: usize) -> Path {
        assert_eq!(self.text[length], b'/', "an ancestor ends before a slash");
        Path::of(&self.text[..length])
    }

    /// Those of the directories between the root and this path, from the top.
    pub fn ancestor_lengths(&self) -> impl Iterator<Item = usize> {
        (1..self.text.len()).filter(|at| self.text[*at] == b'/')
    }

    /// The rest of this path, if it is inside `directory`. It begins with a slash.
    pub fn below(&self, directory: &Path) -> Option<&[u8]> {
        self.text.strip_prefix(directory.as_bytes()).filter(|rest| rest.starts_with(b"/"))
    }

    /// The bounds at which the entries of this directory begin, and those of its subdirectories. Each run ends with the
    /// first path that is not [below](Path::below) this one, or with the next bound.
    pub(super) fn runs_below(&self) -> [Path; 2] {
        [self.join(b""), self.join(b"/")]
    }
}

fn last_slash(text: &[u8]) -> usize {
    text.iter().rposition(|byte| *byte == b'/').unwrap_or(0)
}

impl Ord for Path {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.split_at(self.slash).cmp(&other.text.split_at(other.slash))
    }
}

impl PartialOrd for Path {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl std::fmt::Debug for Path {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "\"{}\"", self.text.escape_ascii())
    }
}
