//! Findings that only a run of the health checks can measure. A poller adds them to its own with [`merge`].

use std::collections::BTreeMap;

use crate::cluster::{self, Storage, count};
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::{SortRows as _, format};
use logbus_ops::health::{self, Check, CheckId, Facts, Limits, Unit};

/// The checks that are a finding as a whole.
pub const KINDS: [(CheckId, Kind); 15] = [
    (CheckId::UncleanRecovery, Kind::RecoveryWaiting),
    (CheckId::PowerCutProtection, Kind::PowerCutProtectionOff),
    (CheckId::Quorum, Kind::QuorumDegraded),
    (CheckId::Coordinators, Kind::CoordinatorUnavailable),
    (CheckId::Reassignments, Kind::Reassigning),
    (CheckId::StoppedPlan, Kind::PlanStopped),
    (CheckId::LeftoverThrottle, Kind::ThrottleLeft),
    (CheckId::LeaderImbalance, Kind::LeaderImbalance),
    (CheckId::SingleRack, Kind::SingleRack),
    (CheckId::FewerReplicas, Kind::FewerReplicas),
    (CheckId::Uncleanable, Kind::CompactionFailed),
    (CheckId::Latency, Kind::SlowRequests),
    (CheckId::IsrChanges, Kind::IsrFlapping),
    (CheckId::Network, Kind::NetworkSaturated),
    (CheckId::Certificates, Kind::CertificateExpiring),
];

/// Returns the sampled findings of one run of the checks.
pub fn evaluate(facts: &Facts, checks: &[Check], limits: &Limits) -> Vec<Finding> {
    let is_down = |id: &i32| facts.causes.iter().any(|cause| cause.broker == *id);
    let is_effect_of_outage = |check: &Check| match check.id() {
        Some(CheckId::Quorum) => facts.quorum.iter().flat_map(health::voters_not_following).all(|id| is_down(&id)),
        Some(CheckId::IsrChanges | CheckId::LeaderImbalance) => !facts.causes.is_empty(),
        Some(CheckId::Latency) => check.value.is_none() && !facts.causes.is_empty(),
        _ => false,
    };
    let of_checks = checks.iter().filter(|check| !is_effect_of_outage(check)).filter_map(of_check);
    // A poller has only the total of a broker's disks, which hides a single full one.
    let mut disks = cluster::evaluate(&[], &Storage::of(facts), std::iter::empty(), limits.disk_percent);
    disks.retain(|finding| finding.id.kind == Kind::DiskFull);
    of_checks.chain(disks).chain(transactions(facts, limits)).collect()
}

/// Adds the sampled findings that `found` does not already have, and sorts all of them worst first.
pub fn merge(mut found: Vec<Finding>, sampled: &[Finding]) -> Vec<Finding> {
    let more: Vec<Finding> =
        sampled.iter().filter(|new| found.iter().all(|known| known.id != new.id)).cloned().collect();
    found.extend(more);
    found.sort_rows_by_key(Finding::urgency);
    found
}

/// Returns whether one bad moment in a short sample can cause this kind of finding.
pub const fn is_noisy(kind: Kind) -> bool {
    matches!(kind, Kind::SlowRequests | Kind::IsrFlapping)
}

fn of_check(check: &Check) -> Option<Finding> {
    let id = check.id()?;
    let severity = Severity::of(check.level)?;
    let (_, kind) = KINDS.into_iter().find(|(known, _)| *known == id)?;
    let Check { check: title, value, limit, unit, .. } = *check;
    let cause = match (value, unit) {
        (Some(value), Unit::Ms) => format!("{title} is {value:.0} ms"),
        (Some(value), Unit::Percent) => format!("{title} is at {value:.0}%"),
        (Some(value), Unit::PerMinute) => format!("{value:.0} {title} per minute"),
        (Some(value), Unit::Count) => format!("{title} ({})", format::grouped(value as u64)),
        (None, _) => title.to_owned(),
    };
    Some(Finding {
        effects: Some(check.detail.clone()).filter(|detail| !detail.is_empty()).into_iter().collect(),
        evidence: Evidence::Limit { value, limit, unit },
        ..Finding::new(kind, Subject::Cluster, severity, cause, check.next.as_deref().unwrap_or("logbus health"))
    })
}

fn transactions(facts: &Facts, limits: &Limits) -> impl Iterator<Item = Finding> {
    let mut open: BTreeMap<Subject, (i64, i64, usize)> = BTreeMap::new();
    for held in facts.held_back.iter().flat_map(|report| &report.held_back) {
        let (Some(producer), Some(began_ms)) = (&held.producer, held.began_ms()) else { continue };
        // A hanging transaction has no ID, and is aborted in each partition separately.
        let subject = match &held.transaction {
            Some(transaction) => Subject::Transaction(transaction.transactional_id.clone()),
            None => Subject::Partition(held.topic.clone(), held.partition),
        };
        open.entry(subject).or_insert((producer.producer_id, facts.now_ms - began_ms, 0)).2 += 1;
    }
    let max_open_ms = limits.transaction.as_millis() as i64;
    let overdue = open.into_iter().filter(move |(_, (_, open_ms, _))| *open_ms > max_open_ms);
    overdue.map(|(subject, (producer_id, open_ms, partitions))| {
        let (kind, cause) = if matches!(subject, Subject::Partition(..)) {
            (Kind::HangingTransaction, format!("{subject} has a hanging transaction of producer {producer_id}"))
        } else {
            (Kind::LongTransaction, format!("transaction {subject} is still open"))
        };
        Finding {
            effects: vec![format!("{} held back for {}", count(partitions, "partition"), format::millis(open_ms))],
            evidence: Evidence::Transaction { producer_id, open_ms, partitions },
            ..Finding::new(kind, subject, Severity::Warn, cause, "logbus explain lso")
        }
    })
}
