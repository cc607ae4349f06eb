//! The records that share groups have in flight, and how many were delivered again.
//!
//! Only partition leaders know these counts. A logbus broker reports them in tagged fields. Apache Kafka has no API for
//! them: ReadShareGroupState lacks the acquired records, and can fence the leader.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use logbus_client::{At, Cluster, Target, Topics};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_share_deliveries::DescribeShareDeliveriesRequest;

/// The counts are extra detail, so a slow broker must not delay the lag.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The deliveries from one share partition, or their sum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Deliveries {
    /// Offsets from the start offset up to the last one that was delivered.
    pub in_flight: u32,
    /// Records that consumers have locked.
    pub acquired: u32,
    /// Deliveries that were not a record's first, since the partition's leader began to serve the group.
    pub redelivered: u32,
}

impl Deliveries {
    /// Returns the sum, or `None` if a part is unknown or there is none.
    pub fn total(parts: impl IntoIterator<Item = Option<Deliveries>>) -> Option<Deliveries> {
        let add = |sum: Option<Deliveries>, part: Option<Deliveries>| {
            let (sum, part) = sum.zip(part)?;
            Some(Deliveries {
                in_flight: sum.in_flight.saturating_add(part.in_flight),
                acquired: sum.acquired.saturating_add(part.acquired),
                redelivered: sum.redelivered.saturating_add(part.redelivered),
            })
        };
        parts.into_iter().reduce(add)?
    }
}

impl fmt::Display for Deliveries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in flight, {} redelivered", self.in_flight, self.redelivered)
    }
}

/// The deliveries that the brokers reported.
#[derive(Clone, Debug, Default)]
pub struct ReportedDeliveries {
    /// The partitions whose leader reported, each with the groups that it serves.
    partitions: HashMap<At, BTreeMap<String, Deliveries>>,
}

impl ReportedDeliveries {
    /// Fetches the deliveries for these triples of share group, topic and partition. Best effort.
    pub async fn fetch(cluster: &Cluster, wanted: Vec<(&str, &str, i32)>) -> ReportedDeliveries {
        let mut topics: Vec<String> = wanted.iter().map(|(_, topic, _)| (*topic).to_owned()).collect();
        topics.sort_unstable();
        topics.dedup();
        let mut reported = ReportedDeliveries::default();
        if topics.is_empty() {
            return reported;
        }
        let Ok(metadata) = cluster.metadata(Topics::Named(&topics)).await else { return reported };
        let mut by_leader: BTreeMap<i32, (Vec<String>, Vec<At>)> = BTreeMap::new();
        for (group, topic, index) in wanted {
            let mut partitions = metadata.topics.get(topic).into_iter().flat_map(|topic| &topic.partitions);
            let Some(partition) = partitions.find(|p| p.index == index && p.leader >= 0) else { continue };
            let (groups, led) = by_leader.entry(partition.leader).or_default();
            if groups.last().is_none_or(|last| last != group) {
                groups.push(group.to_owned());
            }
            led.push((topic.to_owned(), index));
        }
        let mut requests = JoinSet::new();
        for (leader, (delivery_groups, led)) in by_leader {
            let cluster = cluster.clone();
            let request = DescribeShareDeliveriesRequest { groups: Vec::new(), delivery_groups };
            requests.spawn(tokio::time::timeout(cluster.extend_for_latency(TIMEOUT), async move {
                let connection = cluster.connection(Target::Broker(leader)).await.ok()?;
                Some((led, connection.send(&request).await.ok()?.deliveries?))
            }));
        }
        let count = |n: i64| u32::try_from(n.max(0)).unwrap_or(u32::MAX);
        for (led, shares) in requests.join_all().await.into_iter().flatten().flatten() {
            let mut of_leader: HashMap<At, BTreeMap<_, _>> = led.into_iter().map(|at| (at, BTreeMap::new())).collect();
            for share in shares {
                let in_flight = count(share.in_flight);
                let acquired = count(share.acquired);
                if let Some(groups) = of_leader.get_mut(&(share.topic_name, share.partition_index)) {
                    groups.insert(
                        share.group_id,
                        Deliveries { in_flight, acquired, redelivered: count(share.redelivered) },
                    );
                }
            }
            reported.partitions.extend(of_leader);
        }
        reported
    }

    /// Returns the deliveries from one partition, or `None` if its leader did not report them.
    pub fn get(&self, group: &str, topic: &str, partition: i32) -> Option<Deliveries> {
        let groups = self.partitions.get(&(topic.to_owned(), partition))?;
        Some(groups.get(group).copied().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_is_unknown_if_any_part_is() {
        let part = Some(Deliveries { in_flight: 2, acquired: 1, redelivered: u32::MAX });
        assert_eq!(
            Deliveries::total([part, part]),
            Some(Deliveries { in_flight: 4, acquired: 2, redelivered: u32::MAX })
        );
        assert_eq!((Deliveries::total([part, None, part]), Deliveries::total([])), (None, None));
    }
}
