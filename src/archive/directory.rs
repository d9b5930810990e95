//! A backup in a directory, which may be on another machine.

use std::fmt;
use std::io;

use futures_util::future::BoxFuture;

use super::ObjectStore;
use crate::runtime::{Disk, File, OpenMode};

/// A directory that several members may use at the same time.
pub struct Directory<D: Disk> {
    disk: D,
    /// The file that becomes the next object. Each member has its own, so that they do not disturb each other, and a
    /// crash leaves one file at most.
    unfinished: String,
    /// Locked while an object is written. Holds the last folder that was created.
    writing: tokio::sync::Mutex<String>,
}

impl<D: Disk> fmt::Debug for Directory<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.disk.display())
    }
}

impl<D: Disk> Directory<D> {
    /// The directory `disk`, for the member `name`.
    pub fn new(disk: D, name: &str) -> Self {
        let name: String = name.bytes().map(|byte| format!("{byte:02x}")).collect();
        // Names of files have at most 255 bytes.
        let name = &name[..name.len().min(200)];
        Directory { disk, unfinished: format!("unfinished-{name}"), writing: tokio::sync::Mutex::default() }
    }

    async fn put_now(&self, name: &str, content: Vec<u8>) -> io::Result<()> {
        let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut created = self.writing.lock().await;
        if !folder.is_empty() && *created != folder {
            self.disk.create_dir(folder).await?;
            let parents = folder.match_indices('/').map(|(end, _)| &folder[..end]);
            for parent in parents.chain([""]) {
                self.disk.sync_dir(parent).await?;
            }
            folder.clone_into(&mut created);
        }
        let file = self.disk.open(&self.unfinished, OpenMode::Create).await?;
        file.set_len(0).await?;
        file.write_sync(0, content).await?;
        let renamed = self.disk.rename(&self.unfinished, name).await;
        if renamed.is_err() {
            // Another member may have removed the empty folder.
            created.clear();
        }
        renamed?;
        self.disk.sync_dir(folder).await
    }
}

impl<D: Disk> ObjectStore for Directory<D> {
    fn may_be_unmounted(&self) -> bool {
        true
    }

    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(self.put_now(name, content))
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let file = self.disk.open(name, OpenMode::Read).await?;
            let length = file.len().await?;
            file.read_at(0, usize::try_from(length).unwrap_or(usize::MAX)).await
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            match self.disk.list(folder).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
                listed => listed,
            }
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match self.disk.remove(name).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                removed => removed,
            }
        })
    }
}
