//! The first poll of the evidence. It has no earlier polls to go by, so it reads further for each group that is still
//! undecided, and stops early for those that keep up.

use std::time::Instant;

use super::{Depth, Record, RecordCache, WaitingByGroup, WaitingPoller};
use crate::activity::names;
use crate::poller::now_ms;
use crate::positions::{FEW_GROUPS, Polled, sample};
use crate::verdict::to_poll;
use logbus_client::Cluster;
use logbus_lag::{
    ABANDONED_MS, Assessment, Condition, Expectation, GroupHistory, GroupState, PROMPT_MS, Policy, Supervision,
};
use logbus_ops::groups::PartitionLag;
use logbus_ops::lag::{self, Extent, Histories, Next};

/// A log that holds less than this time of records is short.
const SHORT_LOG_S: f64 = 600.0;

/// The state of one first poll. A slot is the index of a group.
struct Scan<'a> {
    poller: &'a mut WaitingPoller,
    cluster: &'a Cluster,
    groups: &'a [Polled<'a>],
    policy: &'a Policy,
    /// By slot. A group has none until they are fetched.
    records: Vec<Vec<Record>>,
    kept: RecordCache,
    histories: Histories,
}

impl WaitingPoller {
    pub(super) async fn first_poll(
        &mut self,
        cluster: &Cluster,
        groups: &[Polled<'_>],
        policy: &Policy,
    ) -> WaitingByGroup {
        let started = Instant::now();
        let records = groups.iter().map(|_| Vec::new()).collect();
        let kept = RecordCache::default();
        let mut scan = Scan { poller: self, cluster, groups, policy, records, kept, histories: Histories::default() };
        scan.run().await;

        let Scan { records, kept, .. } = scan;
        self.records = kept;
        self.activities.finish_scan(started);
        let all = groups.iter().zip(records);
        all.map(|(polled, records)| (polled.0.group.clone(), self.of_group(*polled, &records))).collect()
    }
}

impl<'a> Scan<'a> {
    async fn run(&mut self) {
        let Scan { cluster, groups, .. } = *self;
        let depth = self.poller.depth;
        let mut open = Vec::from_iter(0..groups.len());

        if depth == Depth::None {
            return self.fetch_records(&open).await;
        }
        if depth == Depth::Verdicts && groups.len() > FEW_GROUPS {
            self.fetch_records(&open).await;
            open.retain(|slot| !self.is_prompt(*slot));
        }

        let wanted = names(&self.polled(&open));
        let reading = Histories::read(cluster, &wanted, Extent::LATEST);
        self.histories = if groups.len() <= FEW_GROUPS {
            tokio::join!(reading, self.fetch_records(&open)).0
        } else {
            // The read could time out behind the large requests for the records.
            self.fetch_records(&open).await;
            reading.await
        };
        self.summarize(&open).await;

        open.retain(|slot| self.needs_older_commits(*slot));
        let wanted = names(&self.polled(&open));
        self.histories.read_further_back(cluster, &wanted).await;
        self.fetch_records(&open).await;
        self.summarize(&open).await;
    }

    fn polled(&self, slots: &[usize]) -> Vec<Polled<'a>> {
        slots.iter().map(|slot| self.groups[*slot]).collect()
    }

    /// Fetches the records and the arrival rates. A lookup covers a limited number of records, so a group that got no
    /// age at all has another try.
    async fn fetch_records(&mut self, slots: &[usize]) {
        let lacks_age = |slot: &usize| {
            let (records, (_, rows)) = (&self.records[*slot], self.groups[*slot]);
            let has_lag = rows.iter().any(|row| row.lag > Some(0));
            records.is_empty() || has_lag && records.iter().all(|record| record.next.is_none())
        };
        let slots = Vec::from_iter(slots.iter().copied().filter(lacks_age));
        let groups = self.polled(&slots);

        let WaitingPoller { records: cache, activities, denied, budget, .. } = &mut *self.poller;
        let without_rate = activities.without_rate(&groups);
        let (records, rates) = tokio::join!(
            cache.fetch(self.cluster, &groups, *budget, &mut self.kept, denied),
            lag::arrival_rates(self.cluster, &without_rate)
        );

        activities.add_rates(rates);
        for (slot, records) in slots.into_iter().zip(records) {
            self.records[slot] = records;
        }
    }

    async fn summarize(&mut self, slots: &[usize]) {
        let groups = self.polled(slots);
        self.poller.activities.replace(self.cluster, &groups, &mut self.histories, self.policy).await;
    }

    /// Evaluates a group by the evidence so far.
    fn assess(&self, slot: usize) -> (Expectation, Vec<Assessment>) {
        let polled = self.groups[slot];
        let mut group = sample(polled);
        group.set_waiting(self.poller.of_group(polled, &self.records[slot]));

        let expectation = self.policy.expectation(&group.id);
        (expectation, GroupState::default().observe(&to_poll(&group, expectation, now_ms())))
    }

    /// Returns whether all unread records of a group have just arrived, so that it needs no history.
    fn is_prompt(&self, slot: usize) -> bool {
        let (_, rows) = self.groups[slot];
        // A consumer that retention has just overtaken looks prompt too, and only its history shows the jump.
        if rows.is_empty() || rows.iter().any(|row| has_short_log(row, self.poller.activities.in_rate(row))) {
            return false;
        }

        // This spares the evaluation of most other groups.
        let is_old = |record: &Record| record.next.and_then(Next::written).is_some_and(|ms| now_ms() - ms >= PROMPT_MS);
        let lacks_age = |row: &PartitionLag, record: &Record| row.lag > Some(0) && record.next.is_none();
        if rows.iter().zip(&self.records[slot]).any(|(row, record)| is_old(record) || lacks_age(row, record)) {
            return false;
        }

        let is_prompt = |verdict: &Assessment| {
            verdict.condition == Condition::Ok && verdict.age.is_some_and(|age| age.ms < PROMPT_MS)
        };
        self.assess(slot).1.iter().all(is_prompt)
    }

    /// Returns whether older commits could show that a group is a service or abandoned, when the members arrived that
    /// have never committed, or when the consumer of a topic left.
    fn needs_older_commits(&self, slot: usize) -> bool {
        let (group, _) = self.groups[slot];
        let history = self.histories.complete.get(&group.group);
        let Some(covered_from_ms) = history.and_then(GroupHistory::covered_from_ms) else { return false };
        if now_ms() - covered_from_ms >= ABANDONED_MS {
            return false;
        }

        let (expectation, verdicts) = self.assess(slot);
        let lacks_role = Supervision::of(expectation, &verdicts).role.is_none();
        let waits_for =
            |verdict: &Assessment, min_ms| verdict.age.is_some_and(|age| (min_ms..ABANDONED_MS).contains(&age.ms));

        verdicts.iter().any(|verdict| match verdict.condition {
            Condition::Unsubscribed => waits_for(verdict, expectation.limit_ms),
            // Its last commits show how often it commits, and the time since then shows who has tried the next record.
            _ if verdict.has_members && verdict.idle_ms > now_ms() - covered_from_ms => true,
            _ if verdict.doubt.is_some() => lacks_role || verdict.is_uncommitted,
            _ if verdict.should_run => lacks_role && self.poller.depth == Depth::Roles,
            Condition::Pending => lacks_role,
            // It may be a service that stopped before the latest commits begin.
            Condition::Inactive => lacks_role && waits_for(verdict, 0),
            _ => false,
        })
    }
}

/// Returns whether a partition's records are deleted within minutes. Kafka Streams purges those that it has read.
fn has_short_log(row: &PartitionLag, in_rate: Option<f64>) -> bool {
    let (Some(start @ 1..), Some(end)) = (row.start, row.end) else { return false };
    !row.topic.ends_with("-repartition") && in_rate.is_some_and(|rate| ((end - start) as f64) < rate * SHORT_LOG_S)
}
