//! The replicated state that came with state machine version 5.

use super::SettingsRecord;

/// Empty below that version, and emptied by a downgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Safeguards {
    /// `None` until a setting differs from its default.
    pub settings: Option<SettingsRecord>,
}
