//! The endpoint for a broker's log directories.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use serde::Serialize;

use super::cluster::{BrokerPath, broker_path, resolve_cluster};
use super::resource::{Base, Collection, Resource};
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::Topics;
use logbus_ops::log_dirs::{self, LogDirDescription, Replica};

/// A log directory.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LogDirData {
    cluster_id: String,
    broker_id: i32,
    path: String,
    /// The Kafka error name, such as `KAFKA_STORAGE_ERROR`, or null if the directory is healthy.
    error: Option<&'static str>,
    /// The size of the file system.
    total_bytes: Option<i64>,
    /// The free space of the file system.
    usable_bytes: Option<i64>,
    replicas: Vec<LogDirReplica>,
}

/// A replica in a log directory.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LogDirReplica {
    topic_name: String,
    partition_id: i32,
    size: i64,
    /// The replica's lag in records.
    offset_lag: i64,
    /// Whether this is a future replica, which will replace the one in another log directory.
    is_future: bool,
}

impl From<Replica> for LogDirReplica {
    fn from(r: Replica) -> LogDirReplica {
        LogDirReplica {
            topic_name: r.topic,
            partition_id: r.partition,
            size: r.size,
            offset_lag: r.offset_lag,
            is_future: r.is_future,
        }
    }
}

/// Lists a broker's log directories, with their disk usage and replicas.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/brokers/{broker_id}/log-dirs", tag = "Broker", params(BrokerPath),
    responses((status = 200, body = Collection<LogDirData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_log_dirs(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<BrokerPath>, PathRejection>,
) -> ApiResult<Json<Collection<LogDirData>>> {
    let Path(path) = path?;
    let (cluster, metadata) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let id = path.broker_id;
    if !metadata.brokers.contains_key(&id) {
        return Err(Problem::not_found(format!("Broker {id} cannot be found.")));
    }
    let broker = broker_path(&cluster, id);
    let mut list = Vec::new();
    for dirs in log_dirs::describe(&state.cluster, &[id]).await.into_values() {
        list.extend(dirs?.into_iter().map(|dir: LogDirDescription| {
            let place = broker.join("log-dirs");
            let data = LogDirData {
                cluster_id: path.cluster_id.clone(),
                broker_id: id,
                path: dir.path,
                error: (!dir.error.is_ok()).then(|| dir.error.name()),
                total_bytes: dir.total_bytes,
                usable_bytes: dir.usable_bytes,
                replicas: dir.replicas.into_iter().map(LogDirReplica::from).collect(),
            };
            Resource::new("KafkaLogDir", &place, data)
        }));
    }
    Ok(Json(Collection::new("KafkaLogDirList", &broker.join("log-dirs"), list)))
}
