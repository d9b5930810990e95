//! The replicated state that came with state machine version 5.

/// Empty below that version, and emptied by a downgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Safeguards {}
