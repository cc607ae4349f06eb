//! Work in progress: reassignments and open transactions. These are polled only while their views are open.

use axum::Json;
use serde_json::{Value, json};

use crate::clusters::{Caller, ClusterContext};
use logbus_watch::ClusterSnapshot;
use logbus_watch::document::Level;
use logbus_watch::findings::part_warnings;
use logbus_watch::inventory::survey;
use logbus_watch::on_demand::{self, MoveRow, PlanStatus, TransactionRow};
use logbus_watch::parts::Part;
use logbus_watch::rows::Row as _;

/// Polls a part and lists its rows. An empty list proves nothing unless `is_known` is true.
async fn list(state: &ClusterContext, part: Part, rows: impl FnOnce(&ClusterSnapshot) -> Vec<Value>) -> Json<Value> {
    state.data.monitor.keep_watching();
    state.data.monitor.refresh(part).await;
    Json(state.data.monitor.read(|snapshot| {
        let is_known = snapshot.is_fresh(part) && snapshot.seen.failing(part).is_none();
        let is_complete = snapshot.seen.shortfalls_of(part).is_empty();
        json!({"rows": rows(snapshot), "is_known": is_known && is_complete, "missing": part_warnings(snapshot, part)})
    }))
}

pub(super) async fn list_reassignments(Caller(state): Caller) -> Json<Value> {
    let describe = |MoveRow { progress, rate, left_ms }| {
        json!({
            "topic": progress.topic,
            "partition": progress.partition,
            "replicas": progress.replicas,
            "adding": progress.adding,
            "removing": progress.removing,
            "done_bytes": progress.done_bytes,
            "total_bytes": progress.total_bytes,
            "bytes_per_second": rate,
            "left_ms": left_ms,
        })
    };
    let Json(mut found) =
        list(&state, Part::Moves, |snapshot| on_demand::moves(snapshot).into_iter().map(describe).collect()).await;
    // A plan names topics and users of the whole cluster.
    let status = if state.grants.is_partial() { PlanStatus::default() } else { state.data.monitor.plans() };
    found["plans"] = json!(status.plans);
    found["missing_plan"] = json!(status.missing);
    found["resume_command"] =
        json!(format!("logbus partitions reassign resume{}", state.managed.config.command_options));
    Json(found)
}

pub(super) async fn list_transactions(Caller(state): Caller) -> Json<Value> {
    let describe = |row: TransactionRow| {
        json!({
            "level": Level::from(row.health()),
            "id": row.described.transactional_id,
            "state": row.described.state,
            "coordinator": row.described.coordinator,
            "producer_id": row.described.producer_id,
            "partitions": row.described.partitions,
            "open_ms": row.open_ms,
            "left_ms": row.left_ms,
        })
    };
    // No coordinator lists a hanging transaction. The health checks find those in the partitions.
    state.data.monitor.keep_checking();
    let rows = |snapshot: &ClusterSnapshot| {
        let hanging = survey::current(snapshot).into_iter().flat_map(|survey| &survey.hanging).map(|held| {
            json!({
                "level": Level::Warn,
                "id": null,
                "state": "Hanging",
                "coordinator": null,
                "producer_id": held.producer.as_ref().map(|producer| producer.producer_id),
                "partitions": [[held.topic, held.partition]],
                "open_ms": held.began_ms().map(|began| (snapshot.now - began).max(0)),
                "left_ms": null,
            })
        });
        hanging.chain(on_demand::transactions(snapshot).into_iter().map(describe)).collect()
    };
    list(&state, Part::Transactions, rows).await
}
