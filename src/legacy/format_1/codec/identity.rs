//! The `identity` file of format 1, and the one that takes its place while a migration switches the files.

use crate::store::codec::frame::{self, Kind};
use crate::store::codec::{CodecError, decode_exact};

const SUBJECT: &str = "identity";
/// The format number during the switch. Released builds take it for a newer format and refuse the directory.
const SWITCHING: u8 = 250;

/// What an identity says about the format of its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    One(Owner),
    /// All files exist in format 2, some of them still under their temporary names.
    Switching {
        /// Number of segments in the log.
        segments: u64,
    },
    Later,
}

/// The member that a directory belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// Its ID.
    pub member_id: u64,
    /// The ID of its cluster.
    pub cluster_id: u64,
}

/// Format, member id, cluster id, and the hash of the cluster token or the number of segments.
type Fields = (u32, u64, u64, u64);

/// Decodes the frame that fills `bytes` exactly.
pub(crate) fn decode(bytes: &[u8]) -> Result<Format, CodecError> {
    let payload = frame::expect(SUBJECT, Kind::Identity, bytes)?;
    if !matches!(payload.first(), Some(&(1 | SWITCHING))) {
        return Ok(Format::Later);
    }
    Ok(match decode_exact::<Fields>(SUBJECT, payload)? {
        (1, member_id, cluster_id, _) => Format::One(Owner { member_id, cluster_id }),
        (.., segments) => Format::Switching { segments },
    })
}

/// Encodes [`Format::Switching`].
pub(crate) fn encode_switching(owner: Owner, segments: u64) -> Vec<u8> {
    let fields: Fields = (SWITCHING.into(), owner.member_id, owner.cluster_id, segments);
    frame::of(Kind::Identity, &fields)
}
