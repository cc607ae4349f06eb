//! The overview of one cluster.

use std::cmp::Reverse;

use axum::Json;
use serde_json::{Value, json};

use super::groups::GroupSummary;
use super::history::recent_events;
use super::topics::TopicSummary;
use super::view;
use crate::clusters::Caller;
use logbus_model::SortRows as _;
use logbus_watch::document::Broker;
use logbus_watch::rows::{self, Row as _};

/// Number of rows in each list.
const ROWS: usize = 6;

/// Returns the brokers, the groups and topics that matter most, the latest events and the health checks.
pub(super) async fn get_overview(Caller(state): Caller) -> Json<Value> {
    let events = recent_events(&state, ROWS).await;
    state.share_connectors().await;
    let report = state.data.monitor.health.latest();
    let overview = view(&state, |snapshot| {
        let health = report.map(|report| {
            let error = report.error.as_ref();
            let checks = if error.is_some() { Vec::new() } else { snapshot.evaluate().checks };
            json!({"at": report.at, "checks": checks, "error": error})
        });

        let mut groups = rows::groups(snapshot);
        let inactive = snapshot.inactive_groups();
        groups.retain(|group| !snapshot.ignores_group(&group.id) && !inactive.contains(&*group.id));
        groups.sort_rows_by_key(|group| Reverse((group.verdict.is_problem().then(|| group.health()), group.lag)));
        let mut topics = TopicSummary::all(snapshot);
        topics.retain(|topic| !topic.is_internal);
        topics.sort_rows_by_key(|topic| Reverse((topic.records_in.map(|rate| rate.ceil() as u64), topic.bytes)));
        topics.truncate(ROWS);
        json!({
            "brokers": rows::brokers(snapshot).into_iter().map(Broker::from).collect::<Vec<_>>(),
            "groups": groups.into_iter().take(ROWS).map(GroupSummary::from).collect::<Vec<_>>(),
            "topics": topics,
            "events": events,
            "health": health,
        })
    });
    Json(overview.await)
}
