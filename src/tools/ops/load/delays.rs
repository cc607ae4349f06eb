//! What logbus brokers report about slow and stalled directories, and about the brokers that are demoted for a delay.

use serde::{Deserialize, Serialize};

use super::Measurements;
use logbus_model::SortRows as _;
use logbus_wire::messages::describe_load::{BrokerDemotion, SlowDir};

/// Fewer slow writes, or a shorter series, can be one pause of the process or the disk.
const MIN_SLOW_WRITES: i64 = 5;
const MIN_DURATION_MS: i64 = 5_000;
/// A directory without a slow write for this long delays no producer.
const MAX_IDLE_MS: i64 = 10_000;
/// From this rate of the producers on, in bytes per second, a sync can be slow because it has much to write.
const BUSY_RATE: f64 = 5e6;
/// No load explains syncs that take this long.
const MAX_BUSY_SYNC_MS: i64 = 1_000;

/// A directory that delays its writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelayedDir {
    /// Its path.
    pub path: String,
    /// Whether writes wait and none completes.
    pub is_stalled: bool,
    /// The age of the oldest waiting write if so, and otherwise the mean time of a slow one.
    pub delay_ms: i64,
    /// The time since the delays began.
    pub age_ms: i64,
}

/// A broker that has given up leaderships and ISRs, because it is far slower than its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Demotion {
    /// The broker.
    pub broker: i32,
    /// The cause.
    pub cause: DemotionCause,
    /// The affected directory, if the broker itself has named one.
    pub log_dir: Option<String>,
    /// The delay that led to it.
    pub delay_ms: i64,
    /// The delay of the other brokers at that time.
    pub peer_delay_ms: i64,
}

/// The cause of a [`Demotion`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DemotionCause {
    /// Its peers get late responses, as from a paused process or over a bad link.
    Unresponsive,
    /// Its writes are slow.
    SlowDisk,
    /// Its writes do not complete.
    HungDisk,
}

impl Measurements {
    /// Returns the stalled and slow directories of a broker, worst first. One can be listed several times.
    pub fn delayed_dirs(&self, broker: i32) -> Vec<DelayedDir> {
        let Some(load) = self.loads.get(&broker) else { return Vec::new() };
        let rates = self.loads.values().map(|load| super::per_second(load.recent_of_clients.bytes_in, load.window_ms));
        let is_busy = rates.sum::<f64>() >= BUSY_RATE;

        let mut dirs = Vec::new();
        for dir in &load.stalled_dirs {
            dirs.push(DelayedDir {
                path: dir.path.clone(),
                is_stalled: true,
                delay_ms: dir.wait_ms,
                age_ms: dir.wait_ms,
            });
        }
        for dir in load.slow_dirs.iter().flatten().filter(|dir| is_slow(dir, is_busy)) {
            let delay_ms = dir.slow_write_ms / dir.slow_writes;
            dirs.push(DelayedDir { path: dir.path.clone(), is_stalled: false, delay_ms, age_ms: dir.age_ms });
        }
        dirs.sort_rows_by_key(|dir| std::cmp::Reverse((dir.is_stalled, dir.delay_ms)));
        dirs
    }

    /// Returns the demotions that any broker knows. A demoted broker need not have responded.
    pub fn demotions(&self) -> Vec<Demotion> {
        let mut demotions: Vec<Demotion> = Vec::new();
        for reported in self.loads.values().flat_map(|load| &load.demotions) {
            if demotions.iter().all(|known| known.broker != reported.broker_id) {
                demotions.push(self.demotion(reported));
            }
        }
        demotions
    }

    /// Returns the directories that a broker's demotion is limited to.
    pub fn demoted_dirs(&self, broker: i32) -> &[String] {
        let demotions = self.loads.get(&broker).map_or(&[][..], |load| &load.demotions);
        demotions.iter().find(|demotion| demotion.broker_id == broker).map_or(&[], |demotion| &demotion.dirs)
    }

    fn demotion(&self, reported: &BrokerDemotion) -> Demotion {
        let broker = reported.broker_id;
        let worst = self.delayed_dirs(broker).into_iter().next();

        // A disk that hangs may have looked only slow when the broker was demoted.
        let cause = match reported.cause {
            _ if worst.as_ref().is_some_and(|dir| dir.is_stalled) => DemotionCause::HungDisk,
            1 => DemotionCause::SlowDisk,
            2 => DemotionCause::HungDisk,
            _ => DemotionCause::Unresponsive,
        };
        Demotion {
            broker,
            cause,
            log_dir: worst.map(|dir| dir.path).or_else(|| self.demoted_dirs(broker).first().cloned()),
            delay_ms: reported.delay_ms.into(),
            peer_delay_ms: reported.peer_delay_ms.into(),
        }
    }
}

/// A busy machine delays a write now and then. A slow disk delays most writes, or blocks for much of the time.
const fn is_slow(dir: &SlowDir, is_busy: bool) -> bool {
    let is_lasting = dir.slow_writes >= MIN_SLOW_WRITES && dir.age_ms - dir.idle_ms >= MIN_DURATION_MS;
    if !is_lasting || dir.idle_ms > MAX_IDLE_MS {
        return false;
    }

    let are_most_slow = dir.slow_writes * 2 >= dir.writes;
    // Many syncs run at once, so the sum of their times proves nothing.
    if dir.are_syncs {
        are_most_slow && (!is_busy || dir.slow_write_ms / dir.slow_writes >= MAX_BUSY_SYNC_MS)
    } else {
        are_most_slow || dir.slow_write_ms * 2 >= dir.age_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::describe_load::{Load, StalledDir};

    fn dir(writes: i64, slow_writes: i64, age_ms: i64, idle_ms: i64) -> SlowDir {
        let slow_write_ms = slow_writes * 200;
        SlowDir { path: "/data".to_owned(), writes, slow_writes, slow_write_ms, age_ms, idle_ms, are_syncs: false }
    }

    #[test]
    fn a_directory_is_slow_if_its_delays_are_lasting_and_frequent() {
        assert!(is_slow(&dir(30, 30, 30_000, 500), true), "every write");
        assert!(is_slow(&dir(90_000, 100, 30_000, 500), true), "most of the time");
        assert!(!is_slow(&dir(9_000, 12, 30_000, 500), false), "a busy machine");
        assert!(!is_slow(&dir(16, 16, 6_000, 5_900), false), "one pause");
        assert!(!is_slow(&dir(30, 30, 45_000, 15_000), false), "no longer");
    }

    #[test]
    fn syncs_are_slow_unless_the_load_explains_them() {
        let syncs = SlowDir { are_syncs: true, ..dir(30, 30, 30_000, 500) };
        assert!(is_slow(&syncs, false));
        assert!(!is_slow(&syncs, true));
        assert!(is_slow(&SlowDir { slow_write_ms: 30 * 2_000, ..syncs.clone() }, true));
        assert!(!is_slow(&SlowDir { writes: 9_000, slow_writes: 100, slow_write_ms: 20_000, ..syncs }, false));
    }

    #[test]
    fn any_broker_reports_a_demotion_and_the_demoted_one_adds_its_directory() {
        let demotions = vec![BrokerDemotion { broker_id: 2, cause: 1, ..BrokerDemotion::default() }];
        let mut measured = Measurements::default();
        let described = |measured: &Measurements| {
            Vec::from_iter(measured.demotions().into_iter().map(|each| (each.broker, each.cause, each.log_dir)))
        };

        measured.loads.insert(1, Load { demotions: demotions.clone(), ..Load::default() });
        assert_eq!(described(&measured), [(2, DemotionCause::SlowDisk, None)]);

        let stalled_dirs = vec![StalledDir { path: "/data".to_owned(), wait_ms: 9_000 }];
        measured.loads.insert(2, Load { demotions, stalled_dirs, ..Load::default() });
        assert_eq!(described(&measured), [(2, DemotionCause::HungDisk, Some("/data".to_owned()))]);
    }
}
