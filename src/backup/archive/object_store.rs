//! Where a backup is stored.

use std::fmt::Debug;
use std::io;

use futures_util::future::BoxFuture;

/// Named objects in folders, as in a bucket. Names are relative and use `/`.
pub trait ObjectStore: Debug + Send + Sync + 'static {
    /// Stores an object, and replaces one with the same name. Nobody sees a part of it. On return it is durable. After
    /// an error it may be there or not.
    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>>;

    /// The content of an object. A missing one is an error of kind `NotFound`.
    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>>;

    /// The names of objects and folders in `folder`, sorted. A missing folder has none. `""` is the root.
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>>;

    /// Removes an object, or an empty folder. It may be missing.
    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>>;

    /// Whether it looks empty, and takes objects, while the real place is out of reach.
    fn may_be_unmounted(&self) -> bool {
        false
    }
}
