//! The cluster snapshot that `top` shows, for the web UI and for scripts: current problems, when they started, and the
//! command to run next.
//!
//! The cluster is polled only while there are requests and for a few minutes afterwards, so an unused daemon puts no
//! load on it.

use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::{Stream, stream};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Caller;
use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::error::{ApiResult, ErrorBody};
use super::resource::{Base, Resource};
use logbus_client::{Cluster, Topics};
use logbus_model::TimestampMs;
use logbus_watch::document::{self, Document};
use logbus_watch::parts::Part;
use logbus_watch::poller::{now_ms, poll_forever};
use logbus_watch::{ClusterSnapshot, ClusterSource};

/// The poll interval.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long polling continues after the last request, so that a reloaded page has rates and verdicts immediately.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum time that the first request waits for the essential parts of the snapshot.
const FIRST_POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// Polls the cluster on demand and publishes snapshots.
pub(super) struct ClusterWatcher {
    cluster: Cluster,
    snapshot: watch::Sender<ClusterSnapshot>,
    interval: watch::Sender<Duration>,
    last_request: Mutex<Instant>,
    pollers: Mutex<JoinSet<()>>,
    /// Whether the daemon is shutting down, which ends all event streams.
    stopping: Arc<watch::Sender<bool>>,
}

impl ClusterWatcher {
    pub(super) fn new(cluster: Cluster) -> ClusterWatcher {
        ClusterWatcher {
            cluster,
            snapshot: watch::Sender::new(ClusterSnapshot::default()),
            interval: watch::Sender::new(INTERVAL),
            last_request: Mutex::new(Instant::now()),
            pollers: Mutex::default(),
            stopping: Arc::new(watch::Sender::new(false)),
        }
    }

    /// Creates a watcher that polls through another client and shuts down together with this one.
    pub(super) fn with_cluster(&self, cluster: Cluster) -> ClusterWatcher {
        ClusterWatcher { stopping: Arc::clone(&self.stopping), ..ClusterWatcher::new(cluster) }
    }

    /// Ends all open event streams.
    pub(super) fn shut_down(&self) {
        self.stopping.send_replace(true);
    }

    /// Starts polling if necessary, and returns a receiver of snapshots once the first one has data.
    async fn subscribe(self: &Arc<Self>) -> watch::Receiver<ClusterSnapshot> {
        *self.last_request.lock() = Instant::now();
        self.start_polling();
        let mut seen = self.snapshot.subscribe();
        let is_known = |snapshot: &ClusterSnapshot| {
            let needed = [Part::Brokers, Part::Partitions, Part::Groups];
            needed.iter().all(|part| snapshot.seen.last(*part).or(failing_since(snapshot, *part)).is_some())
        };
        // Do not wait indefinitely for unresponsive nodes: the response lists what is missing.
        let _ = tokio::time::timeout(FIRST_POLL_TIMEOUT, seen.wait_for(is_known)).await;
        self.snapshot.send_if_modified(|snapshot| {
            snapshot.now = snapshot.now.max(now_ms());
            false
        });
        seen
    }

    fn start_polling(self: &Arc<Self>) {
        let mut pollers = self.pollers.lock();
        while pollers.try_join_next().is_some() {}
        if !pollers.is_empty() {
            return;
        }
        self.snapshot.send_replace(ClusterSnapshot { interval: INTERVAL, ..ClusterSnapshot::default() });
        let source = Arc::new(ClusterSource::new(&self.cluster));
        for part in Part::ALL {
            let watching = Arc::downgrade(self);
            let publish = move |polled| {
                let Some(watching) = Weak::upgrade(&watching) else { return false };
                watching.snapshot.send_modify(|snapshot| snapshot.take(polled));
                watching.last_request.lock().elapsed() < IDLE_TIMEOUT
            };
            pollers.spawn(poll_forever(Arc::clone(&source), part, self.interval.subscribe(), publish));
        }
    }
}

fn failing_since(snapshot: &ClusterSnapshot, part: Part) -> Option<i64> {
    snapshot.seen.failing(part).map(|since| since.at)
}

/// Returns the cluster snapshot that `top` shows: current problems, brokers, topics, groups and their lag, and recent
/// events. The first response arrives within seconds, and rates are available after the second poll.
#[utoipa::path(get, path = "/v3/clusters/{cluster_id}/picture", tag = "Cluster", params(ClusterPath),
    responses((status = 200, body = Resource<Document>), (status = 404, body = ErrorBody)))]
pub(super) async fn get_picture(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Resource<Document>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let document = state.watcher.subscribe().await.borrow().document();
    Ok(Json(Resource::new("KafkaClusterPicture", &cluster.join("picture"), document)))
}

/// Streams cluster changes as server-sent events: first the known events, then new ones as they are observed. A client
/// that reconnects with `Last-Event-ID` receives the events that it missed.
#[utoipa::path(get, path = "/v3/clusters/{cluster_id}/events", tag = "Cluster", params(ClusterPath),
    responses((status = 200, body = document::Event, content_type = "text/event-stream"), (status = 404, body = ErrorBody)))]
pub(super) async fn follow_events(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    headers: HeaderMap,
) -> ApiResult<Sse<impl Stream<Item = Result<Event, Infallible>>>> {
    let Path(path) = path?;
    resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok()).unwrap_or(0);
    let seen = state.watcher.subscribe().await;
    // End the stream when the credentials expire, so that the client must authenticate again.
    let until = state.expires_at.map(|ends| u64::try_from(ends - TimestampMs::now()).unwrap_or(0));
    let until = until.map(|ms| tokio::time::Instant::now() + Duration::from_millis(ms));
    let follower = EventStream {
        watcher: Arc::clone(&state.watcher),
        snapshots: seen,
        last,
        deadline: until,
        pending: Vec::new(),
    };
    Ok(Sse::new(stream::unfold(follower, EventStream::next)).keep_alive(KeepAlive::default()))
}

/// Sleeps until the deadline, or forever if there is none.
async fn sleep_until_deadline(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// The state of one event stream.
struct EventStream {
    watcher: Arc<ClusterWatcher>,
    snapshots: watch::Receiver<ClusterSnapshot>,
    /// Timestamp of the last event sent. Events from the same poll are sent together.
    last: i64,
    /// The deadline of the stream.
    deadline: Option<tokio::time::Instant>,
    /// Events not yet sent, newest first.
    pending: Vec<Event>,
}

impl EventStream {
    async fn next(mut self) -> Option<(Result<Event, Infallible>, EventStream)> {
        loop {
            if let Some(event) = self.pending.pop() {
                return Some((Ok(event), self));
            }
            *self.watcher.last_request.lock() = Instant::now();
            self.collect();
            if self.pending.is_empty() {
                let mut ends = self.watcher.stopping.subscribe();
                tokio::select! {
                    changed = self.snapshots.changed() => changed.ok()?,
                    _ = ends.wait_for(|ends| *ends) => return None,
                    () = sleep_until_deadline(self.deadline) => return None,
                }
            }
        }
    }

    fn collect(&mut self) {
        let snapshot = self.snapshots.borrow_and_update();
        let new_incidents = snapshot.incidents.iter().rev().take_while(|incident| incident.at > self.last);
        let events = new_incidents.filter_map(|incident| {
            Event::default().id(incident.at.to_string()).json_data(document::Event::from(incident)).ok()
        });
        self.pending = events.collect();
        self.last = snapshot.incidents.back().map_or(self.last, |newest| newest.at.max(self.last));
    }
}
