//! Finds partitions whose producer state grows without bound. A broker keeps each producer ID in memory for
//! `producer.id.expiration.ms`, so an application that creates a producer for each request can exhaust it (KIP-936).

use super::topics::{self, Reason, TopicStorage};
use crate::collect::Collected;
use crate::collect::producers::{MANY_PRODUCERS, ProducerState};
use crate::rule::{Input, Outcome};
use crate::{Finding, Kind};
use logbus_model::format::grouped;
use logbus_ops::transactions::Producer;

/// A producer that has written fewer records to a partition, in fewer transactions, counts as short-lived.
const FEW_RECORDS: i32 = 10;
/// The number of producer IDs that is reported, however they are used.
const MAX_PRODUCERS: usize = 50_000;
const HOUR_MS: i64 = 3_600_000;

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    topics::outcome(input, &collected.topics.producers, |states| states.iter().filter_map(growing).collect())
}

/// Since KIP-890, each transaction raises the epoch and resets the sequence, which is then -1 until the next write.
fn is_short_lived(producer: &Producer) -> bool {
    (0..FEW_RECORDS - 1).contains(&producer.last_sequence) && producer.producer_epoch < FEW_RECORDS
}

fn growing(state: &ProducerState) -> Option<Finding> {
    let ProducerState { log, producers, read_at_ms } = state;
    let recent = || producers.iter().filter(|producer| producer.last_timestamp_ms >= read_at_ms - HOUR_MS);
    let short_lived = recent().filter(|producer| is_short_lived(producer)).count();
    // In a large fleet, some producers have only just started.
    let are_most = short_lived * 5 >= recent().count() * 4;

    let harm = "the brokers keep each in memory for producer.id.expiration.ms";
    let (reason, effect) = if short_lived >= MANY_PRODUCERS && are_most {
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
    Some(evidence.into_warning(Kind::ProducerIdsGrowing, &log.topic, cause, effect, next))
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
        growing(&ProducerState { producers: producers.to_vec(), read_at_ms: NOW_MS, ..ProducerState::default() })
            .is_some()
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
    fn transactional_producers_are_not_short_lived_between_or_early_in_their_transactions() {
        let with = |last_sequence, producer_epoch| {
            let all = producers(1_010, 1, 0).into_iter();
            Vec::from_iter(all.map(|producer| Producer { last_sequence, producer_epoch, ..producer }))
        };

        assert!(!is_reported(&with(-1, 1)));
        assert!(!is_reported(&with(0, 100)));
    }
}
