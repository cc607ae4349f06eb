//! Metrics of the local broker, under Kafka's names.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::election_counts::ElectionCounts;
use super::exporters::Readable;
use super::window::{Reading, Window};
use super::{activity, cluster_metrics as cluster, coordinators, exporters, metrics, quotas, tiering};
use logbus_admin::metrics::{MetricsSource, Page, RenderedLabels};
use logbus_broker::Broker;
use logbus_broker::api::log_dirs::disk_space;
use logbus_broker::runtime::cluster::controller::Controller;
use logbus_broker::runtime::cluster::peers::security::PeerKind;
use logbus_broker::runtime::monitoring::activity::NodeActivity;
use logbus_broker::runtime::monitoring::durations::DurationsSnapshot;
use logbus_broker::runtime::monitoring::metrics::MetricsSnapshot;
use logbus_broker::runtime::monitoring::request_times::RequestTimesSnapshot;
use logbus_broker::runtime::partitions::partition::Traffic;
use logbus_model::format;
use logbus_wire::api::ApiKey;

/// A metrics source for a broker's counters, its partitions and its view of the cluster.
pub(crate) struct BrokerMetrics {
    broker: Arc<Broker>,
    window: Mutex<Window>,
    elections: Arc<ElectionCounts>,
}

impl BrokerMetrics {
    /// Creates the metrics source for an in-process broker.
    pub fn new(broker: Arc<Broker>) -> BrokerMetrics {
        let elections = ElectionCounts::start(&broker.metadata);
        let window = Mutex::new(Window::new(NodeActivity::of(&broker).quorum));
        BrokerMetrics { broker, window, elections }
    }
}

impl MetricsSource for BrokerMetrics {
    fn collect(&self, page: &mut Page) {
        let counted = self.broker.metrics.snapshot();
        let activity = NodeActivity::of(&self.broker);
        traffic(&counted, page);
        activity::collect(&self.broker, &activity, page);
        security(&self.broker, page);
        times(&self.broker, counted.times, activity, &self.window, page);
        partitions(&self.broker, page);
        cluster::collect(&self.broker, &self.elections, page);
        coordinators::collect(&self.broker, page);
        quotas::collect(&self.broker, page);
        tiering::collect(&self.broker, page);
    }

    fn groups(&self) -> Vec<String> {
        self.broker.groups.list().unwrap_or_default().into_iter().map(|group| group.group.to_string()).collect()
    }

    fn unready_reason(&self) -> Option<String> {
        let id = self.broker.id;
        if let Some(dir) = self.broker.replicas.stalled_dirs().first() {
            let wait = format::millis(dir.wait_ms);
            return Some(format!("a write to {} on broker {id} has been waiting for {wait}", dir.path));
        }

        let is_demoted = self.broker.metadata.peek().broker(id).is_some_and(|broker| broker.demotion.is_some());
        is_demoted.then(|| format!("broker {id} is demoted, because it was far slower than its peers"))
    }

    fn broker_id(&self) -> Option<i32> {
        Some(self.broker.id.get())
    }

    fn exporters(&self) -> &[String] {
        self.broker.config.metrics_exporters()
    }
}

fn security(broker: &Broker, page: &mut Page) {
    for (listener, logins) in broker.logins.tally.counts() {
        let listener = [("listener", &*listener)];
        page.add(&metrics::LOGINS, &listener, logins.successful as f64);
        page.add(&metrics::LOGINS_FAILED, &listener, logins.failed as f64);
    }
    for (listener, certificate) in broker.peers.certificates() {
        page.add(&metrics::CERTIFICATE_EXPIRY, &[("listener", &listener)], certificate.not_after as f64);
    }

    let listener = PeerKind::Controllers.listener(&broker.config);
    for (id, certificate) in broker.peers.controller_certificates() {
        let labels = [("listener", listener.as_str()), ("controller", &id.to_string())];
        page.add(&metrics::CERTIFICATE_EXPIRY, &labels, certificate.not_after as f64);
    }
}

fn traffic(snapshot: &MetricsSnapshot, page: &mut Page) {
    for (metric, value) in [
        (&metrics::BYTES_IN, snapshot.bytes_in),
        (&metrics::BYTES_OUT, snapshot.bytes_out),
        (&metrics::MESSAGES_IN, snapshot.records_in),
        (&metrics::FAILED_PRODUCE_REQUESTS, snapshot.failed_produce),
        (&metrics::FAILED_FETCH_REQUESTS, snapshot.failed_fetch),
        (&metrics::NETWORK_IN, snapshot.network_in),
        (&metrics::NETWORK_OUT, snapshot.network_out),
        (&metrics::CONNECTIONS_ACCEPTED, snapshot.connections_total),
    ] {
        page.add(metric, &[], value as f64);
    }
    page.add(&metrics::CONNECTIONS, &[], snapshot.connections.iter().map(|(_, open)| *open as f64).sum());
    for (listener, open) in &snapshot.connections {
        page.add(&metrics::LISTENER_CONNECTIONS, &[("listener", listener)], *open as f64);
    }
    for (metric, key) in [(&metrics::PRODUCE_REQUESTS, ApiKey::Produce), (&metrics::FETCH_REQUESTS, ApiKey::Fetch)] {
        let count = snapshot.requests.iter().find(|(api, _)| *api == key).map_or(0, |(_, n)| *n);
        page.add(metric, &[], count as f64);
    }
    for (api, n) in &snapshot.requests {
        page.add(&metrics::REQUESTS, &[("request", api.name())], *n as f64);
    }
    for (api, error, n) in &snapshot.errors {
        page.add(&metrics::ERRORS, &[("request", api.name()), ("error", error.name())], *n as f64);
    }
}

/// Collects latencies, rates and the idle ratio.
fn times(
    broker: &Broker,
    times: Vec<(ApiKey, RequestTimesSnapshot)>,
    activity: NodeActivity,
    window: &Mutex<Window>,
    page: &mut Page,
) {
    let mut syncs = DurationsSnapshot::default();
    for dir in broker.replicas.dirs().iter() {
        let mut dir_syncs = DurationsSnapshot::default();
        dir_syncs.read(dir.syncs());
        syncs.read(dir.syncs());
        page.histogram(&metrics::SYNC_DURATION, &[("dir", &dir.path().display().to_string())], &dir_syncs);
    }
    let threads = Handle::current().metrics();
    let busy: Duration = (0..threads.num_workers()).map(|thread| threads.worker_total_busy_duration(thread)).sum();
    let mut controller: [DurationsSnapshot; 3] = Default::default();
    // A broker that is not also a controller has none of these timings.
    if let Some(waits) = broker.controller.local().map(Controller::times) {
        for (spread, durations) in controller.iter_mut().zip([&waits.queue, &waits.decision, &waits.commit]) {
            spread.read(durations);
        }
    }
    let mut named = Vec::with_capacity(times.len() + 2);
    for (key, all) in times {
        page.histogram(&metrics::REQUEST_DURATION, &[("request", key.name())], &all.total);
        named.push((key.name(), all));
    }
    named.push((activity::FETCH_CONSUMER, activity.consumer_fetches));
    named.push((activity::FETCH_FOLLOWER, activity.follower_fetches));

    let now = Reading { at: Instant::now(), times: named, syncs, controller, quorum: activity.quorum, busy };
    let before = window.lock().advance(&now);
    for (request, all) in &now.times {
        let labels = [("request", *request)];
        let new = all.since(&before.request_times(request));
        page.summary(&metrics::TOTAL_TIME, &labels, &new.total, &all.total);
        if all.total.count() > 0 {
            let mean = all.total.sum().as_secs_f64() * 1e3 / all.total.count() as f64;
            page.add(&metrics::TOTAL_TIME_MEAN, &labels, mean);
        }
        page.summary(&metrics::QUEUE_TIME, &labels, &new.queue, &all.queue);
        page.summary(&metrics::LOCAL_TIME, &labels, &new.local, &all.local);
        page.summary(&metrics::REMOTE_TIME, &labels, &new.remote, &all.remote);
        page.summary(&metrics::SEND_TIME, &labels, &new.send, &all.send);
    }
    activity::quorum_rates(&before, &now, page);
    page.summary(&metrics::LOG_FLUSH, &[], &now.syncs.since(&before.syncs), &now.syncs);
    let [queue, decision, commit] = std::array::from_fn(|i| now.controller[i].since(&before.controller[i]));
    page.summary(&metrics::CONTROLLER_QUEUE_TIME, &[], &queue, &now.controller[0]);
    page.summary(&metrics::CONTROLLER_WORK_TIME, &[], &decision, &now.controller[1]);
    if let Some(longest) = commit.quantile(1.0) {
        let mean = commit.sum().as_secs_f64() * 1e3 / commit.count() as f64;
        page.add(&metrics::QUORUM_COMMIT_LATENCY, &[], mean);
        page.add(&metrics::QUORUM_COMMIT_LATENCY_MAX, &[], longest.as_secs_f64() * 1e3);
    }
    let idle = idle(now.busy.saturating_sub(before.busy), now.at - before.at, threads.num_workers());
    page.add(&metrics::HANDLER_IDLE, &[], idle);
    page.add(&metrics::NETWORK_IDLE, &[], idle);
}

fn idle(busy: Duration, elapsed: Duration, threads: usize) -> f64 {
    let all = elapsed.as_secs_f64() * threads as f64;
    if all > 0.0 { (1.0 - busy.as_secs_f64() / all).clamp(0.0, 1.0) } else { 1.0 }
}

fn partitions(broker: &Broker, page: &mut Page) {
    let image = broker.metadata.peek();
    let mut sums = [0u64; 5];
    let [partition_count, leader_count, under_replicated, under_min_isr, uncleanable] = &mut sums;
    let exporters = broker.config.metrics_exporters();
    let mut topics: BTreeMap<String, Traffic> = BTreeMap::new();
    for partition in broker.replicas.all() {
        *partition_count += 1;
        *uncleanable += u64::from(broker.cleaner.is_uncleanable(&partition));
        let name = partition.name();
        let index = name.partition.to_string();
        let labels = RenderedLabels::new(&[("topic", name.topic.as_str()), ("partition", index.as_str())]);
        let mut readable = None;
        // Skip logs that have not been opened yet, so that a scrape does not wait for recovery. They are opened soon.
        if !partition.is_unopened() {
            // Hold the lock only to read these values: a scrape must not block appends.
            let (size, start, end, recovery_point, segments) = {
                let inner = partition.inspect();
                let log = &inner.log;
                let traffic = inner.traffic();
                readable = Some(Readable {
                    log_start: log.start_offset().get(),
                    high_watermark: inner.state.high_watermark().get(),
                });
                if traffic != Traffic::default() {
                    *topics.entry(name.topic.as_str().to_owned()).or_default() += traffic;
                }
                (log.size(), log.start_offset(), log.end_offset(), log.recovery_point(), log.segment_count())
            };
            labels.add(page, &metrics::LOG_SIZE, size as f64);
            labels.add(page, &metrics::LOG_START_OFFSET, start.get() as f64);
            labels.add(page, &metrics::LOG_END_OFFSET, end.get() as f64);
            labels.add(page, &metrics::LOG_RECOVERY_POINT, recovery_point.get() as f64);
            labels.add(page, &metrics::LOG_SEGMENTS, segments as f64);
        }
        let min_insync = partition.config().min_insync;
        let Some(partition_image) = image.partition(name.topic.as_str(), name.partition) else { continue };
        if partition_image.leader == broker.id {
            *leader_count += 1;
            // As in Kafka, the replicas that a reassignment adds do not count yet.
            let replication_factor = partition_image.replicas.len().saturating_sub(partition_image.adding().len());
            let in_sync = partition_image.isr.len();
            let min_isr = min_insync.min(partition_image.replicas.len());
            *under_replicated += u64::from(in_sync < replication_factor);
            *under_min_isr += u64::from(in_sync < min_isr);

            let flag = |is_true: bool| f64::from(u8::from(is_true));
            labels.add(page, &metrics::REPLICAS, replication_factor as f64);
            labels.add(page, &metrics::IN_SYNC_REPLICAS, in_sync as f64);
            labels.add(page, &metrics::PARTITION_UNDER_REPLICATED, flag(in_sync < replication_factor));
            labels.add(page, &metrics::AT_MIN_ISR, flag(in_sync == min_isr));
            labels.add(page, &metrics::PARTITION_UNDER_MIN_ISR, flag(in_sync < min_isr));
            if let Some(readable) = readable {
                exporters::offsets(broker, exporters, name.topic.as_str(), &index, readable, page);
            }
        }
    }
    for (topic, refused) in broker.metrics.refused() {
        if image.topic(topic.as_str()).is_some() {
            let labels = [("topic", topic.as_str())];
            page.add(&metrics::FAILED_PRODUCE_REQUESTS, &labels, refused.produce as f64);
            page.add(&metrics::FAILED_FETCH_REQUESTS, &labels, refused.fetch as f64);
        }
    }
    for (topic, traffic) in &topics {
        let labels = [("topic", topic.as_str())];
        page.add(&metrics::PRODUCE_REQUESTS, &labels, traffic.writes as f64);
        page.add(&metrics::FETCH_REQUESTS, &labels, traffic.reads as f64);
        page.add(&metrics::BYTES_IN, &labels, traffic.bytes_in as f64);
        page.add(&metrics::BYTES_OUT, &labels, traffic.bytes_out as f64);
        page.add(&metrics::MESSAGES_IN, &labels, traffic.records_in as f64);
    }
    let (shrunk, expanded) = broker.replicas.proposals().changes();
    page.add(&metrics::ISR_SHRINKS, &[], shrunk as f64);
    page.add(&metrics::ISR_EXPANDS, &[], expanded as f64);
    let dirs = broker.replicas.dirs();
    let notices = broker.storage_notices();
    let losses = notices.iter().filter(|notice| notice.kind == "records-lost");
    let lost = losses.fold(0.0, |sum, notice| sum + notice.end_offset.saturating_sub(notice.first_offset) as f64);
    page.add(&metrics::LOST_RECORDS, &[], lost);
    for dir in dirs.iter() {
        let path = dir.path().display().to_string();
        let set_aside = notices.iter().filter(|notice| notice.location == path).map(|notice| notice.bytes.max(0));
        page.add(&metrics::SET_ASIDE_BYTES, &[("dir", &path)], set_aside.sum::<i64>() as f64);
        if let Some((size, free)) = disk_space(dir.path()) {
            page.add(&metrics::DIR_SIZE, &[("dir", &path)], size as f64);
            page.add(&metrics::DIR_FREE, &[("dir", &path)], free as f64);
        }
    }
    let offline_dirs = dirs.left_out().len() + dirs.iter().filter(|dir| dir.is_offline()).count();
    page.add(&metrics::PARTITION_COUNT, &[], *partition_count as f64);
    page.add(&metrics::LEADER_COUNT, &[], *leader_count as f64);
    page.add(&metrics::UNDER_REPLICATED, &[], *under_replicated as f64);
    page.add(&metrics::UNDER_MIN_ISR, &[], *under_min_isr as f64);
    page.add(&metrics::OFFLINE_LOG_DIRS, &[], offline_dirs as f64);
    page.add(&metrics::UNCLEANABLE_PARTITIONS, &[], *uncleanable as f64);
}
