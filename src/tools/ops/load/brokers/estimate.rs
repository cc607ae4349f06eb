//! Estimates a broker's traffic from the growth of the logs that it leads.

use std::collections::HashMap;

use tokio::time::Instant;

use super::BrokerLoads;
use crate::load::reports::denied;
use crate::load::{LoadSource, shortfall};
use crate::log_dirs;
use logbus_client::shortfall::Shortfall;
use logbus_client::{At, ClientError, ErrorKind, Metadata, Topics};
use logbus_model::ErrorCode;
use logbus_tasks::JoinSet;

/// The size of each of a broker's logs.
type Sizes = HashMap<At, i64>;

impl LoadSource {
    /// Sets the byte rates of the given brokers, and reports those that did not respond.
    pub(super) async fn estimate(
        &self,
        brokers: &[i32],
        loads: &mut BrokerLoads,
    ) -> Result<Vec<Shortfall>, ClientError> {
        let mut requests = JoinSet::new();
        for &id in brokers {
            let source = self.clone();
            requests.spawn(async move { (id, source.sample_twice(id).await) });
        }
        let samples = requests.join_all().await;
        if samples.iter().any(|(_, sample)| sample.as_ref().is_err_and(|error| error.kind() == ErrorKind::Denied)) {
            return Err(denied("the load"));
        }

        let metadata = self.metadata(Topics::All).await?;
        let mut shortfalls = Vec::new();
        for (id, sample) in samples {
            match sample {
                Ok((before, after, seconds)) => {
                    let (produced, replicated) = growth(id, &before, &after, &metadata);
                    for load in loads.brokers.iter_mut().filter(|load| load.broker_id == id) {
                        load.bytes_in_per_second = Some(produced as f64 / seconds);
                        load.replication_out_per_second = Some(replicated as f64 / seconds);
                    }
                }
                Err(error) => {
                    let fact = format!("cannot estimate the traffic of broker {id}: {error}");
                    shortfalls.push(shortfall(fact).of_broker(id));
                }
            }
        }
        if !self.step("DescribeAcls", self.cluster.visibility()).await?.all_topics {
            loads.notes.push("the estimates cover only the topics that this principal may describe".to_owned());
        }
        Ok(shortfalls)
    }

    /// Returns two samples, and the seconds between them.
    async fn sample_twice(&self, id: i32) -> Result<(Sizes, Sizes, f64), ClientError> {
        let before = self.sizes(id).await?;
        let started = Instant::now();
        tokio::time::sleep(self.sample).await;
        let after = self.sizes(id).await?;
        Ok((before, after, started.elapsed().as_secs_f64()))
    }

    async fn sizes(&self, id: i32) -> Result<Sizes, ClientError> {
        let no_response = || Err(ClientError::refused("DescribeLogDirs", ErrorCode::BrokerNotAvailable, None));
        let describe = async { log_dirs::describe(&self.cluster, &[id]).await.remove(&id).unwrap_or_else(no_response) };
        let replicas = self.step("DescribeLogDirs", describe).await?.into_iter().flat_map(|dir| dir.replicas);
        Ok(replicas.filter(|replica| !replica.is_future).map(|r| ((r.topic, r.partition), r.size)).collect())
    }
}

/// Returns the bytes that were appended to the logs that `broker` leads, and the bytes that their in-sync followers
/// fetched. A log that shrank, through retention or compaction, counts as unchanged.
fn growth(broker: i32, before: &Sizes, after: &Sizes, metadata: &Metadata) -> (i64, i64) {
    let mut produced = 0;
    let mut replicated = 0;
    for (at @ (topic, index), size) in after {
        let grown = before.get(at).map_or(0, |earlier| size - earlier);
        let partitions = metadata.topics.get(topic).map_or(&[][..], |topic| &topic.partitions);
        let partition = partitions.binary_search_by_key(index, |partition| partition.index).map(|at| &partitions[at]);
        if let Some(partition) = partition.ok().filter(|partition| partition.leader == broker && grown > 0) {
            produced += grown;
            replicated += grown * partition.isr.len().saturating_sub(1) as i64;
        }
    }
    (produced, replicated)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::{Partition, Topic};
    use logbus_model::Uuid;

    #[test]
    fn only_the_growth_of_led_logs_counts() {
        let partition = |(index, leader)| Partition {
            index,
            leader,
            leader_epoch: 0,
            replicas: vec![1, 2, 3],
            isr: vec![1, 2, 3],
            offline: Vec::new(),
            error: ErrorCode::None,
        };
        let partitions = [(0, 1), (1, 2), (2, 1), (3, 1)].map(partition).to_vec();
        let topic = Topic { name: "t".into(), id: Uuid::ZERO, internal: false, error: ErrorCode::None, partitions };
        let metadata = Metadata { topics: [("t".to_owned(), topic)].into(), ..Metadata::default() };
        let sizes = |sizes: &[i64]| (0..).zip(sizes).map(|(index, size)| (("t".to_owned(), index), *size)).collect();
        // Partition 1 is a follower, 2 has shrunk, and 3 has just arrived.
        assert_eq!(growth(1, &sizes(&[100, 100, 900]), &sizes(&[150, 800, 10, 5_000]), &metadata), (50, 100));
    }
}
