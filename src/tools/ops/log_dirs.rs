//! Describes the log directories of brokers: disk space, replicas and offset lag.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::Result;
use logbus_client::{ClientError, Cluster, Permission, Target, Topic};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};

/// One directory of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogDirDescription {
    /// Its path on the broker.
    pub path: String,
    /// `NONE`, or the reason why the directory is offline.
    #[serde(serialize_with = "by_name")]
    pub error: ErrorCode,
    /// Size of the disk in bytes, if reported.
    pub total_bytes: Option<i64>,
    /// Free space on the disk in bytes, if reported.
    pub usable_bytes: Option<i64>,
    /// The replicas, in response order.
    pub replicas: Vec<Replica>,
}

/// Disk usage in percent from which a full disk may be the reason why replicas fall behind.
pub const FULL_PERCENT: u8 = 95;

impl LogDirDescription {
    /// Returns the disk usage in percent, if reported.
    pub fn used_percent(&self) -> Option<f64> {
        let total = self.total_bytes?;
        let free = self.usable_bytes?;
        (total > 0).then(|| (total - free) as f64 / total as f64 * 100.0)
    }
}

/// Returns the highest disk usage of these directories in whole percent, if it is at least [`FULL_PERCENT`].
pub fn full_disk<'a>(dirs: impl IntoIterator<Item = &'a LogDirDescription>) -> Option<u8> {
    let fullest = dirs.into_iter().filter_map(LogDirDescription::used_percent).max_by(f64::total_cmp)?;
    Some(fullest as u8).filter(|percent| *percent >= FULL_PERCENT)
}

/// A replica in a log directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replica {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Size of its segments in bytes.
    pub size: i64,
    /// Distance from its log end offset to the high watermark, or for a future replica to the end of the current one.
    pub offset_lag: i64,
    /// Whether it is a future replica, which will replace the replica in another directory of the same broker.
    pub is_future: bool,
    /// Whether the log cleaner cannot compact it. Only logbus brokers report this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_uncleanable: bool,
}

fn by_name<S: serde::Serializer>(code: &ErrorCode, out: S) -> std::result::Result<S::Ok, S::Error> {
    out.serialize_str(code.name())
}

/// The log directories of one broker, or the error from describing them.
pub type Directories = Result<Vec<LogDirDescription>, ClientError>;

/// Describes the log directories of `brokers`, with a result for each broker.
pub async fn describe(cluster: &Cluster, brokers: &[i32]) -> BTreeMap<i32, Directories> {
    without_buckets(describe_with_buckets(cluster, brokers).await)
}

/// Like [`describe`], but keeps the bucket that Redpanda lists as a directory.
pub async fn describe_with_buckets(cluster: &Cluster, brokers: &[i32]) -> BTreeMap<i32, Directories> {
    describe_with(cluster, brokers, DescribeLogDirsRequest { topics: None }).await
}

/// Like [`describe`], but lists only the replicas of one topic.
pub async fn describe_topic(cluster: &Cluster, brokers: &[i32], topic: &Topic) -> BTreeMap<i32, Directories> {
    let partitions = topic.partitions.iter().map(|partition| partition.index).collect();
    let topics = Some(vec![DescribableLogDirTopic { topic: topic.name.clone(), partitions }]);
    without_buckets(describe_with(cluster, brokers, DescribeLogDirsRequest { topics }).await)
}

/// Redpanda lists each tiered partition again in `remote://BUCKET`, which is neither a disk nor a replica.
fn without_buckets(mut described: BTreeMap<i32, Directories>) -> BTreeMap<i32, Directories> {
    for dirs in described.values_mut().flatten() {
        dirs.retain(|dir| !dir.path.starts_with("remote://"));
    }
    described
}

async fn describe_with(
    cluster: &Cluster,
    brokers: &[i32],
    wanted: DescribeLogDirsRequest,
) -> BTreeMap<i32, Directories> {
    let mut requests = JoinSet::new();
    for &id in brokers {
        let cluster = cluster.clone();
        let wanted = wanted.clone();
        requests.spawn(async move { (id, describe_broker(&cluster, id, &wanted).await) });
    }
    requests.join_all().await.into_iter().to_map()
}

/// The log directories of a broker that accept no new replicas (KIP-1066).
#[derive(Clone, Debug, Default)]
pub struct Cordon {
    pub dirs: BTreeSet<String>,
    /// Whether those are all of its directories.
    pub is_whole: bool,
}

/// Returns the cordon of each broker that supports cordons and responds.
pub async fn cordons(cluster: &Cluster, brokers: &[i32]) -> BTreeMap<i32, Cordon> {
    let mut requests = JoinSet::new();
    for &id in brokers {
        let cluster = cluster.clone();
        requests.spawn(async move { Some((id, cordon(&cluster, id).await.ok()??)) });
    }
    requests.join_all().await.into_iter().flatten().to_map()
}

/// Returns the cordon of a broker, or `None` if its version has no cordons.
pub async fn cordon(cluster: &Cluster, id: i32) -> Result<Option<Cordon>, ClientError> {
    let version = cluster.connection(Target::Broker(id)).await?.version_of::<DescribeLogDirsRequest>();
    if !version.is_ok_and(|version| version >= 5) {
        return Ok(None);
    }
    let all = request(cluster, id, &DescribeLogDirsRequest { topics: Some(Vec::new()) }).await?.results;
    let dirs = all.iter().filter(|dir| dir.is_cordoned).map(|dir| dir.log_dir.clone()).to_set();
    Ok(Some(Cordon { is_whole: !dirs.is_empty() && dirs.len() == all.len(), dirs }))
}

/// Sends DescribeLogDirs to a broker, and checks the response as a whole.
pub(crate) async fn request(
    cluster: &Cluster,
    id: i32,
    request: &DescribeLogDirsRequest,
) -> Result<DescribeLogDirsResponse, ClientError> {
    let subject = || format!("cannot read the log directories of broker {id}");
    let response = cluster.request(Target::Broker(id), request).await?;
    ClientError::check(response.error_code, None, subject)?;
    // Before version 3, the response has no error code, and a broker denies the request by listing no directory.
    if response.results.is_empty()
        && cluster.connection(Target::Broker(id)).await?.version_of::<DescribeLogDirsRequest>()? < 3
    {
        cluster.record_denial(Permission::DescribeCluster);
        return Err(ClientError::refused(subject(), ErrorCode::ClusterAuthorizationFailed, None));
    }
    Ok(response)
}

async fn describe_broker(cluster: &Cluster, id: i32, wanted: &DescribeLogDirsRequest) -> Directories {
    let response = request(cluster, id, wanted).await?;
    let known = |bytes: i64| (bytes >= 0).then_some(bytes);
    let directory = |d: logbus_wire::messages::describe_log_dirs::DescribeLogDirsResult| LogDirDescription {
        path: d.log_dir,
        error: ErrorCode::from_code(d.error_code),
        total_bytes: known(d.total_bytes),
        usable_bytes: known(d.usable_bytes),
        replicas: d
            .topics
            .into_iter()
            .flat_map(|t| {
                let topic = t.name;
                t.partitions.into_iter().map(move |p| Replica {
                    topic: topic.clone(),
                    partition: p.partition_index,
                    size: p.partition_size,
                    offset_lag: p.offset_lag,
                    is_future: p.is_future_key,
                    is_uncleanable: p.is_uncleanable,
                })
            })
            .collect(),
    };
    Ok(response.results.into_iter().map(directory).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_of_redpanda_is_no_log_directory() {
        let dir = |path: &str| LogDirDescription {
            path: path.to_owned(),
            error: ErrorCode::None,
            total_bytes: None,
            usable_bytes: None,
            replicas: Vec::new(),
        };

        let described = without_buckets([(1, Ok(vec![dir("/data"), dir("remote://bucket")]))].into());
        assert_eq!(described[&1].as_ref().unwrap(), &[dir("/data")]);
    }
}
