//! The server-side assignors of consumer groups. They are deterministic, and use no state but their input.

mod racks;
mod range;
mod uniform;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use self::racks::{RackSet, Racks};
use super::member::{Partition, Partitions};
use crate::metadata::MetadataImage;
use logbus_model::{SortRows as _, Uuid};

/// A server-side assignor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Gives each member a range of each topic, so that co-partitioned topics stay together.
    Range,
    /// Balances the number of partitions per member, and moves as few as possible.
    Uniform,
}

impl Assignor {
    /// Returns the assignor with this name, or with this Java class name.
    pub fn named(name: &str) -> Option<Assignor> {
        match name.strip_prefix("org.apache.kafka.coordinator.group.assignor.").unwrap_or(name) {
            "uniform" | "UniformAssignor" => Some(Assignor::Uniform),
            "range" | "RangeAssignor" => Some(Assignor::Range),
            _ => None,
        }
    }

    /// Returns the name that clients use in `group.remote.assignor`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Returns the target of each subscriber, in their order.
    pub(super) fn assign(self, subscribers: &[Subscriber], image: &MetadataImage) -> Vec<Partitions> {
        let problem = Problem::new(subscribers, image);
        let mut targets = vec![Partitions::new(); subscribers.len()];
        let owners = match self {
            Assignor::Uniform => uniform::assign(&problem),
            Assignor::Range => range::assign(&problem),
        };
        for (partition, member) in owners {
            targets[member].insert(partition);
        }
        targets
    }
}

/// A member, as an assignor sees it.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscriber {
    pub(super) member_id: Arc<str>,
    pub(super) instance_id: Option<Arc<str>>,
    pub(super) rack: Option<Arc<str>>,
    /// The topics that it subscribes to by name, and those that its regular expression matches.
    pub(super) topics: [Arc<[Arc<str>]>; 2],
    pub(super) previous: Partitions,
}

/// The input of an assignor. Members are indexes into the subscribers.
struct Problem {
    /// The topics, grouped by who subscribes to them. Most groups have one pool.
    pools: Vec<Pool>,
    /// The rack of each member.
    racks: Vec<RackSet>,
    previous_owners: HashMap<Partition, usize>,
}

/// Topics that have the same subscribers.
struct Pool {
    /// Static members by instance ID, then the others by member ID. This order survives restarts of static members.
    members: Vec<usize>,
    topics: Vec<Topic>,
}

struct Topic {
    id: Uuid,
    /// The racks that have a replica, by partition index.
    racks: Vec<RackSet>,
}

impl Problem {
    fn new(subscribers: &[Subscriber], image: &MetadataImage) -> Problem {
        let mut order: Vec<usize> = (0..subscribers.len()).collect();
        order.sort_rows_by_key(|member| {
            let subscriber = &subscribers[*member];
            (subscriber.instance_id.is_none(), &subscriber.instance_id, &subscriber.member_id)
        });
        let mut members_by_topic: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for member in order {
            for topic in subscribers[member].topics.iter().flat_map(|topics| topics.iter()) {
                let members = members_by_topic.entry(topic).or_default();
                if members.last() != Some(&member) {
                    members.push(member);
                }
            }
        }
        let racks = Racks::new(subscribers.iter().filter_map(|subscriber| subscriber.rack.as_deref()));
        let mut pools: BTreeMap<Vec<usize>, Vec<Topic>> = BTreeMap::new();
        for (name, members) in members_by_topic {
            let Some(topic) = image.topic(name) else { continue };
            let racks =
                topic.partitions.iter().map(|partition| racks.of_replicas(&partition.replicas, image)).collect();
            pools.entry(members).or_default().push(Topic { id: topic.id, racks });
        }
        let previous = subscribers.iter().enumerate();
        Problem {
            pools: pools.into_iter().map(|(members, topics)| Pool { members, topics }).collect(),
            racks: subscribers.iter().map(|subscriber| racks.of(subscriber.rack.as_deref())).collect(),
            previous_owners: previous.flat_map(|(member, s)| s.previous.iter().map(move |p| (*p, member))).collect(),
        }
    }
}
