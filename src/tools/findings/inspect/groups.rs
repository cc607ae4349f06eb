//! Turns one measurement of the groups into their verdicts, with the evidence that explains them.

use std::collections::{BTreeMap, BTreeSet};

use super::influences::{Suspect, fetch_influences};
use super::retention::{self, Retentions};
use crate::forecasts::ExpiringBacklog;
use crate::group::PartitionState;
use crate::group::details::{Details, Influences, Roster};
use crate::{Condition, Finding, GroupVerdict};
use logbus_client::shortfall::Shortfall;
use logbus_client::{Cluster, ErrorKind};
use logbus_lag::{Assessment, Policy, Status};
use logbus_model::SortRows as _;
use logbus_ops::lag::{Measurement, TopicLag};

/// What explains the lags of a [`Measurement`].
#[derive(Debug, Default)]
pub struct GroupEvidence {
    rosters: BTreeMap<String, Roster>,
    influences: BTreeMap<String, Influences>,
    retentions: Retentions,
    /// The forecast for each group and topic that has one, the earliest first.
    pub expiring: Vec<ExpiringBacklog>,
    /// The failures that may hide a forecast.
    pub shortfalls: Vec<Shortfall>,
}

impl GroupEvidence {
    /// Fetches the evidence. Sends requests only if a group does not keep up.
    pub async fn fetch(cluster: &Cluster, measured: &Measurement, policy: &Policy) -> GroupEvidence {
        let rosters = measured.described.iter().filter_map(|(id, group)| Some((id.clone(), Roster::of(group)?)));
        let mut evidence = GroupEvidence { rosters: rosters.collect(), ..GroupEvidence::default() };

        // During an outage, a quick partial result matters more.
        if measured.shortfalls.iter().any(|shortfall| shortfall.kind() == ErrorKind::Unreachable) {
            return evidence;
        }

        let rows = Vec::from_iter(measured.rows.iter().filter(|row| !policy.ignores(&row.group)));
        let (influences, forecast) = tokio::join!(
            fetch_influences(cluster, suspects(measured, policy)),
            Box::pin(retention::forecast(cluster, &rows))
        );
        evidence.influences = influences;
        (evidence.retentions, evidence.expiring) = forecast.report_to(&mut evidence.shortfalls);
        evidence
    }

    /// Evaluates a group from all its rows.
    pub fn verdict(&self, group: &str, rows: &[TopicLag], policy: &Policy) -> GroupVerdict {
        GroupVerdict::of(group, &self.states(rows), self.details(group), policy).unless_ignored(policy)
    }

    /// Evaluates a group on each of its topics, in the order of its rows.
    pub fn verdicts_by_topic(&self, group: &str, rows: &[TopicLag], policy: &Policy) -> Vec<GroupVerdict> {
        let verdicts = GroupVerdict::of_each_topic(group, &self.states(rows), self.details(group), policy);
        verdicts.into_iter().map(|verdict| verdict.unless_ignored(policy)).collect()
    }

    /// Returns the earliest forecast of each group.
    pub fn forecasts(&self) -> Vec<Finding> {
        let mut seen = BTreeSet::new();
        self.expiring.iter().filter(|backlog| seen.insert(&backlog.group)).map(ExpiringBacklog::finding).collect()
    }

    fn details(&self, group: &str) -> Details<'_> {
        Details { roster: self.rosters.get(group), influences: self.influences.get(group) }
    }

    fn states<'a>(&self, rows: &'a [TopicLag]) -> Vec<PartitionState<'a>> {
        let states = rows.iter().flat_map(TopicLag::assessed).map(|(p, assessment)| PartitionState {
            topic: &p.topic,
            partition: p.partition,
            lag: p.lag.unwrap_or(0).unsigned_abs(),
            committed: p.committed,
            start: p.start,
            member: p.member,
            retention: self.retentions.get(&p.topic).copied(),
            assessment: *assessment,
            description: p.description.clone(),
        });
        states.collect()
    }
}

/// Returns the groups with a problem that the cluster may cause, those with the most lag first.
fn suspects<'a>(measured: &'a Measurement, policy: &Policy) -> Vec<Suspect<'a>> {
    let is_suspect = |verdict: &Assessment| match verdict.condition {
        Condition::Rebalancing => true,
        Condition::Stalled | Condition::FallingBehind | Condition::NoCommits => verdict.status() >= Status::Warn,
        _ => false,
    };
    let suspect = |rows: &'a [TopicLag]| {
        let group = measured.described.get(&rows[0].group).filter(|group| !policy.ignores(&group.group))?;
        let behind = rows.iter().flat_map(TopicLag::assessed).filter(|(_, verdict)| is_suspect(verdict));

        let is_looping = behind.clone().any(|(_, verdict)| verdict.condition == Condition::Rebalancing);
        let rows = Vec::from_iter(behind.map(|(partition, _)| partition.standing.clone()));
        (!rows.is_empty()).then_some(Suspect { group, rows, is_looping })
    };

    let mut suspects = Vec::from_iter(measured.by_group().filter_map(suspect));
    suspects.sort_rows_by_key(|suspect| std::cmp::Reverse(suspect.rows.iter().filter_map(|row| row.lag).sum::<i64>()));
    suspects
}
