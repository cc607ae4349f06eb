//! Work in progress: reassignments and open transactions. These are polled only while their views are open.

use axum::Json;
use serde_json::{Value, json};

use super::next;
use crate::clusters::{Caller, ClusterContext};
use logbus_findings::Fix;
use logbus_watch::ClusterSnapshot;
use logbus_watch::document::Level;
use logbus_watch::findings::part_warnings;
use logbus_watch::inventory::survey;
use logbus_watch::on_demand::{self, MoveRow, PlanStatus, TransactionRow};
use logbus_watch::parts::Part;
use logbus_watch::rows::Row as _;
use logbus_watch::samples::BrokerStatus;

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
    let describe = |snapshot: &ClusterSnapshot, MoveRow { progress, rate, left_ms }| {
        let brokers = &snapshot.snapshot.brokers;
        let is_down = |id: &&i32| !brokers.iter().any(|each| each.id == **id && each.standing == BrokerStatus::Serves);
        json!({
            "waits_for": Vec::from_iter(progress.adding.iter().filter(is_down)),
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
    let rows = |all: &ClusterSnapshot| on_demand::moves(all).into_iter().map(|row| describe(all, row)).collect();
    state.data.monitor.watch().await;
    let Json(mut found) = list(&state, Part::Moves, rows).await;

    // A plan names topics and users of the whole cluster.
    let status = if state.grants.is_partial() { PlanStatus::default() } else { state.data.monitor.plans() };
    found["plans"] = json!(status.plans);
    found["missing_plan"] = json!(status.missing);
    found["last_end"] = json!(state.last_plan_end());
    found["resume"] = json!(next::pieces(&state, &Fix::ResumePlan.into()));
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
