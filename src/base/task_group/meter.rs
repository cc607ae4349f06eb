//! Measures how long the members' polls take. Unlike CPU time, that includes waiting for a disk or for a core.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Number of counter sets. Threads share one only if there are more threads than that.
const STRIPES: usize = 64;

/// Number of threads that have taken a stripe.
static THREADS: AtomicUsize = AtomicUsize::new(0);

/// The counters of one thread, aligned so that they share no cache line with those of another.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Stripe {
    running: AtomicUsize,
    finished_nanos: AtomicU64,
}

#[derive(Debug)]
pub(crate) struct Meter {
    stripes: Box<[Stripe]>,
}

impl Default for Meter {
    fn default() -> Meter {
        Meter { stripes: (0..STRIPES).map(|_| Stripe::default()).collect() }
    }
}

impl Meter {
    /// Runs a poll, which must not panic.
    pub(crate) fn measure<T>(&self, poll: impl FnOnce() -> T) -> T {
        let stripe = self.own_stripe();
        stripe.running.fetch_add(1, Ordering::Relaxed);
        let started = Instant::now();
        let outcome = poll();
        stripe.finished_nanos.fetch_add(started.elapsed().as_nanos() as u64, Ordering::Relaxed);
        stripe.running.fetch_sub(1, Ordering::Relaxed);
        outcome
    }

    /// Returns the total time of the polls that have finished.
    pub(crate) fn finished(&self) -> Duration {
        Duration::from_nanos(self.used_stripes().map(|stripe| stripe.finished_nanos.load(Ordering::Relaxed)).sum())
    }

    pub(crate) fn is_running(&self) -> bool {
        self.used_stripes().any(|stripe| stripe.running.load(Ordering::Relaxed) > 0)
    }

    /// The monitor reads them a hundred times a second, which is a noticeable share of a lightly loaded broker's work.
    fn used_stripes(&self) -> impl Iterator<Item = &Stripe> {
        self.stripes.iter().take(THREADS.load(Ordering::Relaxed))
    }

    fn own_stripe(&self) -> &Stripe {
        thread_local! {
            static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed);
        }
        &self.stripes[THREAD.with(|thread| *thread) % STRIPES]
    }
}
