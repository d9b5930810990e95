//! Whether a member serves the v2 API, and what becomes of the v2 data of an etcd that it takes over.

use super::values::FlagValues;

pub(crate) const ENABLE_FLAG: &str = "enable-v2";
pub(crate) const DISCARD_FLAG: &str = "discard-v2";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct V2Options {
    pub is_enabled: bool,
    pub discards: bool,
}

impl V2Options {
    pub fn of(values: &FlagValues) -> V2Options {
        V2Options { is_enabled: values.is_on(ENABLE_FLAG), discards: values.is_on(DISCARD_FLAG) }
    }
}
