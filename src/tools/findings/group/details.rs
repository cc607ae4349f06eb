//! What explains a group's lag, apart from its offsets. Recordings store these types.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::subscriptions::Overlap;
use crate::Fix;
use logbus_ops::groups::{self, DescribedGroup};

/// The known details of one group. Without them, its findings say less.
#[derive(Clone, Copy, Debug, Default)]
pub struct Details<'a> {
    /// Its members, if it has any.
    pub roster: Option<&'a Roster>,
    /// What the cluster does to them. This is fetched only for a group that looks wrong.
    pub influences: Option<&'a Influences>,
    /// A problem of a broker that it depends on.
    pub broker: Option<BrokerProblem>,
    /// The record that an earlier poll has blamed.
    pub blocked: Option<&'a BlockingRecord>,
    /// The time, in milliseconds since the epoch.
    pub now_ms: i64,
}

/// A broker that can keep a healthy consumer from reading or committing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerProblem {
    /// Its ID.
    pub broker: i32,
    /// Its problem.
    pub state: BrokerState,
    /// Whether it stores the group's commits. Otherwise it has a partition in which the group waits.
    pub stores_commits: bool,
}

/// The problem of a broker, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BrokerState {
    /// It is fenced, or does not respond.
    Down,
    /// Writes wait for it.
    Slow,
    /// Another broker has taken over its partition.
    FailedOver,
}

/// A record that consumers do not get past.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockingRecord {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The group's committed offset. Transaction markers may lie between the two.
    pub committed: i64,
    /// Whether consumers are known to fail on this record. Otherwise, the bad one may be a later one.
    pub is_exact: bool,
}

/// The members of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Roster {
    /// The members, in the order to which the partitions refer.
    pub members: Vec<Member>,
    /// Whether the assignment is final.
    pub is_stable: bool,
    /// How the members divide the partitions.
    pub style: Style,
    /// A topic that members with different subscriptions share.
    pub overlap: Option<Overlap>,
}

/// The way in which a group divides its partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Style {
    /// Each partition has one member.
    #[default]
    Consumers,
    /// Kafka Streams assigns tasks, and its internal topics depend on the number of partitions.
    Streams,
    /// Several members can read one partition (KIP-932).
    Share,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// `client.id`.
    pub client_id: String,
    /// Its address.
    pub host: String,
    /// The number of its partitions, in all topics.
    pub partitions: usize,
    /// Its subscription, unless all members have the same.
    pub topics: Option<Vec<String>>,
}

impl Roster {
    /// Returns the members of a group, unless it has none.
    pub fn of(group: &DescribedGroup) -> Option<Roster> {
        let first = group.members.first()?;
        let are_alike = group.members.iter().all(|member| member.subscribed == first.subscribed);
        let member = |member: &groups::Member| Member {
            topics: (!are_alike).then(|| member.subscribed.clone()),
            ..Member::of(member)
        };

        let style = match (group.kind, group.assignor.as_str()) {
            ("Share", _) => Style::Share,
            ("Streams", _) | (_, "stream") => Style::Streams,
            _ => Style::Consumers,
        };
        let is_stable = group.state == "Stable";
        let may_overlap = is_stable && !are_alike && style == Style::Consumers;
        Some(Roster {
            members: group.members.iter().map(member).collect(),
            is_stable,
            style,
            overlap: if may_overlap { Overlap::find(&group.members) } else { None },
        })
    }

    /// Returns a copy without the topics that `shows` rejects.
    #[must_use]
    pub fn of_topics(&self, shows: impl Fn(&str) -> bool) -> Roster {
        let mut visible = self.clone();
        for topics in visible.members.iter_mut().filter_map(|member| member.topics.as_mut()) {
            topics.retain(|topic| shows(topic));
        }
        visible.overlap.take_if(|overlap| !shows(&overlap.topic) || !shows(&overlap.other_topic));
        visible
    }
}

impl Member {
    pub(super) fn of(member: &groups::Member) -> Member {
        Member {
            client_id: member.client_id.clone(),
            host: member.host.trim_start_matches('/').to_owned(),
            partitions: member.assignment.len(),
            topics: None,
        }
    }

    /// Returns a name such as `billing-1 (10.0.0.7)`.
    pub(super) fn name(&self) -> String {
        match self.client_id.as_str() {
            "" => format!("at {}", self.host),
            client_id => format!("{client_id} ({})", self.host),
        }
    }

    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.topics.as_ref().is_none_or(|topics| topics.iter().any(|name| name == topic))
    }
}

/// What the cluster does to the members of a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Influences {
    /// The fetch quotas that can match a member.
    pub quotas: Vec<FetchQuota>,
    /// The size of a record in each topic. It is measured only if there is a quota.
    pub record_bytes: BTreeMap<String, f64>,
    /// The number of brokers. Each one applies a quota by itself.
    pub brokers: usize,
    /// The partition of `__consumer_offsets` that rejects the group's commits, because it is under min ISR.
    pub rejecting_partition: Option<i32>,
    /// The most common reason why members have left, if the group keeps rebalancing.
    pub departures: Option<Departures>,
    /// The committed offsets that are followed by transaction markers or aborted records.
    pub marker_runs: Vec<MarkerRun>,
    /// The topics that the group's principal may not read.
    pub missing_acls: Vec<MissingAcl>,
    /// The evidence whose request has failed, such as `the quotas`. It may hide the cause.
    pub unknown: Vec<String>,
}

impl Influences {
    /// Returns the part about the topics that `shows` accepts, or `None` if that would hide a possible cause.
    pub fn of_topics(&self, shows: impl Fn(&str) -> bool) -> Option<Influences> {
        // Quotas and ACLs name other users, and belong to the whole cluster.
        if !self.quotas.is_empty() || !self.missing_acls.is_empty() {
            return None;
        }

        let mut visible = self.clone();
        visible.marker_runs.retain(|run| shows(&run.topic));
        Some(visible)
    }
}

/// A `consumer_byte_rate` that can apply to a client ID. A group's description does not name its members' users.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FetchQuota {
    /// The client ID of the members that it can match.
    pub client_id: String,
    /// The limit for each broker.
    pub bytes_per_s: f64,
    /// The user that the quota names, if it names one.
    pub user: Option<String>,
    /// Whether the quota names the client ID.
    pub names_client: bool,
    /// Whether all clients of one user share it.
    pub is_shared_by_user: bool,
    /// The quota and its entity, for messages.
    pub description: String,
    /// The change that frees these members from it. Older recordings lack it.
    pub fix: Option<Fix>,
}

/// A principal that may read a group, but not one of its topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingAcl {
    /// The principal, such as `User:ledger`.
    pub principal: String,
    /// The topic.
    pub topic: String,
    /// Whether an ACL denies it, so that adding one does not help.
    pub is_denied: bool,
}

/// The members that have left a group for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departures {
    /// The likely reason.
    pub cause: DepartureCause,
    /// The last of them.
    pub member: Member,
    /// Its `max.poll.interval.ms`.
    pub poll_interval_ms: Option<i64>,
    /// Their number.
    #[serde(default)]
    pub count: usize,
    /// The time at which the first of them left, in milliseconds since the epoch.
    #[serde(default)]
    pub since_ms: i64,
}

/// The likely reason why members leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DepartureCause {
    /// They were closed before any timeout could expire.
    Closed,
    /// They stopped sending heartbeats.
    SessionTimeout,
    /// Their silence fits both timeouts.
    EitherTimeout,
    /// They did not poll in time.
    PollTimeout,
}

/// Offsets that a consumer passes without getting a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkerRun {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The committed offset.
    pub from: i64,
    /// The offset of the next record.
    pub to: i64,
}
