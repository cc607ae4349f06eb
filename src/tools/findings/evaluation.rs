//! The one evaluation of a cluster. It is pure, and every frontend gets its findings and checks from it.

use crate::group_lag::{self, RecordLimits};
use crate::rewinds::Rewind;
use crate::snapshot::{ConnectFacts, Snapshot, TierFacts};
use crate::survey::Survey;
use crate::{Check, CheckId, Finding, Kind, Severity, Subject};
use crate::{checks, cluster, connectors, group, notices, remote_metadata, uploads};
use logbus_connect::ConnectorRef;
use logbus_model::SortRows as _;
use logbus_ops::health::Level;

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
        surveyed.retain(|new| found.iter().all(|known| known.id != new.id));
        found.extend(surveyed);

        found.sort_rows_by_key(Finding::urgency);
        found
    }

    /// Returns the findings and the checks. It also applies the limits in records, which start no alert.
    pub fn evaluate(&self) -> Evaluation {
        let mut findings = self.findings();
        let mut checks = Vec::new();

        if let Some(survey) = &self.survey {
            let in_records = RecordLimits { limits: &self.limits, reach: self.lag_reach, policy: &self.policy };
            let (lag_check, high_lags) = in_records.evaluate(survey, &self.groups.verdicts);
            findings.extend(high_lags);
            checks.extend(checks::derive(survey, &findings));
            checks.push(lag_check);
            checks.extend(self.group_checks(survey));
        }
        checks.extend(notices::checks(&self.notices));
        count_rewinds(&mut checks, &findings);
        checks.extend(tier_checks(&self.tiers));
        if let Some(connect) = &self.connect {
            let current = connect.unhealthy().filter(|connector| connect.is_current(*connector));
            checks.push(connectors::health::check(current, &connect.outages));
        }

        findings.sort_rows_by_key(Finding::urgency);
        checks.sort_rows_by_key(|check| check.level);
        Evaluation { findings, checks }
    }

    fn node_findings(&self) -> Vec<Finding> {
        let nodes = &self.nodes;
        let mut found = Vec::from_iter(nodes.unreachable_since.as_deref().map(cluster::unreachable));
        found.extend(nodes.no_controller.iter().map(|lack| cluster::no_controller(&lack.why, lack.since.as_deref())));

        let partitions = nodes.partitions.iter().cloned();
        found.extend(cluster::evaluate(&nodes.down, &nodes.storage, partitions, self.limits.disk_percent));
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

    fn group_checks(&self, survey: &Survey) -> Vec<Check> {
        let groups = &self.groups;
        if let Some(why) = &groups.unchecked {
            return vec![Check::unknown(CheckId::Groups, why)];
        }

        let is_complete = groups.is_complete && survey.lag_coverage.is_complete();
        let mut checks = Vec::from_iter(group_lag::checks(&groups.verdicts, is_complete));
        checks.iter_mut().for_each(|check| group::warn_of(check, &groups.absent_services));
        checks
    }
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

/// Counts the end offsets that went backward in the check for lost records.
fn count_rewinds(checks: &mut Vec<Check>, findings: &[Finding]) {
    let rewound = Vec::from_iter(findings.iter().filter(|finding| finding.id.kind == Kind::EndOffsetRewound));
    let Some(first) = rewound.first() else { return };

    let id = CheckId::LostRecords;
    let lost = findings.iter().filter(|finding| finding.id.kind == Kind::RecordsLost).count();
    checks.retain(|check| check.id != id);
    let check = notices::counting(id, Level::Fail, lost + rewound.len(), first.cause.clone(), first.next.clone());
    checks.insert(0, check);
}

fn tier_checks(tiers: &TierFacts) -> Vec<Check> {
    match (&tiers.unknown, &tiers.last) {
        (Some(why), _) if tiers.is_in_use => vec![Check::unknown(CheckId::Uploads, why)],
        (None, Some(current)) => {
            let of_uploads = tiers.is_in_use.then(|| uploads::check(current));
            of_uploads.into_iter().chain(remote_metadata::check(current)).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
