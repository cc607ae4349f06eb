//! Compares the delays that the brokers report. A broker's lasting delay is compared with the longest one of its peers, so
//! that a load or a fault which reaches all of them singles out none.

use std::collections::BTreeMap;

use crate::metadata::{BrokerRegistration, Demotion, DemotionCause};
use logbus_model::{BrokerId, Uuid};
use logbus_wire::messages::replica_log_info::{Delay, DelayReport};

/// The minimum delay of a slow disk. Healthy disks take a few hundred milliseconds under heavy writes.
const MIN_DISK_DELAY_MS: i32 = 500;
/// The minimum delay of an unresponsive broker. A lost packet costs at least 200 ms.
const MIN_PROBE_DELAY_MS: i32 = 150;
/// A slow broker's delay is at least this many times that of its peers.
const FACTOR: i32 = 4;
/// A single observer cannot distinguish another broker's bad link from its own.
const MIN_OBSERVERS: usize = 2;
/// A broker that appends more than this, and more than twice as much as any other, is busy and not sick.
const BUSY_BYTES_PER_SECOND: i64 = 10_000_000;

/// Returns whether a report could lead to a demotion, so that the controller should get it without delay.
pub fn has_lasting_delay(report: &DelayReport) -> bool {
    report.dirs.iter().any(|dir| dir.delay.lasting_ms >= MIN_DISK_DELAY_MS)
        || report.peers.iter().any(|peer| peer.delay.lasting_ms >= MIN_PROBE_DELAY_MS)
}

/// The current reports of the active brokers.
pub(super) struct Evidence<'a> {
    reports: BTreeMap<BrokerId, &'a DelayReport>,
    /// The delays that other brokers have observed, by the broker that they probe.
    probes: BTreeMap<BrokerId, Vec<&'a Delay>>,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(reports: impl Iterator<Item = (BrokerId, &'a DelayReport)>) -> Evidence<'a> {
        let reports = BTreeMap::from_iter(reports);

        let mut probes: BTreeMap<BrokerId, Vec<&Delay>> = BTreeMap::new();
        for peer in reports.values().copied().flat_map(|report| &report.peers) {
            probes.entry(BrokerId(peer.broker_id)).or_default().push(&peer.delay);
        }
        Evidence { reports, probes }
    }

    /// Returns the demotion that a broker's delays call for.
    pub(super) fn demotion_of(&self, broker: &BrokerRegistration) -> Option<Demotion> {
        let slow = || self.unresponsive(broker.id).or_else(|| self.slow_disks(broker));
        self.hung_disks(broker).or_else(|| slow().filter(|_| !self.is_busy(broker.id)))
    }

    fn unresponsive(&self, id: BrokerId) -> Option<Demotion> {
        self.probes.get(&id).filter(|probes| probes.len() >= MIN_OBSERVERS)?;
        let delay_ms = self.observed(id, |delay| delay.lasting_ms).filter(|ms| *ms >= MIN_PROBE_DELAY_MS)?;

        let peers = self.peers(id).filter_map(|(peer, _)| self.observed(peer, |delay| delay.longest_ms));
        let peer_delay_ms = upper_median(peers)?;
        let demotion = Demotion { cause: DemotionCause::Unresponsive, dirs: Vec::new(), delay_ms, peer_delay_ms };
        (delay_ms / FACTOR >= peer_delay_ms).then_some(demotion)
    }

    /// Returns the delay that most observers of a broker see. A sick broker sees all the others as slow.
    fn observed(&self, id: BrokerId, value: impl Fn(&Delay) -> i32) -> Option<i32> {
        let mut values = Vec::from_iter(self.probes.get(&id)?.iter().map(|delay| value(delay)));
        values.sort_unstable();
        Some(values[(values.len() - 1) / 2])
    }

    fn slow_disks(&self, broker: &BrokerRegistration) -> Option<Demotion> {
        let report = self.reports.get(&broker.id).filter(|report| has_lasting_delay(report))?;
        let peer_delay_ms = upper_median(self.peers(broker.id).map(|(_, report)| longest_disk_delay(report)))?;

        let min_ms = MIN_DISK_DELAY_MS.max(peer_delay_ms.saturating_mul(FACTOR));
        let slow = report.dirs.iter().filter(|dir| dir.delay.lasting_ms >= min_ms);
        let delay_ms = slow.clone().map(|dir| dir.delay.lasting_ms).max()?;
        let dirs = scope(broker, slow.map(|dir| dir.directory_id).collect());
        Some(Demotion { cause: DemotionCause::SlowDisk, dirs, delay_ms, peer_delay_ms })
    }

    /// A hung disk needs only one other broker whose disks work.
    fn hung_disks(&self, broker: &BrokerRegistration) -> Option<Demotion> {
        let hung = self.reports.get(&broker.id)?.dirs.iter().filter(|dir| dir.is_hung);
        let delay_ms = hung.clone().map(|dir| dir.delay.longest_ms).max()?;

        let peer_delay_ms = self.peers(broker.id).map(|(_, report)| longest_disk_delay(report)).min()?;
        let dirs = scope(broker, hung.map(|dir| dir.directory_id).collect());
        let demotion = Demotion { cause: DemotionCause::HungDisk, dirs, delay_ms, peer_delay_ms };
        (delay_ms / FACTOR >= peer_delay_ms).then_some(demotion)
    }

    /// Returns whether a broker's load explains its delays, as it does while the broker copies replicas.
    fn is_busy(&self, id: BrokerId) -> bool {
        let highest = self.peers(id).map(|(_, report)| report.bytes_per_second).max().unwrap_or(0);
        let limit = BUSY_BYTES_PER_SECOND.max(highest.saturating_mul(2));
        self.reports.get(&id).is_some_and(|report| report.bytes_per_second > limit)
    }

    fn peers(&self, id: BrokerId) -> impl Iterator<Item = (BrokerId, &'a DelayReport)> {
        self.reports.iter().filter(move |(peer, _)| **peer != id).map(|(peer, report)| (*peer, *report))
    }
}

pub(super) fn longest_disk_delay(report: &DelayReport) -> i32 {
    report.dirs.iter().map(|dir| dir.delay.longest_ms).max().unwrap_or(0)
}

/// Returns the directories of a demotion, which has none if it applies to the whole broker.
fn scope(broker: &BrokerRegistration, dirs: Vec<Uuid>) -> Vec<Uuid> {
    let is_whole = dirs.contains(&Uuid::ZERO) || broker.log_dirs.iter().all(|dir| dirs.contains(dir));
    if is_whole { Vec::new() } else { dirs }
}

/// Returns a value that most of the values do not exceed.
fn upper_median(values: impl Iterator<Item = i32>) -> Option<i32> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}
