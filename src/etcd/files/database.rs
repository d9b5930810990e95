//! What the database of an etcd member has besides its [`super::Content`].

use aws_lc_rs::digest::{Context, SHA256};
use etched_proto::etcdserverpb::AlarmMember;
use prost::Message;

use crate::backup::bbolt::{FileError, Source};
use crate::backup::snapshot::content::{File, number};
use crate::backup::snapshot::{auth, buckets, members};
use crate::types::{Alarm, AlarmCause, AlarmKind, ClusterVersion, Member};

#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdDatabase {
    /// Index of the last entry that it holds. In etcd 3.4 it may hold later ones, too, if they change no key.
    pub applied: u64,
    /// The term of that entry; 0 in etcd 3.4.
    pub term: u64,
    pub members: Vec<Member>,
    pub removed: Vec<u64>,
    pub alarms: Vec<Alarm>,
    /// The versions of the storage format and of the cluster, as far as it has them.
    pub versions: Vec<ClusterVersion>,
    /// The roles that have a permission which grants nothing in etcd and is not imported.
    pub inert_roles: Vec<String>,
}

impl EtcdDatabase {
    pub fn read<S: Source + ?Sized>(source: &S) -> Result<EtcdDatabase, FileError> {
        let (file, mut database) = (File::open(source)?, EtcdDatabase::default());
        let unreadable = |what: &str, key: &[u8]| {
            FileError::Damaged(format!("{what} {} cannot be read", key.escape_ascii()))
        };
        file.for_each(buckets::META, |key, value| {
            match std::str::from_utf8(key).unwrap_or_default() {
                buckets::APPLIED_INDEX => database.applied = number(value)?,
                buckets::TERM => database.term = number(value)?,
                buckets::STORAGE_VERSION => database.versions.extend(storage_version(value)?),
                _ => {}
            }
            Ok(())
        })?;
        file.for_each(buckets::CLUSTER, |key, value| {
            let version =
                (key == buckets::CLUSTER_VERSION.as_bytes()).then(|| String::from_utf8_lossy(value));
            database.versions.extend(version.and_then(|version| ClusterVersion::parse(&version)));
            Ok(())
        })?;
        file.for_each(buckets::ROLES, |name, value| {
            let name = || String::from_utf8_lossy(name).into_owned();
            database.inert_roles.extend(auth::has_inert_permission(value).then(name));
            Ok(())
        })?;
        file.for_each(buckets::MEMBERS, |key, value| {
            database.members.push(members::parse(value).ok_or_else(|| unreadable("the member", key))?);
            Ok(())
        })?;
        file.for_each(buckets::REMOVED_MEMBERS, |key, _| {
            let id = std::str::from_utf8(key).ok().and_then(|id| u64::from_str_radix(id, 16).ok());
            database.removed.push(id.ok_or_else(|| unreadable("the removed member", key))?);
            Ok(())
        })?;
        file.for_each(buckets::ALARM, |key, _| {
            let found = AlarmMember::decode(key).map_err(|_| unreadable("the alarm", key))?;
            let (kind, member) = (AlarmKind(found.alarm), found.member_id);
            database.alarms.push(Alarm { kind, member, cause: AlarmCause::Operator });
            Ok(())
        })?;
        Ok(database)
    }

    /// A hash of keys, leases, users and roles. It is the same in all restores of one snapshot.
    pub fn fingerprint<S: Source + ?Sized>(source: &S) -> Result<u64, FileError> {
        let (file, mut hash) = (File::open(source)?, Context::new(&SHA256));
        for bucket in [buckets::KEY, buckets::LEASE, buckets::AUTH, buckets::USERS, buckets::ROLES] {
            file.for_each(bucket, |key, value| {
                for part in [key, value] {
                    hash.update(&(part.len() as u64).to_be_bytes());
                    hash.update(part);
                }
                Ok(())
            })?;
        }
        number(&hash.finish().as_ref()[..8])
    }

    /// The number of the last commit to the file.
    pub fn transaction<S: Source + ?Sized>(source: &S) -> Result<u64, FileError> {
        Ok(File::open(source)?.transaction())
    }

    /// Reads the pages that a running etcd is going to reuse. Returns the number of their commit.
    pub fn read_changing_pages<S: Source + ?Sized>(source: &S) -> Result<u64, FileError> {
        let file = File::open(source)?;
        file.read_changing_pages().map(|()| file.transaction())
    }

    /// The number of stored revisions, and their bytes. The file has free pages besides them.
    pub fn measure<S: Source + ?Sized>(source: &S) -> Result<(u64, u64), FileError> {
        let (mut records, mut bytes) = (0, 0);
        File::open(source)?.for_each(buckets::KEY, |_, value| {
            (records, bytes) = (records + 1, bytes + value.len() as u64);
            Ok(())
        })?;
        Ok((records, bytes))
    }
}

fn storage_version(stored: &[u8]) -> Result<Option<ClusterVersion>, FileError> {
    let ClusterVersion { major, minor } = ClusterVersion::PRESENT;
    match ClusterVersion::parse(&String::from_utf8_lossy(stored)) {
        Some(found) if (found.major, found.minor) > (major, minor) => Err(FileError::Damaged(format!(
            "it uses the storage format of etcd {found}; downgrade etcd to {major}.{minor} first"
        ))),
        found => Ok(found),
    }
}
