//! The cluster snapshot that `top` shows, for scripts: current problems, when they started, and the
//! command to run next.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::{Stream, stream};
use tokio::sync::watch;

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::resource::{Base, Resource};
use crate::clusters::Caller;
use crate::clusters::monitor::Monitor;
use crate::error::ApiResult;
#[cfg(test)]
use crate::error::ErrorBody;
use logbus_client::Topics;
use logbus_watch::ClusterSnapshot;
use logbus_watch::document::{self, Document};

/// Returns the cluster snapshot that `top` shows: current problems, brokers, topics, groups and their lag, and recent
/// events. The first response arrives within seconds, and rates are available after the second poll.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/picture", tag = "Cluster", params(ClusterPath),
    responses((status = 200, body = Resource<Document>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_picture(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Resource<Document>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    state.watch().await;
    let document = state.data.monitor.read(ClusterSnapshot::document);
    Ok(Json(Resource::new("KafkaClusterPicture", &cluster.join("picture"), document)))
}

/// Streams cluster changes as server-sent events: first the known events, then new ones as they are observed. A client
/// that reconnects with `Last-Event-ID` receives the events that it missed.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/events", tag = "Cluster", params(ClusterPath),
    responses((status = 200, body = document::Event, content_type = "text/event-stream"), (status = 404, body = ErrorBody))))]
pub(crate) async fn follow_events(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    headers: HeaderMap,
) -> ApiResult<Sse<impl Stream<Item = Result<Event, Infallible>>>> {
    let Path(path) = path?;
    resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok()).unwrap_or(0);
    state.data.monitor.watch().await;
    let follower = EventStream {
        monitor: Arc::clone(&state.data.monitor),
        snapshots: state.data.monitor.subscribe(),
        last,
        sent_at_last: usize::MAX,
        pending: Vec::new(),
    };
    Ok(Sse::new(stream::unfold(follower, EventStream::next)).keep_alive(KeepAlive::default()))
}

/// The state of one event stream.
struct EventStream {
    monitor: Arc<Monitor>,
    snapshots: watch::Receiver<ClusterSnapshot>,
    /// Timestamp of the last event sent. Events from the same poll are sent together.
    last: i64,
    /// Number of events sent with that timestamp. Another poll may end in the same millisecond.
    sent_at_last: usize,
    /// Events not yet sent, newest first.
    pending: Vec<Event>,
}

impl EventStream {
    async fn next(mut self) -> Option<(Result<Event, Infallible>, EventStream)> {
        loop {
            if let Some(event) = self.pending.pop() {
                return Some((Ok(event), self));
            }
            self.monitor.keep_watching();
            self.collect();
            if self.pending.is_empty() {
                tokio::select! {
                    changed = self.snapshots.changed() => changed.ok()?,
                    () = self.monitor.stopped() => return None,
                }
            }
        }
    }

    fn collect(&mut self) {
        let snapshot = self.snapshots.borrow_and_update();
        let since = |time: i64| snapshot.incidents.iter().rev().take_while(move |incident| incident.at >= time);
        let sent = since(self.last).filter(|incident| incident.at == self.last).count().min(self.sent_at_last);
        let new_incidents = since(self.last).take(since(self.last).count() - sent);
        let events = new_incidents.filter_map(|incident| {
            Event::default().id(incident.at.to_string()).json_data(document::Event::from(incident)).ok()
        });
        self.pending = events.collect();
        self.last = snapshot.incidents.back().map_or(self.last, |newest| newest.at.max(self.last));
        self.sent_at_last = since(self.last).count();
    }
}
