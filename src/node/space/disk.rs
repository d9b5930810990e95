//! Whether the member's disk runs short of space.

/// What was last found. A shortage ends only when half as much again is free as where it begins, so that the answer
/// does not change all the time.
#[derive(Debug, Default)]
pub struct DiskWatch {
    is_low: bool,
}

impl DiskWatch {
    /// `reserve_bytes` is what the log and the checkpoint need while writes are refused.
    pub fn is_low(&mut self, free_bytes: Option<u64>, reserve_bytes: u64) -> bool {
        let level = if self.is_low { reserve_bytes.saturating_add(reserve_bytes / 2) } else { reserve_bytes };
        self.is_low = free_bytes.is_some_and(|free_bytes| free_bytes < level);
        self.is_low
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_low_before_it_is_full() {
        let mut disk = DiskWatch::default();
        assert_eq!([100, 99, 149, 150].map(|free| disk.is_low(Some(free), 100)), [false, true, true, false]);
    }
}
