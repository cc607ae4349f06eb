//! The main loop of the log cleaner threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tracing::{error, info};

use super::super::broker::Broker;
use super::super::housekeeping::failed;
use super::super::partition::Partition;
use super::pass::Pass;
use super::turn::{Candidate, next};
use logbus_log::{Compactable, Compacted, CompactionRules, KeyOffsets, LogError};
use logbus_model::TimestampMs;

/// Interval for checking whether `log.cleaner.threads` was increased.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Nice value of the cleaner threads, so that request handling takes priority.
const NICENESS: i32 = 10;

/// Runs the cleaner until the broker shuts down. The thread count follows the dynamic `log.cleaner.threads` config.
pub fn run(broker: &Broker) {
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
                    // If the system denies this, clean at normal priority.
                    let _ = rustix::process::setpriority_process(None, NICENESS);
                    while running.load(Ordering::Relaxed) <= wanted() && work(broker) {}
                    running.fetch_sub(1, Ordering::Relaxed);
                });
            }
            if !broker.cleaner.pace.pause(LOOK_EVERY) {
                return;
            }
        }
    });
}

/// Cleans the dirtiest log, or backs off if there is none. Returns `false` on shutdown.
fn work(broker: &Broker) -> bool {
    let now = TimestampMs::now();
    let Some((partition, what, rules)) = take(broker, now) else { return rest(broker) };
    let began = Instant::now();
    let compacted = compact(broker, &Pass { replicas: &broker.replicas, partition: &partition, rules: &rules, now });
    broker.cleaner.taken.lock().remove(&partition.key());
    match compacted {
        Ok(None) => return rest(broker),
        // Retention deleted a segment in the meantime.
        Err(fault) if fault.is_not_found() => return rest(broker),
        Ok(Some(Compacted { end, keys, before, after })) => {
            let took = began.elapsed();
            broker.cleaner.work.add(took, before, after);
            let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
            info!(partition = %partition.name(), from = %what.first_dirty, to = %end, keys, before, after, took_ms, "log compacted");
        }
        Err(fault) => {
            if matches!(fault, LogError::Corrupt { .. }) {
                error!(partition = %partition.name(), "marked the partition as uncleanable because its log is corrupt; it will keep growing until you \
                     repair it and restart the broker");
                broker.cleaner.set_aside.lock().insert(partition.name().clone(), partition.key());
            }
            failed(&broker.replicas, &partition, &fault);
            return rest(broker);
        }
    }
    true
}

fn rest(broker: &Broker) -> bool {
    let backoff = u64::try_from(broker.in_force.load().log_cleaner_backoff_ms()).unwrap_or(0);
    broker.cleaner.pace.pause(Duration::from_millis(backoff.max(1)))
}

/// Selects the next partition to clean and marks it as in progress.
fn take(broker: &Broker, now: TimestampMs) -> Option<(Arc<Partition>, Compactable, CompactionRules)> {
    let mut taken = broker.cleaner.taken.lock();
    let candidates = broker.replicas.all().into_iter().filter_map(|partition| {
        let rules = partition.config().compaction?;
        let is_free = !partition.is_offline() && !partition.is_unopened() && !taken.contains(&partition.key());
        if !is_free || broker.cleaner.is_set_aside(&partition) {
            return None;
        }
        let range = Pass { replicas: &broker.replicas, partition: &partition, rules: &rules, now }.range();
        let what = range.map_err(|fault| failed(&broker.replicas, &partition, &fault)).ok()??;
        Some(Candidate { of: partition, what, rules })
    });
    let Candidate { of, what, rules } = next(candidates, now)?;
    taken.insert(of.key());
    Some((of, what, rules))
}

fn compact(broker: &Broker, pass: &Pass<'_>) -> Result<Option<Compacted>, LogError> {
    let settings = broker.in_force.load_full();
    let threads = i64::from(settings.log_cleaner_threads().max(1));
    let memory = usize::try_from(settings.log_cleaner_dedupe_buffer_size() / threads).unwrap_or(usize::MAX);
    let mut pace = |bytes| broker.cleaner.pace.spend(bytes, settings.log_cleaner_io_max_bytes_per_second());
    pass.run(&mut KeyOffsets::new(memory), &mut pace)
}
