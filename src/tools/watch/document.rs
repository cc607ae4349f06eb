//! The cluster state as one JSON document, which the admin daemon serves and its web UI renders. Messages are the same
//! as in `top`. Times are in RFC 3339 format.

use serde::Serialize;
use utoipa::ToSchema;

use super::ClusterSnapshot;
use super::events::Incident;
use super::findings;
use super::partition::State;
use super::rows::{self, BrokerRow, GroupRow, Health, PartitionRow, Row as _, TopicRow};
use super::samples::BrokerStatus;
use super::status::{Status, Surveys};
use logbus_findings::{Evidence, Fix, Overall};
use logbus_model::SortRows as _;
use logbus_ops::health;
use logbus_ops::tiering::TierSize;
use logbus_ops::times::rfc3339;

/// Maximum number of unhealthy partitions to list. The totals count all of them.
const MAX_PARTITIONS: usize = 200;

/// A severity level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// Healthy.
    Ok,
    /// Status unknown, because a broker did not respond.
    NotKnown,
    /// Needs attention.
    Warn,
    /// Clients are affected.
    Fail,
}

impl Level {
    /// Converts the overall level of a cluster.
    pub const fn of(overall: &Overall) -> Level {
        match overall.level {
            health::Level::Ok => Level::Ok,
            health::Level::Unknown => Level::NotKnown,
            health::Level::Warn => Level::Warn,
            health::Level::Fail => Level::Fail,
        }
    }
}

impl From<Health> for Level {
    fn from(health: Health) -> Level {
        match health {
            Health::Ok => Level::Ok,
            Health::NotKnown => Level::NotKnown,
            Health::AtRisk => Level::Warn,
            Health::Broken => Level::Fail,
        }
    }
}

/// The current state of a cluster.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Document {
    cluster_id: String,
    /// The time of this state.
    at: String,
    /// The worst level in this document. It is `ok` only if no data is missing.
    level: Level,
    /// The active controller, if the cluster reports it.
    controller_id: Option<i32>,
    /// Problems, the most severe first.
    findings: Vec<Finding>,
    /// Reasons why the data is incomplete.
    missing: Vec<String>,
    /// Present and true if ACLs hide a part of the cluster. The document then covers only what the principal may describe.
    #[serde(skip_serializing_if = "Option::is_none")]
    partial_view: Option<bool>,
    totals: Totals,
    brokers: Vec<Broker>,
    topics: Vec<Topic>,
    /// Partitions that are unhealthy or being reassigned, at most 200.
    partitions: Vec<Partition>,
    groups: Vec<Group>,
    /// Changes since polling started, newest first.
    events: Vec<Event>,
}

/// A problem: its cause and its effects.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PictureFinding)]
pub struct Finding {
    /// The stable ID, such as `broker-down:3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    level: Level,
    /// The cause.
    cause: String,
    effects: Vec<String>,
    /// The next step: a command that starts with `logbus`, or else a sentence of advice.
    next: String,
    /// The change that ends the problem, if there is one. `type` names it, and the other fields are its arguments.
    #[schema(value_type = Option<Object>)]
    fix: Option<Fix>,
    /// When the problem began.
    since: Option<String>,
    /// Whether `since` is only when it was first seen, so that it may have begun earlier.
    since_or_earlier: bool,
    /// The measurements. Their fields depend on the kind of finding.
    #[schema(value_type = Option<Object>)]
    evidence: Evidence,
}

impl Finding {
    /// Converts a finding to its JSON form.
    pub fn of(found: logbus_findings::Finding) -> Finding {
        let logbus_findings::Finding { id, severity, cause, effects, next, evidence, since, .. } = found;
        Finding {
            id: Some(id.to_string()),
            level: findings::health_of(severity).into(),
            cause,
            effects,
            next: next.to_string(),
            fix: next.fix().cloned(),
            since: since.map(|since| rfc3339(since.ms)),
            since_or_earlier: since.is_none_or(|since| since.or_earlier),
            evidence,
        }
    }
}

/// Cluster totals. Unknown values are null.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PictureTotals)]
pub struct Totals {
    partitions: usize,
    offline_partitions: usize,
    under_min_isr_partitions: usize,
    under_replicated_partitions: usize,
    moving_partitions: usize,
    groups_behind: usize,
    records_in_per_second: Option<f64>,
    bytes_in_per_second: Option<f64>,
    records_out_per_second: Option<f64>,
}

/// A broker.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PictureBroker)]
pub struct Broker {
    broker_id: i32,
    level: Level,
    endpoint: String,
    rack: Option<String>,
    /// `serves`, `no answer` or `fenced`.
    state: &'static str,
    /// When the broker became unreachable or fenced.
    since: Option<String>,
    is_controller: bool,
    leaders: usize,
    replicas: usize,
    replicas_out_of_sync: usize,
    log_bytes: Option<u64>,
    /// Fraction of disk space used, from 0 to 1.
    disk_used: Option<f64>,
}

/// A topic.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PictureTopic)]
pub(crate) struct Topic {
    topic_name: String,
    level: Level,
    state: &'static str,
    partitions: usize,
    replication_factor: usize,
    bytes: Option<u64>,
    /// Present for a tiered topic: `local_bytes`, `remote_bytes`, `total_bytes` and `is_estimate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    tiers: Option<TierSize>,
    records: Option<u64>,
    records_in_per_second: Option<f64>,
    bytes_in_per_second: Option<f64>,
}

/// A partition that is unhealthy or being reassigned.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PicturePartition)]
pub(crate) struct Partition {
    topic_name: String,
    partition_id: i32,
    level: Level,
    state: &'static str,
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    out_of_sync: Vec<i32>,
    /// Replicas that a reassignment is adding.
    being_made: Vec<i32>,
}

/// A consumer group.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PictureGroup)]
pub(crate) struct Group {
    consumer_group_id: String,
    level: Level,
    state: String,
    members: usize,
    topics: Vec<String>,
    /// Number of unconsumed records.
    lag: Option<u64>,
    /// Whether some partitions are unavailable, so that the lag is a lower bound.
    is_partial: bool,
    /// Age of the oldest unconsumed record.
    lag_ms: Option<u64>,
    records_in_per_second: Option<f64>,
    records_out_per_second: Option<f64>,
    /// Time to catch up at the current rates.
    drains_in_ms: Option<u64>,
    /// The lag over the last minutes, oldest first.
    lags: Vec<u64>,
    /// The group's status, with the reason.
    verdict: String,
}

/// A change in the cluster.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = PictureEvent)]
pub struct Event {
    /// When the change was observed.
    at: String,
    text: String,
    /// Whether the change is for the worse.
    is_bad: bool,
}

impl From<&Incident> for Event {
    fn from(incident: &Incident) -> Event {
        Event { at: rfc3339(incident.at), text: incident.text.clone(), is_bad: incident.bad }
    }
}

impl ClusterSnapshot {
    /// Converts the cluster state to a document.
    pub fn document(&self) -> Document {
        let brokers: Vec<Broker> = rows::brokers(self).into_iter().map(Broker::from).collect();
        let topics = rows::topics(self);

        let (status, groups) = Status::with_group_rows(self, Surveys::Optional);
        let level = Level::of(&status.overall);
        let missing: Vec<String> = status.missing_data().map(|lack| lack.text).collect();
        let findings: Vec<Finding> = status.findings.into_iter().map(Finding::of).collect();

        let totals = rows::totals(self, &topics, &groups).into();
        let topics: Vec<Topic> =
            topics.into_iter().map(|row| Topic { tiers: self.topic_tiers(&row.name), ..row.into() }).collect();
        let groups: Vec<Group> = groups.into_iter().map(Group::from).collect();
        let mut partitions = rows::partitions(self);
        partitions.retain(|row| row.state != State::Ok);
        partitions.sort_rows_by_key(|row| std::cmp::Reverse(row.state));
        partitions.truncate(MAX_PARTITIONS);

        Document {
            cluster_id: self.snapshot.cluster_id.clone(),
            at: rfc3339(self.now),
            level,
            controller_id: self.snapshot.controller,
            findings,
            missing,
            partial_view: self.is_partial_view().then_some(true),
            totals,
            brokers,
            topics,
            partitions: partitions.into_iter().map(Partition::from).collect(),
            groups,
            events: self.incidents.iter().rev().map(Event::from).collect(),
        }
    }
}

impl From<rows::Totals> for Totals {
    fn from(sums: rows::Totals) -> Totals {
        Totals {
            partitions: sums.partitions,
            offline_partitions: sums.tally.offline,
            under_min_isr_partitions: sums.tally.under_min_isr,
            under_replicated_partitions: sums.tally.under_replicated,
            moving_partitions: sums.tally.moving,
            groups_behind: sums.groups_behind,
            records_in_per_second: sums.rate_in.known,
            bytes_in_per_second: sums.bytes_in.known,
            records_out_per_second: sums.rate_out.known,
        }
    }
}

impl From<BrokerRow> for Broker {
    fn from(row: BrokerRow) -> Broker {
        Broker {
            broker_id: row.id,
            level: row.health().into(),
            endpoint: row.endpoint,
            rack: row.rack,
            state: match row.standing {
                BrokerStatus::Serves => "serves",
                BrokerStatus::Silent => "no answer",
                BrokerStatus::Fenced => "fenced",
            },
            since: row.out.map(|since| rfc3339(since.at)),
            is_controller: row.controller,
            leaders: row.leaders,
            replicas: row.replicas,
            replicas_out_of_sync: row.out_of_sync,
            log_bytes: row.log_bytes,
            disk_used: row.disk_used,
        }
    }
}

impl From<TopicRow> for Topic {
    fn from(row: TopicRow) -> Topic {
        Topic {
            level: row.health().into(),
            topic_name: row.name,
            state: row.tally.worst.text(),
            partitions: row.partitions,
            replication_factor: row.replication,
            bytes: row.size,
            tiers: None,
            records: row.records,
            records_in_per_second: row.rate_in,
            bytes_in_per_second: row.bytes_in,
        }
    }
}

impl From<PartitionRow> for Partition {
    fn from(row: PartitionRow) -> Partition {
        Partition {
            level: row.health().into(),
            topic_name: row.topic,
            partition_id: row.sample.index,
            state: row.state.text(),
            leader: row.sample.leader,
            replicas: row.sample.replicas,
            in_sync: row.sample.isr,
            out_of_sync: row.out,
            being_made: row.sample.made,
        }
    }
}

impl From<GroupRow> for Group {
    fn from(row: GroupRow) -> Group {
        Group {
            level: row.health().into(),
            consumer_group_id: row.id,
            state: row.state,
            members: row.members,
            topics: row.topics,
            lag: row.lag,
            is_partial: row.is_partial,
            lag_ms: row.lag_ms,
            records_in_per_second: row.rate_in,
            records_out_per_second: row.rate_out,
            drains_in_ms: row.drains_in_ms,
            lags: row.lags,
            verdict: row.verdict.text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::parts::{Brokers, Node, Part, PartData, Poll};
    use super::super::samples::{PartitionSample, TopicSample};
    use super::*;

    fn responded(snapshot: &mut ClusterSnapshot, part: Part, look: PartData) {
        snapshot.apply(Poll::new(part, 1_000, 1_000, Ok(look)));
    }

    fn brokers(standing: BrokerStatus) -> PartData {
        let node = |id, standing| Node { id, standing, ..Node::default() };
        let nodes = vec![node(1, BrokerStatus::Serves), node(2, standing)];
        PartData::Brokers(Brokers { controller: Some(1), nodes, ..Brokers::default() })
    }

    fn partitions() -> PartData {
        let whole = PartitionSample { leader: Some(1), replicas: vec![1, 2], isr: vec![1, 2], ..Default::default() };
        PartData::Partitions(vec![TopicSample { name: "t".into(), partitions: vec![whole], ..Default::default() }])
    }

    #[test]
    fn unreachable_cluster_is_not_healthy() {
        let mut snapshot = ClusterSnapshot::default();
        let refused = Poll::new(Part::Brokers, 900, 1_000, Err("refused".into()));
        snapshot.apply(refused);
        assert_eq!(snapshot.document().level, Level::Fail);
    }

    #[test]
    fn reports_the_worst_level_and_the_same_cause_as_top() {
        let mut snapshot = ClusterSnapshot::default();
        responded(&mut snapshot, Part::Brokers, brokers(BrokerStatus::Serves));
        responded(&mut snapshot, Part::Partitions, partitions());
        assert_eq!(snapshot.document().level, Level::NotKnown, "before the groups are polled");
        responded(&mut snapshot, Part::Groups, PartData::Groups(crate::parts::Groups::default()));
        responded(&mut snapshot, Part::Sizes, PartData::Sizes(crate::parts::Sizes::default()));
        assert_eq!(snapshot.document().level, Level::Ok);

        responded(&mut snapshot, Part::Brokers, brokers(BrokerStatus::Silent));
        let document = snapshot.document();
        assert_eq!((document.level, document.partitions.len()), (Level::Fail, 1));
        assert_eq!(document.findings[0].cause, "broker 2 is unreachable since 00:00:01Z");
        assert_eq!(document.events[0].text, "broker 2 is unreachable");
    }
}
