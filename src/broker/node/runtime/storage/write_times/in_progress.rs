//! The writes that have begun and not ended. Each thread notes its own in a cache line that no other one normally uses.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use nix::sys::time::TimeValLike as _;
use nix::time::ClockId;

use logbus_state::node_health::WriteProgress;

/// Further concurrent writes are timed, but not seen while they wait. They are younger than the others.
const SLOTS: usize = 64;
/// The start time in a slot without a write.
const FREE: i64 = 0;

/// Its times are from [`monotonic_nanos`].
#[derive(Debug, Default)]
#[repr(align(128))]
struct Slot {
    started: AtomicI64,
    last_ended: AtomicI64,
}

/// Frees a slot when it is dropped, even if the write panics.
struct SlotGuard<'a>(&'a Slot);

impl Drop for SlotGuard<'_> {
    #[inline]
    fn drop(&mut self) {
        self.0.started.store(FREE, Ordering::Relaxed);
    }
}

/// The unfinished writes of one kind.
#[derive(Debug)]
pub(super) struct InProgress {
    slots: Box<[Slot; SLOTS]>,
}

impl Default for InProgress {
    fn default() -> InProgress {
        InProgress { slots: Box::new(std::array::from_fn(|_| Slot::default())) }
    }
}

impl InProgress {
    /// Runs a write, and also returns its time.
    #[inline]
    pub(super) fn run<T>(&self, write: impl FnOnce() -> T) -> (T, Duration) {
        let started = monotonic_nanos();
        let guard = self.claim_slot(started);

        let written = write();

        let ended = monotonic_nanos();
        if let Some(SlotGuard(slot)) = &guard {
            slot.last_ended.store(ended, Ordering::Relaxed);
        }
        (written, between(started, ended))
    }

    #[inline]
    fn claim_slot(&self, started: i64) -> Option<SlotGuard<'_>> {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static FIRST: usize = NEXT.fetch_add(1, Ordering::Relaxed) % SLOTS;
        }

        let first = FIRST.with(|first| *first);
        let claim =
            |slot: &&Slot| slot.started.compare_exchange(FREE, started, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        (first..first + SLOTS).map(|index| &self.slots[index % SLOTS]).find(claim).map(SlotGuard)
    }

    /// Returns the age of the oldest write, and the time since one ended.
    pub(super) fn progress(&self) -> WriteProgress {
        let now = monotonic_nanos();
        let started = self.slots.iter().map(|slot| slot.started.load(Ordering::Relaxed)).filter(|at| *at != FREE);
        let ended = self.slots.iter().map(|slot| slot.last_ended.load(Ordering::Relaxed));

        WriteProgress {
            oldest: between(started.min().unwrap_or(now), now),
            since_last_end: between(ended.max().unwrap_or(0), now),
        }
    }
}

#[inline]
fn between(start_nanos: i64, end_nanos: i64) -> Duration {
    Duration::from_nanos(u64::try_from(end_nanos - start_nanos).unwrap_or(0))
}

/// Takes a fraction of the instructions of an `Instant`, which add up for small batches. It reads the clock through
/// libc, because rustix's own call crashes under valgrind. The call cannot fail.
#[inline]
fn monotonic_nanos() -> i64 {
    ClockId::CLOCK_MONOTONIC.now().map_or(0, |now| now.num_nanoseconds())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_millis(2);

    #[test]
    fn the_oldest_write_is_seen_until_it_ends() {
        let writes = InProgress::default();

        let (during, time) = writes.run(|| {
            std::thread::sleep(PAUSE);
            writes.run(|| ());
            writes.progress()
        });

        assert!(PAUSE <= during.oldest && during.oldest <= time, "{during:?}");
        assert!(during.since_last_end < during.oldest, "a younger write has ended");
        assert_eq!(writes.progress().oldest, Duration::ZERO);
    }
}
