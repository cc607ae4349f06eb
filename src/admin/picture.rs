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
use super::cluster::{ClusterPath, enter, own};
use super::error::{Answer, ErrorBody};
use super::resource::{Base, Resource};
use logbus_client::{Cluster, Topics};
use logbus_model::TimestampMs;
use logbus_watch::document::{self, Document};
use logbus_watch::looks::{look_forever, now_ms};
use logbus_watch::parts::Part;
use logbus_watch::{ClusterSource, Picture};

/// The poll interval.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long polling continues after the last request, so that a reloaded page has rates and verdicts immediately.
const LINGERS: Duration = Duration::from_secs(300);
/// Maximum time that the first request waits for the essential parts of the snapshot.
const FIRST_LOOK: Duration = Duration::from_secs(2);

/// Polls the cluster on demand and publishes snapshots.
pub(super) struct Watching {
    cluster: Cluster,
    picture: watch::Sender<Picture>,
    pace: watch::Sender<Duration>,
    asked: Mutex<Instant>,
    lookers: Mutex<JoinSet<()>>,
    /// Whether the daemon is shutting down, which ends all event streams.
    ends: Arc<watch::Sender<bool>>,
}

impl Watching {
    pub(super) fn new(cluster: Cluster) -> Watching {
        Watching {
            cluster,
            picture: watch::Sender::new(Picture::default()),
            pace: watch::Sender::new(INTERVAL),
            asked: Mutex::new(Instant::now()),
            lookers: Mutex::default(),
            ends: Arc::new(watch::Sender::new(false)),
        }
    }

    /// Creates a watcher that polls through another client and shuts down together with this one.
    pub(super) fn beside(&self, cluster: Cluster) -> Watching {
        Watching { ends: Arc::clone(&self.ends), ..Watching::new(cluster) }
    }

    /// Ends all open event streams.
    pub(super) fn end(&self) {
        self.ends.send_replace(true);
    }

    /// Starts polling if necessary, and returns a receiver of snapshots once the first one has data.
    async fn see(self: &Arc<Self>) -> watch::Receiver<Picture> {
        *self.asked.lock() = Instant::now();
        self.begin();
        let mut seen = self.picture.subscribe();
        let is_known = |picture: &Picture| {
            let needed = [Part::Brokers, Part::Partitions, Part::Groups];
            needed.iter().all(|part| picture.seen.last(*part).or(failing(picture, *part)).is_some())
        };
        // Do not wait indefinitely for unresponsive nodes: the response lists what is missing.
        let _ = tokio::time::timeout(FIRST_LOOK, seen.wait_for(is_known)).await;
        self.picture.send_if_modified(|picture| {
            picture.now = picture.now.max(now_ms());
            false
        });
        seen
    }

    fn begin(self: &Arc<Self>) {
        let mut lookers = self.lookers.lock();
        while lookers.try_join_next().is_some() {}
        if !lookers.is_empty() {
            return;
        }
        self.picture.send_replace(Picture { interval: INTERVAL, ..Picture::default() });
        let source = Arc::new(ClusterSource::new(&self.cluster));
        for part in Part::ALL {
            let watching = Arc::downgrade(self);
            let tell = move |looked| {
                let Some(watching) = Weak::upgrade(&watching) else { return false };
                watching.picture.send_modify(|picture| picture.take(looked));
                watching.asked.lock().elapsed() < LINGERS
            };
            lookers.spawn(look_forever(Arc::clone(&source), part, self.pace.subscribe(), tell));
        }
    }
}

fn failing(picture: &Picture, part: Part) -> Option<i64> {
    picture.seen.failing(part).map(|since| since.at)
}

/// Returns the cluster snapshot that `top` shows: current problems, brokers, topics, groups and their lag, and recent
/// events. The first response arrives within seconds, and rates are available after the second poll.
#[utoipa::path(get, path = "/v3/clusters/{cluster_id}/picture", tag = "Cluster", params(ClusterPath),
    responses((status = 200, body = Resource<Document>), (status = 404, body = ErrorBody)))]
pub(super) async fn get_picture(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> Answer<Json<Resource<Document>>> {
    let Path(path) = path?;
    let (cluster, _) = enter(&state, &base, own(&path), Topics::None).await?;
    let document = state.watching.see().await.borrow().document();
    Ok(Json(Resource::new("KafkaClusterPicture", &cluster.only("picture"), document)))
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
) -> Answer<Sse<impl Stream<Item = Result<Event, Infallible>>>> {
    let Path(path) = path?;
    enter(&state, &base, own(&path), Topics::None).await?;
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok()).unwrap_or(0);
    let seen = state.watching.see().await;
    // End the stream when the credentials expire, so that the client must authenticate again.
    let until = state.ends.map(|ends| u64::try_from(ends - TimestampMs::now()).unwrap_or(0));
    let until = until.map(|ms| tokio::time::Instant::now() + Duration::from_millis(ms));
    let follower = Follower { watching: Arc::clone(&state.watching), seen, last, until, waiting: Vec::new() };
    Ok(Sse::new(stream::unfold(follower, Follower::next)).keep_alive(KeepAlive::default()))
}

/// Sleeps until the deadline, or forever if there is none.
async fn reach(moment: Option<tokio::time::Instant>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

/// The state of one event stream.
struct Follower {
    watching: Arc<Watching>,
    seen: watch::Receiver<Picture>,
    /// Timestamp of the last event sent. Events from the same poll are sent together.
    last: i64,
    /// The deadline of the stream.
    until: Option<tokio::time::Instant>,
    /// Events not yet sent, newest first.
    waiting: Vec<Event>,
}

impl Follower {
    async fn next(mut self) -> Option<(Result<Event, Infallible>, Follower)> {
        loop {
            if let Some(event) = self.waiting.pop() {
                return Some((Ok(event), self));
            }
            *self.watching.asked.lock() = Instant::now();
            self.collect();
            if self.waiting.is_empty() {
                let mut ends = self.watching.ends.subscribe();
                tokio::select! {
                    changed = self.seen.changed() => changed.ok()?,
                    _ = ends.wait_for(|ends| *ends) => return None,
                    () = reach(self.until) => return None,
                }
            }
        }
    }

    fn collect(&mut self) {
        let picture = self.seen.borrow_and_update();
        let news = picture.incidents.iter().rev().take_while(|incident| incident.at > self.last);
        let told = news.filter_map(|incident| {
            Event::default().id(incident.at.to_string()).json_data(document::Event::from(incident)).ok()
        });
        self.waiting = told.collect();
        self.last = picture.incidents.back().map_or(self.last, |newest| newest.at.max(self.last));
    }
}
