//! A shard with one streams group, its log and its topics, for tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::{Commit, Environment, GroupConfig, GroupConfigs, GroupError, PartitionCommit, Shard};
use super::tasks::{self, Tasks};
use super::{Heartbeat, HeartbeatResult, StreamsGroup, StreamsGroupConfig, topics_of};
use crate::coordinator::{EncodedRecord, Job, Machine, Now};
use crate::groups::modern::ModernGroup;
use crate::metadata::{MetadataChanges, MetadataImage};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_wire::messages::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest as Request, StreamsGroupHeartbeatResponse as Response, Subtopology, TaskIds,
    TopicInfo, Topology,
};
use logbus_wire::records::metadata::{MetadataRecord, PartitionRecord, TopicRecord};

pub(super) const GROUP: &str = "app";

pub(super) struct Harness {
    pub(super) shard: Shard,
    pub(super) now: Now,
    pub(super) log: Vec<EncodedRecord>,
    /// The background jobs that have not run yet.
    pub(super) jobs: Vec<Job<Shard>>,
    topics: BTreeMap<String, i32>,
    config: StreamsGroupConfig,
}

impl Harness {
    /// Creates a shard without delays, in a cluster with these topics and partition counts.
    pub(super) fn new(topics: &[(&str, i32)]) -> Harness {
        let mut harness = Harness {
            shard: Shard::new(Arc::new(GroupConfig::default())),
            now: Now { monotonic: 0, wall: TimestampMs(1_000_000) },
            log: Vec::new(),
            jobs: Vec::new(),
            topics: topics.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
            config: StreamsGroupConfig {
                initial_rebalance_delay_ms: 0,
                assignment_interval_ms: 0,
                ..Default::default()
            },
        };
        harness.reload(false);
        harness
    }

    pub(super) fn configure(&mut self, change: impl FnOnce(&mut StreamsGroupConfig)) {
        change(&mut self.config);
        self.publish();
    }

    /// Sets the partition counts of topics. Zero deletes a topic.
    pub(super) fn set_topics(&mut self, topics: &[(&str, i32)]) {
        self.topics.extend(topics.iter().map(|(name, count)| ((*name).to_owned(), *count)));
        self.publish();
    }

    fn publish(&mut self) {
        let mut image = MetadataImage::default();
        let mut apply = |record| image.apply(&record, &mut MetadataChanges::default()).unwrap();
        for (name, count) in self.topics.iter().filter(|(_, count)| **count > 0) {
            let topic_id = Uuid(name.bytes().fold(1, |id: u128, byte| id.rotate_left(8) ^ u128::from(byte)));
            apply(MetadataRecord::TopicRecord(TopicRecord { name: name.clone(), topic_id }));
            for partition_id in 0..*count {
                let record = PartitionRecord { partition_id, topic_id, replicas: vec![1], ..Default::default() };
                apply(MetadataRecord::PartitionRecord(record));
            }
        }
        let mut configs = GroupConfigs::default();
        configs.defaults.streams = self.config.clone();
        self.shard.set_environment(Environment { image: Arc::new(image), configs: Arc::new(configs) });
    }

    /// Replaces the shard with one that is loaded from the log, as after a failover.
    pub(super) fn reload(&mut self, is_compacted: bool) {
        if is_compacted {
            let last: BTreeMap<_, _> =
                self.log.iter().enumerate().map(|(at, record)| (record.key.clone(), at)).collect();
            let records = std::mem::take(&mut self.log).into_iter().enumerate();
            self.log = records.filter(|(at, r)| last[&r.key] == *at && r.value.is_some()).map(|(_, r)| r).collect();
        }
        self.shard = Shard::new(Arc::new(GroupConfig::default()));
        self.jobs.clear();
        self.publish();
        for record in &self.log {
            assert!(self.shard.replay(&record.key, record.value.as_deref()).unwrap());
        }
        assert!(self.shard.loaded(self.now).records.is_empty());
        self.drain();
    }

    pub(super) fn drain(&mut self) {
        let journal = self.shard.take_journal();
        self.log.extend(journal.records);
        self.jobs.extend(journal.jobs);
    }

    pub(super) fn run_jobs(&mut self) {
        for job in std::mem::take(&mut self.jobs) {
            job()(&mut self.shard, self.now);
        }
        self.drain();
    }

    pub(super) fn advance(&mut self, ms: u32) {
        self.now = Now { monotonic: self.now.after(ms.into()), wall: TimestampMs(self.now.wall.0 + i64::from(ms)) };
        self.shard.tick(self.now);
        self.drain();
    }

    pub(super) fn try_send(&mut self, request: Request) -> Result<HeartbeatResult, GroupError> {
        topics_of(&request)?;
        let request = Heartbeat::new(request, 1, "client".into(), "/127.0.0.1".into())?;
        let written = self.log.len();
        let result = self.shard.streams_heartbeat(request, self.now);
        self.drain();
        assert!(result.is_ok() || self.log.len() == written, "a rejected heartbeat wrote records");
        result
    }

    pub(super) fn send(&mut self, request: Request) -> Response {
        self.try_send(request).unwrap().response
    }

    pub(super) fn group(&self) -> &StreamsGroup {
        self.shard.modern_group(GROUP).unwrap()
    }

    pub(super) fn validate_commit(
        &self,
        member: &str,
        epoch: i32,
        topic: &str,
        partition: i32,
    ) -> Result<(), ErrorCode> {
        self.group().validate_commit(&commit(member, epoch, topic, partition), true)
    }
}

pub(super) fn commit(member_id: &str, generation: i32, topic: &str, partition: i32) -> Commit {
    Commit {
        group: GROUP.into(),
        generation,
        member_id: member_id.into(),
        instance_id: None,
        retention_ms: None,
        unknown_group: ErrorCode::GroupIdNotFound,
        offsets: vec![PartitionCommit {
            topic: topic.into(),
            topic_id: Uuid::ZERO,
            partition,
            offset: Offset(7),
            leader_epoch: LeaderEpoch(0),
            metadata: "".into(),
        }],
    }
}

/// Returns a subtopology with these source, repartition source, repartition sink and changelog topics.
pub(super) fn subtopology(id: &str, [sources, repartitions, sinks, changelogs]: [&[&str]; 4]) -> Subtopology {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let topics = |names: &[&str]| names.iter().map(|n| TopicInfo { name: (*n).into(), ..Default::default() }).collect();
    Subtopology {
        subtopology_id: id.into(),
        source_topics: names(sources),
        repartition_source_topics: topics(repartitions),
        repartition_sink_topics: names(sinks),
        state_changelog_topics: topics(changelogs),
        ..Subtopology::default()
    }
}

/// Returns the topics of [`word_count`], with the same partition count.
pub(super) fn word_count_topics(partitions: i32) -> [(&'static str, i32); 3] {
    ["lines", "words", "counts"].map(|topic| (topic, partitions))
}

/// Returns a topology that repartitions `lines` into `words`, and counts them in a store with the changelog `counts`.
pub(super) fn word_count() -> Vec<Subtopology> {
    vec![subtopology("0", [&["lines"], &[], &["words"], &[]]), subtopology("1", [&[], &["words"], &[], &["counts"]])]
}

pub(super) fn heartbeat(member_id: &str, member_epoch: i32, owned: Option<&Tasks>) -> Request {
    let entry = |subtopology_id, partitions| TaskIds { subtopology_id, partitions };
    let [active_tasks, standby_tasks, warmup_tasks] =
        owned.map_or([None, None, None], |owned| tasks::to_lists(owned, entry).map(Some));
    let group_id = GROUP.into();
    let member_id = member_id.into();
    Request { group_id, member_id, member_epoch, active_tasks, standby_tasks, warmup_tasks, ..Request::default() }
}

pub(super) fn join(member_id: &str, process_id: &str, subtopologies: Vec<Subtopology>) -> Request {
    Request {
        rebalance_timeout_ms: 30_000,
        process_id: Some(process_id.into()),
        topology: Some(Topology { epoch: 0, subtopologies }),
        ..heartbeat(member_id, 0, Some(&Tasks::new()))
    }
}

/// Returns the assignment in a response, if it has one.
pub(super) fn assignment(response: &Response) -> Option<Tasks> {
    let lists =
        [response.active_tasks.as_deref()?, response.standby_tasks.as_deref()?, response.warmup_tasks.as_deref()?];
    Some(tasks::from_lists(lists, |ids| (&ids.subtopology_id, &ids.partitions)))
}
