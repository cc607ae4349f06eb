//! The main loop of the log cleaner threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tracing::{error, info};

use super::pass::Pass;
use super::selection::{Candidate, dirtiest};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::support::memory;
use logbus_log::{Compactable, Compacted, CompactionRules, KeyOffsets, LogError};
use logbus_model::TimestampMs;

/// Interval for checking whether `log.cleaner.threads` was increased.
const CONFIG_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the cleaner until the broker shuts down. The thread count follows the dynamic `log.cleaner.threads` config.
pub(crate) fn run(broker: &Broker) {
    if !broker.config.log_cleaner_enable() {
        return;
    }
    let wanted = || usize::try_from(broker.in_force.load().log_cleaner_threads()).unwrap_or(1);
    let running = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        loop {
            while running.load(Ordering::Relaxed) < wanted() {
                running.fetch_add(1, Ordering::Relaxed);
                scope.spawn(|| {
                    // Request handling takes priority.
                    logbus_platform::process::lower_thread_priority();
                    while running.load(Ordering::Relaxed) <= wanted() {
                        if !clean_next(broker) {
                            break;
                        }
                    }
                    running.fetch_sub(1, Ordering::Relaxed);
                });
            }
            if !broker.cleaner.throttler.pause(CONFIG_CHECK_INTERVAL) {
                return;
            }
        }
    });
}

/// Cleans the dirtiest log, or backs off if there is none. Returns `false` on shutdown.
fn clean_next(broker: &Broker) -> bool {
    let now = TimestampMs::now();
    let Some((partition, range, rules)) = grab_dirtiest(broker, now) else { return back_off(broker) };
    let began = Instant::now();
    let compacted = compact(broker, &Pass { replicas: &broker.replicas, partition: &partition, rules: &rules, now });
    broker.cleaner.in_progress.lock().remove(&partition.key());
    match compacted {
        Ok(None) => return back_off(broker),
        // Retention deleted a segment in the meantime.
        Err(error) if error.is_not_found() => return back_off(broker),
        Ok(Some(Compacted { end, keys, before, after })) => {
            let took = began.elapsed();
            broker.cleaner.work.add(took, before, after);
            let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
            info!(partition = %partition.name(), from = %range.first_dirty, to = %end, keys, before, after, took_ms, "log compacted");
        }
        Err(error) => {
            if matches!(error, LogError::Corrupt { .. }) {
                error!(partition = %partition.name(), "marked the partition as uncleanable because its log is corrupt; it will keep growing until it is repaired");
                broker.cleaner.mark_uncleanable(&partition);
            }
            broker.replicas.handle_log_error(&partition, &error);
            return back_off(broker);
        }
    }
    true
}

fn back_off(broker: &Broker) -> bool {
    let backoff = u64::try_from(broker.in_force.load().log_cleaner_backoff_ms()).unwrap_or(0);
    broker.cleaner.throttler.pause(Duration::from_millis(backoff.max(1)))
}

/// Selects the next partition to clean and marks it as in progress.
fn grab_dirtiest(broker: &Broker, now: TimestampMs) -> Option<(Arc<Partition>, Compactable, CompactionRules)> {
    let mut in_progress = broker.cleaner.in_progress.lock();
    let candidates = broker.replicas.all().into_iter().filter_map(|partition| {
        let rules = partition.config().compaction?;
        let is_free = !partition.is_offline() && !partition.is_unopened() && !in_progress.contains(&partition.key());
        if !is_free || broker.cleaner.is_uncleanable(&partition) {
            return None;
        }
        let range = Pass { replicas: &broker.replicas, partition: &partition, rules: &rules, now }.range();
        let what = range.map_err(|error| broker.replicas.handle_log_error(&partition, &error)).ok()??;
        Some(Candidate { log: partition, range: what, rules })
    });
    let Candidate { log: of, range: what, rules } = dirtiest(candidates, now)?;
    in_progress.insert(of.key());
    Some((of, what, rules))
}

fn compact(broker: &Broker, pass: &Pass<'_>) -> Result<Option<Compacted>, LogError> {
    let config = broker.in_force.load_full();
    let threads = u64::from(config.log_cleaner_threads().max(1).unsigned_abs());
    let total = match config.raw("log.cleaner.dedupe.buffer.size") {
        Some(_) => config.log_cleaner_dedupe_buffer_size().unsigned_abs(),
        None => memory::default_dedupe_bytes(memory::available()),
    };
    let memory = usize::try_from(total / threads).unwrap_or(usize::MAX);
    let mut throttle = |bytes| broker.cleaner.throttler.throttle(bytes, config.log_cleaner_io_max_bytes_per_second());
    pass.run(&mut KeyOffsets::new(memory), &mut throttle)
}
