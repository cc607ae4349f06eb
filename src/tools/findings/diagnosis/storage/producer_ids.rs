//! Finds partitions whose producer state grows without bound. A broker keeps each producer ID in memory for
//! `producer.id.expiration.ms`, so an application that creates a producer for each request can exhaust it (KIP-936).

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::internal_topics::INTERNAL_TOPICS;
use super::logs::Log;
use super::verdict::{FailedRead, Verdict, response};
use super::{Reason, Sample, TopicStorage};
use crate::{CheckId, Finding, Kind, Subject};
use logbus_client::{At, ErrorKind, Permission};
use logbus_model::format::grouped;
use logbus_model::{SortRows as _, TimestampMs};
use logbus_ops::transactions::{Producer, describe_producers};

/// The most partitions that are described at a time. The response is large exactly when there is a problem.
const MAX_PARTITIONS: usize = 20;
/// The time for which a poller keeps a verdict that took a large response.
const LONG_PAUSE: Duration = Duration::from_secs(600);

/// A producer that has written fewer records to a partition counts as short-lived.
const FEW_RECORDS: i32 = 10;
/// The number of short-lived producers in an hour that is reported. A job that runs every minute has 60.
const MAX_SHORT_LIVED: usize = 1_000;
/// The number of producer IDs that is reported, however they are used.
const MAX_PRODUCERS: usize = 50_000;
const HOUR_MS: i64 = 3_600_000;
/// Each producer has written a batch, whose header alone has 61 bytes.
const MIN_LOG_BYTES: i64 = 61 * MAX_SHORT_LIVED as i64;

#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The latest verdict, if it took a large response.
    costly: Option<(Instant, Verdict)>,
    /// The number of runs so far. Each takes the next topics.
    runs: usize,
}

pub(super) async fn diagnose(sample: &Sample<'_>, memory: &mut Memory) -> Verdict {
    let exists = |finding: &Finding| sample.metadata.topics.contains_key(&finding.id.subject.to_string());
    let previous = memory.costly.take();
    if let Some((at, verdict)) = &previous
        && at.elapsed() < LONG_PAUSE
        && verdict.findings().iter().all(exists)
    {
        let verdict = verdict.clone();
        memory.costly = previous;
        return verdict;
    }

    let known = previous.as_ref().map_or(&[][..], |(_, verdict)| verdict.findings());
    let is_candidate = |log: &&Log<'_>| log.bytes >= MIN_LOG_BYTES && !INTERNAL_TOPICS.contains(&log.topic);
    let candidates = Vec::from_iter(sample.logs.iter().filter(is_candidate));
    let chosen = choose(&candidates, known, memory.runs);
    memory.runs = memory.runs.wrapping_add(1);

    let (described, gaps) = describe(sample, &chosen).await;
    let now_ms = TimestampMs::now().0;
    let findings = chosen.iter().filter_map(|log| growing(log, described.get(&log.at())?, now_ms)).collect();
    let mut verdict = Verdict::new(CheckId::ProducerIds, findings).of_part(chosen.len(), candidates.len());
    verdict.add_gaps(gaps);

    let is_large = described.values().any(|producers| producers.len() >= MAX_SHORT_LIVED);
    if is_large && (!verdict.has_failed() || !verdict.findings().is_empty()) {
        memory.costly = Some((Instant::now(), verdict.clone()));
    }
    verdict
}

/// Returns the partitions to describe: those with a finding, and then the largest of each topic. If there are too many
/// topics, each run takes the next ones.
fn choose<'a, 'b>(largest_first: &[&'a Log<'b>], known: &[Finding], run: usize) -> Vec<&'a Log<'b>> {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    let mut ranked = Vec::new();
    for &log in largest_first {
        let count = counts.entry(log.topic).or_default();
        ranked.push((*count, log));
        *count += 1;
    }
    ranked.sort_rows_by_key(|(rank, _)| *rank);
    ranked.truncate(counts.len().max(MAX_PARTITIONS));

    if ranked.len() > MAX_PARTITIONS {
        let first = run.wrapping_mul(MAX_PARTITIONS) % ranked.len();
        ranked.rotate_left(first);
        let is_known = |topic: &str| known.iter().any(|old| matches!(&old.id.subject, Subject::Topic(t) if t == topic));
        ranked.sort_rows_by_key(|(_, log)| !is_known(log.topic));
        ranked.truncate(MAX_PARTITIONS);
    }
    ranked.into_iter().map(|(_, log)| log).collect()
}

async fn describe(sample: &Sample<'_>, logs: &[&Log<'_>]) -> (BTreeMap<At, Vec<Producer>>, Vec<FailedRead>) {
    let cluster = sample.cluster;
    let denial = || FailedRead::NotOffered("it needs the Read ACL on the topics".to_owned());

    let mut gaps = Vec::new();
    let mut by_leader: BTreeMap<i32, Vec<At>> = BTreeMap::new();
    for log in logs {
        if cluster.was_denied(&Permission::ReadTopic(log.topic.to_owned())) {
            gaps.push(denial());
        } else {
            by_leader.entry(log.leader).or_default().push(log.at());
        }
    }

    let mut requests = Vec::new();
    for (&leader, partitions) in &by_leader {
        requests.push(response(cluster, Box::pin(describe_producers(cluster, partitions, Some(leader)))));
    }

    let mut described = BTreeMap::new();
    for of_leader in join_all(requests).await {
        gaps.extend(of_leader.as_ref().err().cloned());
        for (at, producers) in of_leader.unwrap_or_default() {
            match producers {
                Ok(producers) => _ = described.insert(at, producers),
                Err(refusal) if refusal.kind() == ErrorKind::Denied => {
                    cluster.record_denial(Permission::ReadTopic(at.0));
                    gaps.push(denial());
                }
                Err(refusal) => gaps.extend(FailedRead::of_code("the producer state", refusal.code)),
            }
        }
    }
    (described, gaps)
}

fn growing(log: &Log<'_>, producers: &[Producer], now_ms: i64) -> Option<Finding> {
    let recent = || producers.iter().filter(|producer| producer.last_timestamp_ms >= now_ms - HOUR_MS);
    let short_lived = recent().filter(|producer| producer.last_sequence < FEW_RECORDS - 1).count();
    // In a large fleet, some producers have only just started.
    let are_most = short_lived * 5 >= recent().count() * 4;

    let harm = "the brokers keep each in memory for producer.id.expiration.ms";
    let (reason, effect) = if short_lived >= MAX_SHORT_LIVED && are_most {
        let count = grouped(short_lived as u64);
        let evidence = format!("{count} of them appeared within an hour and wrote fewer than {FEW_RECORDS} records");
        (Reason::ShortLivedProducers, format!("{evidence}; {harm}"))
    } else if producers.len() >= MAX_PRODUCERS {
        (Reason::TooManyProducers, harm.to_owned())
    } else {
        return None;
    };

    let cause = format!("{} has {} producer IDs", log.name(), grouped(producers.len() as u64));
    let next = format!(
        "change the application that writes to {} so that it reuses one producer, and does not create one for each \
         request",
        log.topic
    );
    let evidence = TopicStorage { producer_ids: Some(producers.len()), ..TopicStorage::of_log(reason, log) };
    Some(evidence.into_warning(Kind::ProducerIdsGrowing, log.topic, cause, effect, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 100 * HOUR_MS;

    /// Returns producers that have each written so many records, evenly spread over the last hours.
    fn producers(count: i64, records: i32, hours: i64) -> Vec<Producer> {
        let producer = |id| Producer {
            producer_id: id,
            producer_epoch: 0,
            coordinator_epoch: -1,
            last_sequence: records - 1,
            last_timestamp_ms: NOW_MS - hours * HOUR_MS * id / count,
            transaction_start: None,
        };
        (0..count).map(producer).collect()
    }

    fn is_reported(producers: &[Producer]) -> bool {
        growing(&Log::default(), producers, NOW_MS).is_some()
    }

    #[test]
    fn a_producer_for_each_request_is_reported() {
        assert!(is_reported(&producers(2_000, 1, 1)));
        assert!(is_reported(&producers(60_000, 500, 24)));
    }

    #[test]
    fn frequent_jobs_and_a_large_fleet_are_ordinary() {
        assert!(!is_reported(&producers(5 * 1_440, 1, 24)));
        assert!(!is_reported(&[producers(8_000, 5_000, 0), producers(1_500, 1, 0)].concat()));
    }

    #[test]
    fn successive_runs_cover_all_topics_and_always_include_a_known_problem() {
        let names = Vec::from_iter((0..50).map(|index| format!("t{index}")));
        let logs = Vec::from_iter(names.iter().map(|topic| Log { topic, ..Log::default() }));
        let logs = Vec::from_iter(&logs);
        let chosen = |known: &[Finding], run| Vec::from_iter(choose(&logs, known, run).iter().map(|log| log.topic));

        assert_eq!(chosen(&[], 0), names[..20]);
        assert_eq!(chosen(&[], 2)[..10], names[40..]);

        let known = growing(logs[3], &producers(2_000, 1, 1), NOW_MS).unwrap();
        assert_eq!(chosen(&[known], 1)[..2], ["t3", "t20"]);
    }

    #[test]
    fn a_small_topic_is_chosen_before_the_second_partition_of_a_large_one() {
        let mut logs = Vec::from_iter((0..30).map(|partition| Log { topic: "large", partition, ..Log::default() }));
        logs.push(Log { topic: "small", ..Log::default() });

        let chosen = choose(&Vec::from_iter(&logs), &[], 0);
        assert_eq!((chosen.len(), chosen[1].topic), (MAX_PARTITIONS, "small"));
    }
}
