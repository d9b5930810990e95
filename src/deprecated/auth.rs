//! Names that `auth` had in earlier releases.

impl super::Auth {
    #[doc(hidden)]
    #[deprecated(note = "use `advance_revision`")]
    pub fn advance(&mut self) -> u64 {
        self.advance_revision()
    }
}
