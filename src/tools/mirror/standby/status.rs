//! The state of a standby, for people and for metrics.

use std::collections::BTreeMap;

use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{format, plural};
use logbus_transfer::copy::{Counts, Notice};

/// The condition of a topic's copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// Its progress has not been checked yet.
    #[default]
    Starting,
    /// It copies new records.
    Running,
    /// It waits for the end of an outage, with this cause.
    Waiting(String),
    /// It needs an operator, and is tried again at each sync.
    Failed(String),
    /// It has reached its limit.
    Done,
}

/// The state of one topic.
#[derive(Clone, Debug, Default)]
pub struct TopicStatus {
    /// Its condition.
    pub health: Health,
    /// Whether the source no longer has it. Its copy stays.
    pub is_deleted: bool,
    /// The counts since the start.
    pub counts: Counts,
    /// The offsets that the copy lacks, unless the last poll has failed.
    pub lag_records: Option<u64>,
    /// The time before which all records of the source have arrived, in milliseconds since the Unix epoch.
    pub complete_until_ms: Option<i64>,
    /// The ways in which the copy is known to differ from its source.
    pub gaps: Vec<String>,
}

/// The groups of the last sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupCounts {
    /// Those that would resume at their position in the source.
    pub synced: usize,
    /// Those that were left alone, or could not be translated.
    pub skipped: usize,
}

/// The state of a standby.
#[derive(Debug, Default)]
pub struct Status {
    /// The topics, by their name in the source.
    pub topics: BTreeMap<String, TopicStatus>,
    /// The reason why the source cannot be read.
    pub source_outage: Option<String>,
    /// The reason why the destination cannot be reached.
    pub destination_outage: Option<String>,
    /// The groups of the last sync, and the time at which it read their offsets.
    pub groups: Option<(GroupCounts, i64)>,
    /// A message for each group that is not synced, and under an empty name the error of the last sync.
    pub skipped_groups: BTreeMap<String, String>,
    /// The same for subjects.
    pub failed_subjects: BTreeMap<String, String>,
    /// What ACLs may hide in the source.
    pub hidden: Vec<String>,
    /// The records that the source keeps, and that the destination has deleted or soon will.
    pub losses: Vec<String>,
    /// The events that have not been shown yet.
    pub notices: Vec<Notice>,
}

impl Status {
    /// Returns the topics that the source has.
    pub fn live_topics(&self) -> impl Iterator<Item = (&String, &TopicStatus)> {
        self.topics.iter().filter(|(_, topic)| !topic.is_deleted)
    }

    /// Returns what the standby is waiting for.
    pub fn outage(&self) -> Option<String> {
        let waiting = self.live_topics().find_map(|(name, topic)| match &topic.health {
            Health::Waiting(cause) => Some(format!("topic {name}: {cause}")),
            _ => None,
        });
        let source = self.source_outage.as_ref().map(|cause| format!("the source: {cause}"));
        source.or(self.destination_outage.as_ref().map(|cause| format!("the destination: {cause}"))).or(waiting)
    }

    /// Returns the offsets that the copies lack, if that is known for all.
    pub fn lag_records(&self) -> Option<u64> {
        self.live_topics().map(|(_, topic)| topic.lag_records).sum()
    }

    /// Returns what a failover would lack, apart from the latest records.
    pub(super) fn problems(&self) -> Vec<String> {
        let mut problems = [self.hidden.clone(), self.losses.clone()].concat();
        for (name, topic) in self.live_topics() {
            if let Health::Failed(cause) | Health::Waiting(cause) = &topic.health {
                problems.push(format!("{name} is not being copied: {cause}"));
            }
            problems.extend(topic.gaps.last().cloned());
        }
        problems.extend(self.skipped_groups.values().chain(self.failed_subjects.values()).cloned());
        problems
    }

    /// Returns what the destination lacks when the standby stops, apart from what its tasks report. `has_task` says
    /// whether a topic has one.
    pub(super) fn shortfalls(&self, has_task: &dyn Fn(&str) -> bool) -> Vec<Shortfall> {
        let unstarted = self.live_topics().filter(|(name, _)| !has_task(name)).filter_map(|(name, topic)| {
            let (Health::Failed(cause) | Health::Waiting(cause)) = &topic.health else { return None };
            Some(format!("{name} is not being copied: {cause}"))
        });

        let of = |part| move |fact: String| Shortfall::new(part, fact, "");
        let topics = self.hidden.iter().cloned().chain(unstarted).map(of(Part::Topics));
        let records = self.losses.iter().cloned().map(of(Part::Records));
        let groups = self.skipped_groups.values().cloned().map(of(Part::Groups));
        let schemas = self.failed_subjects.values().cloned().map(of(Part::Schemas));
        topics.chain(records).chain(groups).chain(schemas).collect()
    }

    /// Returns one line about the progress.
    pub fn summary(&self, now_ms: i64) -> String {
        let age = |ms: i64| format::millis((now_ms - ms).max(0) / 1_000 * 1_000);
        let oldest: Option<Vec<i64>> = self.live_topics().map(|(_, topic)| topic.complete_until_ms).collect();
        let time = oldest.and_then(|times| times.into_iter().min()).map(age);
        let behind = match (self.lag_records().map(|count| (count, plural(format::grouped(count), "record"))), time) {
            (Some((0, _)), _) => "caught up".to_owned(),
            (Some((_, records)), Some(time)) => format!("{records} and {time} behind"),
            (Some((_, records)), None) => format!("{records} behind"),
            (None, Some(time)) => format!("last complete {time} ago"),
            (None, None) => "lag unknown".to_owned(),
        };
        let copied: u64 = self.topics.values().map(|topic| topic.counts.copied).sum();
        let mut line = match self.outage() {
            Some(_) => format!("waiting: {behind}"),
            None => {
                format!("{}, {} copied, {behind}", plural(self.live_topics().count(), "topic"), format::grouped(copied))
            }
        };
        let failed = self.live_topics().filter(|(_, topic)| matches!(topic.health, Health::Failed(_))).count();
        if failed > 0 {
            line.push_str(&format!("; {} failed", plural(failed, "topic")));
        }
        if let Some((GroupCounts { synced, skipped }, at)) = self.groups {
            let of = if skipped > 0 { format!("{synced} of ") } else { String::new() };
            line.push_str(&format!("; {of}{} synced {} ago", plural(synced + skipped, "group"), age(at)));
        }
        line.extend((!self.failed_subjects.is_empty()).then_some("; some subjects are not copied"));
        line.extend((!self.hidden.is_empty()).then_some("; the view is partial"));
        line.extend((!self.losses.is_empty()).then_some("; the destination deletes records"));
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_says_caught_up_only_if_every_topic_is_known_to_be() {
        let summary = |lags: &[(Option<u64>, Option<i64>)]| {
            let topic = |(index, &(lag_records, complete_until_ms)): (usize, _)| {
                (index.to_string(), TopicStatus { lag_records, complete_until_ms, ..TopicStatus::default() })
            };
            Status { topics: lags.iter().enumerate().map(topic).collect(), ..Status::default() }.summary(9_000)
        };
        let idle = (Some(0), Some(8_900));
        assert_eq!(summary(&[idle]), "1 topic, 0 copied, caught up");
        assert_eq!(summary(&[idle, (Some(1_200), Some(4_000))]), "2 topics, 0 copied, 1,200 records and 5s behind");
        assert_eq!(summary(&[idle, (None, Some(2_000))]), "2 topics, 0 copied, last complete 7s ago");
        assert_eq!(summary(&[idle, (None, None)]), "2 topics, 0 copied, lag unknown");
    }
}
