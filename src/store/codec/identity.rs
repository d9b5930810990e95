//! The `identity` file of a data directory: the member that owns the directory, and its cluster at bootstrap.

use serde::{Deserialize, Serialize};

use super::frame::{self, Kind};
use super::{CodecError, decode_exact};
use crate::types::Member;

/// The file's name in a member's folder.
pub(crate) const FILE: &str = "identity";
const SUBJECT: &str = "identity";
/// Format of data directories that this build writes. It converts those of formats 1 and 2 (`legacy`).
pub(crate) const FORMAT: u32 = 3;
/// The identity of format 2 differs only in that number.
const FORMAT_2: u32 = 2;

/// Identity of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Id of the member that owns the directory.
    pub member_id: u64,
    /// Id of the member's cluster.
    pub cluster_id: u64,
    /// Random id of the directory. A member that returns with another one has lost its data.
    pub directory: u64,
    /// Whether the member was one of the first members of its cluster, and not added later.
    pub is_founder: bool,
    /// Whether the other files belong to a member that this one has replaced. The next start clears them away.
    pub has_old_files: bool,
    /// The members when the directory was created, by id, with their peer URLs.
    pub members: Vec<Member>,
}

#[derive(Serialize, Deserialize)]
struct IdentityV2 {
    format: u32,
    member_id: u64,
    cluster_id: u64,
    directory: u64,
    is_founder: bool,
    has_old_files: bool,
    members: Vec<(u64, Vec<String>)>,
}

/// Encodes an identity of format 2 in its frame.
pub fn encode(identity: &Identity) -> Vec<u8> {
    encode_as(FORMAT_2, identity)
}

/// The same for the current format, which keeps older builds from opening the directory.
pub(crate) fn encode_current(identity: &Identity) -> Vec<u8> {
    encode_as(FORMAT, identity)
}

fn encode_as(format: u32, identity: &Identity) -> Vec<u8> {
    let Identity { member_id, cluster_id, directory, is_founder, has_old_files, ref members } = *identity;
    let members = members.iter().map(|member| (member.id, member.peer_urls.clone()));
    frame::of(
        Kind::Identity,
        &IdentityV2 {
            format,
            member_id,
            cluster_id,
            directory,
            is_founder,
            has_old_files,
            members: members.collect(),
        },
    )
}

/// Decodes the frame that fills `bytes` exactly.
pub fn decode(bytes: &[u8]) -> Result<Identity, CodecError> {
    let payload = frame::expect(SUBJECT, Kind::Identity, bytes)?;
    // The format is a number of one byte in front of the rest.
    if let Some(found) = payload.first().copied().map(u32::from)
        && !(FORMAT_2..=FORMAT).contains(&found)
    {
        let (subject, kind, known) = ("data directory", Kind::Identity as u16, FORMAT as u16);
        return Err(CodecError::Version { subject, kind, found: found as u16, known });
    }
    let IdentityV2 { member_id, cluster_id, directory, is_founder, has_old_files, members, .. } =
        decode_exact(SUBJECT, payload)?;
    let member = |(id, peer_urls)| Member { id, peer_urls, ..Member::default() };
    let members = members.into_iter().map(member).collect();
    Ok(Identity { member_id, cluster_id, directory, is_founder, has_old_files, members })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let members = vec![Member { id: 0x10, peer_urls: vec!["u".into()], ..Member::default() }];
        let identity = Identity {
            member_id: 0x10,
            cluster_id: 0x20,
            directory: 3,
            is_founder: true,
            has_old_files: false,
            members,
        };
        let bytes = encode(&identity);
        let hex: String = bytes[frame::HEAD_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0210200301000110010175");
        assert_eq!(encode_current(&identity)[frame::HEAD_BYTES], 3);
        assert_eq!(decode(&encode_current(&identity)), Ok(identity.clone()));
        assert_eq!(decode(&bytes), Ok(identity));
    }
}
