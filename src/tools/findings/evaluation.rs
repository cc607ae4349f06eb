//! The one evaluation of a cluster. It is pure, and every frontend gets its findings and checks from it.

use std::collections::BTreeMap;

use crate::cluster::Investigation;
use crate::coverage::qualify_lag;
use crate::group_lag::RecordLimits;
use crate::reading::Reading;
use crate::rewinds::Rewind;
use crate::snapshot::{ConnectFacts, Snapshot, TierFacts, Unchecked};
use crate::survey::Survey;
use crate::{Check, CheckId, Finding, Kind, Severity, Subject};
use crate::{checks, cluster, connectors, group_check, notices, remote_metadata, uploads};
use logbus_connect::ConnectorRef;
use logbus_model::SortRows as _;
use logbus_ops::health::Unit;

/// The result of [`Snapshot::evaluate`].
#[derive(Debug)]
pub struct Evaluation {
    /// The findings, worst first, with the lags above a limit in records.
    pub findings: Vec<Finding>,
    /// The checks, worst first.
    pub checks: Vec<Check>,
}

impl Snapshot {
    /// Applies every rule, and returns the findings worst first. A new rule is added here.
    pub fn findings(&self) -> Vec<Finding> {
        let mut found = self.node_findings();
        found.extend(notices::evaluate(&self.notices));
        if let Some(tiers) = &self.tiers.last {
            found.extend(uploads::evaluate(tiers, self.now_ms));
            found.extend(remote_metadata::evaluate(tiers));
        }
        found.extend(self.connect.iter().flat_map(connector_findings));
        found.extend(self.group_findings());
        found.extend(self.forecasts.iter().cloned());

        // A broker that reports the loss itself has the exact offsets.
        for rewound in self.rewinds.iter().map(Rewind::finding) {
            let is_same = |lost: &Finding| lost.id.kind == Kind::RecordsLost && lost.id.subject == rewound.id.subject;
            if !found.iter().any(is_same) {
                found.push(rewound);
            }
        }

        let mut surveyed = self.survey.as_ref().map(|survey| survey.findings(&self.limits)).unwrap_or_default();
        surveyed.retain(|new| found.iter().all(|known| !supersedes(known, new)));
        found.extend(surveyed);

        found.sort_rows_by_key(Finding::urgency);
        found
    }

    /// Returns the findings and the checks. It also applies the limits in records, which start no alert.
    pub fn evaluate(&self) -> Evaluation {
        let mut findings = self.findings();
        let mut checks = Vec::new();

        if let Some(survey) = &self.survey {
            checks.extend(checks::derive(survey, &findings));
            checks.push(self.check_lags(survey, &mut findings));
            findings.extend(group_check::unreported_loops(&self.groups, &self.policy));
            checks.extend(self.group_checks(survey, &findings));
        }
        checks.extend(
            notices::readings(&self.notices, &findings).iter().map(|reading| checks::check(reading, &findings)),
        );
        checks.extend(tier_checks(&self.tiers, &findings));
        checks.extend(self.connect.iter().map(checks::of_connectors));

        findings.sort_rows_by_key(Finding::urgency);
        checks.sort_rows_by_key(|check| check.level);
        Evaluation { findings, checks }
    }

    fn node_findings(&self) -> Vec<Finding> {
        let nodes = &self.nodes;
        let mut found = Vec::from_iter(nodes.unreachable_since.as_deref().map(cluster::unreachable));
        found.extend(nodes.no_controller.iter().map(cluster::no_controller));

        let nothing = Investigation::default();
        let investigation = self.survey.as_ref().map_or(&nothing, |survey| &survey.investigation);
        found.extend(cluster::findings(nodes, investigation, self.limits.disk_percent));
        found
    }

    fn group_findings(&self) -> Vec<Finding> {
        let groups = &self.groups;
        if groups.unchecked.is_some() {
            return Vec::new();
        }

        let mut found = Vec::from_iter(groups.verdicts.iter().flat_map(|group| group.findings.clone()));
        // Only the first findings fit on the page.
        found.sort_rows_by_key(|finding| finding.id.kind != Kind::UnreadDeleted);
        found.extend(groups.absent_services.iter().cloned());
        if groups.has_lost_groups {
            found.push(groups_hidden());
        }
        found
    }

    /// Applies the limits in records, and adds a finding for each group whose verdict does not report as much.
    fn check_lags(&self, survey: &Survey, findings: &mut Vec<Finding>) -> Check {
        if self.groups.unchecked == Some(Unchecked::Excluded) {
            let limit = self.limits.lag as f64;
            return checks::check(
                &Reading::not_applicable(CheckId::Lag, limit, Unit::Count, group_check::EXCLUDED),
                [],
            );
        }

        let in_records = RecordLimits { limits: &self.limits, reach: self.lag_reach, policy: &self.policy };
        let (reading, mut high_lags) = in_records.evaluate(survey.lags.as_deref(), &self.groups.verdicts);
        let mut check = checks::check(&reading, &high_lags);
        if survey.lags.is_some() {
            qualify_lag(&mut check, &survey.lag_coverage);
        }

        let mut reported: BTreeMap<&Subject, Severity> = BTreeMap::new();
        for finding in findings.iter().chain(group_check::outages(&self.groups)).filter(|found| !found.is_guess()) {
            let severity = reported.entry(&finding.id.subject).or_insert(finding.severity);
            *severity = finding.severity.min(*severity);
        }
        high_lags.retain(|high| reported.get(&high.id.subject).is_none_or(|severity| high.severity < *severity));
        findings.extend(high_lags);
        check
    }

    fn group_checks(&self, survey: &Survey, findings: &[Finding]) -> Vec<Check> {
        let mut all = vec![group_check::check(&self.groups, survey.lag_coverage.is_complete(), findings)];
        all.extend(group_check::rebalance_loops(findings).map(|reading| checks::check(&reading, findings)));
        all
    }
}

/// Returns whether a finding of the latest poll replaces one of the survey, which is older.
fn supersedes(polled: &Finding, surveyed: &Finding) -> bool {
    let has_stopped = polled.id.kind == Kind::BrokerDown && surveyed.id.kind == Kind::WrongAddress;
    let is_demoted = polled.is_demotion() && surveyed.id.kind == Kind::SlowBroker;
    polled.id.subject == surveyed.id.subject && (polled.id.kind == surveyed.id.kind || has_stopped || is_demoted)
}

fn groups_hidden() -> Finding {
    let cause = "this principal has lost the Describe ACL on groups that it used to see".to_owned();
    let finding = Finding::new(Kind::GroupsHidden, Subject::Cluster, Severity::Warn, cause, "logbus doctor");
    Finding { effects: vec!["their problems are not reported".to_owned()], ..finding }
}

fn connector_findings(connect: &ConnectFacts) -> Vec<Finding> {
    let finding = |connector: ConnectorRef<'_>| {
        let stale = (!connect.is_current(connector)).then(|| "last known state".to_owned());
        Some(Finding { effects: Vec::from_iter(stale), ..connectors::finding(connector)? })
    };
    connect.unhealthy().filter_map(finding).collect()
}

fn tier_checks(tiers: &TierFacts, findings: &[Finding]) -> Vec<Check> {
    match (&tiers.unknown, &tiers.last) {
        (Some(why), _) if tiers.is_in_use => vec![Check::unknown(CheckId::Uploads, why)],
        (None, Some(current)) => {
            let of_uploads = tiers.is_in_use.then(|| uploads::reading(current, findings));
            let readings = of_uploads.into_iter().chain(findings.iter().filter_map(remote_metadata::reading));
            readings.map(|reading| checks::check(&reading, findings)).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::health::Level;

    #[test]
    fn end_offset_that_went_backward_fails_the_check_for_lost_records() {
        let rewind = Rewind { topic: "orders".to_owned(), partition: 0, from_offset: 90, to_offset: 40, at_ms: 0 };
        let snapshot = Snapshot { rewinds: vec![rewind.clone()], ..Snapshot::default() };

        let Evaluation { findings, checks } = snapshot.evaluate();
        assert_eq!(findings, [rewind.finding()]);
        let [check] = &checks[..] else { panic!("{checks:?}") };
        assert_eq!((check.id, check.level, check.value), (CheckId::LostRecords, Level::Fail, Some(1.0)));
    }
}
