//! Brokers, their log directories, and the metadata quorum.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use serde_json::{Value, json};

use super::{details, view};
use crate::clusters::Caller;
use crate::{ApiResult, Problem};
use logbus_ops::log_dirs::{self, LogDirDescription};
use logbus_watch::document::{Broker, Level};
use logbus_watch::findings::part_warnings;
use logbus_watch::on_demand::{self, QuorumRow};
use logbus_watch::parts::Part;
use logbus_watch::rows::{self, Row as _};

pub(super) async fn list_brokers(Caller(state): Caller) -> Json<Vec<Broker>> {
    Json(view(&state, |snapshot| rows::brokers(snapshot).into_iter().map(Broker::from).collect()).await)
}

pub(super) async fn list_log_dirs(
    Caller(state): Caller,
    path: Result<Path<(String, i32)>, PathRejection>,
) -> ApiResult<Json<Vec<Value>>> {
    let Path((_, id)) = path?;
    // The view fetches this again and again.
    let fetch = async { log_dirs::describe(&state.cluster.for_polling(), &[id]).await.remove(&id).transpose() };
    let dirs = details(&format!("the log directories of broker {id}"), fetch).await?;
    let dirs = dirs.ok_or_else(|| Problem::not_found(format!("broker {id} is not registered")))?;
    let describe = |dir: &LogDirDescription| {
        json!({
            "path": dir.path,
            "error": (!dir.error.is_ok()).then(|| dir.error.name()),
            "total_bytes": dir.total_bytes,
            "usable_bytes": dir.usable_bytes,
            "replicas": dir.replicas.len(),
            "log_bytes": dir.replicas.iter().map(|replica| replica.size).sum::<i64>(),
        })
    };
    Ok(Json(dirs.iter().map(describe).collect()))
}

pub(super) async fn get_quorum(Caller(state): Caller) -> Json<Value> {
    state.data.monitor.keep_watching();
    state.data.monitor.refresh(Part::Quorum).await;
    Json(state.data.monitor.read(|snapshot| {
        // The leader's last report is no evidence that the voters still follow it.
        let is_current = snapshot.is_fresh(Part::Quorum) && snapshot.seen.failing(Part::Quorum).is_none();
        let describe = |row: QuorumRow| {
            json!({
                "id": row.replica.id,
                "level": if is_current { row.health().into() } else { Level::NotKnown },
                "role": row.role,
                "address": row.address,
                "log_end_offset": row.replica.log_end_offset,
                "lag": row.lag,
                "last_fetch_ms": row.silent_ms,
            })
        };
        json!({
            "leader_epoch": snapshot.snapshot.quorum.as_ref().map(|quorum| quorum.leader_epoch),
            "replicas": on_demand::quorum(snapshot).into_iter().map(describe).collect::<Vec<_>>(),
            "is_known": is_current,
            "missing": part_warnings(snapshot, Part::Quorum),
        })
    }))
}
