//! Names that `cli` had in earlier releases.

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Flag = crate::config::flags::Flag;

#[doc(hidden)]
#[deprecated(note = "use `FlagValues`")]
pub type Given = super::FlagValues;
