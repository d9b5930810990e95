//! The settings of a run's backup.

use etched::backup::archive::BaseLimits;
use sim_world::rng::RandomStream;

/// 2026-01-01T00:00:00Z, where the wall clocks of a world begin.
const EPOCH_MS: i64 = 1_767_225_600_000;
/// A retention that outlasts a run, also with jumps of the clocks.
pub(super) const LONG_RETENTION_MS: i64 = 30 * 24 * 3_600_000;

#[derive(Clone, Copy, Debug)]
pub struct BackupPlan {
    /// Whether everything about time is judged, too: lag, retention, restores of a time. That needs right clocks, fast
    /// links and short values.
    pub is_examined: bool,
    pub is_in_bucket: bool,
    pub is_encrypted: bool,
    pub interval_ms: i64,
    pub retention_ms: i64,
    pub bases: BaseLimits,
    /// How long after the first world of the run this one begins.
    pub start_ms: i64,
}

impl BackupPlan {
    pub fn draw(seed: u64, is_examined: bool) -> BackupPlan {
        let mut random = RandomStream::new(seed, "backup", 0, 0, 0);
        let short_retention_ms = random.log_uniform(500, if is_examined { 8000 } else { 60_000 }) as i64;
        BackupPlan {
            is_examined,
            is_in_bucket: random.coin() && is_examined,
            is_encrypted: random.coin(),
            interval_ms: random.log_uniform(50, 1500) as i64,
            retention_ms: if random.below(3) == 0 { LONG_RETENTION_MS } else { short_retention_ms },
            // Small, so that there are several bases.
            bases: BaseLimits {
                bytes: random.log_uniform(1000, 100_000),
                pieces: random.log_uniform(4, 100) as usize,
                age_ms: random.log_uniform(1000, 30_000),
            },
            start_ms: 0,
        }
    }

    /// What right wall clocks show at a true time.
    pub fn wall_ms(&self, true_ns: u64) -> i64 {
        EPOCH_MS + self.start_ms + (true_ns / 1_000_000) as i64
    }

    /// The reverse; 0 for a time before this world.
    pub fn true_ns(&self, wall_ms: i64) -> u64 {
        (wall_ms - self.wall_ms(0)).max(0) as u64 * 1_000_000
    }
}
