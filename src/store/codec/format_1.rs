//! Recognises a peer that runs a build of format 1.

use super::decode_exact;

/// What operators of a cluster have to know.
pub(crate) const UPGRADE_TOGETHER: &str = "members of format 1 and of later formats cannot communicate, so upgrade all \
    members together and keep their data directories (docs/operate/upgrade.md, \"Upgrade from format 1\")";

/// Whether `payload` is the hello of a member of format 1, which names no data directories.
pub(super) fn is_hello(payload: &[u8]) -> bool {
    decode_exact::<((u32, u32), [u64; 4], (u32, u32), u32)>("peer hello", payload).is_ok()
}
