//! The result of one inspection of a cluster.

use serde::Serialize;

use crate::{Evidence, Finding, GroupVerdict, Kind, Outage, notices, sampled};
use logbus_connect::ConnectError;
use logbus_model::SortRows as _;
use logbus_ops::health::{Check, CheckId, Facts, Level, Unit};

/// Something that could not be checked. Having no finding about it proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unknown {
    /// The check.
    pub check: CheckId,
    /// The reason.
    pub reason: String,
}

/// A cluster's findings, and the measurements behind them.
#[derive(Debug)]
pub struct Report {
    /// The findings, worst first.
    pub findings: Vec<Finding>,
    /// The checks without a result.
    pub unknown: Vec<Unknown>,
    /// All checks, worst first.
    pub checks: Vec<Check>,
    /// The verdicts on the groups that have offsets or a subscription.
    pub groups: Vec<GroupVerdict>,
    /// The measurements.
    pub facts: Facts,
    /// The error of each Connect cluster that did not return its connectors.
    pub connect_errors: Vec<ConnectError>,
}

impl Report {
    /// Returns the findings of one kind.
    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.id.kind == kind)
    }

    /// Returns the findings that are listed under a check. Each finding is under exactly one.
    pub fn of_check(&self, check: &Check) -> impl Iterator<Item = &Finding> {
        let id = check.id();
        self.findings.iter().filter(move |finding| Some(check_of(finding)) == id)
    }

    /// Returns whether a check only repeats the cause or the effects of a finding.
    pub fn is_explained(&self, check: &Check) -> bool {
        let has = |is_cause: fn(&Finding) -> bool| self.findings.iter().any(is_cause);
        let has_outage = has(|finding| matches!(finding.id.kind, Kind::BrokerDown | Kind::NoController));
        let has_impact = has(|finding| finding.impact().is_some());
        match check.id() {
            // That advice is in no finding.
            Some(CheckId::Offline) if check.next.as_ref().is_some_and(|next| next.contains("--unclean")) => false,
            _ if self.of_check(check).next().is_some() => true,
            Some(CheckId::Offline | CheckId::UnderReplicated | CheckId::UnderMinIsr | CheckId::Tombstones) => {
                has_impact && check.level != Level::Unknown
            }
            Some(CheckId::Quorum | CheckId::LeaderImbalance | CheckId::IsrChanges | CheckId::Latency) => has_outage,
            Some(CheckId::Lag | CheckId::RebalanceLoops) => {
                check.level != Level::Unknown && has(|finding| check_of(finding) == CheckId::Groups)
            }
            _ => false,
        }
    }

    /// Returns a check, if it applies to this cluster.
    pub fn check(&self, id: CheckId) -> Option<&Check> {
        self.checks.iter().find(|check| check.id() == Some(id))
    }

    /// Returns the reason why a check has no result.
    pub fn unknown_about(&self, id: CheckId) -> Option<&Unknown> {
        self.unknown.iter().find(|unknown| unknown.check == id)
    }

    /// Returns the level of the worst check. It is not `Ok` if ACLs, an outage of Connect, unknown uploads or groups, or a
    /// broker that did not report its losses may hide a problem.
    pub fn level(&self) -> Level {
        let worst = self.checks.iter().map(|check| check.level).min().unwrap_or(Level::Unknown);
        let may_hide = [CheckId::Hidden, CheckId::Connectors, CheckId::Uploads, CheckId::LostRecords];
        let may_hide = may_hide.into_iter().any(|id| self.unknown_about(id).is_some()) || self.may_hide_stall();
        if worst == Level::Ok && may_hide { Level::Unknown } else { worst }
    }

    fn may_hide_stall(&self) -> bool {
        let is_unchecked = self.groups.iter().all(|group| group.level() != Level::Unknown);
        self.unknown_about(CheckId::Groups).is_some() && (is_unchecked || self.undecided_groups().next().is_some())
    }

    /// Returns the groups that may be stalled. One without members can only be stopped, and scripts wait for `Ok` after
    /// they reset it.
    pub fn undecided_groups(&self) -> impl Iterator<Item = &GroupVerdict> {
        self.groups.iter().filter(|group| group.level() == Level::Unknown && group.may_have_members)
    }

    /// Adds a check that the caller could not run.
    pub fn add_unknown(&mut self, check: CheckId, reason: String) {
        self.checks.push(Check::unknown(check, &reason));
        self.unknown.push(Unknown { check, reason });
    }

    /// Adds the end offsets that went backward, of the findings of a caller that polls. One inspection cannot see them.
    pub fn add_rewound(&mut self, polled: Vec<Finding>) {
        let is_reported = |new: &Finding| self.of_kind(Kind::RecordsLost).any(|lost| lost.id.subject == new.id.subject);
        let is_new = |finding: &Finding| finding.id.kind == Kind::EndOffsetRewound && !is_reported(finding);
        let rewound = Vec::from_iter(polled.into_iter().filter(is_new));
        let Some(first) = rewound.first() else { return };
        let id = CheckId::LostRecords;
        let position = self.checks.iter().position(|check| check.id() == Some(id));
        let reported = position.and_then(|position| self.checks.remove(position).value).unwrap_or(0.0);
        let mut check = notices::counting(id, Level::Fail, rewound.len(), first.cause.clone(), first.next.clone());
        check.value = check.value.map(|value| value + reported);
        self.checks.insert(0, check);
        self.findings.extend(rewound);
        self.findings.sort_rows_by_key(Finding::urgency);
    }
}

fn check_of(finding: &Finding) -> CheckId {
    match (finding.id.kind, &finding.evidence) {
        (Kind::NoController, _) => CheckId::Controller,
        (_, Evidence::Broker { state: Outage::Unreachable | Outage::UnreachableFromHere, .. }) => {
            CheckId::UnreachableBrokers
        }
        (Kind::BrokerDown, _) => CheckId::FencedBrokers,
        (Kind::LogDirOffline, _) => CheckId::OfflineDirs,
        (Kind::RecordsLost | Kind::EndOffsetRewound, _) => CheckId::LostRecords,
        (Kind::RecordsSetAside, _) => CheckId::SetAside,
        (Kind::SegmentCorrupt, _) => CheckId::CorruptSegments,
        (Kind::DiskFull, _) => CheckId::Disk,
        (Kind::ReplicasLagging, _) => CheckId::UnderReplicated,
        (Kind::PartitionsOffline, _) => CheckId::Offline,
        (Kind::UnderMinIsr, _) => CheckId::UnderMinIsr,
        (Kind::HighLag, Evidence::Limit { unit: Unit::Count, .. }) => CheckId::Lag,
        (_, Evidence::Transaction { .. }) => CheckId::HeldBack,
        (_, Evidence::Uploads(_)) => CheckId::Uploads,
        (_, Evidence::RemoteMetadata(_)) => CheckId::RemoteMetadata,
        (Kind::BucketNotShared, _) => CheckId::SharedBucket,
        (Kind::BucketUnreachable, _) => CheckId::UnreachableBucket,
        (Kind::RemoteSegmentUnreadable, _) => CheckId::RemoteSegments,
        (Kind::RemoteDeletionOverdue, _) => CheckId::RemoteDeletions,
        (Kind::RemoteSegmentsOrphaned, _) => CheckId::OrphanedSegments,
        (_, Evidence::Connector { .. }) => CheckId::Connectors,
        (kind, _) => sampled::KINDS.iter().find(|(_, known)| *known == kind).map_or(CheckId::Groups, |(id, _)| *id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rewinds::Rewind;

    #[test]
    fn end_offset_that_went_backward_fails_a_report_without_other_problems() {
        let checks = vec![notices::counting(CheckId::Offline, Level::Ok, 0, String::new(), String::new())];
        let (findings, unknown, groups, connect_errors) = Default::default();
        let mut report = Report { findings, unknown, checks, groups, facts: Facts::default(), connect_errors };
        report.add_rewound(Vec::new());
        assert_eq!(report.level(), Level::Ok);

        let rewind = Rewind { topic: "orders".to_owned(), partition: 0, from_offset: 90, to_offset: 40, at_ms: 0 };
        report.add_rewound(vec![rewind.finding()]);
        assert_eq!(report.level(), Level::Fail);
        let check = report.check(CheckId::LostRecords).unwrap();
        assert_eq!(check.value, Some(1.0));
        assert_eq!(Vec::from_iter(report.of_check(check)), [&rewind.finding()]);
    }
}
