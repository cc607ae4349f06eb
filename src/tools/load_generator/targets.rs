//! Assigns the partitions of a topic to connections to their leaders.

use std::collections::BTreeMap;

use logbus_client::{Backoff, ClientError, Cluster, Isolation, OffsetAt, Result, Target, Topic};

/// The broker and partitions that one connection uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    /// The leader's `host:port`.
    pub(super) address: String,
    /// Partitions assigned to the connection.
    pub(super) partitions: Vec<i32>,
}

/// Returns a topic once every partition's leader serves it.
///
/// The leaders of a new topic respond with NOT_LEADER_OR_FOLLOWER until they have applied its metadata, and the load
/// generators do not retry, because retries would distort what they measure.
pub(super) async fn ready_topic(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut backoff = Backoff::new(cluster.config());
    loop {
        let topic = cluster.topic(name, true).await?;
        let ends = topic.partitions.iter().map(|p| ((name.to_owned(), p.index), OffsetAt::Latest));
        let ends = match cluster.list_offsets(ends, Isolation::ReadUncommitted).await {
            // The null broker stores nothing, so it has no offsets and is always ready.
            Err(ClientError::Unsupported { .. }) => return Ok(topic),
            ends => ends?,
        };
        let unready = ends.into_iter().find_map(|((_, partition), end)| {
            Some((partition, end.err().filter(|&code| Cluster::is_leadership_error(code))?))
        });
        match unready {
            // Listing the offsets may have revealed new leaders.
            None => return cluster.topic(name, false).await,
            Some(_) if backoff.pause().await => {}
            Some((partition, code)) => return Err(ClientError::refused(format!("{name}-{partition}"), code, None)),
        }
    }
}

/// Assigns a topic's partitions to `connections` connections.
pub(super) async fn assign_partitions(cluster: &Cluster, topic: &str, connections: usize) -> Result<Vec<Assignment>> {
    let found = ready_topic(cluster, topic).await?;
    let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for partition in &found.partitions {
        by_leader.entry(partition.leader).or_default().push(partition.index);
    }
    let mut leaders = Vec::new();
    for (leader, partitions) in by_leader {
        let address = cluster.connection(Target::Broker(leader)).await?.address().to_owned();
        leaders.push((address, partitions));
    }
    Ok(distribute(&leaders, connections))
}

/// Distributes partitions over connections.
///
/// Every leader gets at least one connection, even if that exceeds `connections`. A leader's partitions are assigned
/// round-robin to its connections. With more connections than partitions, several connections share a partition.
fn distribute(leaders: &[(String, Vec<i32>)], connections: usize) -> Vec<Assignment> {
    let mut assignments = Vec::new();
    let count = connections.max(leaders.len());
    for (l, (address, partitions)) in leaders.iter().enumerate() {
        let leader_connections = count / leaders.len() + usize::from(l < count % leaders.len());
        for c in 0..leader_connections {
            let partitions = if leader_connections > partitions.len() {
                vec![partitions[c % partitions.len()]]
            } else {
                partitions.iter().skip(c).step_by(leader_connections).copied().collect()
            };
            assignments.push(Assignment { address: address.clone(), partitions });
        }
    }
    assignments
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distributed(leaders: &[(&str, &[i32])], connections: usize) -> Vec<(String, Vec<i32>)> {
        let leaders: Vec<_> = leaders.iter().map(|(a, p)| ((*a).to_owned(), p.to_vec())).collect();
        distribute(&leaders, connections).into_iter().map(|s| (s.address, s.partitions)).collect()
    }

    #[test]
    fn every_partition_has_a_connection_and_vice_versa() {
        let one = |a: &str, p: &[i32]| (a.to_owned(), p.to_vec());
        assert_eq!(distributed(&[("a", &[0, 1, 2])], 1), [one("a", &[0, 1, 2])]);
        assert_eq!(distributed(&[("a", &[0, 1, 2])], 2), [one("a", &[0, 2]), one("a", &[1])]);
        assert_eq!(distributed(&[("a", &[0, 1])], 3), [one("a", &[0]), one("a", &[1]), one("a", &[0])]);
        assert_eq!(distributed(&[("a", &[0]), ("b", &[1])], 1), [one("a", &[0]), one("b", &[1])]);
    }

    #[tokio::test]
    async fn waits_until_the_leader_serves_a_new_topic() {
        use logbus_client::scripted;
        use logbus_model::ErrorCode;
        use logbus_wire::api::ApiKey;
        use logbus_wire::messages::list_offsets as m;
        use std::sync::Arc;
        use std::sync::atomic::{AtomicUsize, Ordering};

        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        let cluster = scripted::cluster(move |requested| match requested.key {
            ApiKey::Metadata => requested.metadata(&[scripted::topic("t", &[scripted::NODE])]),
            ApiKey::ListOffsets => {
                let is_ready = counter.fetch_add(1, Ordering::Relaxed) >= 5;
                let error_code = if is_ready { 0 } else { ErrorCode::NotLeaderOrFollower.code() };
                let partitions = vec![m::ListOffsetsPartitionResponse { error_code, ..Default::default() }];
                let topics = vec![m::ListOffsetsTopicResponse { name: "t".into(), partitions }];
                requested.answer(&m::ListOffsetsResponse { topics, ..Default::default() })
            }
            _ => None,
        });
        assert_eq!(assign_partitions(&cluster.await, "t", 1).await.unwrap().len(), 1);
        assert_eq!(requests.load(Ordering::Relaxed), 6);
    }
}
