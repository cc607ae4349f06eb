//! The result of a measurement: one row per group and topic.

use std::ops::Deref;

use serde::Serialize;

use super::Next;
use super::description::{consumed_percent, describe_partition, is_too_early, with_separators};
use crate::groups::{DescribedGroup, PartitionLag};
use logbus_lag::{Assessment, Condition, Excuse, Gap, Policy, ReadError, Supervision, is_rebalancing};
use logbus_model::{OFFSETS_TOPIC, SortRows as _, plural};

/// The description of the group of a paused or stopped connector.
pub const PAUSED: &str = "inactive: its connector is paused or stopped";

/// A group's lag on one topic.
#[derive(Clone, Debug, Serialize)]
pub struct TopicLag {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The group's state.
    pub state: String,
    /// Number of members.
    pub members: usize,
    /// Number of records not yet consumed, including partitions without a committed offset. `None` if the lag of a
    /// partition is unknown. In that case, [`TopicLag::min_unread`] gives a lower bound.
    pub lag: Option<i64>,
    /// Age of the oldest unread record, in milliseconds.
    pub lag_ms: Option<i64>,
    /// Number of records that were deleted before the group read them.
    pub deleted_unread: i64,
    /// Records produced per second, from the growth of the log end offsets during the sample. Without a sample, it is
    /// an estimate from record timestamps.
    pub records_in_per_second: Option<f64>,
    /// Records consumed per second, over the sample, or over the latest commits if the sample is too short.
    pub records_out_per_second: Option<f64>,
    /// Milliseconds until the lag reaches zero at these rates.
    pub drains_in_ms: Option<i64>,
    /// The condition of the worst partition. One whose offsets are unavailable does not hide a problem in another.
    pub condition: Condition,
    /// The partitions that the description applies to, largest lag first. Empty if it applies to all, or is ok.
    pub worst: Vec<i32>,
    /// The index in `partitions` of the one that the description is about.
    #[serde(skip)]
    pub example: usize,
    /// The lag and condition of each partition.
    pub partitions: Vec<PartitionVerdict>,
    /// One for each partition.
    #[serde(skip)]
    pub assessments: Vec<Assessment>,
    /// Whether the group is a share group.
    #[serde(skip)]
    pub is_share: bool,
}

impl TopicLag {
    /// Sums up the partitions of one topic.
    pub fn new(group: &DescribedGroup, measured: &[Measured]) -> TopicLag {
        let partitions: Vec<PartitionVerdict> = measured.iter().map(Measured::verdict).collect();
        let assessments: Vec<Assessment> = measured.iter().map(|each| each.assessment).collect();
        let Worst { condition, example, ids } = Worst::of(&partitions, &assessments);

        // A sum over some of the partitions would understate each figure just when it matters most.
        let is_complete = partitions.iter().all(|p| !p.is_unknown());
        let total = |rate: fn(&Measured) -> Option<f64>| {
            let mut existing = measured.iter().filter(|each| each.row.error.is_none()).peekable();
            existing.peek().filter(|_| is_complete)?;
            existing.map(rate).sum::<Option<f64>>().map(f64::abs)
        };

        let is_draining = match condition {
            Condition::FallingBehind => consumed_percent(&assessments[example]) >= 100,
            condition => condition == Condition::CatchingUp,
        };
        // The topic is drained when its last consumer has finished.
        let drain_seconds = assessments.iter().filter_map(|assessment| assessment.drains_in_s).reduce(f64::max);

        TopicLag {
            group: group.group.clone(),
            topic: partitions[0].topic.clone(),
            state: group.state.clone(),
            members: group.members.len(),
            lag: partitions.iter().filter_map(|p| p.lag).reduce(|a, b| a + b).filter(|_| is_complete),
            lag_ms: partitions.iter().filter_map(|p| p.lag_ms).max().filter(|_| is_complete),
            deleted_unread: partitions.iter().map(|p| p.deleted_unread).sum(),
            records_in_per_second: total(|each| each.in_rate),
            records_out_per_second: total(|each| each.out_rate),
            drains_in_ms: drain_seconds.filter(|_| is_draining).map(|seconds| (seconds * 1e3) as i64),
            condition,
            worst: ids,
            example,
            partitions,
            assessments,
            is_share: group.is_share(),
        }
    }

    /// Returns each partition with its assessment.
    pub fn assessed(&self) -> impl Iterator<Item = (&PartitionVerdict, &Assessment)> + Clone {
        self.partitions.iter().zip(&self.assessments)
    }

    /// Returns the group's role on this topic, and its time limit.
    pub fn supervision(&self, policy: &Policy) -> Supervision {
        Supervision::of(policy.expectation(&self.group), &self.assessments)
    }

    /// Describes the condition, and the partitions that it applies to.
    pub fn describe(&self) -> String {
        let has_excuse = |excuse| self.assessments.iter().any(|verdict| verdict.excuse == Some(excuse));
        match self.condition {
            Condition::Unsubscribed => self.condition.label().to_owned(),
            Condition::NoCommits if has_excuse(Excuse::NeverCommitted) => {
                "ok: the group commits only its other topics".to_owned()
            }
            Condition::Inactive if has_excuse(Excuse::Paused) => self.with_deleted(PAUSED),
            Condition::Inactive => self.with_deleted("inactive: no consumer is running"),
            Condition::BetweenRuns => self.with_deleted("ok: between two runs of a job"),
            Condition::Pending => match self.assessments.iter().find_map(|verdict| gap_hint(verdict, &self.topic)) {
                Some(hint) => format!("{}; {hint}", self.reason()),
                None => self.reason(),
            },
            Condition::Idle if self.members > 0 => "no offset committed, and no new records".to_owned(),
            Condition::Ok | Condition::CatchingUp if self.members > 0 && !self.keeps_up() => {
                format!("ok; {}", self.reason())
            }
            Condition::CatchingUp if self.keeps_up() => self.with_deleted(self.condition.label()),
            _ => self.reason(),
        }
    }

    /// Returns the partitions that a limit applies to: all but those whose records a running consumer has skipped.
    pub fn limited(&self) -> impl Iterator<Item = &PartitionVerdict> {
        self.assessed().filter(|(_, verdict)| !verdict.is_skipped).map(|(partition, _)| partition)
    }

    /// Describes the example partition, and names those that are like it.
    fn reason(&self) -> String {
        let PartitionVerdict { condition, description, .. } = &self.partitions[self.example];
        let mut text = match (condition, places(&self.topic, &self.worst)) {
            // Name the partitions: a plain "no commits" would contradict the consume rate of the others.
            (Condition::Stalled, Some(places)) => format!("stalled: no commits for {places}"),
            (Condition::Stalled, None) if self.members == 0 => "stalled: keeps committing the same offset".to_owned(),
            (_, Some(places)) => format!("{description} ({places})"),
            (_, None) => description.clone(),
        };

        let unknown = self.unknown_partitions();
        if unknown > 0 && !matches!(self.condition, Condition::Unknown | Condition::Deleted) {
            text.push_str(&format!("; lag unknown in {unknown} of {} partitions", self.partitions.len()));
        }
        if self.lag > Some(0) && self.min_unread() == 0 {
            text.push_str("; only markers or aborted records are left");
        }
        if matches!(condition, Condition::Pending | Condition::Stalled | Condition::Idle | Condition::NoCommits) {
            if is_rebalancing(&self.state) {
                text.push_str("; rebalancing now");
            } else if self.members == 0 && *condition != Condition::Stalled {
                text.push_str("; no members");
            }
        }
        self.with_deleted(&text)
    }

    /// Returns whether the group keeps up, and has a committed offset in every partition.
    fn keeps_up(&self) -> bool {
        matches!(self.partitions[self.example].condition, Condition::Ok | Condition::CatchingUp)
    }

    /// Returns whether there is more to say than that the group keeps up, or that it is too early to tell.
    pub(super) fn is_notable(&self) -> bool {
        !self.keeps_up() && !is_too_early(&self.assessments[self.example])
    }

    fn with_deleted(&self, text: &str) -> String {
        match self.deleted_unread {
            ..=0 => text.to_owned(),
            records => format!("{text}; {} deleted unread", plural(with_separators(records), "record")),
        }
    }

    /// Returns the number of partitions whose lag is unknown, for example because they have no leader.
    pub fn unknown_partitions(&self) -> usize {
        self.partitions.iter().filter(|p| p.is_unknown()).count()
    }

    /// Returns the lag without the partitions whose lag is unknown, and without those in which only transaction markers
    /// and aborted records are left.
    pub fn min_unread(&self) -> i64 {
        self.partitions.iter().map(PartitionVerdict::min_unread).sum()
    }

    /// Returns whether a committed offset is past the log end offset, which makes the lag unreliable.
    pub fn is_past_end(&self) -> bool {
        self.partitions.iter().any(|p| p.condition == Condition::PastEnd)
    }
}

/// A group's position in one partition, with its verdict.
#[derive(Clone, Debug, Serialize)]
pub struct PartitionVerdict {
    /// The offsets and the lag.
    #[serde(flatten)]
    pub standing: PartitionLag,
    /// Age of the oldest unread record, in milliseconds.
    pub lag_ms: Option<i64>,
    /// Timestamp of that record, in milliseconds since the Unix epoch. A live display uses it to keep the age current.
    pub waiting_since_ms: Option<i64>,
    /// Number of records that were deleted before the group read them.
    pub deleted_unread: i64,
    /// What the group is doing in this partition.
    pub condition: Condition,
    /// The same with its details, for messages.
    #[serde(skip)]
    pub description: String,
}

impl PartitionVerdict {
    /// Returns the lag, or 0 if it is unknown or only transaction markers and aborted records are left.
    pub fn min_unread(&self) -> i64 {
        self.lag.filter(|_| self.lag_ms != Some(0) || self.waiting_since_ms.is_some()).unwrap_or(0)
    }
}

impl Deref for PartitionVerdict {
    type Target = PartitionLag;

    fn deref(&self) -> &PartitionLag {
        &self.standing
    }
}

/// Everything that was measured in one partition.
#[derive(Debug)]
pub struct Measured {
    /// The offsets.
    pub row: PartitionLag,
    /// The result of the state machine.
    pub assessment: Assessment,
    /// The first unread item, if it could be read.
    pub next: Option<Next>,
    /// The open transaction that blocks it.
    pub held_by: Option<String>,
    /// The records produced per second.
    pub in_rate: Option<f64>,
    /// The records consumed per second.
    pub out_rate: Option<f64>,
}

impl Measured {
    fn verdict(&self) -> PartitionVerdict {
        let row = &self.row;
        let waiting_since_ms = self.next.and_then(Next::written);
        let has_nothing = self.next == Some(Next::Nothing) || row.lag == Some(0);
        let lost = self.assessment.lost.filter(|_| row.committed.is_none()).unwrap_or(0);
        let description =
            describe_partition(&self.assessment, row.offsets().ok(), row.reason().as_deref(), self.held_by.as_deref());

        PartitionVerdict {
            standing: row.clone(),
            // Zero would mean that only markers are left.
            lag_ms: if has_nothing { Some(0) } else { self.assessment.age.map(|age| age.ms.max(1)) },
            waiting_since_ms,
            deleted_unread: row.position().map_or(0, |position| position.deleted_unread()).max(lost),
            condition: self.assessment.shown(),
            description,
        }
    }
}

/// Describes the evidence that is missing about a group on a topic, and why. It names an ACL only after a denial.
pub fn gap_hint(verdict: &Assessment, topic: &str) -> Option<String> {
    let (evidence, source) = match verdict.gap? {
        Gap::Record => ("its next record", format!("topic {topic}")),
        Gap::History => ("its recent commits", OFFSETS_TOPIC.to_owned()),
    };
    Some(match verdict.read_error {
        Some(ReadError::Denied) => format!("inspecting {evidence} needs the Read ACL on {source}"),
        Some(ReadError::TimedOut) => format!("reading {evidence} from {source} timed out"),
        Some(ReadError::Unavailable) => format!("{evidence} could not be read, because {source} is unavailable"),
        Some(ReadError::Undecodable) => format!("{evidence} could not be read, because {source} has an invalid record"),
        None => format!("{evidence} could not be read from {source}"),
    })
}

fn places(topic: &str, partitions: &[i32]) -> Option<String> {
    match partitions {
        [] => None,
        [one] => Some(format!("{topic}-{one}")),
        [first, more @ ..] => Some(format!("{topic}-{first} and {} more", more.len())),
    }
}

/// The partitions of a topic that its description is about.
struct Worst {
    condition: Condition,
    example: usize,
    ids: Vec<i32>,
}

impl Worst {
    fn of(partitions: &[PartitionVerdict], assessments: &[Assessment]) -> Worst {
        let rank = |each: &Assessment| if each.condition.is_outage() { Condition::Unknown } else { each.shown() };
        let ranks = Vec::from_iter(assessments.iter().map(rank));
        let condition = ranks.iter().copied().max().unwrap_or_default();

        // Records without a commit count as lag, so the description names them even if the group keeps up elsewhere.
        let named = match condition {
            Condition::Ok | Condition::CatchingUp if ranks.contains(&Condition::Idle) => Condition::Idle,
            condition => condition,
        };
        let mut alike = Vec::from_iter((0..ranks.len()).filter(|index| ranks[*index] == named));
        alike.sort_rows_by_key(|index| std::cmp::Reverse(partitions[*index].lag));

        let is_named = match named {
            Condition::Ok | Condition::CatchingUp | Condition::Unsubscribed => false,
            // Their descriptions have a number that is specific to one partition.
            Condition::FallingBehind | Condition::Rewound | Condition::PastEnd => partitions.len() > 1,
            _ => alike.len() < partitions.len(),
        };
        let ids = alike.iter().map(|index| partitions[*index].partition).filter(|_| is_named).collect();
        Worst { condition, example: alike[0], ids }
    }
}
