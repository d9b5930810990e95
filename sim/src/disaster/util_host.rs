//! The files of simulated machines, as `etched util` reads them.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use etched::cli::{Options, UtilHost};
use etched::runtime::{Disk, OpenMode, Overlay};

use crate::cluster::ClusterShape;
use crate::cluster::host::{SimHost, locate};
use crate::world::SimDisk;

impl UtilHost for SimHost {
    type File = Overlay<<SimDisk as Disk>::BlockFile>;

    fn open_file(&self, path: &Path) -> io::Result<Self::File> {
        let (node, inside) = locate(path).ok_or(io::ErrorKind::NotFound)?;
        Overlay::new(self.world.disk_of(node).block_file(inside, OpenMode::Read)?)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let (node, inside) = locate(path).ok_or(io::ErrorKind::NotFound)?;
        let name = |file: String| {
            Some(Path::new(&file).strip_prefix(inside).ok()?.iter().next()?.to_str()?.to_owned())
        };
        let names: BTreeSet<String> = self.world.disk(node).files().into_iter().filter_map(name).collect();
        if names.is_empty() { Err(io::ErrorKind::NotFound.into()) } else { Ok(names.into_iter().collect()) }
    }

    fn is_dir(&self, path: &Path) -> bool {
        self.list(path).is_ok()
    }

    fn is_locked(&self, path: &Path) -> bool {
        locate(path).is_some_and(|(node, _)| node != self.node && self.world.is_alive(node))
    }

    fn is_unused(&self, data_dir: &Path) -> bool {
        !self.is_dir(data_dir)
    }

    fn has_member(&self, data_dir: &Path) -> bool {
        self.list(data_dir).is_ok_and(|names| names.iter().any(|name| name == "identity"))
    }

    fn stopped_member(&self, data_dir: &Path) -> Result<PathBuf, String> {
        Ok(data_dir.to_path_buf())
    }

    fn adjust(&self, options: &mut Options) {
        options.node.segment_bytes = ClusterShape::default().segment_bytes;
    }
}
