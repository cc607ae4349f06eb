//! A finding and its evidence.

use std::fmt;

use serde::ser::SerializeMap as _;
use serde::{Deserialize, Serialize, Serializer};

use crate::cluster::{OfflinePartition, Replication, replication};
use crate::collect::DiskContent;
use crate::forecasts::{ExpiringBacklog, FillingDisk};
use crate::group::{Overlap, Reason};
use crate::notices::bucket::RemoteObjects;
use crate::rules::{BlockedProducer, SlowBroker, TopicStorage};
use crate::rules::{LostRecords, MissingMetadata, Rewind, SetAsideRecords, UploadBacklog, WrongAddress};
use crate::{CheckId, FindingId, Kind, Next, Subject};
use logbus_ops::health::{Level, Unit};

/// The severity of a finding, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Clients or durability are affected.
    Fail,
    /// Needs attention.
    Warn,
}

impl Severity {
    /// Returns the severity of a check that fails or warns.
    pub(crate) const fn of(level: Level) -> Option<Severity> {
        match level {
            Level::Fail => Some(Severity::Fail),
            Level::Warn => Some(Severity::Warn),
            Level::Ok | Level::Unknown => None,
        }
    }

    /// Returns the same severity as the level of a health check.
    pub const fn level(self) -> Level {
        match self {
            Severity::Fail => Level::Fail,
            Severity::Warn => Level::Warn,
        }
    }
}

/// A problem: one cause with all its effects. Programs use the ID and the evidence; the text may change.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Finding {
    /// The stable ID.
    pub id: FindingId,
    /// The severity.
    #[serde(rename = "level")]
    pub severity: Severity,
    /// The cause, and when it began if that is known.
    pub cause: String,
    /// The effects.
    pub effects: Vec<String>,
    /// The fix that ends the problem, or else what to inspect or change. JSON has its text, and the fix as `fix`.
    #[serde(flatten, serialize_with = "serialize_next")]
    pub next: Next,
    /// The measurements behind the text.
    pub evidence: Evidence,
    /// When it began. The evaluation fills this in if the rule does not know.
    #[serde(flatten, serialize_with = "serialize_since")]
    pub since: Option<Since>,
    /// Whether current evidence shows it. Otherwise it is the last known state of a subject that is not cleared yet.
    #[serde(skip)]
    pub is_current: bool,
    /// The check of the rule that has found it. The evaluation fills this in.
    #[serde(skip)]
    pub check: Option<CheckId>,
}

/// The start of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Since {
    /// The time, in milliseconds since the epoch.
    pub ms: i64,
    /// Whether that is only when it was first seen, so that it may have begun earlier.
    pub or_earlier: bool,
}

fn serialize_next<S: Serializer>(next: &Next, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serializer.serialize_map(Some(2))?;
    fields.serialize_entry("next", next)?;
    fields.serialize_entry("fix", &next.fix())?;
    fields.end()
}

fn serialize_since<S: Serializer>(since: &Option<Since>, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serializer.serialize_map(Some(2))?;
    fields.serialize_entry("since", &since.map(|since| logbus_text::times::rfc3339(since.ms)))?;
    fields.serialize_entry("since_or_earlier", &since.is_none_or(|since| since.or_earlier))?;
    fields.end()
}

impl Finding {
    /// Returns the key that sorts the most urgent finding first. A disk with space left has not broken anything yet,
    /// and a guess may be no problem at all.
    pub fn urgency(&self) -> (Severity, bool) {
        let full = f64::from(logbus_ops::log_dirs::FULL_PERCENT);
        let has_space = matches!(self.evidence, Evidence::Disk { used_percent, .. } if used_percent < full);
        (self.severity, has_space || self.is_guess())
    }

    /// Creates a finding without effects or evidence.
    pub fn new(kind: Kind, subject: Subject, severity: Severity, cause: String, next: impl Into<Next>) -> Finding {
        Finding {
            id: FindingId { kind, subject },
            severity,
            cause,
            effects: Vec::new(),
            next: next.into(),
            evidence: Evidence::None,
            since: None,
            is_current: true,
            check: None,
        }
    }

    /// Sets the time at which the evidence says that it began.
    #[must_use]
    pub fn began_at(self, ms: Option<i64>) -> Finding {
        Finding { since: ms.map(|ms| Since { ms, or_earlier: false }), ..self }
    }

    /// Returns whether it is about a broker that is down, and not only unreachable from this machine.
    pub fn is_broker_down(&self) -> bool {
        matches!(self.evidence, Evidence::Broker { state, .. } if state != Outage::UnreachableFromHere)
    }

    /// Returns whether it is about the out-of-sync replicas of a demoted broker.
    pub const fn is_demotion(&self) -> bool {
        matches!(self.evidence, Evidence::Replication(Replication { reason: replication::Reason::Demoted, .. }))
    }

    /// Returns the effects on partitions, if it is about a broker, a disk or partitions.
    pub const fn impact(&self) -> Option<Impact> {
        match &self.evidence {
            Evidence::Broker { impact, .. }
            | Evidence::LogDirs { impact, .. }
            | Evidence::Disk { impact, .. }
            | Evidence::Replication(Replication { impact, .. })
            | Evidence::Partitions { impact } => Some(*impact),
            _ => None,
        }
    }

    /// Returns whether it only says that nothing is known about a group. `--strict` counts that as unknown.
    pub const fn is_guess(&self) -> bool {
        matches!(self.id.kind, Kind::GroupUndeclared)
    }

    /// Returns whether it is about a group that may be healthy, and only between two rare commits.
    pub const fn is_presumed(&self) -> bool {
        matches!(self.evidence, Evidence::Group { is_presumed: true, .. } | Evidence::Late { is_presumed: true, .. })
    }

    /// Returns whether a group only exceeds a threshold, whatever its verdict. That starts no alert.
    pub const fn is_threshold(&self) -> bool {
        matches!(self.evidence, Evidence::GroupLimit { .. })
    }

    /// Returns whether it comes from a stored alert, and no rule of this process has found it.
    pub const fn is_restored(&self) -> bool {
        self.check.is_none()
    }

    /// Returns the topic and the partition in which a group has this problem.
    pub fn partition(&self) -> Option<(&str, i32)> {
        match &self.evidence {
            Evidence::Group { topic, partition, .. }
            | Evidence::Late { topic, partition, .. }
            | Evidence::DeletedUnread { topic, partition, .. } => Some((topic, *partition)),
            _ => None,
        }
    }

    /// Returns whether a group is stuck in that partition before its first commit.
    pub const fn is_uncommitted(&self) -> bool {
        matches!(self.id.kind, Kind::GroupStalled | Kind::GroupStopped | Kind::GroupRebalancing)
            && matches!(self.evidence, Evidence::Group { is_uncommitted: true, .. })
    }

    /// Returns whether the problem makes other data unavailable.
    pub const fn hides_data(&self) -> bool {
        match &self.evidence {
            Evidence::Broker { state, impact, .. } => {
                matches!(state, Outage::Unreachable | Outage::UnreachableFromHere) || impact.offline > 0
            }
            Evidence::LogDirs { impact, .. } | Evidence::Partitions { impact } => impact.offline > 0,
            _ => matches!(self.id.kind, Kind::ClusterUnreachable | Kind::NoController | Kind::WrongAddress),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = match self.effects[..] {
            [] => "",
            _ if matches!(self.evidence, Evidence::Group { .. } | Evidence::Late { reason: Some(_), .. }) => "; ",
            _ => ": ",
        };
        write!(f, "{}{separator}{}", self.cause, self.effects.join(", "))
    }
}

/// The way in which a broker is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outage {
    /// The cluster lists it as live, but it does not respond.
    Unreachable,
    /// It is not down: its advertised address does not work from this machine.
    UnreachableFromHere,
    /// It is registered, but fenced.
    Fenced,
    /// Only the replica lists name it.
    NotRegistered,
}

/// The effects of one cause on partitions and groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Impact {
    /// Replicas that are unavailable or out of sync.
    pub replicas: usize,
    /// Partitions without a reachable leader.
    pub offline: usize,
    /// Partitions that have a leader, but reject writes with `acks=all`.
    pub under_min_isr: usize,
    /// Groups that consume topics with offline partitions.
    pub groups: usize,
}

/// The measurements behind a finding. In JSON it is an object with the variant's fields, or null.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Evidence {
    /// The ID says it all.
    None,
    /// A broker that is down.
    Broker {
        /// The way in which it is down.
        state: Outage,
        /// The effects.
        impact: Impact,
        /// The first 100 of its offline partitions.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        offline_partitions: Vec<OfflinePartition>,
        /// The topics that refuse writes because their `min.insync.replicas` needs every replica.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        topics_without_spare_replica: Vec<String>,
    },
    /// A broker's offline log directories.
    LogDirs {
        /// Their number.
        offline_dirs: usize,
        /// The effects.
        impact: Impact,
    },
    /// Committed records that are gone.
    LostRecords(LostRecords),
    /// An end offset that went backward.
    Rewind(Rewind),
    /// Records that a broker has set aside.
    SetAside(SetAsideRecords),
    /// A broker's fullest disk.
    Disk {
        /// The usage.
        used_percent: f64,
        /// The effects.
        impact: Impact,
        /// What fills it.
        #[serde(flatten)]
        content: DiskContent,
    },
    /// The forecast of a full disk.
    FillingDisk(FillingDisk),
    /// The forecast that retention deletes unread records.
    ExpiringBacklog(ExpiringBacklog),
    /// Segments that wait for their upload.
    Uploads(UploadBacklog),
    /// Remote offsets without a segment.
    RemoteMetadata(MissingMetadata),
    /// Objects in the bucket that a broker reports.
    RemoteObjects(RemoteObjects),
    /// Unhealthy partitions.
    Partitions {
        /// The effects.
        impact: Impact,
    },
    /// Out-of-sync replicas on running brokers.
    Replication(Replication),
    /// A broker's advertised address.
    Address(WrongAddress),
    /// A broker that stores records slowly.
    SlowBroker(SlowBroker),
    /// A client whose writes are refused or throttled.
    Producer(BlockedProducer),
    /// A topic whose storage does not do what its configs say.
    Topic(TopicStorage),
    /// The evidence of a recorded survey, as it was written.
    Recorded(serde_json::Value),
    /// A group's lag.
    Group {
        /// The unread records in the partitions that responded.
        lag: u64,
        /// The topic of the worst partition.
        topic: String,
        /// The worst partition.
        partition: i32,
        /// The number of partitions with this problem.
        partitions: usize,
        /// Whether a healthy consumer that commits rarely could still look the same.
        is_presumed: bool,
        /// Whether the group has no committed offset for the worst partition.
        is_uncommitted: bool,
        /// Why the group is behind, if the evidence decides that.
        reason: Option<Reason>,
    },
    /// A topic that members with different subscriptions share.
    Subscriptions(Box<Overlap>),
    /// A backlog that is older than its group's limit, and does not shrink.
    Late {
        /// The age of the oldest unread record.
        value: f64,
        /// The limit.
        limit: f64,
        /// The unit of both.
        unit: Unit,
        /// The unread records in the partitions that responded.
        lag: u64,
        /// The topic of the worst partition.
        topic: String,
        /// The worst partition.
        partition: i32,
        /// Whether polls have yet to confirm it.
        is_presumed: bool,
        /// Why the group is behind, if the evidence decides that.
        reason: Option<Reason>,
    },
    /// Records that were deleted before a group read them.
    DeletedUnread {
        /// Their number.
        records: i64,
        /// The topic of the partition that lost most.
        topic: String,
        /// That partition.
        partition: i32,
        /// The number of partitions that lost some.
        partitions: usize,
        /// Whether a healthy consumer may have read them, and not have committed yet.
        is_presumed: bool,
    },
    /// An open transaction.
    Transaction {
        /// Its producer.
        producer_id: i64,
        /// Its age.
        open_ms: i64,
        /// The number of partitions that it blocks.
        partitions: usize,
        /// Their topics.
        topics: Vec<String>,
        /// The groups that wait behind it.
        groups: Vec<String>,
    },
    /// A connector.
    Connector {
        /// The number of its tasks.
        tasks: usize,
        /// The IDs of the failed ones.
        failed_tasks: Vec<u32>,
    },
    /// A group that exceeds a threshold of `health`, whatever its verdict.
    GroupLimit {
        /// The value, if it has one.
        value: Option<f64>,
        /// The limit.
        limit: f64,
        /// The unit of both.
        unit: Unit,
        /// Why the group is behind, if the evidence decides that.
        reason: Option<Reason>,
    },
    /// A value above its limit.
    Limit {
        /// The value, if it could be measured.
        value: Option<f64>,
        /// The limit.
        limit: f64,
        /// The unit of both.
        unit: Unit,
    },
}
