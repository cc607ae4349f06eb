//! Finds compacted topics that are not being compacted. Kafka reports a cleaner that has given up only in its log and in
//! JMX, but the sizes of the replicas show it.

use super::topics::{self, Reason, TopicStorage};
use crate::collect::Collected;
use crate::collect::configs::TopicConfig;
use crate::collect::logs::{Log, ReplicaSize};
use crate::reading::abbreviated_list;
use crate::rule::{Input, Outcome};
use crate::{Finding, Fix, Kind};
use logbus_model::format::size;
use logbus_model::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};

/// The topics that a coordinator reads into memory when it starts.
const COORDINATOR_TOPICS: [&str; 2] = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC];
/// The smallest difference between two replicas that is reported. Small segments fill up between two cleaner runs.
const MIN_EXCESS_BYTES: i64 = 10 << 20;
/// More than the live state of a coordinator's partition, which must fit in the broker's memory beside dozens of others.
const MAX_STATE_BYTES: i64 = 1 << 30;

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let Some(configs) = collected.topics.configs.as_ref().map(|configs| &configs.value) else {
        return Outcome::unchecked();
    };

    topics::outcome(input, &collected.topics.logs, |logs| {
        let lacks_compact = |topic: &&str| configs.topics.get(*topic).is_some_and(|config| !config.is_compacted);
        let mut findings = Vec::from_iter(COORDINATOR_TOPICS.into_iter().filter(lacks_compact).map(not_compacted));

        for log in logs {
            if let Some(config) = configs.topics.get(&log.topic).filter(|config| config.is_compacted) {
                findings.extend(stalled(log, config, |broker| configs.of_broker(broker).has_cleaner));
            }
        }
        findings
    })
}

fn stalled(log: &Log, config: &TopicConfig, has_cleaner: impl Fn(i32) -> bool) -> Option<Finding> {
    // `compaction-failed` reports it.
    if log.replicas.iter().any(|replica| replica.is_uncleanable) {
        return None;
    }

    let without_cleaner = Vec::from_iter(log.replicas.iter().copied().filter(|replica| !has_cleaner(replica.broker)));
    if !without_cleaner.is_empty() {
        return Some(cleaner_disabled(log, &without_cleaner));
    }

    let largest = log.largest_replica();
    let smallest = log.smallest_replica();
    if largest.bytes > size_before_cleaning(smallest.bytes, config) {
        let comparison = format!("but {} on broker {}", size(smallest.bytes), smallest.broker);
        return Some(not_cleaned(log, Reason::ReplicaSizesDiffer, &comparison));
    }

    // This also finds a cleaner that has given up on all replicas, or on the only one.
    if COORDINATOR_TOPICS.contains(&log.topic.as_str()) && largest.bytes > size_before_cleaning(MAX_STATE_BYTES, config)
    {
        return Some(not_cleaned(log, Reason::Oversized, "which takes its coordinator long to load"));
    }
    None
}

/// Returns the size that a healthy replica can reach before its next cleaning, if that leaves `clean_bytes`.
fn size_before_cleaning(clean_bytes: i64, config: &TopicConfig) -> i64 {
    let at_dirty_ratio = clean_bytes as f64 / (1.0 - config.min_dirty_ratio).max(0.01);
    // The cleaner sees a segment only once it has rolled, and the active one fills meanwhile.
    let unseen = config.segment_bytes.saturating_mul(2).max(MIN_EXCESS_BYTES);
    (at_dirty_ratio as i64).saturating_add(unseen)
}

fn not_cleaned(log: &Log, reason: Reason, comparison: &str) -> Finding {
    let ReplicaSize { broker, bytes, .. } = log.largest_replica();
    let cause = format!("the log cleaner of broker {broker} does not compact {}", log.topic);
    let effect = format!("{} has {} on broker {broker}, {comparison}", log.name(), size(bytes));
    let next = format!(
        "look for the error in log-cleaner.log of broker {broker}, fix it, and restart that broker; if a segment is \
         corrupt, move the replica to another broker"
    );

    let evidence = TopicStorage { broker: Some(broker), bytes: Some(bytes), ..TopicStorage::of_log(reason, log) };
    evidence.into_warning(Kind::CompactionStalled, &log.topic, cause, effect, next)
}

fn cleaner_disabled(log: &Log, replicas: &[ReplicaSize]) -> Finding {
    let brokers = abbreviated_list(replicas.iter().map(|replica| replica.broker));
    let cause = format!("{} is not compacted, because the log cleaner is disabled on broker {brokers}", log.topic);
    let effect = format!("{} has {}, and keeps every record", log.name(), size(log.largest_replica().bytes));
    let next = "set log.cleaner.enable=true and log.cleaner.threads=1 or more, and restart the brokers";

    let broker = replicas.first().map(|replica| replica.broker);
    let evidence = TopicStorage { broker, ..TopicStorage::of_log(Reason::CleanerDisabled, log) };
    evidence.into_warning(Kind::CompactionStalled, &log.topic, cause, effect, next)
}

fn not_compacted(topic: &str) -> Finding {
    let cause = format!("{topic} is not compacted, because its cleanup.policy lacks compact");
    let effect = "its coordinators load slowly, and retention can delete state that is still in use".to_owned();
    let next = Fix::set_topic_config(topic, "cleanup.policy", "compact");
    TopicStorage::new(Reason::NotCompacted).into_warning(Kind::CompactionStalled, topic, cause, effect, next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Evidence;

    fn log(topic: &str, megabytes: &[i64]) -> Log {
        let replica =
            |(broker, megabytes): (i32, &i64)| ReplicaSize { broker, bytes: megabytes << 20, is_uncleanable: false };
        Log { topic: topic.to_owned(), replicas: (1..).zip(megabytes).map(replica).collect(), ..Log::default() }
    }

    fn reason(finding: Option<Finding>) -> Option<(Reason, Option<i32>)> {
        let Evidence::Topic(evidence) = finding?.evidence else { return None };
        Some((evidence.reason, evidence.broker))
    }

    fn evaluate(log: &Log, overrides: &str) -> Option<(Reason, Option<i32>)> {
        reason(stalled(log, &TopicConfig::with(overrides), |_| true))
    }

    #[test]
    fn a_replica_that_is_many_segments_larger_is_stalled() {
        let found = evaluate(&log("t", &[1, 35, 1]), "segment.bytes=1048576");
        assert_eq!(found, Some((Reason::ReplicaSizesDiffer, Some(2))));
    }

    #[test]
    fn a_replica_that_is_one_cleaner_run_behind_is_ordinary() {
        assert_eq!(evaluate(&log(OFFSETS_TOPIC, &[1, 190, 1]), "segment.bytes=104857600"), None);
        assert_eq!(evaluate(&log("t", &[50_000, 101_000]), ""), None);
        assert_eq!(evaluate(&log("t", &[100, 900]), "segment.bytes=1048576 min.cleanable.dirty.ratio=0.9"), None);
    }

    #[test]
    fn only_a_coordinators_partition_can_be_too_large_on_all_replicas() {
        let of = |topic| evaluate(&log(topic, &[9_000]), "segment.bytes=104857600");
        assert_eq!(of(OFFSETS_TOPIC), Some((Reason::Oversized, Some(1))));
        assert_eq!(of("t"), None);
    }

    #[test]
    fn a_disabled_cleaner_is_named_before_the_sizes_differ() {
        let found = stalled(&log("t", &[1, 1]), &TopicConfig::with(""), |broker| broker != 2);
        assert_eq!(reason(found), Some((Reason::CleanerDisabled, Some(2))));
    }

    #[test]
    fn a_replica_that_its_broker_reports_as_uncleanable_is_not_reported_again() {
        let mut log = log("t", &[1, 35]);
        log.replicas[1].is_uncleanable = true;
        assert_eq!(evaluate(&log, "segment.bytes=1048576"), None);
    }
}
