//! Which etcd has written a log. Its files record minor versions only, and the rules differ between patch releases too.

use prost::Message;

use crate::etcd::files::{EtcdDatabase, EtcdEntry, EtcdRequest};
use crate::types::ClusterVersion;

/// The field of `InternalRaftRequest` that sets the cluster version.
const VERSION_SET: u32 = 1300;

#[derive(Clone, PartialEq, Message)]
struct VersionSet {
    #[prost(string, tag = "1")]
    version: String,
}

/// The releases that may have applied the entries which a database lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    V3_4,
    /// Any release from this minor version on. A member may be newer than its cluster.
    AtLeast(u64),
}

impl Release {
    pub fn of(database: &EtcdDatabase, tail: &[EtcdEntry]) -> Release {
        let logged = tail.iter().filter(|entry| entry.is_request()).filter_map(version_in);
        let versions = database.versions.iter().copied().chain(logged);
        // A new cluster has version 3.0 until its leader has heard from all members.
        let minors: Vec<u64> = versions.map(|version| version.minor).filter(|minor| *minor > 0).collect();
        match (minors.iter().min(), minors.iter().max()) {
            // Every later release stores the term.
            (_, Some(..=4)) if database.term == 0 => Release::V3_4,
            (oldest, _) => Release::AtLeast(oldest.copied().unwrap_or(4)),
        }
    }

    /// Whether it may be older than etcd 3.`minor`.
    pub fn may_precede(self, minor: u64) -> bool {
        match self {
            Release::V3_4 => 4 < minor,
            Release::AtLeast(oldest) => oldest < minor,
        }
    }
}

fn version_in(entry: &EtcdEntry) -> Option<ClusterVersion> {
    let request = EtcdRequest::parse(&entry.data)?;
    let version = match request.v2() {
        Some(v2) if v2.method == "PUT" && v2.path == b"/0/version" => String::from_utf8(v2.value).ok()?,
        None if request.kind == VERSION_SET => VersionSet::decode(request.body).ok()?.version,
        _ => return None,
    };
    ClusterVersion::parse(&version)
}
