//! The place of a continuous backup, from its URL and the environment.
//!
//! `file:///PATH` is a directory. `s3://BUCKET/FOLDER`, `gs://` and `az://` are buckets (`backup/s3/`).

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rand_chacha::rand_core::Rng;

use super::urls::{BACKUP_URL, NO_BACKUP};
use super::values::{FlagValues, Problems};
use crate::backup::archive::{BackupKey, BackupSettings, BaseLimits, Directory, ObjectStore};
use crate::backup::continuous::{backup_note, has_seen_backup};
pub(crate) use crate::backup::s3::without_secrets;
use crate::backup::s3::{self, Service};
use crate::os::path_of_url;
use crate::runtime::{Disk, DiskOf, Machine, Runtime};

/// Where a backup is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupUrl {
    Directory(PathBuf),
    Bucket { service: Service, bucket: String, prefix: String },
}

/// One spelling for each place.
impl fmt::Display for BackupUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupUrl::Directory(path) => {
                write!(f, "file://{}", PathBuf::from_iter(path.components()).display())
            }
            BackupUrl::Bucket { service, bucket, prefix } => {
                write!(f, "{}{bucket}/{prefix}", service.scheme())
            }
        }
    }
}

fn unusable(path: &Path, error: &std::io::Error) -> String {
    format!(
        "cannot use the backup directory {}: {error}; check --backup-url and its permissions",
        path.display()
    )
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
                Ok(directory::<M>(machine.directory(path).map_err(|error| unusable(path, &error))?, name))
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

/// Reads the files in a value of `--backup-key-file`: the key that encrypts, and those that only decrypt.
pub fn read_keys<R: Runtime>(
    list: Option<&str>,
) -> Result<(Option<BackupKey>, Vec<Option<BackupKey>>), String> {
    let Some(list) = list else { return Ok((None, Vec::new())) };
    let mut paths = list.split(',');
    if list.split(',').any(str::is_empty) || paths.clone().next() == Some(NO_BACKUP) {
        return Err(format!(
            "--backup-key-file must be FILE, or NEW_FILE,OLD_FILE to change the key, not {list:?}"
        ));
    }
    let read = |path: &str| (path != NO_BACKUP).then(|| read_key::<R>(path.as_ref())).transpose();
    Ok((paths.next().map_or(Ok(None), read)?, paths.map(read).collect::<Result<_, _>>()?))
}

fn read_key<R: Runtime>(path: &Path) -> Result<BackupKey, String> {
    let shown = path.display();
    let text = R::read_file(&path.to_string_lossy())
        .map_err(|error| format!("--backup-key-file {shown}: {error}"))?;
    let text = super::config_file::decode(text).unwrap_or_default();
    BackupKey::parse(text.trim_prefix('\u{feff}')).ok_or_else(|| {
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
    key_files: Option<String>,
    interval_ms: u64,
    retention_ms: u64,
    has_retention: bool,
    /// When a new base is saved. No flag changes it.
    pub bases: BaseLimits,
}

impl BackupOptions {
    /// `None` without a backup.
    pub fn from_flags(values: &FlagValues, problems: &mut Problems) -> Option<BackupOptions> {
        let url = values.text("backup-url");
        let is_given = |flag: &&str| values.given(flag).is_some_and(|value| !value.is_empty());
        if url.is_empty() {
            for flag in
                ["backup-key-file", "backup-interval", "backup-retention"].into_iter().filter(is_given)
            {
                problems.add_for(
                    &["backup-url"],
                    format!("--{flag} needs --backup-url; add that, or remove the flag"),
                );
            }
        }
        if ["", NO_BACKUP].contains(&url) {
            return None;
        }
        let times = ["backup-interval", "backup-retention"];
        let [interval_ms, retention_ms] = times.map(|flag| values.milliseconds(flag));
        if interval_ms == 0 {
            problems.add_for(&times, "--backup-interval must be longer than 0".to_owned());
        } else if retention_ms < interval_ms {
            let [interval, retention] = times.map(|flag| values.text(flag));
            let line = format!(
                "--backup-retention ({retention}) must be at least --backup-interval ({interval}); it is how far \
                 back a restore can go"
            );
            problems.add_for(&times, line);
        }
        if values.given("backup-key-file") == Some("") {
            let line = "--backup-key-file is empty; name the file with the key, or remove it for a backup in cleartext";
            problems.add(line.to_owned());
        }
        match BackupUrl::parse(url) {
            Ok(url) => Some(BackupOptions {
                url,
                key_files: values.given("backup-key-file").map(str::to_owned),
                interval_ms,
                retention_ms,
                has_retention: is_given(&"backup-retention"),
                bases: BaseLimits::default(),
            }),
            Err(forms) => {
                problems.add(format!("--backup-url must be {forms}, not {:?}", without_secrets(url)));
                None
            }
        }
    }

    /// Errors: those of [`BackupOptions::open_for`], for the member with the folder `member`. Leaves nothing behind.
    pub(crate) fn check<M: Machine>(&self, machine: &M, member: &Path) -> Result<(), String> {
        read_keys::<M::Runtime>(self.key_files.as_deref())?;
        let BackupUrl::Directory(path) = &self.url else { return self.url.open(machine, "").map(drop) };
        let Err(error) = machine.check_directory(path) else { return Ok(()) };
        let note = machine.directory_as_it_is(path).map(|disk| backup_note(&*directory::<M>(disk, "")));
        let has_seen = note.and_then(|note| M::Runtime::read_file(&member.join(note).to_string_lossy()));
        has_seen.map(drop).map_err(|_| unusable(path, &error))
    }

    /// Opens the place for the member `name`. A directory in which the member with the data directory `disk` has seen a
    /// backup is taken as it is, because an outage of its share must not stop the member. Errors: one line with the
    /// remedy.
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
        if let BackupUrl::Directory(path) = &self.url {
            machine.check_directory(path).map_err(|error| unusable(path, &error))?;
        }
        self.settings::<M::Runtime>(self.url.open(machine, name)?)
    }

    fn settings<R: Runtime>(&self, store: Arc<dyn ObjectStore>) -> Result<BackupSettings, String> {
        let (key, other_keys) = read_keys::<R>(self.key_files.as_deref())?;
        Ok(BackupSettings {
            url: self.url.to_string(),
            store,
            key,
            other_keys,
            has_retention: self.has_retention,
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
        for (url, spelling) in [("file:///a//b/./", "file:///a/b"), ("s3://b//x/", "s3://b/x")] {
            assert_eq!(BackupUrl::parse(url).map(|url| url.to_string()).as_deref(), Ok(spelling));
        }
        for other in ["", "/a", "file://a", "s3://", "s3:///x", "gs://a b", "https://x"] {
            assert_eq!(BackupUrl::parse(other), Err(BACKUP_URL));
        }
    }
}
