//! The result of one inspection of a cluster.

use serde::Serialize;

use crate::{Check, CheckId, Finding, GroupVerdict, Kind};
use logbus_connect::ConnectError;
use logbus_ops::health::{Facts, Level};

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
    /// A sentence for each group that may be beyond its limit, and neither fails nor is known to be healthy.
    pub doubts: Vec<String>,
    /// The measurements.
    pub facts: Facts,
    /// The error of each Connect cluster that did not return its connectors.
    pub connect_errors: Vec<ConnectError>,
    /// Whether the check of the offline partitions suggests an unclean election.
    pub(crate) advises_unclean_election: bool,
}

impl Report {
    /// Returns the findings of one kind.
    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.id.kind == kind)
    }

    /// Returns the findings that are listed under a check. Each finding is under exactly one.
    pub fn of_check(&self, check: &Check) -> impl Iterator<Item = &Finding> {
        let id = check.id;
        self.findings.iter().filter(move |finding| finding.check() == Some(id))
    }

    /// Returns whether a check only repeats the cause or the effects of a finding.
    pub fn is_explained(&self, check: &Check) -> bool {
        let has = |is_cause: fn(&Finding) -> bool| self.findings.iter().any(is_cause);
        let has_outage = has(|finding| matches!(finding.id.kind, Kind::BrokerDown | Kind::NoController));
        let has_impact = has(|finding| finding.impact().is_some());
        match check.id {
            // That advice is in no finding.
            CheckId::Offline if self.advises_unclean_election && check.next.is_some() => false,
            _ if self.of_check(check).next().is_some() => true,
            CheckId::Offline | CheckId::UnderReplicated | CheckId::UnderMinIsr | CheckId::Tombstones => {
                has_impact && check.level != Level::Unknown
            }
            CheckId::Quorum | CheckId::LeaderImbalance | CheckId::IsrChanges | CheckId::Latency => has_outage,
            CheckId::Lag | CheckId::RebalanceLoops => {
                check.level != Level::Unknown && has(|finding| finding.check() == Some(CheckId::Groups))
            }
            _ => false,
        }
    }

    /// Returns a check, if it applies to this cluster.
    pub fn check(&self, id: CheckId) -> Option<&Check> {
        self.checks.iter().find(|check| check.id == id)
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
        let is_unknown = may_hide || !self.doubts.is_empty();
        if worst == Level::Ok && is_unknown { Level::Unknown } else { worst }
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
}
