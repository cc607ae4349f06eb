//! Describes the producers of a few partitions at a time.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::Unread;
use super::logs::Log;
use super::topics::{Covered, INTERNAL_TOPICS};
use super::unread::response;
use logbus_client::{At, Cluster, ErrorKind, Permission};
use logbus_model::{SortRows as _, TimestampMs};
use logbus_ops::transactions::{Producer, describe_producers};

/// The most partitions that are described at a time. The response is large exactly when there is a problem.
const MAX_PARTITIONS: usize = 20;
/// The time for which a poller keeps evidence that took a large response.
const LONG_PAUSE: Duration = Duration::from_secs(600);
/// The number of producers in a partition from which it can have a problem. A job that runs every minute has 60 in an
/// hour.
pub(crate) const MANY_PRODUCERS: usize = 1_000;
/// Each producer has written a batch, whose header alone has 61 bytes.
const MIN_LOG_BYTES: i64 = 61 * MANY_PRODUCERS as i64;

/// The producers of a partition that has many.
#[derive(Debug, Default)]
pub(crate) struct ProducerState {
    pub(crate) log: Log,
    pub(crate) producers: Vec<Producer>,
    pub(crate) read_at_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The partitions that have a finding.
    pub(super) flagged: BTreeSet<At>,
    /// The latest evidence, if it took a large response.
    costly: Option<(Instant, Arc<Covered<Vec<ProducerState>>>)>,
    /// The number of runs so far. Each takes the next topics.
    runs: usize,
}

pub(super) async fn fetch(
    cluster: &Cluster,
    logs: &Covered<Vec<Log>>,
    memory: &mut Memory,
) -> Arc<Covered<Vec<ProducerState>>> {
    let exists = |state: &ProducerState| logs.value.iter().any(|log| log.topic == state.log.topic);
    if let Some((at, evidence)) = &memory.costly
        && at.elapsed() < LONG_PAUSE
        && evidence.value.iter().all(exists)
    {
        return Arc::clone(evidence);
    }

    let is_candidate = |log: &&Log| log.bytes >= MIN_LOG_BYTES && !INTERNAL_TOPICS.contains(&log.topic.as_str());
    let candidates = Vec::from_iter(logs.value.iter().filter(is_candidate));
    let chosen = choose(&candidates, &memory.flagged, memory.runs);
    memory.runs = memory.runs.wrapping_add(1);
    let (mut described, unread) = describe(cluster, &chosen).await;

    let mut coverage = logs.coverage.clone();
    coverage.set_part(chosen.len(), candidates.len());
    coverage.add_unread(unread);
    let checked = BTreeSet::from_iter(chosen.iter().map(|log| &log.topic));
    let left_out = candidates.iter().filter(|log| !checked.contains(&log.topic));
    let failed = chosen.iter().filter(|log| !described.contains_key(&log.at()));
    coverage.unchecked.extend(left_out.chain(failed).map(|log| log.topic.clone()));

    let read_at_ms = TimestampMs::now().0;
    let mut states = Vec::new();
    for log in chosen {
        if let Some(producers) = described.remove(&log.at()).filter(|all| all.len() >= MANY_PRODUCERS) {
            states.push(ProducerState { log: log.clone(), producers, read_at_ms });
        }
    }

    // An error must not last for the whole pause, nor make a poller repeat the large response of a known problem.
    if !states.is_empty() && !memory.flagged.is_empty() {
        coverage.unread = None;
    }
    let is_kept = !states.is_empty() && !coverage.has_failed();
    let evidence = Arc::new(Covered { value: states, coverage });
    memory.costly = is_kept.then(|| (Instant::now(), Arc::clone(&evidence)));
    evidence
}

/// Returns the partitions to describe: those with a finding, and then the largest of each topic. If there are too many
/// topics, each run takes the next ones.
fn choose<'a>(largest_first: &[&'a Log], flagged: &BTreeSet<At>, run: usize) -> Vec<&'a Log> {
    let (mut chosen, others): (Vec<&Log>, Vec<&Log>) =
        largest_first.iter().partition(|log| flagged.contains(&log.at()));

    let mut counts: HashMap<&str, usize> = chosen.iter().map(|log| (log.topic.as_str(), 1)).collect();
    let mut ranked = Vec::new();
    for log in others {
        let count = counts.entry(&log.topic).or_default();
        ranked.push((*count, log));
        *count += 1;
    }
    ranked.sort_rows_by_key(|(rank, _)| *rank);

    let places = MAX_PARTITIONS.saturating_sub(chosen.len()).max(1);
    ranked.truncate((counts.len() - chosen.len()).max(places));
    if ranked.len() > places {
        let first = run.wrapping_mul(places) % ranked.len();
        ranked.rotate_left(first);
    }
    chosen.extend(ranked.into_iter().take(places).map(|(_, log)| log));
    chosen
}

async fn describe(cluster: &Cluster, logs: &[&Log]) -> (BTreeMap<At, Vec<Producer>>, Vec<Unread>) {
    let denial = || Unread::NotOffered("it needs the Read ACL on the topics".to_owned());

    let mut gaps = Vec::new();
    let mut by_leader: BTreeMap<i32, Vec<At>> = BTreeMap::new();
    for log in logs {
        if cluster.was_denied(&Permission::ReadTopic(log.topic.clone())) {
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
                Err(refusal) => gaps.extend(Unread::of_code("the producer state", refusal.code)),
            }
        }
    }
    (described, gaps)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(topic: &str, partition: i32) -> Log {
        Log { topic: topic.to_owned(), partition, ..Log::default() }
    }

    #[test]
    fn successive_runs_cover_all_topics_and_always_include_a_known_problem() {
        let names = Vec::from_iter((0..50).map(|index| format!("t{index}")));
        let logs = Vec::from_iter(names.iter().map(|topic| log(topic, 0)));
        let chosen = |flagged: &BTreeSet<At>, run| {
            Vec::from_iter(choose(&Vec::from_iter(&logs), flagged, run).iter().map(|log| log.topic.clone()))
        };

        assert_eq!(chosen(&BTreeSet::new(), 0), names[..20]);
        assert_eq!(chosen(&BTreeSet::new(), 2)[..10], names[40..]);
        assert_eq!(chosen(&[logs[3].at()].into(), 1)[..2], ["t3", "t20"]);
    }

    #[test]
    fn a_small_topic_is_chosen_before_the_second_partition_of_a_large_one() {
        let mut logs = Vec::from_iter((0..30).map(|partition| log("large", partition)));
        logs.push(log("small", 0));

        let chosen = choose(&Vec::from_iter(&logs), &BTreeSet::new(), 0);
        assert_eq!((chosen.len(), chosen[1].topic.as_str()), (MAX_PARTITIONS, "small"));
    }
}
