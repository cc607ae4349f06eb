//! A simulated machine: its power state, clock and disk speed.

use super::time::{MS, Micros, WALL_START_MS};
use logbus_model::TimestampMs;

#[derive(Clone, Copy, Debug)]
pub struct MachineState {
    /// Whether its processes are running.
    pub up: bool,
    /// Incremented at each restart. Events from an earlier generation are dropped.
    pub generation: u32,
    /// Time until which its processes are paused (SIGSTOP).
    pub paused_until: Micros,
    /// Skew of its wall clock.
    pub skew_ms: i64,
    /// Time until which its disk is slow.
    pub slow_disk_until: Micros,
}

impl Default for MachineState {
    fn default() -> Self {
        MachineState { up: true, generation: 0, paused_until: 0, skew_ms: 0, slow_disk_until: 0 }
    }
}

impl MachineState {
    /// Returns the wall clock time.
    pub const fn wall(&self, now: Micros) -> TimestampMs {
        TimestampMs(WALL_START_MS + (now / MS) as i64 + self.skew_ms)
    }

    /// Returns the duration of a synced write that normally takes `usual`.
    pub(crate) const fn disk_delay(&self, usual: Micros, now: Micros) -> Micros {
        if now < self.slow_disk_until { usual * 40 } else { usual }
    }
}
