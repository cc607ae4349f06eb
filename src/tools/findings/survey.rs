//! The costly facts about a cluster, which take many requests or a sample over time. A single run measures them once,
//! and a poller refreshes them less often than its other data.

mod certificates;
mod latency;
mod offsets_topic;
mod placement;
mod readings;
mod recovery;
mod rules;
mod stored_findings;
mod tombstones;
mod transactions;
mod unclean;

use serde::{Deserialize, Serialize};

pub(crate) use self::certificates::expiring_certificates;
pub use self::latency::LatencyLimit;
use self::transactions::OpenTransaction;
use crate::cluster::{self, Investigation, Storage};
use crate::coverage::{Coverage, explain_absence};
use crate::diagnosis::Diagnosis;
use crate::reading::{Outcome, Reading};
use crate::{CheckId, Evidence, Finding, Kind};
use logbus_ops::health::{self, Fact, Facts, GroupLag, Inspection, LagCoverage, Limits};
use logbus_ops::load::Measurements;
use logbus_ops::transactions::HeldBack;

/// The kinds that one bad moment in a short sample can cause.
const NOISY: [Kind; 2] = [Kind::SlowRequests, Kind::IsrFlapping];

/// The costly facts. Recordings store those that findings need.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Survey {
    /// The findings that need no other facts.
    #[serde(with = "stored_findings")]
    findings: Vec<Finding>,
    /// The fullest disk of each broker. A poll has only the total, which hides a single full one.
    disks: Vec<Storage>,
    transactions: Vec<OpenTransaction>,
    /// The evidence about the brokers and replicas that looked wrong.
    pub(crate) investigation: Investigation,
    /// The findings that only the checks show: an outage explains them, or the next survey has to confirm them.
    #[serde(skip)]
    pub(crate) withheld: Vec<Finding>,
    #[serde(skip)]
    pub(crate) readings: Vec<Reading>,
    #[serde(skip)]
    pub(crate) coverage: Coverage,
    /// The lags in records, unless no broker listed its groups.
    #[serde(skip)]
    pub(crate) lags: Option<Vec<GroupLag>>,
    #[serde(skip)]
    pub(crate) lag_coverage: LagCoverage,
    /// Whether the reading of the offline partitions suggests an unclean election.
    #[serde(skip)]
    pub(crate) advises_unclean_election: bool,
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

impl Survey {
    /// Applies the rules that need only these facts.
    pub fn of(facts: &Facts, limits: &Limits) -> Survey {
        Survey::of_facts(facts, limits, LatencyLimit::of(limits))
    }

    fn of_facts(facts: &Facts, limits: &Limits, latency_limit: LatencyLimit) -> Survey {
        let held_back = || facts.held_back.iter().flat_map(|report| report.value());
        let mut survey = Survey {
            disks: Storage::of(facts),
            transactions: held_back().filter_map(|held| OpenTransaction::of(held, facts.now_ms)).collect(),
            coverage: Coverage::of(facts),
            lags: facts.lags.clone(),
            hanging: held_back().filter(|held| held.is_hanging()).cloned().collect(),
            ..Survey::default()
        };

        // The checks keep this order.
        let outcomes = [
            Some(readings::controller(facts).into()),
            Some(readings::unreachable_brokers(facts, &[]).into()),
            Some(readings::offline(facts, limits).into()),
            Some(readings::under_replicated(facts, limits).into()),
            Some(readings::under_min_isr(facts, limits).into()),
            Some(rules::reassignments(facts)),
            Some(rules::leader_imbalance(facts, limits)),
            Some(readings::fenced_brokers(facts).into()),
            Some(rules::quorum(facts)),
            Some(readings::offline_dirs(facts).into()),
            rules::uncleanable(facts),
            Some(readings::disk(facts, limits).into()),
            Some(readings::held_back(facts, limits).into()),
            Some(latency::evaluate(facts, limits, latency_limit)),
            Some(rules::isr_changes(facts, limits)),
            Some(rules::network(facts, limits)),
            // The diagnosis repeats this check with the certificates that the brokers report.
            expiring_certificates(facts, &Measurements::default(), limits),
        ];
        survey.add(outcomes.into_iter().flatten(), facts);
        survey
    }

    /// Applies all rules for the costly facts.
    pub(crate) fn of_inspection(
        inspection: &Inspection,
        has_logbus_broker: bool,
        limits: &Limits,
        latency_limit: LatencyLimit,
    ) -> Survey {
        let Inspection { facts, absences, metadata, .. } = inspection;
        let mut survey = Survey {
            coverage: Coverage::of_inspection(inspection),
            lag_coverage: inspection.lag_coverage.clone(),
            partitions: metadata.topics.values().map(|topic| topic.partitions.len()).sum(),
            has_logbus_broker,
            ..Survey::of_facts(facts, limits, latency_limit)
        };
        for reading in &mut survey.readings {
            if reading.check == CheckId::UnreachableBrokers {
                *reading = readings::unreachable_brokers(facts, &inspection.broken_addresses);
            }
            explain_absence(reading, absences);
        }
        survey.investigation.addresses.clone_from(&inspection.broken_addresses);
        survey.investigation.replication.clone_from(&inspection.replication);

        survey.add(placement::evaluate(metadata, facts.moving.as_deref().unwrap_or_default()), facts);
        if let Some(waiting) = recovery::evaluate(&inspection.recoveries, |id| facts.live.contains(&id)) {
            survey.add([waiting], facts);
        } else if let Some(offline) = survey.readings.iter_mut().find(|reading| reading.check == CheckId::Offline) {
            survey.advises_unclean_election = unclean::advise(offline, facts, metadata);
            if survey.advises_unclean_election {
                survey.investigation.unclean_election.clone_from(&offline.next);
            }
        }
        let coordinators = rules::coordinators(&inspection.unavailable_coordinators, absences.of(Fact::Coordinators));
        survey.add(coordinators.or_else(|| inspection.missing_offsets_topic.map(offsets_topic::evaluate)), facts);
        survey.readings.extend(tombstones::reading(facts, inspection.compacted_topics.as_ref(), limits));
        survey.add(rules::power_cuts(&inspection.unprotected, has_logbus_broker), facts);
        survey
    }

    pub(crate) fn add(&mut self, outcomes: impl IntoIterator<Item = Outcome>, facts: &Facts) {
        for Outcome { reading, finding } in outcomes {
            self.readings.push(reading);
            match finding {
                Some(finding) if is_effect_of_outage(&finding, facts) => self.withheld.push(finding),
                Some(finding) => self.findings.push(finding),
                None => {}
            }
        }
    }

    /// Adds the results of the diagnosis. Where it has better evidence for a check, that replaces the survey's own.
    pub(crate) fn add_diagnosis(&mut self, diagnosis: Diagnosis) {
        for reading in diagnosis.readings {
            let Some(own) = self.readings.iter_mut().find(|own| own.check == reading.check) else {
                self.readings.push(reading);
                continue;
            };
            // A value that is only shown refutes no finding.
            let is_listed = |finding: &Finding| finding.check() == Some(reading.check);
            if reading.is_exempt && self.findings.iter().any(is_listed) {
                continue;
            }
            self.findings.retain(|finding| !is_listed(finding));
            *own = reading;
        }
        self.findings.extend(diagnosis.findings);
    }

    /// Withholds the noisy findings that the previous survey did not have.
    pub fn confirm_with(&mut self, previous: Option<&Survey>) {
        let is_new = |kind: Kind| NOISY.contains(&kind) && !previous.is_some_and(|survey| survey.has(kind));
        self.withheld.extend(self.findings.extract_if(.., |finding| is_new(finding.id.kind)));
    }

    /// Returns whether a second survey may confirm a noisy finding.
    pub fn needs_confirmation(&self) -> bool {
        NOISY.into_iter().any(|kind| self.has(kind))
    }

    fn has(&self, kind: Kind) -> bool {
        self.findings.iter().chain(&self.withheld).any(|finding| finding.id.kind == kind)
    }

    /// Returns the findings that these facts show.
    pub fn findings(&self, limits: &Limits) -> Vec<Finding> {
        let mut found = self.findings.clone();
        found.extend(cluster::full_disks(&self.disks, limits.disk_percent));
        found.extend(transactions::evaluate(&self.transactions, limits));
        found
    }
}

fn is_effect_of_outage(finding: &Finding, facts: &Facts) -> bool {
    let is_down = |id: i32| facts.causes.iter().any(|cause| cause.broker == id);
    let has_outage = !facts.causes.is_empty();
    match finding.id.kind {
        Kind::QuorumDegraded => facts.quorum.iter().flat_map(health::voters_not_following).all(is_down),
        Kind::IsrFlapping | Kind::LeaderImbalance => has_outage,
        Kind::SlowRequests => has_outage && matches!(finding.evidence, Evidence::Limit { value: None, .. }),
        _ => false,
    }
}
