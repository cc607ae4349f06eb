//! Decides when a group shares one worker. No I/O.

/// The load, in cores, above which one worker would make requests wait.
const BUSY_CORES: f64 = 0.6;
/// The load below which one worker is enough again.
const CALM_CORES: f64 = 0.45;
/// Number of calm samples in a row after which a spread group shares a worker again.
const CALM_SAMPLES: u32 = 10;

/// What happened since the previous sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    /// The load: the process's CPU time or the time in the members' polls, whichever is more, per second.
    pub(crate) cores: f64,
    /// Whether the runner or a member had work all the time, and none was finished.
    pub(crate) is_stuck: bool,
    pub(crate) is_shared: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Policy {
    calm_samples: u32,
}

impl Policy {
    /// Returns whether the group should share a worker.
    pub(crate) fn shares(&mut self, sample: Sample) -> bool {
        let is_calm = !sample.is_stuck && sample.cores < CALM_CORES;
        self.calm_samples = if is_calm && !sample.is_shared { self.calm_samples.saturating_add(1) } else { 0 };
        if sample.is_shared {
            !sample.is_stuck && sample.cores <= BUSY_CORES
        } else {
            self.calm_samples >= CALM_SAMPLES
        }
    }
}
