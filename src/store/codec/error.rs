//! Errors of decoding.

/// Bytes from the disk or from another member that do not decode. `subject` names what was being decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes do not begin with the expected magic number.
    #[error("{subject}: wrong magic number {found:#010x}")]
    Magic {
        /// What was being decoded.
        subject: &'static str,
        /// The first bytes found.
        found: u32,
    },
    /// A format version that this build does not know.
    #[error("{subject}: kind {kind} has format version {found}, but this build supports up to {known}")]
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
    #[error("{subject}: unknown kind {found} of format version {version}")]
    Kind {
        /// What was being decoded.
        subject: &'static str,
        /// The number found.
        found: u16,
        /// The format version of the data.
        version: u16,
    },
    /// The stored checksum differs from the computed one.
    #[error("{subject}: checksum is {computed:#010x}, expected {stored:#010x}")]
    Checksum {
        /// What was being decoded.
        subject: &'static str,
        /// The stored checksum.
        stored: u32,
        /// The computed checksum.
        computed: u32,
    },
    /// The bytes end too early.
    #[error("{subject}: {found} bytes, expected {needed}")]
    Short {
        /// What was being decoded.
        subject: &'static str,
        /// Number of bytes needed.
        needed: usize,
        /// Number of bytes found.
        found: usize,
    },
    /// A length above its limit.
    #[error("{subject}: length {found} exceeds the limit of {limit}")]
    TooLong {
        /// What was being decoded.
        subject: &'static str,
        /// The length found, in bytes.
        found: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// Transactions nested deeper than `limits::MAX_TXN_DEPTH`.
    #[error("transaction: nested deeper than {limit}")]
    TooDeep {
        /// The limit.
        limit: usize,
    },
    /// Any other error.
    #[error("{subject}: {reason}")]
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
