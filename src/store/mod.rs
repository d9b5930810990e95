//! What a member keeps on its disk: the log, the checkpoint, and their encodings.

pub mod checkpoint;
pub mod codec;
pub mod wal;
