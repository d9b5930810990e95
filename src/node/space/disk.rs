//! Whether the member's disk runs short of space.

/// What was last found. A shortage ends only when half as much again is free as where it begins, so that the answer
/// does not change all the time.
#[derive(Debug, Default)]
pub struct DiskWatch {
    is_low: bool,
}

/// The volume of the data directory or of the log.
#[derive(Clone, Copy)]
pub struct Volume {
    /// `u64::MAX` if the file system does not tell.
    pub free_bytes: u64,
    /// What the log and the checkpoint need while writes are refused.
    pub reserve_bytes: u64,
}

impl DiskWatch {
    pub fn is_low(&mut self, volumes: &[Volume]) -> bool {
        self.is_low = volumes.iter().any(|&Volume { free_bytes, reserve_bytes }| {
            free_bytes < reserve_bytes.saturating_add(if self.is_low { reserve_bytes / 2 } else { 0 })
        });
        self.is_low
    }

    pub fn was_low(&self) -> bool {
        self.is_low
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_low_before_it_is_full() {
        let mut disk = DiskWatch::default();
        let is_low = |free_bytes| disk.is_low(&[Volume { free_bytes, reserve_bytes: 100 }]);
        assert_eq!([100, 99, 149, 150].map(is_low), [false, true, true, false]);
    }
}
