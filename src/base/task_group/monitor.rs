//! The thread that samples the load and the runner's progress. It is no task, because a blocked worker stops the timers.

use std::time::{Duration, Instant};

use nix::time::ClockId;
use tokio::runtime::Handle;

use crate::policy::{Policy, Sample};
use crate::queue::{Progress, Queue};

/// A member that blocks without announcing it delays the others for one or two of these.
const INTERVAL: Duration = Duration::from_millis(20);

struct Reading {
    at: Instant,
    cpu: Duration,
    polled: Duration,
    is_polling: bool,
    progress: Progress,
}

impl Reading {
    fn take(queue: &Queue) -> Option<Reading> {
        let cpu = ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map(Duration::from).unwrap_or_default();
        let polled = queue.meter.finished();
        let is_polling = queue.meter.is_running();
        Some(Reading { at: Instant::now(), cpu, polled, is_polling, progress: queue.progress()? })
    }
}

/// Shares and spreads the group until its runner ends.
pub(crate) fn run(queue: &Queue, runtime: &Handle) {
    let mut policy = Policy::default();
    while let Some(before) = Reading::take(queue) {
        std::thread::sleep(INTERVAL);
        let Some(after) = Reading::take(queue) else { return };
        let is_unchanged = after.progress == before.progress;
        let cpu = after.cpu.saturating_sub(before.cpu);
        let polled = after.polled.saturating_sub(before.polled);
        let sample = Sample {
            cores: cpu.max(polled).div_duration_f64(after.at - before.at),
            is_stuck: (is_unchanged && !after.progress.is_idle)
                || (polled.is_zero() && before.is_polling && after.is_polling),
            is_shared: queue.is_shared(),
        };
        match (sample.is_shared, policy.shares(sample)) {
            (false, true) => queue.share(),
            (true, false) => queue.spread(),
            (true, true) if is_unchanged => queue.wait_while(after.progress),
            _ => {}
        }
        if sample.is_stuck {
            // The other workers may all be asleep. The one that this wakes takes over the sockets and timers.
            runtime.spawn(async {});
        }
    }
}
