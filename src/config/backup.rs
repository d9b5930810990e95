//! The place of a continuous backup, from its URL and the environment.
//!
//! `file:///PATH` is a directory. `s3://BUCKET/FOLDER` is a bucket; its service and the credentials are in the variables
//! that AWS's tools read.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::values::{FlagValues, Problems};
use crate::archive::{BackupKey, BackupSettings, BaseLimits, Directory, ObjectStore};
use crate::os::OsHost;
use crate::runtime::{Machine, Runtime};
use crate::s3::{Bucket, Credentials, Place};
use crate::tls::FileFlag;

/// The forms of a URL.
const FORMS: &str = "file:///DIRECTORY or s3://BUCKET/FOLDER";

/// Where a backup is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupUrl {
    Directory(PathBuf),
    Bucket { bucket: String, prefix: String },
}

impl BackupUrl {
    /// Errors: the forms that a URL may have.
    pub fn parse(url: &str) -> Result<BackupUrl, &'static str> {
        if let Some(path) = url.strip_prefix("file://")
            && path.starts_with('/')
        {
            return Ok(BackupUrl::Directory(PathBuf::from(path)));
        }
        let (bucket, prefix) = url
            .strip_prefix("s3://")
            .map(|place| place.split_once('/').unwrap_or((place, "")))
            .filter(|(bucket, _)| !bucket.is_empty())
            .ok_or(FORMS)?;
        Ok(BackupUrl::Bucket { bucket: bucket.to_owned(), prefix: prefix.trim_matches('/').to_owned() })
    }

    /// Opens the place for the member `name`. Errors: one line with the remedy.
    pub fn open<M: Machine>(&self, machine: &M, name: &str) -> Result<Arc<dyn ObjectStore>, String> {
        match self {
            BackupUrl::Directory(path) => {
                let disk = machine.directory(path).map_err(|error| {
                    format!("cannot use the backup directory {}: {error}", path.display())
                })?;
                Ok(Arc::new(Directory::new(disk, name)))
            }
            BackupUrl::Bucket { bucket, prefix } => open_bucket(machine, bucket, prefix, |name| {
                machine.variable(name).filter(|value| !value.is_empty())
            }),
        }
    }
}

fn open_bucket<M: Machine>(
    machine: &M,
    bucket: &str,
    prefix: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Arc<dyn ObjectStore>, String> {
    let needed = |name: &str| {
        variable(name).ok_or_else(|| format!("a backup in a bucket needs the environment variable {name}"))
    };
    let credentials = Credentials {
        access_key: needed("AWS_ACCESS_KEY_ID")?,
        secret_key: needed("AWS_SECRET_ACCESS_KEY")?,
        session_token: variable("AWS_SESSION_TOKEN"),
    };
    let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
    let region = region.unwrap_or_else(|| "us-east-1".to_owned());
    let endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
    let endpoint = endpoint.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
    let authorities = variable("AWS_CA_BUNDLE").map(|path| FileFlag { flag: "AWS_CA_BUNDLE", path });
    let place = Place { endpoint, region, bucket: bucket.to_owned(), prefix: prefix.to_owned() };
    let bucket = Bucket::<M::Runtime>::new(machine.net(), place, credentials, authorities);
    Ok(Arc::new(bucket.map_err(|error| error.to_string())?))
}

/// Reads a key file.
pub fn read_key<R: Runtime>(path: &Path) -> Result<BackupKey, String> {
    let shown = path.display();
    let text = R::read_file(&path.to_string_lossy())
        .map_err(|error| format!("--backup-key-file {shown}: {error}"))?;
    BackupKey::parse(&String::from_utf8_lossy(&text)).ok_or_else(|| {
        format!("--backup-key-file {shown} has no key: 64 hexadecimal digits, as 'openssl rand -hex 32' prints them")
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
            if path("backup-key-file").is_some() {
                problems.add("--backup-key-file has no effect without --backup-url; give both".to_owned());
            }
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
                problems.add(format!("--backup-url must be {forms}, not {url:?}"));
                None
            }
        }
    }

    /// Opens the place for the member `name`. Errors: one line with the remedy.
    pub fn open(&self, name: &str) -> Result<BackupSettings, String> {
        self.open_on(&OsHost, name)
    }

    pub(crate) fn open_on<M: Machine>(&self, machine: &M, name: &str) -> Result<BackupSettings, String> {
        Ok(BackupSettings {
            store: self.url.open(machine, name)?,
            key: self.key_file.as_deref().map(read_key::<M::Runtime>).transpose()?,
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
        let bucket =
            |prefix: &str| Ok(BackupUrl::Bucket { bucket: "b".to_owned(), prefix: prefix.to_owned() });
        assert_eq!(BackupUrl::parse("s3://b"), bucket(""));
        assert_eq!(BackupUrl::parse("s3://b/x/y/"), bucket("x/y"));
        for other in ["", "/a", "file://a", "s3://", "s3:///x", "https://x"] {
            assert_eq!(BackupUrl::parse(other), Err(FORMS));
        }
    }

    #[test]
    fn a_bucket_needs_credentials() {
        let error = open_bucket(&OsHost, "b", "", |_| None).expect_err("refused");
        assert!(error.contains("AWS_ACCESS_KEY_ID"), "{error}");
        let opened = open_bucket(&OsHost, "b", "x", |name| name.contains("KEY").then(|| "k".to_owned()))
            .expect("opened");
        assert_eq!(format!("{opened:?}"), "s3://b/x");
    }
}
