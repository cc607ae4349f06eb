//! Maintenance of the logs: retention, flushing, checkpoints, and disks that fill up. One plain thread, because every step
//! may wait for a disk.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tracing::{error, info, warn};

use super::broker::Broker;
use super::disk_usage::relieve_disks;
use super::moves::mover::Mover;
use super::offset_checkpoints::OffsetCheckpoints;
use super::page_cache::TELL_SOMETIMES;
use super::partition::Partition;
use super::pending_maintenance::PartitionKey;
use super::replicas::{Replicas, log_start_line};
use logbus_log::files::{Space, keep_reserve, spend_reserve, write_clean_shutdown};
use logbus_log::{Log, LogError};
use logbus_model::{Offset, TimestampMs};

/// How often the thread looks whether a task is due.
const TICK: Duration = Duration::from_millis(500);
/// How often logs that nobody uses give back their files and indexes.
const RELEASE_IDLE_EVERY: Duration = Duration::from_secs(60);
/// How often disks are asked how full they are, while the bound is on, at the least.
const DISK_CHECK_EVERY: Duration = Duration::from_secs(10);
/// How often a replica that has no room for records hands over, at most: who takes over may have none either.
const HAND_OVER_EVERY: Duration = Duration::from_secs(30);
/// Logs that are synced for one checkpoint of recovery points. Each takes three syncs: all of 10,000 would keep the disk and this
/// thread busy for most of the time, for nothing but a shorter scan after a crash of the system.
const SYNCED_A_ROUND: usize = 500;

/// A task's clock: due at once, then after each period.
struct Every {
    period: Duration,
    next: Instant,
}

impl Every {
    fn new(period: Duration, first: Duration) -> Every {
        Every { period: period.max(TICK), next: Instant::now() + first }
    }

    fn of_ms(period: i64, first: Duration) -> Every {
        Every::new(every_ms(period), first)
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

fn every_ms(period: i64) -> Duration {
    Duration::from_millis(u64::try_from(period).unwrap_or(u64::MAX >> 20))
}

/// Partitions that are not at rest, each with where its log ended at the last look for rest.
type Stirred = HashMap<PartitionKey, (Arc<Partition>, Option<Offset>)>;

/// Maintains the logs until the broker stops. Logs that nobody asked for are opened meanwhile, on all cores; those that were
/// broken are followed from there on, by tasks of `runtime`.
pub fn run(broker: &Broker, runtime: &Handle) {
    std::thread::scope(|scope| {
        let mut housekeeper = Housekeeper::new(broker);
        while broker.replicas.maintenance().wait(housekeeper.next_look()) {
            if broker.replicas.take_has_unopened() {
                for _ in 0..recovery_threads(broker) {
                    scope.spawn(|| {
                        let _runtime = runtime.enter();
                        let stopping = || broker.replicas.maintenance().is_stopping();
                        broker.replicas.open_waiting(stopping, |partition| {
                            broker.damaged(partition);
                        });
                    });
                }
            }
            housekeeper.round(TimestampMs::now());
        }
    });
}

/// As many threads as there are cores, unless somebody chose how many each directory gets.
fn recovery_threads(broker: &Broker) -> usize {
    let chosen = broker.config.chosen("num.recovery.threads.per.data.dir");
    match chosen {
        Some(each) => each as usize * broker.replicas.dirs().iter().count(),
        None => std::thread::available_parallelism().map_or(1, usize::from),
    }
}

struct Housekeeper<'a> {
    broker: &'a Broker,
    stirred: Stirred,
    next_look: Instant,
    next_marks: Instant,
    retention: Every,
    flush: Every,
    high_watermarks: Every,
    recovery_points: Every,
    log_starts: Every,
    producers: Every,
    disks: Every,
    room: Every,
    rest: Every,
    /// Replicas that handed over for lack of room, and when.
    handed_over: HashMap<PartitionKey, Instant>,
}

impl<'a> Housekeeper<'a> {
    fn new(broker: &'a Broker) -> Housekeeper<'a> {
        let config = &broker.config;
        let initial = Duration::from_millis(u64::try_from(config.log_initial_task_delay_ms()).unwrap_or(30_000));
        // A broker that looks at retention more often than that looks at its disks as often.
        let disk_check = DISK_CHECK_EVERY.min(every_ms(config.log_retention_check_interval_ms()));
        Housekeeper {
            broker,
            stirred: Stirred::new(),
            next_look: Instant::now(),
            next_marks: Instant::now(),
            retention: Every::of_ms(config.log_retention_check_interval_ms(), initial),
            flush: Every::of_ms(config.log_flush_scheduler_interval_ms().min(1000), TICK),
            high_watermarks: Every::of_ms(config.replica_high_watermark_checkpoint_interval_ms(), Duration::ZERO),
            recovery_points: Every::of_ms(i64::from(config.log_flush_offset_checkpoint_interval_ms()), initial),
            log_starts: Every::of_ms(i64::from(config.log_flush_start_offset_checkpoint_interval_ms()), initial),
            producers: Every::of_ms(i64::from(config.producer_id_expiration_check_interval_ms()), initial),
            disks: Every::new(disk_check, disk_check),
            room: Every::new(TICK, Duration::ZERO),
            handed_over: HashMap::new(),
            rest: Every::new(RELEASE_IDLE_EVERY, RELEASE_IDLE_EVERY),
        }
    }

    /// When to come again, unless a log wants a mark before.
    const fn next_look(&self) -> Instant {
        self.next_look
    }

    /// Does what is due.
    fn round(&mut self, now: TimestampMs) {
        self.take_due();
        if Instant::now() < self.next_look {
            return;
        }
        self.next_look = Instant::now() + TICK;
        let broker = self.broker;
        if self.flush.is_due() {
            self.each_stirred(|partition| flush_if_due(partition, now));
            self.each_stirred(|partition| partition.tell_appended(TELL_SOMETIMES));
        }
        if self.retention.is_due() {
            each(broker, |partition| retain(partition, now));
        }
        if self.disks.is_due() {
            relieve_disks(broker, &broker.in_force.load());
        }
        if self.room.is_due() {
            self.look_for_room(now);
        }
        if self.recovery_points.is_due() {
            self.sync_in_turn(now);
            self.note_all();
            write_checkpoints(&broker.replicas, OffsetCheckpoints::write_recovery_points);
            write_checkpoints(&broker.replicas, OffsetCheckpoints::write_written);
        }
        if self.high_watermarks.is_due() {
            self.note_all();
            write_checkpoints(&broker.replicas, OffsetCheckpoints::write_high_watermarks);
        }
        if self.log_starts.is_due() {
            self.note_all();
            write_checkpoints(&broker.replicas, OffsetCheckpoints::write_log_starts);
            write_checkpoints(&broker.replicas, OffsetCheckpoints::write_compacted);
        }
        if self.producers.is_due() {
            each(broker, |partition| {
                if let Some(log) = partition.lock().log.made_mut() {
                    log.expire_producers(now);
                }
                Ok(())
            });
        }
        if self.rest.is_due() {
            self.let_rest();
        }
        broker.replicas.remove_deleted_dirs(now);
    }

    /// Takes in the partitions that left their rest, and marks the logs that want it. The pause between two runs of
    /// marks grows with the file to be written, so that many busy logs do not make it a load.
    fn take_due(&mut self) {
        let replicas = &self.broker.replicas;
        let due = replicas.maintenance().take();
        for key in due.stirred {
            if let Ok(partition) = replicas.by_id(key.0, key.1) {
                self.stirred.insert(key, (partition, None));
            }
        }
        if due.unmarked.is_empty() {
            return;
        }
        if let Some(wait) = self.next_marks.checked_duration_since(Instant::now()) {
            replicas.maintenance().pause(wait);
        }
        let began = Instant::now();
        for (topic, index) in due.unmarked {
            let Ok(partition) = replicas.by_id(topic, index) else { continue };
            match partition.mark() {
                Ok(_) => note(&self.broker.replicas, &partition),
                Err(fault) => failed(&self.broker.replicas, &partition, &fault),
            }
        }
        write_checkpoints(&self.broker.replicas, OffsetCheckpoints::write_written);
        self.next_marks = Instant::now() + 10 * began.elapsed();
    }

    /// Looks how much room the disks have. Where there is none, what may be deleted goes at once.
    fn look_for_room(&mut self, now: TimestampMs) {
        let broker = self.broker;
        let mut is_one_full = false;
        for dir in broker.replicas.dirs().iter().filter(|dir| !dir.is_offline()) {
            let Ok(space) = Space::of(dir.path()) else { continue };
            if space.is_full(dir.room().is_full()) {
                dir.room().ran_out(dir.path());
                is_one_full = true;
            } else {
                if dir.room().is_full() {
                    // Entries that could not be lowered on the full disk must be before appends resume.
                    broker.replicas.write_lowered(dir);
                }
                dir.room().came_back(dir.path());
            }
        }
        // After that look: what is given away now is not for records.
        tend_reserve(&broker.config.metadata_log_dir());
        if !is_one_full {
            return;
        }
        self.handed_over.retain(|_, at| at.elapsed() < HAND_OVER_EVERY);
        let turned_away = broker.replicas.dirs().iter().flat_map(|dir| dir.room().take_turned_away());
        for key in turned_away.filter(|key| !self.handed_over.contains_key(key)).collect::<Vec<_>>() {
            self.handed_over.insert(key, Instant::now());
            broker.hand_over(key);
        }
        for partition in broker.replicas.all() {
            if broker.replicas.dirs().at(&partition.log_dir()).is_some_and(|dir| dir.room().is_full()) {
                attempt(broker, &partition, &|partition: &Arc<Partition>| retain(partition, now));
            }
        }
        broker.replicas.remove_deleted_dirs(TimestampMs(i64::MAX));
    }

    /// Moves the recovery points of the logs whose turn it is.
    fn sync_in_turn(&self, now: TimestampMs) {
        let serving = self.stirred.values().map(|(partition, _)| partition).filter(|partition| !partition.is_offline());
        let unsynced =
            serving.filter_map(|partition| Some((partition.lock().log.made()?.unsynced_since()?, partition)));
        for partition in longest_waiting(unsynced.collect()) {
            attempt(self.broker, partition, &|partition: &Arc<Partition>| partition.sync(now, Log::prepare_checkpoint));
        }
    }

    fn each_stirred(&self, task: impl Fn(&Arc<Partition>) -> Result<(), LogError>) {
        for (partition, _) in self.stirred.values() {
            attempt(self.broker, partition, &task);
        }
    }

    /// Brings the lines of the partitions that moved up to date.
    fn note_all(&self) {
        for (partition, _) in self.stirred.values() {
            note(&self.broker.replicas, partition);
        }
    }

    /// Lets go of partitions that have come to rest, once their lines are as they will stay.
    fn let_rest(&mut self) {
        let broker = self.broker;
        self.stirred.retain(|_, (partition, seen)| {
            if partition.is_offline() {
                return false;
            }
            match partition.rest(*seen) {
                Ok(end) => {
                    // After it came to rest: what moves from there on tells of itself again.
                    note(&broker.replicas, partition);
                    *seen = end;
                    end.is_some()
                }
                Err(fault) => {
                    failed(&broker.replicas, partition, &fault);
                    false
                }
            }
        });
    }
}

/// A round's worth of those that wait, each since its time.
fn longest_waiting<T>(mut waiting: Vec<(TimestampMs, T)>) -> impl Iterator<Item = T> {
    waiting.sort_unstable_by_key(|(since, _)| *since);
    waiting.into_iter().take(SYNCED_A_ROUND).map(|(_, one)| one)
}

/// Runs a task over every partition whose log is open; a fault takes that partition's directory out of service, no
/// other.
fn each(broker: &Broker, task: impl Fn(&Arc<Partition>) -> Result<(), LogError>) {
    for partition in broker.replicas.all() {
        attempt(broker, &partition, &task);
    }
}

fn attempt(broker: &Broker, partition: &Arc<Partition>, task: &impl Fn(&Arc<Partition>) -> Result<(), LogError>) {
    if !partition.is_offline()
        && !partition.is_unopened()
        && let Err(fault) = task(partition)
    {
        failed(&broker.replicas, partition, &fault);
    }
}

/// Keeps room for the metadata log, and gives it away when there is no other.
fn tend_reserve(dir: &Path) {
    let Ok(space) = Space::of(dir) else { return };
    if space.is_full(false) {
        spend_reserve(dir);
    } else if let Err(fault) = keep_reserve(dir, space) {
        warn!(error = %fault, "no room can be kept for the metadata log");
    }
}

/// Takes a fault that maintenance met.
pub(super) fn failed(replicas: &Replicas, partition: &Partition, fault: &LogError) {
    if fault.is_full() {
        // It is done once there is room.
        if let Some(dir) = replicas.dirs().at(&partition.log_dir()) {
            dir.room().ran_out(dir.path());
        }
        return;
    }
    if matches!(fault, LogError::Corrupt { .. }) {
        // Damage in one log says nothing of the disk; readers of the range are refused.
        error!(partition = %partition.name(), error = %fault, "damage in the log");
        return;
    }
    // One that was deleted meanwhile may miss its files; that is no fault of the disk.
    if !partition.is_offline() {
        partition.fault(fault);
        replicas.partition_failed(partition);
    }
}

fn flush_if_due(partition: &Arc<Partition>, now: TimestampMs) -> Result<(), LogError> {
    if partition.lock().log.flush_due(now) { partition.sync(now, |_| Ok(())) } else { Ok(()) }
}

fn retain(partition: &Partition, now: TimestampMs) -> Result<(), LogError> {
    for segment in partition.retain(now)? {
        info!(partition = %partition.name(), base_offset = %segment.segment.base, bytes = segment.segment.size, reason = segment.reason.describe(), "segment deleted");
    }
    Ok(())
}

/// Puts where a partition stands into its directory's checkpoints.
pub(super) fn note(replicas: &Replicas, partition: &Partition) {
    if partition.is_unopened() {
        return;
    }
    // Moves and deletions end under this lock, so the entries go where the log is, and never to a later topic of its name.
    let mut inner = partition.lock();
    if partition.is_offline() {
        return;
    }
    let Some(dir) = replicas.dirs().at(&partition.log_dir()).filter(|_| !inner.has_lost_end()) else { return };
    let cut = inner.log.made_mut().and_then(Log::take_cut);
    let log_start = inner.log.made().map_or(Offset::ZERO, log_start_line);
    let mut checkpoints = dir.checkpoints().lock();
    checkpoints.recovery_points.set(partition.name(), inner.log.recovery_point());
    checkpoints.high_watermarks.set(partition.name(), inner.state.high_watermark());
    checkpoints.log_starts.set(partition.name(), log_start);
    checkpoints.written.set(partition.name(), inner.log.marked());
    checkpoints.compacted_up_to(partition.name(), cut);
}

/// Writes a checkpoint file of every directory, where a line of it changed.
fn write_checkpoints(replicas: &Replicas, write: impl Fn(&mut OffsetCheckpoints, &Path) -> Result<(), LogError>) {
    for dir in replicas.dirs().iter().filter(|dir| !dir.is_offline()) {
        let written = write(&mut dir.checkpoints().lock(), dir.path());
        if let Err(fault) = written {
            if !fault.is_full() {
                error!(error = %fault, "cannot write a checkpoint");
            }
            replicas.judge_fault(dir, &fault);
        }
    }
}

/// Closes every log in order and marks the directories clean: the next start scans nothing. A directory with logs that
/// nobody has looked at since the last stop in disorder is left to the next start, so that a stop does not wait for that.
pub fn close(broker: &Broker) {
    if broker.replicas.dirs().iter().any(|dir| dir.room().is_full()) {
        spend_reserve(&broker.config.metadata_log_dir());
    }
    let epoch = broker.metadata.peek().broker(broker.id).map_or(-1, |registration| registration.epoch);
    close_logs(&broker.mover, epoch);
}

/// Closes all logs and their copies, and marks the directories clean for the broker epoch `epoch`.
pub(super) fn close_logs(mover: &Mover, epoch: i64) {
    let (replicas, now) = (&*mover.replicas, TimestampMs::now());
    let mut unsound = HashSet::new();
    for partition in replicas.all() {
        // What was closed in order before, and not touched since, is so still. What could not be opened is to be looked at
        // again.
        if partition.is_broken() || partition.unopened().is_some_and(|unopened| !unopened.spec.clean_shutdown) {
            unsound.insert(partition.log_dir());
        }
        if !partition.is_offline()
            && !partition.is_unopened()
            && let Err(fault) = partition.close_clean(now)
        {
            unsound.insert(partition.log_dir());
            failed(replicas, &partition, &fault);
        }
        note(replicas, &partition);
    }
    close_copies(mover, now);
    write_checkpoints(replicas, OffsetCheckpoints::write_recovery_points);
    write_checkpoints(replicas, OffsetCheckpoints::write_written);
    write_checkpoints(replicas, OffsetCheckpoints::write_high_watermarks);
    write_checkpoints(replicas, OffsetCheckpoints::write_log_starts);
    write_checkpoints(replicas, OffsetCheckpoints::write_compacted);
    for dir in replicas.dirs().iter().filter(|dir| !dir.is_offline()) {
        if unsound.contains(dir.path()) {
            info!(dir = %dir.path().display(), "some logs were not checked yet; the next start goes on with that");
            continue;
        }
        if let Err(fault) = write_clean_shutdown(dir.path(), epoch) {
            error!(error = %fault, "the directory is not marked clean; the next start will check its logs");
        }
    }
}

/// Closes the copies that are on their way to another directory: the next start goes on with them.
fn close_copies(mover: &Mover, now: TimestampMs) {
    let replicas = &mover.replicas;
    for future in replicas.futures().all() {
        let Some(dir) = replicas.dirs().at(future.log_dir()).filter(|dir| !dir.is_offline()) else { continue };
        if let Err(fault) = mover.close(&future, now) {
            error!(partition = %future.partition().name(), error = %fault, "cannot close the copy of a log");
            replicas.judge_fault(dir, &fault);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_that_are_written_all_the_time_are_synced_in_turn_and_none_is_left_out() {
        let mut synced = vec![TimestampMs(0); 3 * SYNCED_A_ROUND];
        for round in 1..=3 {
            let turn: Vec<usize> = longest_waiting(synced.iter().copied().zip(0..).collect()).collect();
            assert_eq!(turn.len(), SYNCED_A_ROUND);
            turn.into_iter().for_each(|log| synced[log] = TimestampMs(round));
        }
        assert!(!synced.contains(&TimestampMs(0)));
    }
}
