//! The costly facts about a cluster, which take many requests or a sample over time. A single run measures them once,
//! and a poller refreshes them less often than its other data.

mod stored_checks;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::{self, Storage, count};
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::format;
use logbus_ops::health::{self, Check, CheckId, Facts, GroupLag, LagCoverage, Limits, Unit};
use logbus_ops::transactions::HeldBack;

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

/// The checks that one bad moment in a short sample can fail.
const NOISY: [CheckId; 2] = [CheckId::Latency, CheckId::IsrChanges];

/// The costly facts. Recordings store those that findings need.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Survey {
    /// The measured values, each compared with its limit.
    #[serde(deserialize_with = "stored_checks::deserialize")]
    pub(crate) checks: Vec<Check>,
    /// The titles of the checks that are no finding: an outage explains them, or the next survey has to confirm them.
    withheld: Vec<String>,
    /// The fullest disk of each broker. A poll has only the total, which hides a single full one.
    disks: Vec<Storage>,
    transactions: Vec<OpenTransaction>,
    /// The lags in records, unless no broker listed its groups.
    #[serde(skip)]
    pub(crate) lags: Option<Vec<GroupLag>>,
    #[serde(skip)]
    pub(crate) lag_coverage: LagCoverage,
    /// The hanging transactions, of any age.
    #[serde(skip)]
    pub hanging: Vec<HeldBack>,
    /// The number of partitions, which determines the cost of a survey.
    #[serde(skip)]
    pub partitions: usize,
    /// Whether a broker sends storage notices.
    #[serde(skip)]
    pub has_logbus_broker: bool,
}

/// A transaction that blocks `read_committed` consumers.
#[derive(Debug, Serialize, Deserialize)]
struct OpenTransaction {
    /// A hanging transaction has none.
    transactional_id: Option<String>,
    topic: String,
    partition: i32,
    producer_id: i64,
    open_ms: i64,
}

impl Survey {
    /// Keeps the part of the measurements that the rules need.
    pub fn of(facts: &Facts, checks: Vec<Check>) -> Survey {
        let withheld = checks.iter().filter(|check| is_effect_of_outage(check, facts));
        let held_back = || facts.held_back.iter().flat_map(|report| &report.held_back);
        let open = |held: &HeldBack| {
            Some(OpenTransaction {
                transactional_id: held.transaction.as_ref().map(|transaction| transaction.transactional_id.clone()),
                topic: held.topic.clone(),
                partition: held.partition,
                producer_id: held.producer.as_ref()?.producer_id,
                open_ms: facts.now_ms - held.began_ms()?,
            })
        };

        Survey {
            withheld: withheld.map(|check| check.check.to_owned()).collect(),
            disks: Storage::of(facts),
            transactions: held_back().filter_map(open).collect(),
            lags: facts.lags.clone(),
            hanging: held_back().filter(|held| held.is_hanging()).cloned().collect(),
            checks,
            ..Survey::default()
        }
    }

    /// Withholds the findings of noisy checks that passed in the previous survey.
    pub fn confirm_with(&mut self, previous: Option<&Survey>) {
        for id in NOISY {
            if !previous.is_some_and(|survey| survey.exceeds(id)) {
                self.withheld.push(id.title().to_owned());
            }
        }
    }

    /// Returns whether a noisy check fails or warns, so that a second survey may confirm a finding.
    pub fn needs_confirmation(&self) -> bool {
        NOISY.into_iter().any(|id| self.exceeds(id))
    }

    fn exceeds(&self, id: CheckId) -> bool {
        self.checks.iter().any(|check| check.check == id.title() && Severity::of(check.level).is_some())
    }

    /// Returns the findings that these facts show.
    pub fn findings(&self, limits: &Limits) -> Vec<Finding> {
        let reported = self.checks.iter().filter(|check| self.withheld.iter().all(|title| title != check.check));
        let mut disks = cluster::evaluate(&[], &self.disks, std::iter::empty(), limits.disk_percent);
        disks.retain(|finding| finding.id.kind == Kind::DiskFull);
        reported.filter_map(of_check).chain(disks).chain(transactions(&self.transactions, limits)).collect()
    }
}

fn is_effect_of_outage(check: &Check, facts: &Facts) -> bool {
    let is_down = |id: i32| facts.causes.iter().any(|cause| cause.broker == id);
    match check.id() {
        Some(CheckId::Quorum) => facts.quorum.iter().flat_map(health::voters_not_following).all(is_down),
        Some(CheckId::IsrChanges | CheckId::LeaderImbalance) => !facts.causes.is_empty(),
        Some(CheckId::Latency) => check.value.is_none() && !facts.causes.is_empty(),
        _ => false,
    }
}

fn of_check(check: &Check) -> Option<Finding> {
    let severity = Severity::of(check.level)?;
    let id = check.id()?;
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

fn transactions(all: &[OpenTransaction], limits: &Limits) -> impl Iterator<Item = Finding> {
    let mut open: BTreeMap<Subject, (i64, i64, usize)> = BTreeMap::new();
    for held in all {
        // A hanging transaction has no ID, and is aborted in each partition separately.
        let subject = match &held.transactional_id {
            Some(id) => Subject::Transaction(id.clone()),
            None => Subject::Partition(held.topic.clone(), held.partition),
        };
        open.entry(subject).or_insert((held.producer_id, held.open_ms, 0)).2 += 1;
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
