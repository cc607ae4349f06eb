//! Sorts the findings of an evaluation by what they mean for alerts.

use std::collections::BTreeSet;

use crate::cause::family;
use crate::problem::Problem;
use logbus_findings::connectors::health::Outage;
use logbus_findings::{Evaluation, Finding, Kind, Subject};
use logbus_watch::ClusterSnapshot;
use logbus_watch::partition::{State, Trust};
use logbus_watch::parts::Part;

/// The findings that alerts are about. A group that only exceeds a threshold is none of them.
pub(crate) struct Sorted<'a> {
    evaluation: &'a Evaluation,
    /// Whether the cluster responds to polls.
    pub(crate) is_reachable: bool,
    /// The findings that current evidence shows, and that no outage explains.
    pub(crate) current: Vec<Finding>,
    /// The current symptoms of an outage that a team owns. Only receivers with `names` get them.
    pub(crate) effects: Vec<Finding>,
    /// The other findings and symptoms. They neither start nor end an alert.
    withheld: Vec<&'a Finding>,
}

impl<'a> Sorted<'a> {
    pub(crate) fn new(cluster: &ClusterSnapshot, evaluation: &'a Evaluation) -> Sorted<'a> {
        let is_reachable = cluster.is_fresh(Part::Brokers) && cluster.seen.failing(Part::Brokers).is_none();
        let mut sorted =
            Sorted { evaluation, is_reachable, current: Vec::new(), effects: Vec::new(), withheld: Vec::new() };
        let is_unreachable = cluster.seen.unreachable_since().is_some();
        let repeated = crate::held_back::repeated(cluster, &evaluation.findings);

        for finding in evaluation.findings.iter().filter(|finding| !finding.is_threshold()) {
            // An unreachable cluster is one alert, although Connect may still respond.
            let is_current =
                if is_unreachable { finding.id.kind == Kind::ClusterUnreachable } else { finding.is_current };
            if !is_current {
                sorted.withheld.push(finding);
            } else if repeated.contains(&finding.id) {
                sorted.effects.push(finding.clone());
            } else {
                sorted.current.push(finding.clone());
            }
        }

        // A symptom can count toward a second check as well.
        let listed: BTreeSet<_> = evaluation.findings.iter().map(|finding| &finding.id).collect();
        for effect in evaluation.effects.iter().filter(|effect| !effect.is_threshold() && !listed.contains(&effect.id))
        {
            if effect.is_current && matches!(effect.id.subject, Subject::Group(_)) {
                sorted.effects.push(effect.clone());
            } else {
                sorted.withheld.push(effect);
            }
        }

        sorted.add_connect_outages(cluster);
        sorted
    }

    /// `health` reports a Connect cluster that does not respond as unknown, and that alone would send no alert.
    fn add_connect_outages(&mut self, cluster: &ClusterSnapshot) {
        let states = || cluster.connectors().into_iter().flat_map(|state| state.by_cluster());
        let is_failing = |outage: &&Outage| {
            states().any(|(name, state)| name == outage.connect_cluster.as_deref() && state.failing.is_some())
        };
        if cluster.seen.unreachable_since().is_some() || cluster.snapshot.leaderless.is_some() {
            return;
        }

        for outage in cluster.connect_outages().iter().filter(is_failing).map(Outage::finding) {
            if !blocks_connect(cluster) {
                self.current.push(outage);
            } else if outage.id.subject != Subject::Cluster {
                self.effects.push(outage);
            }
        }
    }

    /// Returns whether a problem that no current finding continues is known to be over.
    pub(crate) fn proves_absent(&self, problem: &Problem) -> bool {
        let id = &problem.id;
        let is_related = |other: &Finding| other.id.subject == id.subject && family(other.id.kind) == family(id.kind);
        self.is_reachable
            && self.evaluation.covers(id)
            && !self.withheld.iter().copied().chain(&self.effects).any(is_related)
    }
}

/// Workers stop responding when they cannot reach their topics.
fn blocks_connect(cluster: &ClusterSnapshot) -> bool {
    let trust = Trust::of(cluster);
    let mut topics = cluster.snapshot.topics.iter().filter(|topic| cluster.may_be_connect_topic(&topic.name));
    topics.any(|topic| {
        topic.partitions.iter().any(|p| trust.state(p, cluster.needed_in_sync(topic, p)) >= State::UnderMinIsr)
    })
}

#[cfg(test)]
mod tests;
