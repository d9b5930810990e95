//! A backup in a directory, which may be on another machine.

use std::fmt;
use std::io;

use futures_util::future::BoxFuture;

use super::ObjectStore;
use super::objects::MAX_OBJECT_BYTES;
use crate::runtime::{Disk, File, OpenMode, names_in};

/// A directory that several members may use at the same time.
pub struct Directory<D: Disk> {
    disk: D,
    /// The member's name in hexadecimal digits.
    member: String,
    /// Locked while an object is written.
    writing: tokio::sync::Mutex<Writer>,
}

#[derive(Default)]
struct Writer {
    /// Tells apart the processes of members with the same name and cluster id.
    process: u64,
    /// The last folder that was created.
    created: String,
    /// Whether the last write was dropped before its end, so that the disk may still be working on its file.
    is_interrupted: bool,
}

impl<D: Disk> fmt::Debug for Directory<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.disk.display())
    }
}

impl<D: Disk> Directory<D> {
    /// The directory `disk`, for the member `name`.
    pub fn new(disk: D, name: &str) -> Self {
        let name = data_encoding::HEXLOWER.encode(name.as_bytes());
        // Names of files have at most 255 bytes.
        let member = name[..name.len().min(200)].to_owned();
        Directory { disk, member, writing: tokio::sync::Mutex::default() }
    }

    /// `process` is random.
    pub(crate) fn for_process(self, process: u64) -> Self {
        Directory { writing: Writer { process, ..Writer::default() }.into(), ..self }
    }

    /// The file that becomes the object `name`. No other writer uses it, so nobody can rename a file of another one. With
    /// `tidies`, removes the files that crashes of this member have left; at worst an upload of a namesake is repeated.
    async fn unfinished(&self, name: &str, process: u64, tidies: bool) -> String {
        let cluster = name.bytes().take(16).take_while(u8::is_ascii_hexdigit).map(char::from);
        let common = format!("unfinished-{}-{}-", self.member, String::from_iter(cluster));
        let own = format!("{common}{process:016x}");
        let names = if tidies { self.disk.list("").await.unwrap_or_default() } else { Vec::new() };
        for name in names {
            if name.starts_with(&common) && name != own {
                // The next section tries again.
                let _ = self.disk.remove(&name).await;
            }
        }
        own
    }

    async fn put_now(&self, name: &str, content: Vec<u8>) -> io::Result<()> {
        let mut writer = self.writing.lock().await;
        if std::mem::replace(&mut writer.is_interrupted, true) {
            (writer.process, writer.created) = (writer.process.wrapping_add(1), String::new());
        }
        let written = self.write(&mut writer, name, content).await;
        writer.is_interrupted = false;
        written
    }

    async fn write(&self, writer: &mut Writer, name: &str, content: Vec<u8>) -> io::Result<()> {
        let (folder, created) = (name.rsplit_once('/').map_or("", |(folder, _)| folder), &mut writer.created);
        let unfinished = self.unfinished(name, writer.process, *created != folder).await;
        if !folder.is_empty() && *created != folder {
            self.disk.create_dir(folder).await?;
            let parents = folder.match_indices('/').map(|(end, _)| &folder[..end]);
            for parent in parents.chain([""]) {
                self.disk.sync_dir(parent).await?;
            }
            folder.clone_into(created);
        }
        let file = self.disk.open(&unfinished, OpenMode::Create).await?;
        file.set_len(0).await?;
        file.write_sync(0, content).await?;
        let renamed = self.disk.rename(&unfinished, name).await;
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
            let length = usize::try_from(file.len().await?).ok().filter(|length| *length <= MAX_OBJECT_BYTES);
            let too_long =
                || io::Error::new(io::ErrorKind::InvalidData, format!("backup object {name} is too long"));
            file.read_at(0, length.ok_or_else(too_long)?).await
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(names_in(&self.disk, folder))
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
