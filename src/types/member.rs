//! The members and the version of the cluster, in etcd's terms.

use std::fmt;

use super::limits::DOWNGRADE_LEVEL;

/// One member. The id never changes; URLs and name may.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// etcd's member id (etcd:CL9).
    pub id: u64,
    /// Empty until the member has published itself (etcd:CL7).
    pub name: String,
    /// URLs for other members.
    pub peer_urls: Vec<String>,
    /// URLs for clients. Empty until the member has published itself.
    pub client_urls: Vec<String>,
    /// Whether the member is a non-voting learner.
    pub is_learner: bool,
    /// Random id of the member's data directory; 0 until the member has published itself.
    ///
    /// Only members know it, so a member proves by it that it belongs to the cluster.
    pub directory: u64,
    /// The member has acknowledged all log entries below this index. It is updated about once a second while
    /// there are writes, and reveals a data directory that has lost entries.
    pub acknowledged: u64,
}

impl Member {
    /// Whether the member has started and published itself.
    pub fn is_started(&self) -> bool {
        !self.name.is_empty()
    }
}

/// A change of the member list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// The members of a new cluster. The first log entry of every cluster.
    Bootstrap(Vec<Member>),
    /// Adds a member, which has not started yet (etcd:CL2).
    Add(Member),
    /// Removes a member for good (etcd:CL8).
    Remove(u64),
    /// Makes a learner a voter (etcd:CL4).
    Promote(u64),
    /// Changes the peer URLs of a member (etcd:CL5).
    Update {
        /// The member.
        id: u64,
        /// Its new peer URLs.
        peer_urls: Vec<String>,
    },
    /// Replaces a member that has lost its data by a new one with the same peer URLs (`--replace-lost-member`).
    Replace {
        /// The member that is removed for good.
        lost: u64,
        /// The new member, which has not started yet.
        member: Member,
    },
    /// Removes all members except this one, after the loss of the others (`--force-new-cluster`).
    KeepOnly(u64),
}

/// A version of etcd without its patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterVersion {
    /// Major version.
    pub major: u64,
    /// Minor version.
    pub minor: u64,
}

impl ClusterVersion {
    /// The version of a cluster without a downgrade (etcd:CL12).
    pub const PRESENT: ClusterVersion = ClusterVersion { major: 3, minor: 7 };

    /// Reads `3.6`, or a whole version such as `3.6.1` or `3.6.0-rc.1`.
    pub fn parse(text: &str) -> Option<ClusterVersion> {
        let numbers = text.split(['-', '+']).next()?;
        let is_suffix_valid =
            text[numbers.len()..].chars().all(|c| c.is_ascii_alphanumeric() || "-+.".contains(c));
        let number = |part: &str| {
            let is_number = part.bytes().all(|byte| byte.is_ascii_digit());
            part.parse::<u64>().ok().filter(|_| is_number)
        };
        let parts: Vec<u64> = numbers.split('.').map(number).collect::<Option<_>>()?;
        match parts[..] {
            [major, minor] if numbers == text => Some(ClusterVersion { major, minor }),
            [major, minor, _] if is_suffix_valid => Some(ClusterVersion { major, minor }),
            _ => None,
        }
    }

    /// The only version to which a cluster of this version can go back.
    pub fn previous(self) -> Option<ClusterVersion> {
        Some(ClusterVersion { minor: self.minor.checked_sub(1)?, ..self })
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.0", self.major, self.minor)
    }
}

/// A downgrade in progress (etcd:MA13).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Downgrade {
    /// The version that clients see.
    pub target: ClusterVersion,
    /// Level of the state machine before the downgrade. Only members of the newer version support it.
    pub newer_level: u32,
}

impl Downgrade {
    /// The level that members of the older version support.
    pub fn older_level(&self) -> u32 {
        self.newer_level.saturating_sub(1).max(DOWNGRADE_LEVEL)
    }
}

/// A step of a downgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DowngradeStep {
    /// An operator wants to go back to this version.
    Enable(ClusterVersion),
    /// The leader lowers the level, so that members of the older version can start.
    LowerLevel,
    /// An operator cancels the downgrade, or all members run the older version.
    End,
}

#[cfg(test)]
mod tests {
    use super::ClusterVersion;

    /// etcd:MA13.
    #[test]
    fn versions_are_read_as_in_etcd() {
        let read = |text| ClusterVersion::parse(text).map(|version| (version.major, version.minor));
        for good in ["3.6", "3.6.0", "3.6.17", "3.6.0-rc.1", "3.6.0-rc.1+build"] {
            assert_eq!(read(good), Some((3, 6)), "{good}");
        }
        for bad in
            ["", "3", "3.", "3.6.", "v3.6", "3.6.0.0", "3.6-rc", "3.+6", "3.6.0-é", "3.99999999999999999999"]
        {
            assert_eq!(read(bad), None, "{bad}");
        }
        assert_eq!(ClusterVersion { major: 3, minor: 6 }.to_string(), "3.6.0");
    }
}
