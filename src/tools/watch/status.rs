//! The overall level of a polled cluster, which `top`, the console and the cluster's document show.

use super::findings::snapshot;
use super::gaps;
use super::parts::Part;
use super::rows::{GroupRow, group_row};
use super::snapshot::ClusterSnapshot;
use logbus_findings::{CheckId, Finding, GroupVerdict, Overall, Severity, Unknown, UnknownKind};

/// The parts that must be fresh before a cluster counts as healthy.
pub const ESSENTIAL_PARTS: [Part; 4] = [Part::Brokers, Part::Partitions, Part::Groups, Part::Sizes];

/// Whether a cluster counts as healthy without a recent survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Surveys {
    /// The caller takes surveys, so it waits for one.
    Required,
    /// The caller may have only polls, as in an old recording.
    Optional,
}

/// A cluster's findings and its overall level.
#[derive(Debug)]
pub struct Status {
    /// All findings, the most severe first.
    pub findings: Vec<Finding>,
    /// The symptoms that they explain.
    pub effects: Vec<Finding>,
    /// The overall level.
    pub overall: Overall,
}

impl Status {
    /// Evaluates a cluster.
    pub fn of(cluster: &ClusterSnapshot, surveys: Surveys) -> Status {
        Status::of_verdicts(cluster, cluster.group_verdicts().collect(), surveys)
    }

    /// Evaluates a cluster and returns the rows of its groups too. Each group is evaluated only once.
    pub fn with_group_rows(cluster: &ClusterSnapshot, surveys: Surveys) -> (Status, Vec<GroupRow>) {
        let verdicts = Vec::from_iter(cluster.group_verdicts());
        let groups = cluster.snapshot.groups.iter().zip(&verdicts);
        let rows = groups.map(|(group, verdict)| group_row(cluster, group, verdict.clone())).collect();
        (Status::of_verdicts(cluster, verdicts, surveys), rows)
    }

    fn of_verdicts(cluster: &ClusterSnapshot, verdicts: Vec<GroupVerdict>, surveys: Surveys) -> Status {
        let mut evaluation = snapshot(cluster, verdicts).evaluate();
        if surveys == Surveys::Optional {
            evaluation.unknown.retain(|unknown| unknown.text != gaps::NO_SURVEY);
        }
        Status { overall: evaluation.overall(false), findings: evaluation.findings, effects: evaluation.effects }
    }

    /// Returns why the level is fail. If the causes only warn, that is their effects.
    pub fn failures(&self) -> Vec<Finding> {
        let failing =
            |all: &[Finding]| Vec::from_iter(all.iter().filter(|each| each.severity == Severity::Fail).cloned());
        let causes = failing(&self.findings);
        if causes.is_empty() { failing(&self.effects) } else { causes }
    }

    /// Returns the errors that leave the data incomplete, other than an outage and its effects.
    pub fn errors(&self) -> impl Iterator<Item = &Unknown> {
        let is_outage =
            |found: &Finding| found.hides_data() || found.is_broker_down() && found.severity == Severity::Fail;
        let has_outage = self.findings.iter().any(is_outage);
        let is_effect = move |error: &Unknown| match error.check {
            None => error.text == gaps::OUTAGE,
            Some(check) => has_outage && check != CheckId::Connectors,
        };
        self.overall.unknown_of(UnknownKind::Error).filter(move |error| !is_effect(error))
    }

    /// Returns every reason why the data is incomplete: the outages, and then the other errors.
    pub fn missing_data(&self) -> impl Iterator<Item = Unknown> {
        let outages = self.findings.iter().filter(|finding| finding.hides_data());
        let outages = outages.map(|outage| Unknown::error(outage.to_string()).with_next(outage.next.clone()));
        outages.chain(self.errors().cloned())
    }
}
