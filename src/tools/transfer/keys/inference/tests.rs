use std::ops::Range;

use super::*;

const JAVA: Partitioner = Partitioner::Murmur2Random;
const LIBRDKAFKA: Partitioner = Partitioner::ConsistentRandom;

impl KeySample {
    /// Adds keys that were produced while the topic had `count` partitions.
    fn with(mut self, keys: Range<u32>, partitioner: Partitioner, count: i32) -> KeySample {
        for key in keys.map(|n| format!("customer-{n}").into_bytes()) {
            self.add(&key, partitioner.partition(Some(&key), count).unwrap());
        }
        self
    }
}

fn round_robin(records: i32, keys: i32) -> KeySample {
    let mut sample = KeySample::new(6);
    (0..records).for_each(|n| sample.add(format!("customer-{}", n % keys).as_bytes(), n % 6));
    sample
}

#[test]
fn each_hash_is_recognized_at_any_partition_count() {
    for partitioner in CANDIDATES {
        for count in [2, 3, 6, 12, 50, 1000] {
            let chosen = KeySample::new(count).with(0..40, partitioner, count).evident().unwrap();

            // With two partitions, the lowest bit decides, which two hashes may share.
            let later = KeySample::new(count).with(40..400, partitioner, count);
            assert!(later.is_explained(chosen, later.count), "{chosen} for {partitioner} with {count}");
        }
    }
}

#[test]
fn a_topic_without_keys_gets_the_configured_partitioner_or_javas() {
    let empty = KeySample::new(6);

    assert_eq!(empty.choose(None), Ok(JAVA));
    assert_eq!(empty.choose(Some(Partitioner::Fnv1a)), Ok(Partitioner::Fnv1a));
    assert_eq!(empty.evident(), None);
}

#[test]
fn a_few_keys_stay_in_their_partitions() {
    for partitioner in CANDIDATES {
        for keys in 1..10 {
            let sample = KeySample::new(3).with(0..keys, partitioner, 3);
            assert!(sample.is_explained(sample.choose(None).unwrap(), 3), "{keys} of {partitioner}");
        }
    }
}

#[test]
fn an_increase_of_the_partitions_does_not_hide_the_hash() {
    for partitioner in [JAVA, LIBRDKAFKA] {
        for (earlier, count) in [(2, 3), (3, 6), (4, 5), (6, 50)] {
            for newer in [0, 3, 60] {
                let sample = KeySample::new(count).with(0..60, partitioner, earlier);
                let sample = sample.with(60..60 + newer, partitioner, count);

                assert_eq!(sample.choose(None), Ok(partitioner), "{earlier} to {count}, {newer} newer");
                assert_eq!(sample.choose(Some(partitioner)), Ok(partitioner));
            }
        }
    }

    assert_eq!(KeySample::new(6).with(0..64, JAVA, 1).choose(None), Ok(JAVA));
    assert_eq!(KeySample::new(6).with(0..64, JAVA, 3).earlier_count(), Some(3));
    assert_eq!(KeySample::new(6).with(0..64, JAVA, 6).earlier_count(), None);
}

#[test]
fn some_keys_of_another_producer_change_nothing() {
    assert_eq!(KeySample::new(6).with(0..50, LIBRDKAFKA, 6).with(50..60, JAVA, 6).choose(None), Ok(LIBRDKAFKA));
    assert!(KeySample::new(6).with(0..100, LIBRDKAFKA, 6).with(100..200, JAVA, 6).choose(None).is_ok());
}

#[test]
fn a_configured_partitioner_is_refused_only_for_a_clearly_better_one() {
    let sample = KeySample::new(6).with(0..30, LIBRDKAFKA, 6);

    assert_eq!(sample.choose(Some(JAVA)), Err(Mismatch::Other { configured: JAVA, used: LIBRDKAFKA }));
    assert_eq!(sample.choose(Some(Partitioner::Consistent)), Ok(Partitioner::Consistent));
    assert_eq!(sample.choose(Some(Partitioner::Random)), Ok(Partitioner::Random));
    assert_eq!(KeySample::new(6).with(0..1, LIBRDKAFKA, 6).choose(Some(JAVA)), Ok(JAVA));
    assert_eq!(round_robin(200, 200).choose(Some(JAVA)), Ok(JAVA));
}

#[test]
fn an_unknown_placement_is_refused_unless_it_ignores_keys_or_has_few() {
    assert_eq!(round_robin(200, 200).choose(None), Err(Mismatch::Unexplained));
    assert_eq!(round_robin(200, 49).choose(None), Ok(JAVA));
    assert_eq!(round_robin(8, 8).choose(None), Ok(JAVA));
}
