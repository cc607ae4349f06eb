//! Polls a cluster through one client, and publishes the snapshot that `top` would show.
//!
//! The cluster is polled quickly while someone is looking at it, and otherwise as its [`Polling`] mode says.

mod views;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::OptionFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use self::views::View;
use super::health::{HealthChecks, LARGE_CLUSTER};
use super::{ClusterConfig, Polling, monitoring_client};
use logbus_client::Cluster;
use logbus_connect::{ConnectClient, ConnectClusters};
use logbus_findings::declarations::PolicyConfig;
use logbus_lag::SavedGroup;
use logbus_tasks::JoinSet;
use logbus_watch::on_demand::PlanStatus;
use logbus_watch::parts::{Part, Poll};
use logbus_watch::poller::{Source as _, now_ms};
use logbus_watch::polling::poll;
use logbus_watch::redaction::{Connect, Connectors, SavedGroups};
use logbus_watch::samples::BrokerStatus;
use logbus_watch::status::ESSENTIAL_PARTS;
use logbus_watch::{ClusterSnapshot, ClusterSource, connect};

/// How long polling stays quick after the last request, so that a reloaded page has rates and verdicts immediately.
const WATCHED_FOR: Duration = Duration::from_secs(120);
/// Maximum time that a request waits for fresh data.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(800);
/// The same, if there is no data yet.
const FIRST_POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// The shortest pause between two polls of Connect, each of which returns every connector's config.
const MIN_CONNECT_PAUSE: Duration = Duration::from_secs(2);

/// Returns the poll interval for a cluster with this many partitions or committed offsets, or `None` for no polls. Large
/// responses cost noticeable CPU time here and on the brokers.
fn poll_interval(polling: Polling, is_watched: bool, size: usize) -> Option<Duration> {
    let seconds = |per_second: usize, min, max| Duration::from_secs((size / per_second).clamp(min, max) as u64);
    match polling {
        _ if is_watched => Some(seconds(10_000, 1, 5)),
        Polling::OnDemand => None,
        Polling::Occasional(interval) => Some(interval),
        // A group's commit rate needs three polls within 30 seconds.
        Polling::Continuous => Some(seconds(3_000, 5, 12)),
    }
}

/// The poller of one cluster.
pub(crate) struct Monitor {
    client: Cluster,
    /// The clients for Kafka Connect, or the reason why their config is invalid.
    pub(super) connect: Option<Result<ConnectClusters, String>>,
    lag_policy: PolicyConfig,
    snapshot: watch::Sender<ClusterSnapshot>,
    pub(crate) health: HealthChecks,
    state: Mutex<PollState>,
    /// Notifies the pollers that their interval may have become shorter.
    wake: watch::Sender<()>,
    stopped: watch::Sender<bool>,
    /// The monitor that polls in place of this one.
    origin: Option<Arc<Monitor>>,
    views: Mutex<Vec<View>>,
}

struct PollState {
    polling: Polling,
    last_request: Option<Instant>,
    /// The number of partitions or of committed offsets, whichever is larger.
    size: usize,
    cluster_id: Option<String>,
    /// The source of the running pollers.
    source: Option<Arc<ClusterSource>>,
    tasks: JoinSet<()>,
}

impl PollState {
    fn is_watched(&self) -> bool {
        self.last_request.is_some_and(|at| at.elapsed() < WATCHED_FOR)
    }

    fn interval(&self) -> Option<Duration> {
        poll_interval(self.polling, self.is_watched(), self.size)
    }
}

impl Monitor {
    pub(super) fn new(
        client: &Cluster,
        connect: Option<Result<ConnectClusters, String>>,
        config: &ClusterConfig,
    ) -> Arc<Monitor> {
        let mut snapshot = ClusterSnapshot::default();
        snapshot.set_thresholds(config.thresholds);
        for client in connect.iter().flat_map(connect_clients) {
            snapshot.expect_connect_cluster(client.as_ref().ok().and_then(ConnectClient::cluster));
        }
        Arc::new(Monitor {
            connect,
            lag_policy: config.lag_policy.clone(),
            ..Monitor::idle(monitoring_client::of(client), snapshot)
        })
    }

    /// Returns the client that polls.
    pub(crate) const fn client(&self) -> &Cluster {
        &self.client
    }

    fn idle(client: Cluster, snapshot: ClusterSnapshot) -> Monitor {
        let state = PollState {
            polling: Polling::OnDemand,
            last_request: None,
            size: 0,
            cluster_id: None,
            source: None,
            tasks: JoinSet::new(),
        };
        Monitor {
            health: HealthChecks::new(client.for_polling()),
            client,
            connect: None,
            lag_policy: PolicyConfig::default(),
            snapshot: watch::Sender::new(snapshot),
            state: Mutex::new(state),
            wake: watch::Sender::default(),
            stopped: watch::Sender::default(),
            origin: None,
            views: Mutex::default(),
        }
    }

    /// Starts polling in the background.
    pub(super) fn start(self: &Arc<Self>, polling: Polling) {
        self.state.lock().polling = polling;
        match polling {
            Polling::OnDemand => {}
            Polling::Occasional(interval) => {
                let monitor = Arc::downgrade(self);
                self.state.lock().tasks.spawn(async move {
                    tokio::time::sleep(interval).await;
                    if let Some(monitor) = monitor.upgrade() {
                        monitor.source();
                    }
                });
            }
            Polling::Continuous => {
                self.source();
                self.health.run_continuously(self.snapshot.clone());
            }
        }
    }

    /// Stops polling, and ends all event streams.
    pub(super) fn stop(&self) {
        self.stopped.send_replace(true);
        self.state.lock().tasks.abort_all();
        self.health.stop();
        self.stop_views();
    }

    /// Resolves when the monitor has been stopped.
    pub(crate) async fn stopped(&self) {
        // The sender is part of `self`, so the channel cannot close.
        let _ = self.stopped.subscribe().wait_for(|stopped| *stopped).await;
    }

    pub(crate) fn cluster_id(&self) -> Option<String> {
        self.origin.as_ref().map_or_else(|| self.state.lock().cluster_id.clone(), |origin| origin.cluster_id())
    }

    /// Restores what an earlier run learned about the groups: which are services, and how long they take to commit.
    pub(crate) fn restore_groups(&self, saved: BTreeMap<String, SavedGroup>) {
        self.publish(SavedGroups(saved), |snapshot, saved| {
            snapshot.history.commit_rhythms_mut().restore(saved.0, now_ms());
        });
    }

    /// Opens the findings of the alerts that an earlier run has stored. Views do not get them, because they are text.
    pub(super) fn restore_findings(&self, findings: Vec<logbus_findings::Finding>) {
        self.snapshot.send_modify(|snapshot| snapshot.restore_findings(findings));
    }

    pub(super) fn set_connectors(&self, state: Option<connect::ConnectState>) {
        self.publish(Connect(state), |snapshot, state| snapshot.set_connectors(state.0));
    }

    /// Adds an event that polls cannot observe.
    pub(crate) fn note(&self, text: String) {
        self.snapshot.send_modify(|snapshot| snapshot.report_note(text, now_ms()));
    }

    /// Keeps the costly facts and the health checks fresh for a while.
    pub(crate) fn keep_checking(&self) {
        self.health.run_on_demand(self.snapshot.clone());
    }

    /// Returns a receiver of snapshots, without making polls more frequent.
    pub(crate) fn subscribe(&self) -> watch::Receiver<ClusterSnapshot> {
        self.snapshot.subscribe()
    }

    /// Evaluates the latest snapshot at the current time, without making polls more frequent.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&ClusterSnapshot) -> T) -> T {
        // Data goes stale by this clock, so it must advance even if every poll hangs.
        self.snapshot.send_if_modified(|snapshot| {
            snapshot.now = snapshot.now.max(now_ms());
            false
        });
        read(&self.snapshot.borrow())
    }

    /// Records that someone is looking at the cluster, which keeps polls frequent.
    pub(crate) fn keep_watching(self: &Arc<Self>) {
        if let Some(origin) = &self.origin {
            return origin.keep_watching();
        }
        let was_watched = {
            let mut state = self.state.lock();
            let was_watched = state.is_watched();
            state.last_request = Some(Instant::now());
            was_watched
        };
        self.source();
        if !was_watched {
            self.update(None);
            self.wake.send_replace(());
        }
    }

    /// Like [`Monitor::keep_watching`], and waits briefly for fresh data. The snapshot reports what is still missing.
    pub(crate) async fn watch(self: &Arc<Self>) {
        self.keep_watching();
        let limit = if self.cluster_id().is_some() { REFRESH_TIMEOUT } else { FIRST_POLL_TIMEOUT };
        let is_settled = |snapshot: &ClusterSnapshot| {
            let is_settled = |part| snapshot.is_fresh(part) || snapshot.seen.failing(part).is_some();
            // Other polls may hang on a dead node for a long time.
            let has_outage = snapshot.seen.failing(Part::Brokers).is_some()
                || snapshot.snapshot.leaderless.is_some()
                || snapshot.snapshot.brokers.iter().any(|broker| broker.standing == BrokerStatus::Silent);
            has_outage || ESSENTIAL_PARTS.into_iter().all(is_settled)
        };
        let _ = timeout(limit, self.snapshot.subscribe().wait_for(is_settled)).await;
    }

    /// Polls a part that is not polled regularly, unless that was done recently. Waits only briefly if older data
    /// can be shown instead.
    pub(crate) async fn refresh(self: &Arc<Self>, part: Part) {
        let (last, interval) = self.read(|snapshot| (snapshot.seen.last(part), snapshot.interval));
        if last.is_some_and(|last| now_ms() - last < interval.as_millis() as i64) {
            return;
        }
        let monitor = Arc::clone(self.origin.as_ref().unwrap_or(self));
        let source = monitor.source();
        let polled = logbus_tasks::spawn(async move { monitor.update(Some(poll(&*source, part).await)) });
        let _ = timeout(if last.is_some() { REFRESH_TIMEOUT } else { FIRST_POLL_TIMEOUT }, polled).await;
    }

    /// Applies a declaration that was just made, without waiting for the next poll.
    pub(super) async fn reload_lag_policy(&self) {
        let Some(source) = self.state.lock().source.clone() else { return };
        source.reload_lag_policy().await;
        self.publish(source.lag_policy(), ClusterSnapshot::set_lag_policy);
    }

    /// Returns the reassignment plans as of the last refresh of the moves. They are not redacted.
    pub(crate) fn plans(self: &Arc<Self>) -> PlanStatus {
        self.origin.as_ref().unwrap_or(self).source().plans()
    }

    /// Returns the source of the pollers, and starts them if they are not running.
    fn source(self: &Arc<Self>) -> Arc<ClusterSource> {
        let mut state = self.state.lock();
        if let Some(source) = &state.source {
            return Arc::clone(source);
        }
        let source = ClusterSource::new(&self.client).with_lag_policy(self.lag_policy.clone());
        let source = Arc::new(source.with_last_polls(self.health.last_polls()));
        state.source = Some(Arc::clone(&source));
        for part in Part::ALL {
            state.tasks.spawn(poll_part(Schedule::new(self, part), Arc::clone(&source)));
        }
        state.tasks.spawn(poll_inventory(Schedule::new(self, Part::Settings), Arc::clone(&source)));
        for connect in self.connect.iter().flat_map(connect_clients) {
            state.tasks.spawn(poll_connect(Schedule::new(self, Part::Groups), connect));
        }
        source
    }

    /// Applies the result of a poll, if any, and the current time and interval.
    fn update(&self, polled: Option<Poll>) {
        if let Some(polled) = &polled {
            self.log_reachability(polled);
        }

        let interval = self.state.lock().interval();
        let had_lost_groups = self.snapshot.borrow().has_lost_groups();
        self.publish(polled, |cluster, polled| {
            cluster.now = cluster.now.max(now_ms());
            cluster.interval = interval.unwrap_or(cluster.interval);
            if let Some(polled) = polled {
                cluster.apply(polled);
            }
        });
        self.log_lost_groups(had_lost_groups);

        let (size, cluster_id) = {
            let cluster = self.snapshot.borrow();
            let partitions: usize = cluster.snapshot.topics.iter().map(|topic| topic.partitions.len()).sum();
            let offsets = cluster.snapshot.groups.iter().map(|group| group.offsets.len()).sum();
            (partitions.max(offsets), cluster.snapshot.cluster_id.clone())
        };
        let mut state = self.state.lock();
        if let Some(old) = &state.cluster_id
            && *old != cluster_id
        {
            let bootstrap = self.client.config().bootstrap.join(",");
            tracing::warn!(
                "{bootstrap} now leads to cluster {cluster_id} instead of {old}; the daemon uses the new cluster"
            );
        }
        state.size = size;
        state.cluster_id = (!cluster_id.is_empty()).then_some(cluster_id);
    }

    /// Logs when the daemon's own polls of the brokers start to fail and when they succeed again.
    fn log_reachability(&self, polled: &Poll) {
        if polled.part != Part::Brokers || self.state.lock().polling != Polling::Continuous {
            return;
        }
        let bootstrap = self.client.config().bootstrap.join(",");
        match (&polled.answer, self.snapshot.borrow().seen.failing(Part::Brokers)) {
            (Err(why), before) if before.is_none_or(|since| is_sasl(&since.why) != is_sasl(why)) => {
                tracing::warn!("cannot poll the cluster at {bootstrap}: {why}");
            }
            (Ok(_), Some(_)) => tracing::info!("the cluster at {bootstrap} responds again"),
            _ => {}
        }
    }

    fn log_lost_groups(&self, before: bool) {
        if self.snapshot.borrow().has_lost_groups() == before || self.state.lock().polling != Polling::Continuous {
            return;
        }
        let bootstrap = self.client.config().bootstrap.join(",");
        if before {
            tracing::info!("the groups at {bootstrap} are visible again");
        } else {
            tracing::warn!("cannot see some groups at {bootstrap} any more: restore the Describe ACL on them");
        }
    }

    /// Returns the time between two polls of a part, or `None` if it is not polled at present.
    fn interval_of(&self, part: Part) -> Option<Duration> {
        let state = self.state.lock();
        // The list of brokers is small on any cluster, and a lost broker must be reported quickly.
        let size = if part == Part::Brokers { 0 } else { state.size };
        // Sizes change slowly, and lag times keep counting between polls. They stay fresh for three intervals.
        let is_slowed = matches!(part, Part::Sizes | Part::Waiting) && size >= LARGE_CLUSTER;
        let factor = if is_slowed { 2 } else { 1 };
        poll_interval(state.polling, state.is_watched(), size).map(|interval| part.every(interval) * factor)
    }

    fn is_large(&self) -> bool {
        self.state.lock().size >= LARGE_CLUSTER
    }
}

/// Returns whether a poll failed at authentication, which is news even during an outage.
fn is_sasl(why: &str) -> bool {
    why.contains("SASL")
}

/// The times at which one part is polled. It does not keep the monitor alive.
struct Schedule {
    monitor: Weak<Monitor>,
    part: Part,
    wake: watch::Receiver<()>,
    last_start: Option<Instant>,
}

impl Schedule {
    fn new(monitor: &Arc<Monitor>, part: Part) -> Schedule {
        Schedule { monitor: Arc::downgrade(monitor), part, wake: monitor.wake.subscribe(), last_start: None }
    }

    /// Waits until the next poll is due. Returns `None` once the monitor has been dropped.
    async fn next(&mut self) -> Option<()> {
        let last_end = Instant::now();
        loop {
            let interval = self.monitor.upgrade()?.interval_of(self.part);
            // A slow cluster is never polled back to back.
            let after = |interval: Duration, start: Instant| (start + interval).max(last_end + interval / 4);
            let due = interval.map(|interval| self.last_start.map_or(last_end, |start| after(interval, start)));
            tokio::select! {
                () = sleep_until(due.unwrap_or(last_end)), if due.is_some() => break,
                woken = self.wake.changed() => woken.ok()?,
            }
        }
        self.last_start = Some(Instant::now());
        Some(())
    }
}

async fn poll_part(mut schedule: Schedule, source: Arc<ClusterSource>) {
    while schedule.next().await.is_some() {
        let large = schedule.monitor.upgrade().filter(|monitor| schedule.part != Part::Brokers && monitor.is_large());
        let _turn = OptionFuture::from(large.map(|monitor| monitor.health.take_turn())).await;
        let polled = poll(&*source, schedule.part).await;
        let Some(monitor) = schedule.monitor.upgrade() else { return };
        monitor.update(Some(polled));
    }
}

async fn poll_inventory(mut schedule: Schedule, source: Arc<ClusterSource>) {
    while schedule.next().await.is_some() {
        let Some((inventory, monitor)) = source.inventory().await.zip(schedule.monitor.upgrade()) else { return };
        monitor.publish(inventory, |snapshot, inventory| snapshot.take_inventory(inventory, now_ms()));
    }
}

/// Returns the client of each Connect cluster, or one error.
fn connect_clients(connect: &Result<ConnectClusters, String>) -> Vec<Result<ConnectClient, String>> {
    match connect {
        Ok(clusters) => clusters.clients().iter().cloned().map(Ok).collect(),
        Err(invalid) => vec![Err(invalid.clone())],
    }
}

async fn poll_connect(mut schedule: Schedule, connect: Result<ConnectClient, String>) {
    while schedule.next().await.is_some() {
        let result = match &connect {
            Ok(client) => connect::poll(client).await,
            Err(invalid) => Err(invalid.clone()),
        };
        let Some(monitor) = schedule.monitor.upgrade() else { return };
        let cluster = connect.as_ref().ok().and_then(ConnectClient::cluster);
        monitor.publish(Connectors(Some((cluster, result))), |snapshot, polled| {
            if let Connectors(Some((cluster, result))) = polled {
                snapshot.take_connectors(cluster, result, now_ms());
            }
        });
        drop(monitor);
        tokio::time::sleep(MIN_CONNECT_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_and_unwatched_clusters_are_polled_less_often() {
        let seconds = |polling, is_watched, size| poll_interval(polling, is_watched, size).map(|i| i.as_secs());
        assert_eq!([100, 40_000, 900_000].map(|size| seconds(Polling::OnDemand, true, size)), [1, 4, 5].map(Some));
        assert_eq!([100, 40_000].map(|size| seconds(Polling::Continuous, false, size)), [5, 12].map(Some));
        assert_eq!(seconds(Polling::Occasional(Duration::from_secs(60)), false, 100), Some(60));
        assert_eq!(seconds(Polling::OnDemand, false, 100), None);
    }
}
