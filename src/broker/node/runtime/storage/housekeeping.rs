//! Background log maintenance: retention, flushing, checkpoints and full disks. Every step may block on disk I/O, so
//! each disk has a thread of its own, and a slow one delays no other.

mod shutdown;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::thread::{Builder, ScopedJoinHandle};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tracing::{info, warn};

pub(crate) use self::shutdown::close;
#[cfg(test)]
pub(in crate::runtime) use self::shutdown::close_logs;
use super::disk_usage::enforce_disk_usage_limit;
use super::disks::Disk;
use super::offset_checkpoints::CheckpointFile;
use super::page_cache::MIN_REPORT_BYTES;
use super::pending_maintenance::PartitionKey;
use super::set_aside::apply_orders;
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::replicas::{Replicas, log_start_line};
use logbus_log::files::{Space, keep_reserve, spend_reserve};
use logbus_log::{Log, LogError};
use logbus_model::{Offset, TimestampMs};

/// Interval for checking whether a task is due.
const TICK: Duration = Duration::from_millis(500);
/// Interval for releasing the files and indexes of idle logs.
const RELEASE_IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum interval between disk usage checks while the limit is enabled.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum interval between two rounds of handovers, because producers keep retrying on a full disk.
const HANDOVER_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of logs synced per disk and recovery point checkpoint. Each takes three syncs. Syncing 10,000 logs
/// would keep the disk and its thread busy most of the time, only to shorten recovery after a system crash.
const MAX_SYNCS_PER_ROUND: usize = 500;

/// The schedule of a periodic task.
struct Schedule {
    period: Duration,
    next: Instant,
}

impl Schedule {
    fn new(period: Duration, first: Duration) -> Schedule {
        Schedule { period: period.max(TICK), next: Instant::now() + first }
    }

    fn from_ms(period: i64, first: Duration) -> Schedule {
        Schedule::new(period_from_ms(period), first)
    }

    fn is_due(&mut self) -> bool {
        let now = Instant::now();
        let due = now >= self.next;
        if due {
            self.next = now + self.period;
        }
        due
    }
}

fn period_from_ms(period: i64) -> Duration {
    Duration::from_millis(u64::try_from(period).unwrap_or(u64::MAX >> 20))
}

/// Active partitions, each with its log end offset at the last idle check.
type ActivePartitions = HashMap<PartitionKey, (Arc<Partition>, Option<Offset>)>;

/// Maintains the logs until the broker shuts down. Meanwhile, recovery threads open the logs that no request has opened
/// yet. Tasks on `runtime` take over the logs that turn out to be corrupt.
pub(crate) fn run(broker: &Broker, runtime: &Handle) {
    let disks = &Disk::all(broker.replicas.dirs(), broker.config.metadata_log_dir());
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(disks);
        let mut housekeepers = Vec::new();
        for disk in disks {
            let maintain = move || Housekeeper::new(broker, disk).run(disks);
            let thread = Builder::new().name("housekeeping".to_owned()).spawn_scoped(scope, maintain);
            housekeepers.push(thread.expect("a broker cannot run without its housekeeping threads"));
        }

        let retention_interval_ms = broker.config.log_retention_check_interval_ms();
        let mut set_aside_orders = Schedule::from_ms(retention_interval_ms, initial_delay(broker));
        let mut orders: Option<ScopedJoinHandle<'_, ()>> = None;
        let mut next_tick = Instant::now();
        // A housekeeper ends early only if it panics. The scope passes that on.
        while broker.replicas.maintenance().wait(next_tick) && !housekeepers.iter().any(ScopedJoinHandle::is_finished) {
            next_tick = Instant::now() + TICK;
            route_requests(&broker.replicas, disks);
            if broker.replicas.take_has_unopened() {
                for _ in 0..recovery_threads(broker) {
                    scope.spawn(|| {
                        let _runtime = runtime.enter();
                        let stopping = || broker.replicas.maintenance().is_stopping();
                        broker.replicas.open_waiting(stopping, |partition| {
                            broker.handle_corrupt_replica(partition);
                        });
                    });
                }
            }
            if orders.as_ref().is_none_or(ScopedJoinHandle::is_finished)
                && set_aside_orders.is_due()
                && !broker.replicas.set_aside_entries().is_empty()
            {
                orders = Some(scope.spawn(|| apply_orders(broker, runtime)));
            }
        }
    });
}

/// Stops the threads of the disks, also if the thread that started them panics.
struct StopOnDrop<'a>(&'a [Disk<'a>]);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|disk| disk.maintenance.stop());
    }
}

/// Passes the requests of the partitions to the queues of their disks.
fn route_requests(replicas: &Replicas, disks: &[Disk<'_>]) {
    let disk_of = |(topic_id, index): PartitionKey| {
        let partition = replicas.by_id(topic_id, index).ok()?;
        disks.iter().find(|disk| disk.has_partition(&partition))
    };

    let due = replicas.maintenance().take();
    for key in due.stirred {
        if let Some(disk) = disk_of(key) {
            disk.maintenance.stirred(key);
        }
    }
    for key in due.unmarked {
        if let Some(disk) = disk_of(key) {
            disk.maintenance.unmarked(key);
        }
    }
}

/// Returns `log.initial.task.delay.ms`.
fn initial_delay(broker: &Broker) -> Duration {
    Duration::from_millis(u64::try_from(broker.config.log_initial_task_delay_ms()).unwrap_or(30_000))
}

/// Hands over the replicas whose appends a full disk rejects. Producers wait for this, so it does not share a thread with
/// syncs. Leadership cannot bounce between full disks, because their replicas do not rejoin the ISR.
pub(crate) fn hand_over_full_replicas(broker: &Broker) {
    while broker.replicas.maintenance().wait_for_rejection() {
        let rejected = broker.replicas.dirs().iter().flat_map(|dir| dir.disk_space().take_turned_away());
        rejected.for_each(|key| broker.hand_over(key));
        std::thread::sleep(HANDOVER_INTERVAL);
    }
}

/// Returns the number of cores, unless `num.recovery.threads.per.data.dir` is set.
fn recovery_threads(broker: &Broker) -> usize {
    let configured = broker.in_force.load().non_default_u32("num.recovery.threads.per.data.dir");
    match configured {
        // A dynamic config must not be able to exhaust the threads of the process.
        Some(per_dir) => per_dir.min(256) as usize * broker.replicas.dirs().iter().count(),
        None => std::thread::available_parallelism().map_or(1, usize::from),
    }
}

/// Maintains the logs of one disk.
struct Housekeeper<'a> {
    broker: &'a Broker,
    disk: &'a Disk<'a>,
    active: ActivePartitions,
    /// Those among them that have changed in the last seconds. The frequent tasks visit only these.
    changing: HashMap<PartitionKey, Arc<Partition>>,
    next_round: Instant,
    next_written_checkpoint: Instant,
    retention: Schedule,
    set_aside_expiry: Schedule,
    flush: Schedule,
    high_watermarks: Schedule,
    recovery_points: Schedule,
    log_starts: Schedule,
    producers: Schedule,
    disk_usage: Schedule,
    free_space: Schedule,
    idle_check: Schedule,
}

impl<'a> Housekeeper<'a> {
    fn new(broker: &'a Broker, disk: &'a Disk<'a>) -> Housekeeper<'a> {
        let config = &broker.config;
        let initial = initial_delay(broker);
        // Check disk usage at least as often as retention.
        let disk_check = DISK_CHECK_INTERVAL.min(period_from_ms(config.log_retention_check_interval_ms()));
        Housekeeper {
            broker,
            disk,
            active: ActivePartitions::new(),
            changing: HashMap::new(),
            next_round: Instant::now(),
            next_written_checkpoint: Instant::now(),
            retention: Schedule::from_ms(config.log_retention_check_interval_ms(), initial),
            set_aside_expiry: Schedule::new(2 * TICK, Duration::ZERO),
            flush: Schedule::from_ms(config.log_flush_scheduler_interval_ms().min(1000), TICK),
            high_watermarks: Schedule::from_ms(config.replica_high_watermark_checkpoint_interval_ms(), Duration::ZERO),
            recovery_points: Schedule::from_ms(i64::from(config.log_flush_offset_checkpoint_interval_ms()), initial),
            log_starts: Schedule::from_ms(i64::from(config.log_flush_start_offset_checkpoint_interval_ms()), initial),
            producers: Schedule::from_ms(i64::from(config.producer_id_expiration_check_interval_ms()), initial),
            disk_usage: Schedule::new(disk_check, disk_check),
            free_space: Schedule::new(TICK, Duration::ZERO),
            idle_check: Schedule::new(RELEASE_IDLE_INTERVAL, RELEASE_IDLE_INTERVAL),
        }
    }

    /// Runs rounds until shutdown. A log that needs a written-offset checkpoint wakes the thread between two of them.
    fn run(mut self, disks: &[Disk<'_>]) {
        while self.disk.maintenance.wait(self.next_round) {
            // A partition that has just become active must not miss this round.
            route_requests(&self.broker.replicas, disks);
            self.run_round(TimestampMs::now());
        }
    }

    /// Runs the tasks that are due.
    fn run_round(&mut self, now: TimestampMs) {
        self.process_pending();
        if Instant::now() < self.next_round {
            return;
        }
        self.next_round = Instant::now() + TICK;
        let broker = self.broker;
        if self.flush.is_due() {
            self.for_each_changing(|partition| flush_if_due(partition, now));
            self.for_each_changing(|partition| partition.notify_appended(MIN_REPORT_BYTES));
        }
        if self.retention.is_due() {
            self.for_each_open(|partition| retain(partition, now));
        }
        if self.set_aside_expiry.is_due() {
            let retention_ms = broker.in_force.load().log_set_aside_retention_ms();
            self.disk.online_dirs().for_each(|dir| broker.replicas.expire_set_aside(dir.path(), retention_ms, now));
        }
        if self.disk_usage.is_due() {
            enforce_disk_usage_limit(broker, self.disk, &broker.in_force.load());
        }
        if self.free_space.is_due() {
            self.check_free_space(now);
        }
        if self.recovery_points.is_due() {
            self.checkpoint_logs(now);
            self.settle_changing();
            self.write_checkpoints(CheckpointFile::RecoveryPoints);
            self.write_checkpoints(CheckpointFile::Written);
        }
        if self.high_watermarks.is_due() {
            self.settle_changing();
            self.write_checkpoints(CheckpointFile::HighWatermarks);
        }
        if self.log_starts.is_due() {
            self.settle_changing();
            self.write_checkpoints(CheckpointFile::LogStarts);
            self.write_checkpoints(CheckpointFile::Compacted);
        }
        if self.producers.is_due() {
            self.for_each_open(|partition| {
                if let Some(log) = partition.lock().log.made_mut() {
                    log.expire_producers(now);
                }
                Ok(())
            });
        }
        if self.idle_check.is_due() {
            self.release_idle();
        }
        broker.replicas.delete_pending_dirs(now, |dir| self.disk.has_dir(dir));
    }

    /// Starts tracking the partitions that became active, and checkpoints the written offset of the logs that requested
    /// it. The delay between two such checkpoints grows with the time that one takes, which bounds the cost with many
    /// busy logs.
    fn process_pending(&mut self) {
        let replicas = &self.broker.replicas;
        let due = self.disk.maintenance.take();
        for key in due.stirred {
            if let Ok(partition) = replicas.by_id(key.0, key.1) {
                self.changing.insert(key, Arc::clone(&partition));
                self.active.insert(key, (partition, None));
            }
        }
        if due.unmarked.is_empty() {
            return;
        }
        if let Some(wait) = self.next_written_checkpoint.checked_duration_since(Instant::now()) {
            self.disk.maintenance.pause(wait);
        }
        let began = Instant::now();
        for (topic, index) in due.unmarked {
            let Ok(partition) = replicas.by_id(topic, index) else { continue };
            match partition.mark() {
                Ok(_) => update_checkpoints(&self.broker.replicas, &partition),
                Err(error) => self.broker.replicas.handle_log_error(&partition, &error),
            }
        }
        self.write_checkpoints(CheckpointFile::Written);
        self.next_written_checkpoint = Instant::now() + 10 * began.elapsed();
    }

    /// Checks the free space. On a full disk, deletes everything that is eligible immediately.
    fn check_free_space(&mut self, now: TimestampMs) {
        let broker = self.broker;
        let max_percent = broker.in_force.load().log_retention_disk_usage_percent();
        let max_percent = u8::try_from(max_percent).unwrap_or(u8::MAX);
        self.disk.online_dirs().for_each(|dir| broker.replicas.limit_set_aside(dir.path(), max_percent));

        let mut any_full = false;
        for dir in self.disk.online_dirs() {
            let Ok(space) = Space::of(dir.path()) else { continue };
            if space.is_full(dir.disk_space().is_full()) {
                dir.disk_space().mark_full(dir.path());
                any_full = true;
            } else {
                if dir.disk_space().is_full() {
                    // Checkpoint entries that could not be lowered on the full disk must be written before appends
                    // resume.
                    broker.replicas.write_lowered(dir);
                    self.for_each_open(|partition| partition.record_pending_losses());
                }
                dir.disk_space().mark_available(dir.path());
            }
        }

        // This must follow the check above, so that space released from a reserve is not used for records.
        maintain_reserves(broker, self.disk);
        if !any_full {
            return;
        }

        for partition in self.disk.partitions(&broker.replicas) {
            if broker.replicas.dirs().at(&partition.log_dir()).is_some_and(|dir| dir.disk_space().is_full()) {
                run_task(broker, &partition, &|partition: &Arc<Partition>| retain(partition, now));
                if partition.may_use_reserve() {
                    run_task(broker, &partition, &|partition: &Arc<Partition>| partition.record_pending_losses());
                }
            }
        }
        broker.replicas.delete_pending_dirs(TimestampMs(i64::MAX), |dir| self.disk.has_dir(dir));
    }

    /// Checkpoints the logs that need it most.
    fn checkpoint_logs(&self, now: TimestampMs) {
        let active = self.active.values().map(|(partition, _)| partition);
        let serving = active.filter(|partition| !partition.is_offline() && self.disk.has_partition(partition));
        let due = serving.filter_map(|partition| Some((CheckpointNeed::of(partition.lock().log.made()?)?, partition)));

        for partition in most_urgent(due.collect()) {
            run_task(self.broker, partition, &|partition: &Arc<Partition>| {
                partition.sync(now, Log::checkpoint_unsynced)
            });
            update_checkpoints(&self.broker.replicas, partition);
        }
    }

    fn for_each_changing(&self, task: impl Fn(&Arc<Partition>) -> Result<(), LogError>) {
        for partition in self.changing.values().filter(|partition| self.disk.has_partition(partition)) {
            run_task(self.broker, partition, &task);
        }
    }

    /// Runs a task on every partition with an open log. An I/O error takes only that partition's directory offline.
    fn for_each_open(&self, task: impl Fn(&Arc<Partition>) -> Result<(), LogError>) {
        for partition in self.disk.partitions(&self.broker.replicas) {
            run_task(self.broker, &partition, &task);
        }
    }

    /// Writes one checkpoint file in every directory where its entries have changed.
    fn write_checkpoints(&self, file: CheckpointFile) {
        for dir in self.disk.dirs() {
            self.broker.replicas.write_checkpoint(dir, file);
        }
    }

    /// Updates the checkpoint entries of the partitions that have changed, and forgets those that will report their next
    /// change.
    fn settle_changing(&mut self) {
        let replicas = &self.broker.replicas;
        self.changing.retain(|_, partition| {
            if !self.disk.has_partition(partition) {
                return false;
            }
            // In this order, no change can fall between the two.
            let is_settled = partition.is_offline() || partition.settle();
            update_checkpoints(replicas, partition);
            !is_settled
        });
        // Iterating takes as long as the map was at its largest.
        self.changing.shrink_to(2 * self.changing.len());
    }

    /// Stops tracking partitions that have become idle, once their checkpoint entries are final.
    fn release_idle(&mut self) {
        let broker = self.broker;
        self.active.retain(|_, (partition, seen)| {
            if partition.is_offline() || !self.disk.has_partition(partition) {
                return false;
            }
            match partition.rest(*seen) {
                Ok(end) => {
                    // Update the entries after the partition became idle. Any later change reports it as active again.
                    update_checkpoints(&broker.replicas, partition);
                    *seen = end;
                    end.is_some()
                }
                Err(error) => {
                    broker.replicas.handle_log_error(partition, &error);
                    false
                }
            }
        });
    }
}

/// The reason why a log needs a checkpoint. The most urgent sorts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CheckpointNeed {
    /// A power cut could lose the records that were appended since this time.
    Unsynced(TimestampMs),
    /// Recovery would scan this many bytes.
    Synced(Reverse<u64>),
}

impl CheckpointNeed {
    fn of(log: &Log) -> Option<CheckpointNeed> {
        let synced = CheckpointNeed::Synced(Reverse(log.uncheckpointed_bytes()));
        log.needs_checkpoint().then(|| log.unsynced_since().map_or(synced, CheckpointNeed::Unsynced))
    }
}

/// Returns the [`MAX_SYNCS_PER_ROUND`] most urgent entries.
fn most_urgent<T>(mut due: Vec<(CheckpointNeed, T)>) -> impl Iterator<Item = T> {
    due.sort_unstable_by_key(|(need, _)| *need);
    due.into_iter().take(MAX_SYNCS_PER_ROUND).map(|(_, one)| one)
}

fn run_task(broker: &Broker, partition: &Arc<Partition>, task: &impl Fn(&Arc<Partition>) -> Result<(), LogError>) {
    if !partition.is_offline()
        && !partition.is_unopened()
        && let Err(error) = task(partition)
    {
        broker.replicas.handle_log_error(partition, &error);
    }
}

/// Maintains the reserves of a disk's directories.
fn maintain_reserves(broker: &Broker, disk: &Disk<'_>) {
    if let Some(metadata_dir) = &disk.metadata_dir {
        maintain_reserve(metadata_dir);
    }

    for dir in disk.online_dirs() {
        maintain_reserve(dir.path());
        if !dir.disk_space().is_full() {
            continue;
        }

        let is_low = Space::of(dir.path()).is_ok_and(|space| space.is_full(false));
        dir.disk_space().set_reserve_low(is_low);
        if !is_low {
            // The logs that use the reserve could grow past a checkpoint entry that is too high.
            broker.replicas.write_lowered(dir);
        }
    }
}

/// Reserves disk space for the writes that free space, and releases it when the disk is full.
fn maintain_reserve(dir: &Path) {
    let Ok(space) = Space::of(dir) else { return };
    if space.is_full(false) {
        spend_reserve(dir);
    } else if let Err(failure) = keep_reserve(dir, space) {
        warn!(error = %failure, "cannot reserve disk space");
    }
}

fn flush_if_due(partition: &Arc<Partition>, now: TimestampMs) -> Result<(), LogError> {
    if partition.lock().log.flush_due(now) { partition.sync(now, |_| Ok(())) } else { Ok(()) }
}

pub(in crate::runtime) fn retain(partition: &Partition, now: TimestampMs) -> Result<(), LogError> {
    for segment in partition.retain(now)? {
        info!(partition = %partition.name(), base_offset = %segment.segment.base, bytes = segment.segment.size, reason = segment.reason.describe(), "deleted segment");
    }
    Ok(())
}

/// Copies a partition's offsets into the checkpoints of its log directory.
pub(in crate::runtime) fn update_checkpoints(replicas: &Replicas, partition: &Partition) {
    if partition.is_unopened() {
        return;
    }
    // Moves and deletions complete under this lock, so the entries go to the directory that holds the log, and never to
    // a later topic with the same name.
    let mut inner = partition.lock();
    if partition.is_offline() {
        return;
    }
    let Some(dir) = replicas.dirs().at(&partition.log_dir()).filter(|_| !inner.has_lost_end()) else { return };
    let truncated_to = inner.log.made_mut().and_then(Log::take_truncation_offset);
    let log_start = inner.log.made().map_or(Offset::ZERO, log_start_line);
    let mut checkpoints = dir.checkpoints().lock();
    checkpoints.recovery_points.set(partition.name(), inner.log.recovery_point());
    checkpoints.high_watermarks.set(partition.name(), inner.state.high_watermark());
    checkpoints.log_starts.set(partition.name(), log_start);
    checkpoints.written.set(partition.name(), inner.log.marked());
    checkpoints.compacted_up_to(partition.name(), truncated_to);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncs_all_busy_logs_in_rotation() {
        let mut synced = vec![TimestampMs(0); 3 * MAX_SYNCS_PER_ROUND];
        for round in 1..=3 {
            let turn: Vec<usize> =
                most_urgent(synced.iter().copied().map(CheckpointNeed::Unsynced).zip(0..).collect()).collect();
            assert_eq!(turn.len(), MAX_SYNCS_PER_ROUND);
            turn.into_iter().for_each(|log| synced[log] = TimestampMs(round));
        }
        assert!(!synced.contains(&TimestampMs(0)));
    }
}
