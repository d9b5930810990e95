//! Names that `types` had in earlier releases.

#[doc(hidden)]
#[deprecated(note = "a compaction responds with a header only")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionResponse {}

#[expect(non_upper_case_globals, reason = "they were variants")]
impl super::Error {
    #[doc(hidden)]
    #[deprecated(note = "use `BadPeerUrls`")]
    pub const MemberBadUrls: Self = Self::BadPeerUrls;

    #[doc(hidden)]
    #[deprecated(note = "use `NotForLearner`")]
    pub const NotSupportedForLearner: Self = Self::NotForLearner;
}
