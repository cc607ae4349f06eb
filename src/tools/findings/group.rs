//! The verdict on a group, which is that of its worst partition.

use serde::{Serialize, Serializer};

use crate::cluster::count;
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::SuggestedCommand;
use logbus_ops::groups::Unavailable;
use logbus_ops::health::{Check, CheckId, Level, Unit};
use logbus_ops::lag::{TopicLag, Verdict};

/// The condition of a group, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// The group keeps up.
    Ok,
    /// The group is working off a backlog.
    CatchingUp,
    /// The group has not been observed for long enough.
    Pending,
    /// The group's offsets are unavailable or stale.
    Unknown,
    /// The group has not committed an offset.
    NoCommits,
    /// The group has a lag and no consumer.
    Stopped,
    /// The group consumes more slowly than records arrive.
    FallingBehind,
    /// The group has consumers and a lag, but does not advance.
    Stalled,
    /// Rebalances keep the group from catching up.
    Rebalancing,
    /// An open transaction blocks the group.
    HeldBack,
    /// A committed offset moved back.
    Rewound,
    /// A committed offset is past the log end offset.
    PastEnd,
    /// The leader of one of its partitions does not respond.
    LeaderUnreachable,
    /// One of its partitions has no leader.
    Offline,
}

impl Condition {
    /// Classifies the verdict on a partition.
    pub fn of(verdict: &Verdict, has_backlog: bool) -> Condition {
        match verdict {
            Verdict::Ok if has_backlog => Condition::CatchingUp,
            Verdict::Ok => Condition::Ok,
            Verdict::NotKnownYet | Verdict::OthersFirst { .. } | Verdict::NoCommitSeen { .. } => Condition::Pending,
            Verdict::Untold { reason } => match Unavailable::parse(reason) {
                Some(Unavailable::NoLeader) => Condition::Offline,
                Some(Unavailable::LeaderUnreachable) => Condition::LeaderUnreachable,
                Some(Unavailable::Deleted | Unavailable::Denied) | None => Condition::Unknown,
            },
            Verdict::NoCommits => Condition::NoCommits,
            Verdict::Stopped => Condition::Stopped,
            Verdict::FallingBehind { .. } => Condition::FallingBehind,
            Verdict::Stalled => Condition::Stalled,
            Verdict::Rebalancing { .. } => Condition::Rebalancing,
            Verdict::HeldBack { .. } => Condition::HeldBack,
            Verdict::Rewound { .. } => Condition::Rewound,
            Verdict::PastEnd { .. } => Condition::PastEnd,
        }
    }

    /// Returns the level.
    pub const fn level(self) -> Level {
        match self {
            Condition::Ok | Condition::CatchingUp => Level::Ok,
            Condition::Pending | Condition::Unknown | Condition::NoCommits => Level::Unknown,
            Condition::Stopped => Level::Warn,
            _ => Level::Fail,
        }
    }

    /// Returns the stable name for JSON.
    pub const fn name(self) -> &'static str {
        self.row().0
    }

    /// Returns the stable value of the `verdict` label in metrics.
    pub const fn label(self) -> &'static str {
        self.row().1
    }

    /// Returns the name, the label and the kind of finding.
    const fn row(self) -> (&'static str, &'static str, Option<Kind>) {
        match self {
            Condition::Ok => ("ok", "ok", None),
            Condition::CatchingUp => ("catching-up", "catching up", None),
            Condition::Pending => ("pending", "unknown", None),
            Condition::Unknown => ("unknown", "unknown", None),
            Condition::NoCommits => ("no-commits", "no commits", None),
            Condition::Stopped => ("stopped", "stopped", Some(Kind::GroupStopped)),
            Condition::FallingBehind => ("falling-behind", "falling behind", Some(Kind::GroupFallingBehind)),
            Condition::Stalled => ("stalled", "stalled", Some(Kind::GroupStalled)),
            Condition::Rebalancing => ("rebalancing", "rebalancing", Some(Kind::GroupRebalancing)),
            Condition::HeldBack => ("held-back", "held back", Some(Kind::GroupHeldBack)),
            Condition::Rewound => ("rewound", "rewound", Some(Kind::GroupRewound)),
            Condition::PastEnd => ("past-end", "past the log end", Some(Kind::GroupPastEnd)),
            // These are effects of a finding about a broker or its partitions.
            Condition::LeaderUnreachable => ("leader-unreachable", "stalled", None),
            Condition::Offline => ("offline", "stalled", None),
        }
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A group's state in one partition.
#[derive(Debug)]
pub struct PartitionState<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition's index.
    pub partition: i32,
    /// The lag, or 0 if it is unknown.
    pub lag: u64,
    /// The verdict of `ops::lag`.
    pub verdict: Verdict,
    /// Whether more is unread than arrives between commits.
    pub has_backlog: bool,
}

/// The verdict on a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GroupVerdict {
    /// The group.
    pub group: String,
    /// The condition.
    pub condition: Condition,
    /// The description, with the reason.
    pub text: String,
    /// The unread records in the partitions that responded.
    pub lag: u64,
    /// The partition with the most lag among those in this condition.
    pub worst: Option<(String, i32)>,
    /// The number of partitions in this condition.
    pub partitions: usize,
}

impl GroupVerdict {
    /// Returns the verdict on a group that could not be evaluated.
    pub fn unknown(group: &str, text: String) -> GroupVerdict {
        GroupVerdict {
            group: group.to_owned(),
            condition: Condition::Unknown,
            text,
            lag: 0,
            worst: None,
            partitions: 0,
        }
    }

    /// Evaluates a group from its rows of `ops::lag`.
    pub fn of_rows(group: &str, rows: &[TopicLag]) -> GroupVerdict {
        let states = rows.iter().flat_map(|row| &row.partitions).map(|p| PartitionState {
            topic: &p.topic,
            partition: p.partition,
            lag: p.lag.unwrap_or(0).unsigned_abs(),
            verdict: p.verdict.clone(),
            has_backlog: p.has_old_records() && rows.iter().any(|r| r.drains_in_s.is_some() && r.topic == p.topic),
        });
        GroupVerdict::of(group, states)
    }

    /// Evaluates a group from its partitions. There may be tens of thousands, so only the worst one is formatted.
    pub fn of<'a>(group: &str, states: impl Iterator<Item = PartitionState<'a>>) -> GroupVerdict {
        let mut worst: Option<(Condition, PartitionState<'a>)> = None;
        let (mut lag, mut total, mut partitions) = (0u64, 0, 0);
        for state in states {
            (lag, total) = (lag.saturating_add(state.lag), total + 1);
            let condition = Condition::of(&state.verdict, state.has_backlog);
            match &worst {
                Some((known, _)) if *known > condition => continue,
                Some((known, at)) if *known == condition => {
                    partitions += 1;
                    if at.lag >= state.lag {
                        continue;
                    }
                }
                _ => partitions = 1,
            }
            worst = Some((condition, state));
        }
        let Some((condition, at)) = worst else {
            return GroupVerdict {
                condition: Condition::NoCommits,
                ..GroupVerdict::unknown(group, "no commits".into())
            };
        };
        let places = match partitions {
            all if all == total => String::new(),
            1 => format!(" ({}-{})", at.topic, at.partition),
            n => format!(" ({}-{} and {} more)", at.topic, at.partition, n - 1),
        };
        let text = match condition {
            Condition::Ok | Condition::CatchingUp => condition.label().to_owned(),
            Condition::Offline => format!("stalled: {} offline", count(partitions, "partition")),
            Condition::LeaderUnreachable => format!("stalled: {} unreachable", count(partitions, "partition")),
            Condition::Pending => format!("not known yet{places}"),
            _ => format!("{}{places}", at.verdict),
        };
        let worst = Some((at.topic.to_owned(), at.partition));
        GroupVerdict { group: group.to_owned(), condition, text, lag, worst, partitions }
    }

    /// Returns a description for narrow screens.
    pub fn short(&self) -> String {
        match self.condition {
            Condition::Offline => format!("{} offline", self.partitions),
            Condition::LeaderUnreachable => format!("{} unreachable", self.partitions),
            Condition::Pending => "not known yet".to_owned(),
            Condition::FallingBehind => "behind".to_owned(),
            other => other.label().to_owned(),
        }
    }

    /// Returns a sentence such as `group billing is stalled: has members but no commits`.
    pub fn sentence(&self) -> String {
        let link = if matches!(self.condition, Condition::NoCommits | Condition::PastEnd) { ":" } else { " is" };
        format!("group {}{link} {}", self.group, self.text)
    }

    /// Returns the finding, if the group has a problem of its own.
    pub fn finding(&self) -> Option<Finding> {
        let (kind, severity) = (self.condition.row().2?, Severity::of(self.condition.level())?);
        let (topic, partition) = self.worst.clone()?;
        let evidence = Evidence::Group { lag: self.lag, topic, partition, partitions: self.partitions };
        let subject = Subject::Group(self.group.clone());
        Some(Finding { evidence, ..Finding::new(kind, subject, severity, self.sentence(), self.next()) })
    }

    fn next(&self) -> String {
        SuggestedCommand::new("lag").arg(&self.group).into()
    }
}

/// Returns the health check for these groups. Unless `is_complete`, there may be others with a problem.
pub fn check(groups: &[GroupVerdict], is_complete: bool) -> Check {
    let problems = groups.iter().filter(|group| group.condition.level() <= Level::Warn).count();
    let worst = groups.iter().max_by_key(|group| (group.condition, group.lag));
    let (level, value, detail, next) = match (worst.filter(|group| group.condition.level() != Level::Ok), is_complete) {
        (Some(worst), _) if problems > 0 => {
            let more = if problems > 1 { format!(", and {} more", problems - 1) } else { String::new() };
            (worst.condition.level(), Some(problems as f64), worst.sentence() + &more, Some(worst.next()))
        }
        (_, false) => (Level::Unknown, None, "not all groups could be checked".to_owned(), None),
        (Some(worst), true) => (Level::Unknown, None, format!("{}: {}", worst.group, worst.text), None),
        (None, true) => (Level::Ok, Some(0.0), String::new(), None),
    };
    Check { check: CheckId::Groups.title(), level, value, limit: 0.0, unit: Unit::Count, detail, next }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(partitions: Vec<(u64, Verdict)>) -> GroupVerdict {
        let state =
            |(partition, (lag, verdict))| PartitionState { topic: "t", partition, lag, verdict, has_backlog: false };
        GroupVerdict::of("g", (0..).zip(partitions).map(state))
    }

    #[test]
    fn a_stalled_partition_outranks_a_larger_lag() {
        let verdict = group(vec![(9_000, Verdict::FallingBehind { percent: 50 }), (1, Verdict::Stalled)]);
        let finding = verdict.finding().unwrap();
        assert_eq!(finding.id.to_string(), "group-stalled:g");
        assert_eq!(finding.cause, "group g is stalled: has members but no commits (t-1)");
    }

    #[test]
    fn the_check_passes_only_if_every_group_is_known_to_keep_up() {
        let level = |verdict, is_complete| check(&[group(vec![(1, verdict)])], is_complete).level;
        assert_eq!(level(Verdict::Ok, true), Level::Ok);
        assert_eq!(level(Verdict::Ok, false), Level::Unknown);
        assert_eq!(level(Verdict::NotKnownYet, true), Level::Unknown);
        assert_eq!(level(Verdict::Stalled, false), Level::Fail);
    }

    #[test]
    fn failing_verdicts_keep_their_released_metric_labels() {
        let verdicts = [
            Verdict::Stalled,
            Verdict::FallingBehind { percent: 36 },
            Verdict::Rebalancing { rejoins: 3, seconds: 9 },
            Verdict::HeldBack { whose: "transaction t".into() },
            Verdict::Rewound { records: 5 },
            Verdict::PastEnd { committed: 9, end: 1 },
        ];
        assert_eq!(
            verdicts.map(|verdict| Condition::of(&verdict, false).label()),
            ["stalled", "falling behind", "rebalancing", "held back", "rewound", "past the log end"]
        );
    }
}
