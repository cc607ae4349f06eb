//! Measures the cost of idle partitions on a broker.

use std::time::{Duration, Instant};

use serde::Serialize;

use super::Progress;
use super::meter::{Growth, Meter};
use logbus_client::{Backoff, BoxFuture, ClientError, Cluster, Topics};
use logbus_ops::topics::{NewTopic, create, delete};
use logbus_ops::{Refusal, Result};

/// Options for the idle partitions benchmark.
#[derive(Clone, Debug)]
pub struct PartitionsBench {
    /// Total number of partitions.
    pub partitions: u64,
    /// Number of topics. If the partitions do not divide evenly, the first topics get one extra.
    pub topics: u64,
    /// Prefix of the topic names.
    pub prefix: String,
    /// Replication factor of each topic.
    pub replication_factor: i16,
    /// Time for which to measure the idle broker.
    pub hold: Duration,
    /// Whether to keep the topics after the run.
    pub keep: bool,
    /// Process ID of the broker, for measuring its memory growth.
    pub broker_pid: Option<u32>,
}

/// Results of the idle partitions benchmark.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct PartitionsReport {
    /// Partitions created.
    pub partitions: u64,
    /// Topics created.
    pub topics: u64,
    /// Seconds until all topics were created and described.
    pub seconds: f64,
    /// Seconds for which the idle broker was measured.
    pub held_seconds: f64,
    /// Memory growth of the broker, and its CPU time while idle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<Growth>,
    /// Memory growth per partition, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_partition: Option<f64>,
}

/// Maximum number of topics per request.
const MAX_TOPICS_PER_REQUEST: usize = 500;
/// Maximum number of partitions per request, which is the controller's limit for one operation
/// (`QuorumController.MAX_RECORDS_PER_USER_OP`).
const MAX_PARTITIONS_PER_REQUEST: u64 = 10_000;

/// Splits the topics into requests. A topic that exceeds the limit on its own is sent alone, so that the controller's
/// error refers to that topic.
fn requests(mut topics: &[NewTopic]) -> Vec<&[NewTopic]> {
    let mut requests = Vec::new();
    while !topics.is_empty() {
        let mut partitions = 0;
        let fits = |topic: &&NewTopic| {
            partitions += topic.partitions.map_or(1, i64::from).unsigned_abs();
            partitions <= MAX_PARTITIONS_PER_REQUEST
        };
        let n = topics.iter().take(MAX_TOPICS_PER_REQUEST).take_while(fits).count().max(1);
        let (request, rest) = topics.split_at(n);
        requests.push(request);
        topics = rest;
    }
    requests
}

/// Creates topics, waits until they appear in the metadata, measures the idle broker and deletes them. `progress`
/// counts partitions.
///
/// # Errors
/// Returns [`logbus_ops::OpsError`] on the first error response.
pub async fn partitions(cluster: &Cluster, bench: &PartitionsBench, progress: &Progress) -> Result<PartitionsReport> {
    partitions_boxed(cluster, bench, progress).await
}

fn partitions_boxed<'f>(
    cluster: &'f Cluster,
    bench: &'f PartitionsBench,
    progress: &'f Progress,
) -> BoxFuture<'f, Result<PartitionsReport>> {
    Box::pin(async move {
        let before = bench.broker_pid.map(Meter::start).transpose()?.map(|meter| meter.resident()).transpose()?;
        let count = bench.topics.clamp(1, bench.partitions.max(1));
        let share = |i: u64| bench.partitions / count + u64::from(i < bench.partitions % count);
        let wanted: Vec<NewTopic> = (0..count)
            .map(|i| NewTopic {
                name: format!("{}{i}", bench.prefix),
                partitions: Some(i32::try_from(share(i)).unwrap_or(i32::MAX)),
                replication_factor: Some(bench.replication_factor),
                ..Default::default()
            })
            .collect();
        let started = Instant::now();
        for chunk in requests(&wanted) {
            for outcome in create(cluster, chunk, false).await? {
                outcome.result.map_err(|refusal| refusal.about(outcome.name))?;
            }
            progress.add(chunk.iter().filter_map(|t| t.partitions).map(|n| n as u64).sum());
        }
        let names: Vec<String> = wanted.into_iter().map(|topic| topic.name).collect();
        let partitions = count_partitions(cluster, &names).await?;
        let seconds = started.elapsed().as_secs_f64();
        let idle = bench.broker_pid.map(Meter::start).transpose()?;
        tokio::time::sleep(bench.hold).await;
        let growth = match (idle, before) {
            (Some(meter), Some(rss_before_bytes)) => {
                let rss_after_bytes = meter.resident()?;
                let cpu_seconds = meter.cpu()?;
                Some(Growth { rss_before_bytes, rss_after_bytes, cpu_seconds })
            }
            _ => None,
        };
        if !bench.keep {
            for chunk in names.chunks(MAX_TOPICS_PER_REQUEST) {
                for outcome in delete(cluster, chunk).await? {
                    outcome.result.map_err(|refusal: Refusal| refusal.about(outcome.name))?;
                }
            }
        }
        Ok(PartitionsReport {
            partitions,
            topics: names.len() as u64,
            seconds,
            held_seconds: bench.hold.as_secs_f64(),
            broker: growth,
            bytes_per_partition: growth.map(|g| g.bytes_per_item(partitions)),
        })
    })
}

/// Counts the partitions of new topics, once a broker's metadata has caught up with the controller.
async fn count_partitions(cluster: &Cluster, names: &[String]) -> Result<u64> {
    let mut backoff = Backoff::new(cluster.config());
    loop {
        let topics = cluster.metadata(Topics::Named(names)).await?.topics;
        match topics.values().find(|topic| topic.partitions.is_empty()) {
            None => return Ok(topics.values().map(|topic| topic.partitions.len() as u64).sum()),
            Some(_) if backoff.pause().await => {}
            Some(missing) => return Err(ClientError::refused(&missing.name, missing.error, None).into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_stay_within_the_controller_limit() {
        let topics = |sizes: &[i32]| -> Vec<NewTopic> {
            sizes.iter().map(|&n| NewTopic { partitions: Some(n), ..Default::default() }).collect()
        };
        let cut = |sizes: &[i32]| requests(&topics(sizes)).iter().map(|some| some.len()).collect::<Vec<_>>();
        assert_eq!(cut(&[5000, 5000, 5000]), [2, 1]);
        assert_eq!(cut(&[20_000, 1, 1]), [1, 2]);
        assert_eq!(cut(&[1; 1200]), [500, 500, 200]);
        assert_eq!(cut(&[]), [0; 0]);
    }
}
