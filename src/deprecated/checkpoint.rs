//! Names that `checkpoint` had in earlier releases.

impl super::CheckpointError {
    #[doc(hidden)]
    #[deprecated(note = "use `is_io`")]
    pub fn is_medium(&self) -> bool {
        self.is_io()
    }
}
