//! A seeded model test: members fetch and acknowledge while responses are lost, writes fail, locks expire, the log is
//! truncated from the front and the leader changes. The model keeps its own account of every offset.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::*;
use logbus_model::LeaderEpoch;
use logbus_wire::messages::read_share_group_state::{PartitionResult, StateBatch};
use logbus_wire::messages::write_share_group_state::PartitionData;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// A bug in what the leader writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bug {
    OmitsStateBatches,
    StartOffsetTooHigh,
}

/// The share coordinator.
#[derive(Default)]
struct Store {
    start_offset: i64,
    /// Delivery count and state by offset.
    records: BTreeMap<i64, (i16, i8)>,
}

impl Store {
    fn write(&mut self, data: &PartitionData) {
        self.start_offset = self.start_offset.max(data.start_offset);
        for batch in &data.state_batches {
            for offset in batch.first_offset..=batch.last_offset {
                let stored = self.records.entry(offset).or_default();
                *stored = (batch.delivery_count, batch.delivery_state).max(*stored);
            }
        }
        self.records = self.records.split_off(&self.start_offset);
    }

    fn load(&self, rules: &DeliveryRules) -> SharePartition {
        let batches = self.records.iter().map(|(&offset, &(delivery_count, delivery_state))| StateBatch {
            first_offset: offset,
            last_offset: offset,
            delivery_state,
            delivery_count,
        });
        let stored =
            PartitionResult { start_offset: self.start_offset, state_batches: batches.collect(), ..Default::default() };
        SharePartition::load(&stored, rules).unwrap()
    }
}

struct Model {
    random: u64,
    bug: Option<Bug>,
    rules: DeliveryRules,
    now: TimestampMs,
    log: Vec<LogBatch>,
    log_start: i64,
    store: Store,
    share: SharePartition,
    /// The acknowledgements that wait for the next write.
    queued: Vec<(i64, AcknowledgeType)>,
    writing: Option<(PartitionData, Vec<(i64, AcknowledgeType)>)>,
    /// The offsets that each member has received and not yet acknowledged.
    received: [BTreeSet<i64>; 3],
    /// The owner and deadline of each lock that this leader granted.
    locks: BTreeMap<i64, (usize, TimestampMs)>,
    /// The highest delivery count that this leader reported for each offset.
    counts: BTreeMap<i64, i16>,
    /// Offsets that must not be delivered again.
    confirmed: BTreeSet<i64>,
    /// Offsets that need not be delivered again: accepted, dead-lettered, or discarded in a group without that topic.
    settled: BTreeSet<i64>,
}

fn ensure(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(violation) }
}

impl Model {
    fn new(seed: u64, bug: Option<Bug>) -> Model {
        let rules = DeliveryRules {
            lock_duration_ms: 100,
            delivery_count_limit: 2 + (seed % 4) as i16,
            max_record_locks: 20,
            allows_renewal: true,
            has_dead_letter_topic: seed.is_multiple_of(3),
        };
        let store = Store::default();
        Model {
            random: seed,
            bug,
            rules,
            now: TimestampMs(0),
            log: Vec::new(),
            log_start: 0,
            share: store.load(&rules),
            store,
            queued: Vec::new(),
            writing: None,
            received: Default::default(),
            locks: BTreeMap::new(),
            counts: BTreeMap::new(),
            confirmed: BTreeSet::new(),
            settled: BTreeSet::new(),
        }
    }

    fn below(&mut self, bound: i64) -> i64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as i64 % bound
    }

    fn log_end(&self) -> i64 {
        self.log.last().map_or(0, |batch| batch.offsets.end)
    }

    fn append(&mut self) {
        let first = self.log_end() + if self.below(6) == 0 { self.below(30) } else { 0 };
        let batch = LogBatch { offsets: first..first + 1 + self.below(6), is_deliverable: self.below(6) != 0 };
        self.log.push(batch);
    }

    fn fetch(&mut self, member: usize, is_lost: bool) -> Result<(), &'static str> {
        let mode = [AcquireMode::BatchOptimized, AcquireMode::RecordLimit][self.below(2) as usize];
        let request =
            AcquireRequest { member: MEMBERS[member].into(), mode, max_records: 1 + self.below(12), batch_size: 4 };
        let Some(Range { start, end }) = self.share.next_fetch(request.max_records, &self.rules) else { return Ok(()) };
        if start < self.log_start {
            self.share.advance_to_log_start(Offset(self.log_start));
            return Ok(());
        }
        let from = self.log.partition_point(|batch| batch.offsets.end <= start);
        let to = (self.log.partition_point(|batch| batch.offsets.end < end) + 1).min(self.log.len());
        let acquired = self.share.acquire(&request, start, &self.log[from..to], &self.rules, self.now);
        let total: i64 = acquired.iter().map(|range| range.last_offset + 1 - range.first_offset).sum();
        ensure(mode == AcquireMode::BatchOptimized || total <= request.max_records, "exceeded the record limit")?;
        for range in acquired {
            for offset in range.first_offset..=range.last_offset {
                let exists =
                    self.log[from..to].iter().any(|batch| batch.is_deliverable && batch.offsets.contains(&offset));
                ensure(exists, "delivered an aborted or missing record")?;
                ensure(!self.confirmed.contains(&offset), "delivered a confirmed record again")?;
                let previous = self.locks.insert(offset, (member, self.now + 100));
                ensure(previous.is_none_or(|(_, deadline)| deadline <= self.now), "delivered a locked record")?;
                let count = range.delivery_count;
                let limit = self.rules.delivery_count_limit;
                let previous = self.counts.insert(offset, count);
                ensure(
                    count <= limit && previous.is_none_or(|previous| count == previous + 1),
                    "wrong delivery count",
                )?;
                if count == limit && !self.rules.has_dead_letter_topic {
                    self.settled.insert(offset);
                }
                if !is_lost {
                    self.received[member].insert(offset);
                }
            }
        }
        Ok(())
    }

    fn acknowledge(&mut self, member: usize, choices: &[AcknowledgeType]) -> Result<(), &'static str> {
        let mut sent = Vec::new();
        for offset in std::mem::take(&mut self.received[member]) {
            if self.below(8) == 0 {
                self.received[member].insert(offset);
            } else {
                sent.push((offset, choices[self.below(choices.len() as i64) as usize]));
            }
        }
        let types: Vec<[i8; 1]> = sent.iter().map(|(_, kind)| [*kind as i8]).collect();
        let batches = sent.iter().zip(&types).map(|((offset, _), types)| (*offset, *offset, &types[..]));
        let acknowledgements = Acknowledgements::parse(batches, true).unwrap();
        let start = self.share.start_offset().get();
        if self.share.acknowledge(MEMBERS[member], &acknowledgements, &self.rules, self.now).is_err() {
            return Ok(());
        }
        for (offset, kind) in sent {
            let lock = self.locks.get_mut(&offset).filter(|(owner, _)| *owner == member);
            ensure(offset < start || lock.is_some(), "accepted an acknowledgement from another member")?;
            if let (AcknowledgeType::Renew, Some((_, deadline))) = (kind, lock) {
                *deadline = self.now + 100;
                self.received[member].insert(offset);
            }
            if kind == AcknowledgeType::Accept || (kind == AcknowledgeType::Reject && !self.rules.has_dead_letter_topic)
            {
                self.settled.insert(offset);
            }
            self.queued.push((offset, kind));
        }
        Ok(())
    }

    fn confirm(&mut self, acknowledgements: Vec<(i64, AcknowledgeType)>) {
        for (offset, kind) in acknowledgements {
            match kind {
                AcknowledgeType::Renew => {}
                AcknowledgeType::Release => _ = self.locks.remove(&offset),
                _ => _ = self.confirmed.insert(offset),
            }
        }
    }

    /// Starts a write, or ends the one in flight. A write that fails may have been stored.
    fn persist(&mut self, is_stored: bool, succeeds: bool) {
        let Some((data, acknowledgements)) = self.writing.take() else {
            let acknowledgements = std::mem::take(&mut self.queued);
            let Some(mut data) = self.share.begin_write(0, LeaderEpoch(0)) else {
                return self.confirm(acknowledgements);
            };
            match self.bug {
                Some(Bug::OmitsStateBatches) => data.state_batches.clear(),
                Some(Bug::StartOffsetTooHigh) => data.start_offset += 1,
                None => {}
            }
            self.writing = Some((data, acknowledgements));
            return;
        };
        if is_stored {
            self.store.write(&data);
        }
        if succeeds {
            self.share.write_succeeded();
            self.confirm(acknowledgements);
        } else {
            self.share.write_failed();
        }
    }

    fn write_dead_letters(&mut self) {
        let letters = self.share.dead_letters(5);
        self.settled.extend(letters.iter().flat_map(|letters| letters.offsets.clone()));
        self.share.archive(&letters);
    }

    fn pass(&mut self, ms: i64) {
        self.now = self.now + ms;
        self.share.expire_locks(&self.rules, self.now);
    }

    fn change_leader(&mut self) {
        if let (Some((data, _)), 0) = (self.writing.take(), self.below(2)) {
            self.store.write(&data);
        }
        self.share = self.store.load(&self.rules);
        (self.queued, self.locks, self.counts) = Default::default();
    }

    fn step(&mut self) -> Result<(), &'static str> {
        use AcknowledgeType::{Accept, Reject, Release, Renew};
        let member = self.below(3) as usize;
        match self.below(100) {
            0..10 => self.append(),
            10..32 => self.fetch(member, false)?,
            32..34 => self.fetch(member, true)?,
            34..44 => self.acknowledge(member, &[Accept])?,
            44..54 => self.acknowledge(member, &[Accept, Release, Release, Reject, Renew])?,
            54..80 => self.persist(true, true),
            80..84 => self.persist(member == 0, false),
            84..89 => self.write_dead_letters(),
            89..95 => self.pass(20 * member as i64 + 10),
            95..97 => {
                self.share.release_member(MEMBERS[member], &self.rules);
                self.received[member].clear();
                self.locks.retain(|_, (owner, _)| *owner != member);
            }
            97 => self.log_start = (self.log_start + self.below(12)).min(self.log_end()),
            _ => self.change_leader(),
        }
        Ok(())
    }

    /// Checks that a healthy group reaches the end of the log, and that no record was skipped on the way.
    fn drain(&mut self) -> Result<(), &'static str> {
        for _ in 0..2_000 {
            if self.store.start_offset >= self.log_end() {
                let records =
                    self.log.iter().filter(|batch| batch.is_deliverable).flat_map(|batch| batch.offsets.clone());
                let mut kept = records.filter(|offset| *offset >= self.log_start);
                return ensure(kept.all(|offset| self.settled.contains(&offset)), "lost a record");
            }
            self.fetch(0, false)?;
            self.acknowledge(0, &[AcknowledgeType::Accept])?;
            (0..2).for_each(|_| self.persist(true, true));
            self.write_dead_letters();
            self.pass(40);
        }
        Err("stalled")
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Result<(), &'static str> {
    let mut model = Model::new(seed, bug);
    (0..400).try_for_each(|_| model.step())?;
    model.drain()
}

#[test]
fn no_record_is_lost_or_locked_twice_and_no_confirmed_record_is_delivered_again() {
    for seed in 0..150 {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn catches_planted_bugs() {
    let is_caught = |bug, violation| (0..150).any(|seed| run(seed, Some(bug)) == Err(violation));
    assert!(is_caught(Bug::OmitsStateBatches, "delivered a confirmed record again"));
    assert!(is_caught(Bug::StartOffsetTooHigh, "lost a record"));
}
