//! Errors of decoding.

use std::fmt;

/// Bytes from the disk or from another member that do not decode. `subject` names what was being decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CodecError {
    /// The bytes do not begin with the expected magic number.
    Magic {
        /// What was being decoded.
        subject: &'static str,
        /// The first bytes found.
        found: u32,
    },
    /// A format version that this build does not know.
    Version {
        /// What was being decoded.
        subject: &'static str,
        /// Number of the frame kind, 0 for data without frame kinds.
        kind: u16,
        /// The version found.
        found: u16,
        /// The newest version this build knows.
        known: u16,
    },
    /// A frame, record or payload kind that this build does not know.
    Kind {
        /// What was being decoded.
        subject: &'static str,
        /// The number found.
        found: u16,
        /// The format version of the data.
        version: u16,
    },
    /// The stored checksum differs from the computed one.
    Checksum {
        /// What was being decoded.
        subject: &'static str,
        /// The stored checksum.
        stored: u32,
        /// The computed checksum.
        computed: u32,
    },
    /// The bytes end too early.
    Short {
        /// What was being decoded.
        subject: &'static str,
        /// Number of bytes needed.
        needed: usize,
        /// Number of bytes found.
        found: usize,
    },
    /// A length above its limit.
    TooLong {
        /// What was being decoded.
        subject: &'static str,
        /// The length found, in bytes.
        found: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// Transactions nested deeper than `limits::MAX_TXN_DEPTH`.
    TooDeep {
        /// The limit.
        limit: usize,
    },
    /// Any other error.
    Malformed {
        /// What was being decoded.
        subject: &'static str,
        /// The reason.
        reason: String,
    },
}

impl CodecError {
    /// Whether a newer build wrote the bytes. If so, they are not damaged: checksums are verified first.
    pub fn is_newer_format(&self) -> bool {
        match self {
            CodecError::Version { found, known, .. } => found > known,
            CodecError::Kind { .. } => true,
            _ => false,
        }
    }
}

impl fmt::Display for CodecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CodecError::Magic { subject, found } => {
                write!(f, "{subject}: wrong magic number {found:#010x}")
            }
            CodecError::Version { subject, kind, found, known } => {
                write!(
                    f,
                    "{subject}: kind {kind} has format version {found}, but this build supports up to {known}"
                )
            }
            CodecError::Kind { subject, found, version } => {
                write!(f, "{subject}: unknown kind {found} of format version {version}")
            }
            CodecError::Checksum { subject, stored, computed } => {
                write!(f, "{subject}: checksum is {computed:#010x}, expected {stored:#010x}")
            }
            CodecError::Short { subject, needed, found } => {
                write!(f, "{subject}: {found} bytes, expected {needed}")
            }
            CodecError::TooLong { subject, found, limit } => {
                write!(f, "{subject}: length {found} exceeds the limit of {limit}")
            }
            CodecError::TooDeep { limit } => {
                write!(f, "transaction: nested deeper than {limit}")
            }
            CodecError::Malformed { subject, reason } => write!(f, "{subject}: {reason}"),
        }
    }
}

impl std::error::Error for CodecError {}
