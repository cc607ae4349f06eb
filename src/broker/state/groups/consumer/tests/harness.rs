//! A shard with a log, a clock and cluster metadata. Every write commits at once.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;

use super::super::member::{Partitions, by_topic};
use super::super::{Client, ConsumerGroupConfig, validate_heartbeat};
use crate::coordinator::{EncodedRecord, Job, Machine, Now, Token};
use crate::groups::harness::{GROUP, join_request};
use crate::groups::{
    Command, Environment, GroupConfig, GroupConfigs, GroupError, GroupMetadata, GroupResponse, Join, MemberMetadata,
    Outcome, Protocol, Record, Shard, classic_group_record,
};
use crate::metadata::{LogPosition, MetadataChanges, MetadataImage};
use logbus_model::{LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_wire::codec::Reader;
use logbus_wire::messages::consumer_group_describe::DescribedGroup;
use logbus_wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest as Request, ConsumerGroupHeartbeatRequestTopicPartitions as TopicPartitions,
    ConsumerGroupHeartbeatResponse as Response,
};
use logbus_wire::records::consumer_protocol::{ConsumerProtocolSubscription, TopicPartition};
use logbus_wire::records::metadata::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
use logbus_wire::records::offsets::GroupMetadataValue;
use logbus_wire::schema::Message;

/// The ID of topic `t`.
pub(in crate::groups::consumer) const T: Uuid = Uuid(b't' as u128);

/// Builds an image with brokers 0 to 2 in racks `a` to `c`. Partition `p` of each topic is on broker `p % 3`. A topic's
/// ID is the sum of the bytes of its name.
pub(in crate::groups::consumer) fn image(topics: &[(&str, i32)]) -> MetadataImage {
    let mut records = Vec::new();
    for (broker_id, rack) in (0..).zip(["a", "b", "c"]) {
        let broker = RegisterBrokerRecord { broker_id, rack: Some(rack.into()), ..Default::default() };
        records.push(MetadataRecord::RegisterBrokerRecord(broker));
    }
    for (name, partitions) in topics {
        let topic_id = Uuid(name.bytes().map(u128::from).sum());
        records.push(MetadataRecord::TopicRecord(TopicRecord { name: (*name).into(), topic_id }));
        records.extend((0..*partitions).map(|partition_id| {
            let replicas = vec![partition_id % 3];
            MetadataRecord::PartitionRecord(PartitionRecord { partition_id, topic_id, replicas, ..Default::default() })
        }));
    }
    let mut image = MetadataImage::default();
    for record in &records {
        image.apply(record, &mut MetadataChanges::default()).unwrap();
    }
    image.at(LogPosition { offset: Offset(records.len() as i64), epoch: LeaderEpoch(0) })
}

/// Returns these partitions of topic `t`.
pub(super) fn of_t(indexes: impl IntoIterator<Item = i32>) -> Partitions {
    indexes.into_iter().map(|index| (T, index)).collect()
}

pub(super) struct Coordinator {
    pub(super) shard: Shard,
    pub(super) now: Now,
    environment: Environment,
    pub(super) log: Vec<EncodedRecord>,
    /// The batches of the last call.
    pub(super) batches: Vec<Vec<EncodedRecord>>,
    pub(super) jobs: Vec<Job<Shard>>,
    pub(super) responses: BTreeMap<Token, GroupResponse>,
    tokens: u64,
}

impl Coordinator {
    pub(super) fn new(topics: &[(&str, i32)]) -> Coordinator {
        let mut coordinator = Coordinator {
            shard: Shard::new(Arc::default()),
            now: Now { monotonic: 0, wall: TimestampMs(1_000_000) },
            environment: Environment { image: Arc::new(image(topics)), configs: Arc::default() },
            log: Vec::new(),
            batches: Vec::new(),
            jobs: Vec::new(),
            responses: BTreeMap::new(),
            tokens: 0,
        };
        coordinator.configure(|config| config.assignment_interval_ms = 0);
        coordinator.fail_over(false);
        coordinator
    }

    pub(super) fn configure(&mut self, change: impl FnOnce(&mut ConsumerGroupConfig)) {
        let mut configs = GroupConfigs::clone(&self.environment.configs);
        change(&mut configs.defaults.consumer);
        self.environment.configs = Arc::new(configs);
        self.shard.set_environment(self.environment.clone());
    }

    pub(super) fn set_topics(&mut self, topics: &[(&str, i32)]) {
        self.environment.image = Arc::new(image(topics));
        self.shard.set_environment(self.environment.clone());
    }

    pub(super) fn image(&self) -> &MetadataImage {
        &self.environment.image
    }

    fn commit(&mut self, outcomes: impl IntoIterator<Item = Outcome>) {
        let mut journal = self.shard.take_journal();
        self.batches = journal.take_batches(1 << 20);
        self.log.extend(self.batches.iter().flatten().cloned());
        self.jobs.append(&mut journal.jobs);
        let mut replies = journal.replies;
        for outcome in outcomes {
            for record in outcome.records {
                if let Record::Group { group, value } = &record {
                    self.log.push(classic_group_record(group, value.as_ref()));
                }
                replies.extend(self.shard.apply(record, self.now));
            }
            replies.extend(outcome.replies);
        }
        self.shard.take_events();
        self.responses.extend(replies.into_iter().map(|reply| (reply.to, reply.answer)));
    }

    pub(super) fn send(&mut self, command: Command) -> Token {
        self.tokens += 1;
        let outcome = self.shard.handle(Token(self.tokens), command, self.now);
        self.commit([outcome]);
        Token(self.tokens)
    }

    /// Sends a command that must get its response at once.
    pub(super) fn call(&mut self, command: Command) -> GroupResponse {
        let token = self.send(command);
        self.responses.remove(&token).expect("a response")
    }

    /// Sends a heartbeat from a client that may describe every topic but `secret`.
    pub(super) fn heartbeat(&mut self, request: Request) -> Result<Response, GroupError> {
        validate_heartbeat(&request, &self.environment.configs.defaults.consumer)?;
        let may_describe = Box::new(|topic: &str| topic != "secret");
        let client = Client { id: "app".into(), host: "/127.0.0.1".into(), may_describe };
        let response = self.shard.consumer_heartbeat(request, client, self.now);
        self.commit([]);
        response
    }

    pub(super) fn run_jobs(&mut self) {
        for job in std::mem::take(&mut self.jobs) {
            job()(&mut self.shard, self.now);
            self.commit([]);
        }
    }

    pub(super) fn advance(&mut self, ms: u64) {
        self.now = Now { monotonic: self.now.monotonic + ms, wall: self.now.wall + ms as i64 };
        let outcomes = self.shard.tick(self.now);
        self.commit(outcomes);
    }

    /// Replaces the shard with one that is loaded from the log.
    pub(super) fn fail_over(&mut self, is_compacted: bool) {
        if is_compacted {
            let mut seen = HashSet::new();
            self.log.reverse();
            self.log.retain(|record| seen.insert(record.key.clone()) && record.value.is_some());
            self.log.reverse();
        }
        let mut shard = Shard::new(Arc::new(GroupConfig { initial_rebalance_delay_ms: 0, ..GroupConfig::default() }));
        for record in &self.log {
            if !shard.replay(&record.key, record.value.as_deref()).unwrap() {
                shard.apply(Record::Group { group: GROUP.into(), value: record.value.clone().map(classic) }, self.now);
            }
        }
        shard.set_environment(self.environment.clone());
        let unloaded = std::mem::replace(&mut self.shard, shard).unload();
        self.responses.extend(unloaded.into_iter().map(|reply| (reply.to, reply.answer)));
        self.jobs.clear();
        let outcome = self.shard.loaded(self.now);
        self.commit([outcome]);
    }

    pub(super) fn describe(&self) -> Option<DescribedGroup> {
        self.shard.describe_consumer_group(GROUP).ok()
    }

    /// Returns the type and state of the group.
    pub(super) fn listed(&self) -> String {
        self.shard.list_all().map(|group| format!("{} {}", group.group_type, group.group_state)).collect()
    }
}

fn classic(value: Bytes) -> GroupMetadata {
    let value = GroupMetadataValue::read(&mut Reader::new(value.slice(2..)), 3).unwrap();
    let members = value.members.into_iter().map(|member| MemberMetadata {
        member_id: member.member_id.into(),
        instance_id: member.group_instance_id.map(Arc::from),
        client_id: member.client_id.into(),
        client_host: member.client_host.into(),
        rebalance_timeout_ms: member.rebalance_timeout,
        session_timeout_ms: member.session_timeout,
        subscription: member.subscription,
        assignment: member.assignment,
    });
    GroupMetadata {
        protocol_type: value.protocol_type.into(),
        generation: value.generation,
        protocol: value.protocol.map(Arc::from),
        leader: value.leader.map(Arc::from),
        state_since: TimestampMs(value.current_state_timestamp),
        members: members.collect(),
    }
}

/// Builds a heartbeat with all fields, from a member that subscribes to `t`.
pub(super) fn request(member_id: &str, member_epoch: i32, owned: &Partitions) -> Request {
    let owned = by_topic(owned).into_iter().map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
    Request {
        group_id: GROUP.into(),
        member_id: member_id.into(),
        member_epoch,
        rebalance_timeout_ms: 20_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(owned.collect()),
        ..Request::default()
    }
}

/// Returns the partitions in a response, if it has an assignment.
pub(super) fn assigned(response: &Response) -> Option<Partitions> {
    let topics = response.assignment.as_ref()?.topic_partitions.iter();
    Some(topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))).collect())
}

/// Builds the JoinGroup of a classic member that subscribes to `t`. A new member gets `name` as its ID in a consumer group.
pub(super) fn classic_join(name: &str, member_id: &str, owned: &Partitions) -> Join {
    let partitions = owned.iter().map(|(_, index)| *index).collect();
    let subscription = ConsumerProtocolSubscription {
        topics: vec!["t".into()],
        owned_partitions: vec![TopicPartition { topic: "t".into(), partitions }],
        ..ConsumerProtocolSubscription::default()
    };
    let mut metadata = vec![0, 3];
    subscription.write(&mut metadata, 3);
    Join {
        member_id: member_id.into(),
        protocols: vec![Protocol { name: "range".into(), metadata: metadata.into() }],
        fresh_id: name.into(),
        requires_known_member_id: false,
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 20_000,
        ..join_request("client")
    }
}
