//! The partitions that each `application.server` endpoint hosts, which clients need to route interactive queries.

use std::collections::{BTreeMap, BTreeSet};

use super::group::StreamsGroup;
use super::tasks::Role;
use super::topology::inputs;
use crate::metadata::MetadataImage;
use logbus_model::TimestampMs;
use logbus_wire::messages::streams_group_heartbeat::{Endpoint, EndpointToPartitions, TopicPartition};

/// The version of the endpoint information, and the information itself once a member has needed it.
#[derive(Debug, Default)]
pub(super) struct Endpoints {
    epoch: i32,
    cached: Option<Vec<EndpointToPartitions>>,
}

impl Endpoints {
    /// Starts the epoch at the time of loading. It is not persisted, and must differ from the one that the members
    /// got from the previous coordinator.
    pub(super) const fn loaded_at(time: TimestampMs) -> Endpoints {
        Endpoints { epoch: time.0 as i32 & i32::MAX, cached: None }
    }

    pub(super) const fn epoch(&self) -> i32 {
        self.epoch
    }

    pub(super) fn invalidate(&mut self) {
        *self = Endpoints { epoch: self.epoch.wrapping_add(1) & i32::MAX, cached: None };
    }
}

type Partitions<'a> = BTreeMap<&'a str, BTreeSet<i32>>;

impl StreamsGroup {
    /// Returns the input partitions of the active and standby tasks at each endpoint.
    pub(super) fn partitions_by_endpoint(&mut self, image: &MetadataImage) -> Vec<EndpointToPartitions> {
        let list = self.endpoints.cached.take().unwrap_or_else(|| self.collect_endpoints(image));
        self.endpoints.cached.insert(list).clone()
    }

    fn collect_endpoints(&self, image: &MetadataImage) -> Vec<EndpointToPartitions> {
        let mut hosted: BTreeMap<(&str, u16), (Partitions<'_>, Partitions<'_>)> = BTreeMap::new();
        for member in self.members.values() {
            let Some(endpoint) = &member.metadata.user_endpoint else { continue };
            let (active, standby) = hosted.entry((&endpoint.host, endpoint.port)).or_default();
            for (task, grant) in &member.current.assigned {
                let partitions = if grant.role == Role::Active { &mut *active } else { &mut *standby };
                let subtopology = self.topology.as_ref().and_then(|topology| topology.subtopology(&task.subtopology));
                let topics = subtopology.into_iter().flat_map(inputs);
                // The inputs of a subtopology can have different partition counts.
                for topic in topics.filter(|topic| image.partition(topic, task.partition).is_some()) {
                    partitions.entry(topic).or_default().insert(task.partition);
                }
            }
        }
        let listed = |topics: Partitions<'_>| {
            let entry =
                |(topic, set): (&str, _)| TopicPartition { topic: topic.into(), partitions: Vec::from_iter(set) };
            topics.into_iter().map(entry).collect()
        };
        hosted
            .into_iter()
            .map(|((host, port), (active, standby))| EndpointToPartitions {
                user_endpoint: Endpoint { host: host.to_owned(), port },
                active_partitions: listed(active),
                standby_partitions: listed(standby),
            })
            .collect()
    }
}
