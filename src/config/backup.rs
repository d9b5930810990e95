//! The place of a continuous backup, from its URL and the environment.
//!
//! `file:///PATH` is a directory. `s3://BUCKET/FOLDER`, `gs://` and `az://` are buckets (`s3/`).

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rand_chacha::rand_core::Rng;

use super::urls::BACKUP_URL;
use super::values::{FlagValues, Problems};
use crate::archive::{BackupKey, BackupSettings, BaseLimits, Directory, ObjectStore};
use crate::node::has_seen_backup;
use crate::os::{OsHost, OsRuntime, path_of_url};
use crate::runtime::{Disk, DiskOf, Machine, Runtime};
pub(crate) use crate::s3::without_secrets;
use crate::s3::{self, Service};

/// Where a backup is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupUrl {
    Directory(PathBuf),
    Bucket { service: Service, bucket: String, prefix: String },
}

impl BackupUrl {
    /// Errors: the forms that a URL may have.
    pub fn parse(url: &str) -> Result<BackupUrl, &'static str> {
        if let Some(path) = url.strip_prefix("file://")
            && path.starts_with('/')
        {
            return Ok(BackupUrl::Directory(path_of_url(path)));
        }
        let at = |service: Service| Some((service, url.strip_prefix(service.scheme())?));
        let (service, place) = Service::ALL.into_iter().find_map(at).ok_or(BACKUP_URL)?;
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        if bucket.is_empty()
            || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:$".contains(&byte))
        {
            return Err(BACKUP_URL);
        }
        Ok(BackupUrl::Bucket {
            service,
            bucket: bucket.to_owned(),
            prefix: prefix.trim_matches('/').to_owned(),
        })
    }

    /// Opens the place for the member `name`. Errors: one line with the remedy.
    pub fn open<M: Machine>(&self, machine: &M, name: &str) -> Result<Arc<dyn ObjectStore>, String> {
        match self {
            BackupUrl::Directory(path) => {
                let disk = machine.directory(path).map_err(|error| {
                    format!("cannot use the backup directory {}: {error}", path.display())
                })?;
                Ok(directory::<M>(disk, name))
            }
            BackupUrl::Bucket { service, bucket, prefix } => {
                Ok(Arc::new(s3::open(machine, *service, bucket, prefix)?))
            }
        }
    }
}

fn directory<M: Machine>(disk: DiskOf<M>, name: &str) -> Arc<dyn ObjectStore> {
    Arc::new(Directory::new(disk, name).for_process(M::Runtime::rng("backup directory").next_u64()))
}

/// Reads a key file.
pub fn read_key<R: Runtime>(path: &Path) -> Result<BackupKey, String> {
    let shown = path.display();
    let text = R::read_file(&path.to_string_lossy())
        .map_err(|error| format!("--backup-key-file {shown}: {error}"))?;
    BackupKey::parse(&String::from_utf8_lossy(&text)).ok_or_else(|| {
        format!(
            "--backup-key-file {shown} does not contain a key: expected 64 hexadecimal digits, as printed \
             by 'openssl rand -hex 32'"
        )
    })
}

/// What the flags say about the backup.
#[derive(Clone, Debug)]
pub struct BackupOptions {
    url: BackupUrl,
    key_file: Option<PathBuf>,
    interval_ms: u64,
    retention_ms: u64,
    /// When a new base is saved. No flag changes it.
    pub bases: BaseLimits,
}

impl BackupOptions {
    /// `None` without a backup.
    pub fn from_flags(values: &FlagValues, problems: &mut Problems) -> Option<BackupOptions> {
        let path = |flag| values.given(flag).filter(|path: &&str| !path.is_empty()).map(PathBuf::from);
        let url = values.text("backup-url");
        if url.is_empty() {
            return None;
        }
        match BackupUrl::parse(url) {
            Ok(url) => Some(BackupOptions {
                url,
                key_file: path("backup-key-file"),
                interval_ms: values.milliseconds("backup-interval").max(1),
                retention_ms: values.milliseconds("backup-retention"),
                bases: BaseLimits::default(),
            }),
            Err(forms) => {
                problems.add(format!("--backup-url must be {forms}, not {:?}", without_secrets(url)));
                None
            }
        }
    }

    /// Opens the place for the member `name`. Errors: one line with the remedy.
    #[cfg_attr(mutants, inline)]
    pub fn open(&self, name: &str) -> Result<BackupSettings, String> {
        self.settings::<OsRuntime>(self.url.open(&OsHost, name)?)
    }

    /// Does not create a directory in which the member with the data directory `disk` has seen a backup.
    pub(crate) async fn open_for<M: Machine>(
        &self,
        machine: &M,
        name: &str,
        disk: &DiskOf<M>,
    ) -> Result<BackupSettings, String> {
        let unreadable =
            |error| format!("cannot read data directory {}: {error}; check the disk", disk.display());
        if let BackupUrl::Directory(path) = &self.url
            && let Ok(existing) = machine.directory_as_it_is(path).map(|it| directory::<M>(it, name))
            && has_seen_backup(disk, &*existing).await.map_err(unreadable)?
        {
            return self.settings::<M::Runtime>(existing);
        }
        self.settings::<M::Runtime>(self.url.open(machine, name)?)
    }

    fn settings<R: Runtime>(&self, store: Arc<dyn ObjectStore>) -> Result<BackupSettings, String> {
        Ok(BackupSettings {
            store,
            key: self.key_file.as_deref().map(read_key::<R>).transpose()?,
            interval_ms: self.interval_ms,
            retention_ms: self.retention_ms,
            bases: self.bases,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_places() {
        assert_eq!(BackupUrl::parse("file:///a/b"), Ok(BackupUrl::Directory("/a/b".into())));
        let bucket = |prefix: &str| {
            Ok(BackupUrl::Bucket { service: Service::S3, bucket: "b".to_owned(), prefix: prefix.to_owned() })
        };
        assert_eq!(BackupUrl::parse("s3://b"), bucket(""));
        assert_eq!(BackupUrl::parse("s3://b/x/y/"), bucket("x/y"));
        for other in ["", "/a", "file://a", "s3://", "s3:///x", "gs://a b", "https://x"] {
            assert_eq!(BackupUrl::parse(other), Err(BACKUP_URL));
        }
    }
}
