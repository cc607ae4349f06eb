//! The topology of an application: its subtopologies and the topics that connect them.

use std::collections::{BTreeMap, BTreeSet};

use super::super::modern::GroupError;
use super::layout::Layout;
use super::request::MAX_TEXT_BYTES;
use logbus_model::{CollectRows as _, ErrorCode, SortRows as _, TopicName};
use logbus_wire::messages::streams_group_heartbeat as wire;
use logbus_wire::records::streams_group::{
    CopartitionGroup, KeyValue, StreamsGroupTopologyValue, Subtopology, TopicInfo,
};
use logbus_wire::schema::Message;

/// The topology is stored in one record, which must fit in a batch of the default `message.max.bytes`.
const MAX_TOPOLOGY_BYTES: usize = 1_000_000;

/// The ID of a subtopology is repeated in every assignment. Kafka Streams uses small numbers.
pub(super) const MAX_SUBTOPOLOGY_ID_BYTES: usize = 255;

/// A topology whose subtopologies are ordered by ID.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Topology {
    record: StreamsGroupTopologyValue,
    /// The index of the subtopology that reads each source and repartition topic.
    readers: BTreeMap<String, usize>,
}

impl Topology {
    pub(super) fn from_record(mut record: StreamsGroupTopologyValue) -> Topology {
        record.subtopologies.sort_rows_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
        let subtopologies = record.subtopologies.iter().enumerate();
        let readers = subtopologies.flat_map(|(at, sub)| inputs(sub).map(move |topic| (topic.to_owned(), at))).to_map();
        Topology { record, readers }
    }

    /// Validates the topology of a joining member.
    pub(super) fn from_request(topology: wire::Topology) -> Result<Topology, GroupError> {
        // Kafka cannot load a partition that has such a topology (`StreamsTopology`).
        if topology.epoch < 0 {
            return Err(invalid(format!("The topology epoch is {}, but must not be negative.", topology.epoch)));
        }
        let subtopologies = topology.subtopologies.into_iter().map(stored_subtopology).collect();
        let record = StreamsGroupTopologyValue { epoch: topology.epoch, subtopologies };
        let mut encoded = Vec::new();
        record.write(&mut encoded, 0);
        if encoded.len() > MAX_TOPOLOGY_BYTES {
            return Err(invalid(format!(
                "The topology has {} bytes; the limit is {MAX_TOPOLOGY_BYTES}.",
                encoded.len()
            )));
        }
        let topology = Topology::from_record(record);
        if let Some(id) = duplicate(topology.subtopologies().iter().map(|sub| sub.subtopology_id.as_str())) {
            return Err(invalid(format!("Subtopology {id} is defined more than once.")));
        }
        topology.subtopologies().iter().try_for_each(validate_subtopology)?;
        // Detect loops and dangling topics now, so that they are not stored while a source topic is missing.
        Layout::new(&topology, |_| Some(1))?;
        Ok(topology)
    }

    pub(super) const fn record(&self) -> &StreamsGroupTopologyValue {
        &self.record
    }

    pub(super) const fn epoch(&self) -> i32 {
        self.record.epoch
    }

    pub(super) fn subtopologies(&self) -> &[Subtopology] {
        &self.record.subtopologies
    }

    pub(super) fn subtopology(&self, id: &str) -> Option<&Subtopology> {
        let all = self.subtopologies();
        all.binary_search_by(|sub| sub.subtopology_id.as_str().cmp(id)).ok().map(|at| &all[at])
    }

    /// Returns the subtopology that reads a source or repartition topic.
    pub(super) fn reader_of(&self, topic: &str) -> Option<&Subtopology> {
        self.readers.get(topic).map(|at| &self.subtopologies()[*at])
    }

    /// Returns the topics that must exist before tasks are assigned.
    pub(super) fn required_topics(&self) -> impl Iterator<Item = &str> {
        let changelogs = self.subtopologies().iter().flat_map(|sub| &sub.state_changelog_topics);
        self.readers.keys().chain(changelogs.map(|topic| &topic.name)).map(String::as_str)
    }
}

/// Returns the source and repartition topics that a subtopology reads.
pub(super) fn inputs(sub: &Subtopology) -> impl Iterator<Item = &str> {
    sub.source_topics.iter().chain(sub.repartition_source_topics.iter().map(|topic| &topic.name)).map(String::as_str)
}

/// Returns the topics that the broker creates for a subtopology.
pub(super) fn internal_topics(sub: &Subtopology) -> impl Iterator<Item = &TopicInfo> {
    sub.repartition_source_topics.iter().chain(&sub.state_changelog_topics)
}

/// Creates a STREAMS_INVALID_TOPOLOGY error.
pub(super) fn invalid(message: impl Into<String>) -> GroupError {
    GroupError::new(ErrorCode::StreamsInvalidTopology, message)
}

/// Rejects the names that a topology cannot use.
pub(super) fn validate_topic_names(topics: &BTreeSet<&str>) -> Result<(), GroupError> {
    let select = |test: fn(&str) -> bool| topics.iter().copied().filter(|topic| test(topic)).collect::<Vec<_>>();
    let internal = select(|topic| TopicName::new(topic).is_ok_and(|name| name.is_internal()));
    if !internal.is_empty() {
        let names = internal.join(",");
        return Err(invalid(format!(
            "Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited."
        )));
    }
    let illegal = select(|topic| TopicName::new(topic).is_err());
    if !illegal.is_empty() {
        return Err(invalid(format!("Topic names {:.10000} are not valid topic names.", illegal.join(","))));
    }
    Ok(())
}

pub(super) fn subtopology_id_too_long() -> String {
    format!("A subtopology ID is longer than {MAX_SUBTOPOLOGY_ID_BYTES} bytes.")
}

fn validate_subtopology(sub: &Subtopology) -> Result<(), GroupError> {
    if !sub.source_topic_regex.is_empty() {
        return Err(GroupError::invalid_request("Regular expressions for source topics are not supported yet."));
    }
    if sub.subtopology_id.len() > MAX_SUBTOPOLOGY_ID_BYTES {
        return Err(invalid(subtopology_id_too_long()));
    }
    if let Some(TopicInfo { name, partitions, .. }) = sub.state_changelog_topics.iter().find(|t| t.partitions != 0) {
        return Err(invalid(format!(
            "Changelog topic {name} must have an undefined partition count, but it is set to {partitions}."
        )));
    }
    if let Some(name) = duplicate(internal_topics(sub).map(|topic| topic.name.as_str())) {
        return Err(invalid(format!("Internal topic {name} is defined more than once.")));
    }
    for TopicInfo { name, partitions, topic_configs, .. } in internal_topics(sub) {
        if *partitions < 0 {
            return Err(invalid(format!("Repartition topic {name} has a negative partition count ({partitions}).")));
        }
        if topic_configs.iter().any(|config| config.key.len() + config.value.len() > MAX_TEXT_BYTES) {
            return Err(invalid(format!("A config of topic {name} is longer than {MAX_TEXT_BYTES} bytes.")));
        }
        if let Some(key) = duplicate(topic_configs.iter().map(|config| config.key.as_str())) {
            return Err(invalid(format!("Config {key} of topic {name} is set more than once.")));
        }
    }
    Ok(())
}

fn duplicate<'a>(mut names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut seen = BTreeSet::new();
    names.find(|name| !seen.insert(*name))
}

fn stored_subtopology(sub: wire::Subtopology) -> Subtopology {
    let topic = |topic: wire::TopicInfo| TopicInfo {
        name: topic.name,
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: topic.topic_configs.into_iter().map(|c| KeyValue { key: c.key, value: c.value }).collect(),
    };
    let copartitioned = |group: wire::CopartitionGroup| CopartitionGroup {
        source_topics: group.source_topics,
        source_topic_regex: group.source_topic_regex,
        repartition_source_topics: group.repartition_source_topics,
    };
    Subtopology {
        subtopology_id: sub.subtopology_id,
        source_topics: sub.source_topics,
        source_topic_regex: sub.source_topic_regex,
        state_changelog_topics: sub.state_changelog_topics.into_iter().map(topic).collect(),
        repartition_sink_topics: sub.repartition_sink_topics,
        repartition_source_topics: sub.repartition_source_topics.into_iter().map(topic).collect(),
        copartition_groups: sub.copartition_groups.into_iter().map(copartitioned).collect(),
    }
}
