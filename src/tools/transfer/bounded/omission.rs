//! The words in which every frontend reports what a read left out.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{At, READ_HINT, is_unreadable_log};
use logbus_model::format::grouped;
use logbus_model::{ErrorCode, SuggestedCommand, plural};

/// Maximum number of partitions that a message lists.
const MAX_LISTED: usize = 10;

/// Offsets in some partitions of a topic. Its size is fixed, so that it fits in a cursor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OffsetCount {
    /// One of the partitions.
    pub first_partition: i32,
    /// Number of partitions.
    pub partitions: u64,
    /// Number of offsets. Transaction markers and compacted records count too.
    pub offsets: u64,
}

impl OffsetCount {
    /// Adds offsets of another partition.
    pub(crate) fn add(&mut self, partition: i32, offsets: u64) {
        if offsets > 0 {
            self.first_partition = if self.partitions == 0 { partition } else { self.first_partition };
            self.partitions = self.partitions.saturating_add(1);
            self.offsets = self.offsets.saturating_add(offsets);
        }
    }

    fn by_topic<'a>(counts: impl Iterator<Item = (&'a At, u64)>) -> impl Iterator<Item = (String, OffsetCount)> {
        let mut gaps: BTreeMap<String, OffsetCount> = BTreeMap::new();
        for ((topic, partition), offsets) in counts.filter(|(_, offsets)| *offsets > 0) {
            gaps.entry(topic.clone()).or_default().add(*partition, offsets);
        }
        gaps.into_iter()
    }

    fn describe(&self, topic: &str) -> String {
        let offsets = plural(grouped(self.offsets), "offset");
        match self.partitions {
            1 => format!("{offsets} of {topic}-{}", self.first_partition),
            count => format!("{offsets} in {} partitions of {topic}", grouped(count)),
        }
    }
}

/// The reason why a partition cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// It has no leader.
    NoLeader,
    /// Its leader cannot read the log. The text is that of the error code.
    Unreadable(&'static str),
    /// Anything else, as a clause.
    Other(String),
}

impl From<ErrorCode> for Outage {
    fn from(code: ErrorCode) -> Outage {
        match code {
            ErrorCode::LeaderNotAvailable => Outage::NoLeader,
            code if is_unreadable_log(code) => Outage::Unreadable(code.message().trim_end_matches('.')),
            other => Outage::Other(Outage::reason(other).trim_end_matches('.').to_owned()),
        }
    }
}

impl Outage {
    /// Describes why the offsets of a partition are unknown.
    pub fn reason(code: ErrorCode) -> &'static str {
        match code {
            ErrorCode::LeaderNotAvailable => "it has no leader",
            ErrorCode::BrokerNotAvailable => "its leader does not respond",
            other => other.message(),
        }
    }
}

/// Something that a read left out of a topic. It is displayed as the fact, followed by the next command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Omission {
    /// Offsets behind open transactions.
    HeldBack(String, OffsetCount),
    /// Offsets that were deleted before the read reached them.
    Deleted(String, OffsetCount),
    /// Partitions that could not be read.
    Unreachable(String, Vec<i32>, Outage),
    /// Keys and values that a search could not examine, with their number if it is known.
    Uncompared(String, Option<u64>),
}

impl Omission {
    /// Reports held back ranges, once for each topic.
    pub fn held_back<'a>(ranges: impl Iterator<Item = (&'a At, Range<i64>)>) -> Vec<Omission> {
        let counts = ranges.map(|(at, offsets)| (at, offsets.end.abs_diff(offsets.start)));
        OffsetCount::by_topic(counts).map(|(topic, gap)| Omission::HeldBack(topic, gap)).collect()
    }

    /// Reports numbers of deleted offsets, once for each topic.
    pub fn deleted(counts: &BTreeMap<At, u64>) -> Vec<Omission> {
        let counts = counts.iter().map(|(at, count)| (at, *count));
        OffsetCount::by_topic(counts).map(|(topic, gap)| Omission::Deleted(topic, gap)).collect()
    }

    /// Reports partitions that could not be read, once for each topic and cause.
    pub fn unreachable(partitions: impl Iterator<Item = (At, Outage)>) -> Vec<Omission> {
        let mut by_cause: BTreeMap<(String, Outage), Vec<i32>> = BTreeMap::new();
        for ((topic, partition), outage) in partitions {
            by_cause.entry((topic, outage)).or_default().push(partition);
        }
        by_cause.into_iter().map(|((topic, outage), all)| Omission::Unreachable(topic, all, outage)).collect()
    }

    /// Returns what was left out, and why.
    pub fn fact(&self) -> String {
        match self {
            Omission::HeldBack(topic, gap @ OffsetCount { partitions: 1, .. }) => {
                format!("an open transaction holds back {}", gap.describe(topic))
            }
            Omission::HeldBack(topic, gap) => format!("open transactions hold back {}", gap.describe(topic)),
            Omission::Deleted(topic, gap) => {
                format!("the cluster deleted {} before they were read", gap.describe(topic))
            }
            Omission::Unreachable(topic, partitions, outage) => {
                let listed: Vec<String> = partitions.iter().take(MAX_LISTED).map(i32::to_string).collect();
                let (subject, has) = match (partitions.len(), listed.join(", ")) {
                    (1, listed) => (format!("partition {listed}"), "has"),
                    (..=MAX_LISTED, listed) => (format!("partitions {listed}"), "have"),
                    (all, listed) => (format!("partitions {listed} and {} more", all - MAX_LISTED), "have"),
                };
                match outage {
                    Outage::NoLeader => format!("{subject} of {topic} {has} no leader"),
                    Outage::Unreadable(cause) => format!("{subject} of {topic} could not be read: {cause}"),
                    Outage::Other(cause) => format!("{subject} of {topic} could not be read: {cause}"),
                }
            }
            Omission::Uncompared(_, count) => format!(
                "matches may be missing, because {} of the keys and values could not be decoded or compared",
                count.map_or("some".to_owned(), grouped)
            ),
        }
    }

    /// Returns it as a shortfall of a result that should have every record.
    pub fn shortfall(&self) -> Shortfall {
        let (Omission::HeldBack(topic, _)
        | Omission::Deleted(topic, _)
        | Omission::Unreachable(topic, ..)
        | Omission::Uncompared(topic, _)) = self;
        Shortfall::new(Part::Records, self.fact(), self.hint()).in_topic(topic)
    }

    /// Returns the command that shows more.
    pub fn hint(&self) -> String {
        let command = |name, topic| SuggestedCommand::new(name).arg(topic);
        match self {
            Omission::HeldBack(topic, _) => format!("`{}` shows the producer", command("explain lso", topic)),
            Omission::Deleted(topic, _) => format!("`{}` shows the offsets that remain", command("offsets get", topic)),
            Omission::Unreachable(.., Outage::Unreadable(_)) => READ_HINT.to_owned(),
            Omission::Unreachable(..) => "`logbus health` shows the cause".to_owned(),
            Omission::Uncompared(topic, _) => {
                format!("`{}` shows the records", command("consume", topic).flag("--from-beginning -f json"))
            }
        }
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.fact(), self.hint())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(topic: &str, partition: i32) -> At {
        (topic.to_owned(), partition)
    }

    #[test]
    fn held_back_offsets_are_summed_by_topic_and_name_the_next_command() {
        let held = [(at("a", 3), 10..1_001), (at("b", 0), 0..1), (at("b", 1), 5..7), (at("c", 0), 4..4)];
        let lines = Omission::held_back(held.iter().map(|(at, offsets)| (at, offsets.clone())));
        assert_eq!(
            lines.iter().map(Omission::to_string).collect::<Vec<_>>(),
            [
                "an open transaction holds back 991 offsets of a-3; `logbus explain lso a` shows the producer",
                "open transactions hold back 3 offsets in 2 partitions of b; `logbus explain lso b` shows the producer",
            ]
        );
    }

    #[test]
    fn unreachable_partitions_are_grouped_by_cause() {
        let slow = (10..22).map(|index| (at("t", index), Outage::Other("broker 2 did not respond in time".to_owned())));
        let lines = Omission::unreachable(slow.chain([(at("t", 3), ErrorCode::LeaderNotAvailable.into())]));
        let many = "partitions 10, 11, 12, 13, 14, 15, 16, 17, 18, 19 and 2 more of t could not be read: broker 2 did \
             not respond in time";
        assert_eq!(lines.iter().map(Omission::fact).collect::<Vec<_>>(), ["partition 3 of t has no leader", many]);
    }
}
