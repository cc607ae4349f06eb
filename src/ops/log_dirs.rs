//! Log directories of brokers: their disks, the replicas in them, and how far each is behind.

use std::collections::BTreeMap;

use serde::Serialize;
use tokio::task::JoinSet;

use crate::Result;
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

/// One directory of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogDirDescription {
    /// Its path on the broker.
    pub path: String,
    /// NONE, or why it is offline.
    #[serde(serialize_with = "by_name")]
    pub error: ErrorCode,
    /// Size of the disk; `None` when the broker does not say.
    pub total_bytes: Option<i64>,
    /// Free bytes of the disk.
    pub usable_bytes: Option<i64>,
    /// In the order of the answer.
    pub replicas: Vec<Replica>,
}

/// From so many percent on a full disk may be why replicas on it fall behind.
pub const FULL_PERCENT: u8 = 95;

impl LogDirDescription {
    /// How much of its disk is used, in percent; `None` when the broker does not say.
    pub fn used_percent(&self) -> Option<f64> {
        let (total, free) = (self.total_bytes?, self.usable_bytes?);
        (total > 0).then(|| (total - free) as f64 / total as f64 * 100.0)
    }
}

/// The fullest disk under these directories, in whole percent, where it is full.
pub fn full_disk<'a>(dirs: impl IntoIterator<Item = &'a LogDirDescription>) -> Option<u8> {
    let fullest = dirs.into_iter().filter_map(LogDirDescription::used_percent).max_by(f64::total_cmp)?;
    Some(fullest as u8).filter(|percent| *percent >= FULL_PERCENT)
}

/// A replica on a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replica {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Bytes of its segments.
    pub size: i64,
    /// Records between its end and the high watermark, or the end of the current replica for a future one.
    pub offset_lag: i64,
    /// Whether it is a copy that shall take the place of the replica in another directory of the same broker.
    pub is_future: bool,
    /// Whether the broker says that it cannot compact it; only logbus does.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_uncleanable: bool,
}

fn by_name<S: serde::Serializer>(code: &ErrorCode, out: S) -> std::result::Result<S::Ok, S::Error> {
    out.serialize_str(code.name())
}

/// The directories of one broker, or why it does not tell.
pub type Directories = Result<Vec<LogDirDescription>, ClientError>;

/// Asks brokers for their directories, each with its own answer.
pub async fn describe(cluster: &Cluster, brokers: &[i32]) -> BTreeMap<i32, Directories> {
    let mut asked = JoinSet::new();
    for &id in brokers {
        let cluster = cluster.clone();
        asked.spawn(async move { (id, of_broker(&cluster, id).await) });
    }
    asked.join_all().await.into_iter().collect()
}

async fn of_broker(cluster: &Cluster, id: i32) -> Directories {
    let answer = cluster.request(Target::Broker(id), &DescribeLogDirsRequest { topics: None }).await?;
    ClientError::check(answer.error_code, None, || format!("cannot read the log directories of broker {id}"))?;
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
    Ok(answer.results.into_iter().map(directory).collect())
}
