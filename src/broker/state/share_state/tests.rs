//! Rules of the share coordinator, and a model test with pruning and failovers.

use std::collections::BTreeMap;

use super::batches::merge;
use super::shard::MAX_STATE_BATCHES;
use super::testing::{Random, at, ensure, image, replay};
use super::*;
use crate::coordinator::{EncodedRecord, Machine};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::{
    initialize_share_group_state as initialize, read_share_group_state as read, write_share_group_state as write,
};
use logbus_wire::records::share_group::StateBatch;

const TOPIC: Uuid = Uuid(7);

/// The first offset, last offset, delivery state and delivery count of a batch.
type Batch = (i64, i64, i8, i16);

fn key(partition: i32) -> SharePartitionKey {
    SharePartitionKey { group: "g".into(), topic_id: TOPIC, partition }
}

fn load(log: &[EncodedRecord]) -> Shard {
    let mut shard: Shard = replay(ShareStateConfig { updates_per_snapshot: 3, ..ShareStateConfig::default() }, log);
    shard.set_image(image(&[("t", TOPIC, 3)]));
    shard
}

fn init(shard: &mut Shard, partition: i32, state_epoch: i32, start_offset: i64) -> Result<(), ErrorCode> {
    let data = initialize::PartitionData { partition, state_epoch, start_offset };
    shard.initialize(&key(partition), &data, at(0)).map(drop).map_err(|error| error.code)
}

fn read(shard: &mut Shard, partition: i32, leader_epoch: i32) -> Result<read::PartitionResult, ErrorCode> {
    shard.read(&key(partition), &read::PartitionData { partition, leader_epoch }, at(0)).map_err(|error| error.code)
}

fn update(start_offset: i64, batches: &[Batch]) -> write::PartitionData {
    let batch = |&(first_offset, last_offset, delivery_state, delivery_count): &Batch| write::StateBatch {
        first_offset,
        last_offset,
        delivery_state,
        delivery_count,
    };
    write::PartitionData { start_offset, state_batches: batches.iter().map(batch).collect(), ..Default::default() }
}

fn write(shard: &mut Shard, data: &write::PartitionData) -> Result<(), ErrorCode> {
    shard.write(&key(data.partition), data, at(0)).map(drop).map_err(|error| error.code)
}

#[test]
fn merges_by_delivery_count_and_then_by_state() {
    let merged = |batches: &[Batch], start| {
        let batch = |&(first_offset, last_offset, delivery_state, delivery_count): &Batch| StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            delivery_count,
        };
        let merged = merge(batches.iter().map(batch).collect(), start).into_iter();
        merged.map(|b| (b.first_offset, b.last_offset, b.delivery_state, b.delivery_count)).collect::<Vec<_>>()
    };
    assert_eq!(merged(&[(0, 9, 0, 1), (3, 4, 2, 1)], 1), [(1, 2, 0, 1), (3, 4, 2, 1), (5, 9, 0, 1)]);
    assert_eq!(merged(&[(0, 4, 0, 2), (0, 9, 2, 1), (10, 12, 2, 1)], 0), [(0, 4, 0, 2), (5, 12, 2, 1)]);
    assert_eq!(merged(&[(9, 3, 0, 1), (i64::MIN, i64::MAX, 2, 1)], -1), [(-1, i64::MAX, 2, 1)]);
}

#[test]
fn rejects_invalid_requests_without_writing() {
    let mut shard = load(&[]);
    assert_eq!(read(&mut shard, 0, 0), Err(ErrorCode::InvalidRequest));
    assert_eq!(shard.summarize(&key(0)).unwrap().start_offset, -1);
    assert_eq!(init(&mut shard, 3, 1, 0), Err(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(init(&mut shard, -1, 1, 0), Err(ErrorCode::InvalidRequest));
    assert_eq!(init(&mut shard, 0, -1, 0), Err(ErrorCode::InvalidRequest));
    init(&mut shard, 0, 0, 0).unwrap();
    assert_eq!(read(&mut shard, 0, -1), Err(ErrorCode::InvalidRequest));
    let scattered: Vec<Batch> = (0..=MAX_STATE_BATCHES as i64 / 2).map(|n| (2 * n, 2 * n, 2, 1)).collect();
    assert_eq!(write(&mut shard, &update(0, &scattered)), Err(ErrorCode::InvalidRequest));
    assert_eq!(shard.take_journal().records.len(), 1);
}

#[test]
fn counts_complete_deliveries_from_the_newest_start_offset() {
    let mut shard = load(&[]);
    init(&mut shard, 0, 0, -1).unwrap();
    let counts = [(5, 3), (5, 2), (4, 9), (6, 1)].map(|(start, delivery_complete_count)| {
        write(&mut shard, &write::PartitionData { delivery_complete_count, ..update(start, &[]) }).unwrap();
        let summary = shard.summarize(&key(0)).unwrap();
        (summary.start_offset, summary.delivery_complete_count)
    });
    assert_eq!(counts, [(5, 3), (5, 3), (5, 3), (6, 1)]);
    let key_types: Vec<u8> = shard.take_journal().records.iter().map(|record| record.key[1]).collect();
    assert_eq!(key_types, [0, 1, 1, 1, 0], "a snapshot follows three updates");
}

#[test]
fn removes_deleted_topics_and_leaves_a_short_log_alone() {
    let mut shard = load(&[]);
    assert!(!shard.checkpoint(at(0)));
    init(&mut shard, 0, 0, 0).unwrap();
    shard.remove_deleted_topics();
    assert!(!shard.checkpoint(at(0)));
    shard.set_image(image(&[("t", Uuid(8), 3)]));
    shard.remove_deleted_topics();
    assert!(load(&shard.take_journal().records).partitions.is_empty());
    assert_eq!([shard.checkpoint(at(0)), shard.checkpoint(at(0))], [true, false]);
}

#[test]
fn parses_the_key_that_it_displays() {
    let key = SharePartitionKey { group: "a:b".into(), ..key(2) };
    assert_eq!(key.to_string(), "a:b:AAAAAAAAAAAAAAAAAAAABw:2");
    assert_eq!(SharePartitionKey::parse(&key.to_string()), Some(key));
    for text in ["", "g:0", " :AAAAAAAAAAAAAAAAAAAABw:2", "g:t:2", "g:AAAAAAAAAAAAAAAAAAAABw:x"] {
        assert_eq!(SharePartitionKey::parse(text), None, "{text}");
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    /// The log is pruned without the snapshots of a checkpoint.
    PrunesColdPartitions,
    /// A read does not store its leader epoch.
    ForgetsLeaderEpoch,
}

/// What a share partition must contain, offset by offset.
#[derive(Default)]
struct Expected {
    state_epoch: i32,
    leader_epoch: i32,
    start_offset: i64,
    /// The delivery count and state of each offset.
    offsets: BTreeMap<i64, (i16, i8)>,
}

fn simulate(seed: u64, bug: Option<Bug>) -> Result<(), &'static str> {
    let mut random = Random(seed);
    let mut shard = load(&[]);
    let mut log = Vec::new();
    let mut expected: BTreeMap<i32, Expected> = BTreeMap::new();
    let mut redundant = 0;
    let mut sent = Vec::new();
    for _ in 0..150 {
        let partition = i32::from(random.below(3));
        let known = expected.get(&partition);
        let mut near =
            |epoch: Option<i32>| (epoch.unwrap_or(0) + [-1, 0, 0, 0, 1][usize::from(random.below(5))]).max(0);
        let state_epoch = near(known.map(|e| e.state_epoch));
        let leader_epoch = near(known.map(|e| e.leader_epoch));
        match random.below(24) {
            0..=1 => {
                let is_fenced = known.is_some_and(|known| known.state_epoch > state_epoch);
                let start_offset = i64::from(random.below(5)) - 1;
                ensure(init(&mut shard, partition, state_epoch, start_offset).is_err() == is_fenced, "wrong fencing")?;
                if !is_fenced {
                    expected.insert(partition, Expected { state_epoch, start_offset, ..Expected::default() });
                }
            }
            2 => {
                shard.delete(&key(partition)).unwrap();
                expected.remove(&partition);
            }
            3..=5 => {
                let known = expected.get_mut(&partition).filter(|known| known.leader_epoch <= leader_epoch);
                ensure(read(&mut shard, partition, leader_epoch).is_ok() == known.is_some(), "wrong fencing")?;
                known.into_iter().for_each(|known| known.leader_epoch = leader_epoch);
                if bug == Some(Bug::ForgetsLeaderEpoch) {
                    shard.take_journal();
                }
            }
            6 if shard.checkpoint(at(1)) => {
                redundant = log.len();
                if bug == Some(Bug::PrunesColdPartitions) {
                    shard.take_journal();
                }
            }
            6..=7 => drop(log.drain(..std::mem::take(&mut redundant))),
            8..=9 => {
                let loaded = load(&log);
                ensure(bug.is_some() || loaded.partitions == shard.partitions, "the log differs from memory")?;
                shard = loaded;
            }
            step => {
                // A write whose response was lost arrives again, at any later time.
                if step > 11 || sent.is_empty() {
                    let start = known.map_or(0, |known| known.start_offset) + i64::from(random.below(4)) - 1;
                    let batches = [(); 2].map(|()| {
                        let first = start + i64::from(random.below(12));
                        (first, first + i64::from(random.below(6)), 2 * random.below(3) as i8, random.below(3).into())
                    });
                    sent.push(write::PartitionData { partition, state_epoch, leader_epoch, ..update(start, &batches) });
                } else {
                    let old = usize::from(random.below(u8::MAX)) % sent.len();
                    let last = sent.len() - 1;
                    sent.swap(old, last);
                }
                let data = sent.last().unwrap();
                let is_current =
                    |e: &&mut Expected| e.state_epoch <= data.state_epoch && e.leader_epoch <= data.leader_epoch;
                let known = expected.get_mut(&data.partition).filter(is_current);
                ensure(write(&mut shard, data).is_ok() == known.is_some(), "wrong fencing")?;
                known.into_iter().for_each(|known| known.apply(data));
            }
        }
        log.extend(shard.take_journal().records);
        compare(&shard, &expected)?;
    }
    Ok(())
}

impl Expected {
    fn apply(&mut self, data: &write::PartitionData) {
        self.start_offset = self.start_offset.max(data.start_offset);
        for batch in &data.state_batches {
            let new = (batch.delivery_count, batch.delivery_state);
            for offset in batch.first_offset..=batch.last_offset {
                self.offsets.entry(offset).and_modify(|old| *old = new.max(*old)).or_insert(new);
            }
        }
        self.offsets = self.offsets.split_off(&self.start_offset);
    }
}

fn compare(shard: &Shard, expected: &BTreeMap<i32, Expected>) -> Result<(), &'static str> {
    ensure(shard.partitions.keys().map(|key| &key.partition).eq(expected.keys()), "a share partition was lost")?;
    for (state, expected) in shard.partitions.values().map(|partition| &partition.state).zip(expected.values()) {
        ensure(state.leader_epoch == expected.leader_epoch, "a former leader is not fenced")?;
        ensure(
            (state.state_epoch, state.start_offset) == (expected.state_epoch, expected.start_offset),
            "wrong start",
        )?;
        let each = |b: &StateBatch| {
            let value = (b.delivery_count, b.delivery_state);
            (b.first_offset..=b.last_offset).map(move |offset| (offset, value))
        };
        ensure(state.state_batches.iter().flat_map(each).eq(expected.offsets.clone()), "wrong delivery state")?;
    }
    Ok(())
}

#[test]
fn state_matches_the_model_through_retries_pruning_and_failovers() {
    for seed in 0..40 {
        assert_eq!(simulate(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_model_catches_planted_bugs() {
    let catches = |bug, problem| (0..40).any(|seed| simulate(seed, Some(bug)) == Err(problem));
    assert!(catches(Bug::PrunesColdPartitions, "a share partition was lost"));
    assert!(catches(Bug::ForgetsLeaderEpoch, "a former leader is not fenced"));
}
