//! Polls a live cluster through the same `ops` as every other frontend. Each part is polled separately, and parts share
//! their results.

pub(crate) mod groups;
mod single_run;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use self::groups::GroupPollers;
use super::details::{self, DetailsRequest, DetailsResponse};
use super::group_details::GroupDetails;
use super::inventory::survey::{LastPolls, SurveyPoller};
use super::inventory::{DiskTrends, Inventory, InventoryPoller};
use super::open_transactions;
use super::parts::{Brokers, ByPartition, Disk, Node, Part, PartData, Sizes};
use super::poller::{Source, now_ms};
use super::polling_client::PollingClient;
use super::samples::{BrokerStatus, PartitionSample, TopicSample};
use super::search::{self, Progress, SearchRequest};
use super::tiers::TierPoller;
use logbus_client::shortfall::{self, Partial, Shortfall};
use logbus_client::{BoxFuture, Cluster, ErrorKind, Isolation, Metadata, OffsetAt, Topics};
use logbus_connect::ConnectClient;
use logbus_findings::Thresholds;
use logbus_findings::notices::Notices;
use logbus_lag::Policy;
use logbus_model::{SortRows as _, Uuid};
use logbus_ops::batching::batches;
use logbus_ops::cluster::{self, Side};
use logbus_ops::evidence::{Evidence, Missing};
use logbus_ops::in_sync::{self, AddingReplicas};
use logbus_ops::load::LoadSource;
use logbus_ops::reassign::progress;
use logbus_ops::{Result, log_dirs, quorum};
use logbus_reassignment::{PlanMeter, PlanStatus, Plans};
use logbus_records::Decoder;

/// Refresh interval of `min.insync.replicas`, which rarely changes.
const MIN_ISR_REFRESH: Duration = Duration::from_secs(60);
/// Timeout for listing reassignments. The request hangs if there is no controller.
const REASSIGNMENTS_TIMEOUT: Duration = Duration::from_secs(1);

/// A value that one part fetches and other parts wait for.
struct Shared<T>(watch::Sender<SharedState<T>>);

/// The last value, and whether the last poll for it failed.
struct SharedState<T> {
    known: Option<Arc<T>>,
    failed: bool,
}

impl<T> Default for Shared<T> {
    fn default() -> Shared<T> {
        Shared(watch::Sender::new(SharedState { known: None, failed: false }))
    }
}

impl<T> Shared<T> {
    fn set(&self, value: Arc<T>) {
        self.0.send_replace(SharedState { known: Some(value), failed: false });
    }

    fn fail(&self) {
        self.0.send_modify(|poll| poll.failed = true);
    }

    fn last(&self) -> Option<Arc<T>> {
        self.0.borrow().known.clone()
    }

    /// Waits for the first poll. Returns the last value, or `None` if no poll has succeeded.
    async fn get(&self) -> Option<Arc<T>> {
        let mut receiver = self.0.subscribe();
        let settled = receiver.wait_for(|poll| poll.known.is_some() || poll.failed).await;
        settled.ok()?.known.clone()
    }
}

/// The part of the metadata that other parts need. It takes a twentieth of the memory.
#[derive(Default)]
struct Leaders {
    brokers: Vec<i32>,
    /// Each topic's name, and the index and leader of its partitions.
    topics: Vec<(String, Vec<(i32, i32)>)>,
    /// The IDs of the same topics.
    ids: Vec<Uuid>,
}

impl Leaders {
    fn of(metadata: &Metadata) -> Leaders {
        let topic =
            |t: &logbus_client::Topic| (t.name.clone(), t.partitions.iter().map(|p| (p.index, p.leader)).collect());
        Leaders {
            brokers: metadata.brokers.keys().copied().collect(),
            topics: metadata.topics.values().map(topic).collect(),
            ids: metadata.topics.values().map(|topic| topic.id).collect(),
        }
    }
}

/// A [`Source`] that polls a live cluster.
pub struct ClusterSource {
    client: PollingClient,
    /// A survey waits for a slow broker as long as `logbus health` does. It has its own connections, so that it neither
    /// delays an action nor measures one.
    survey_client: Cluster,
    last_polls: LastPolls,
    thresholds: Thresholds,
    metadata: Shared<Leaders>,
    groups: GroupPollers,
    unreachable_nodes: Mutex<UnreachableNodes>,
    adding_replicas: Mutex<AddingReplicas>,
    min_isr: Mutex<MinIsrCache>,
    inventory: tokio::sync::Mutex<InventoryPoller>,
    /// The topics that left the metadata since the last inventory.
    vanished_topics: Mutex<BTreeSet<String>>,
    disk_trends: Mutex<DiskTrends>,
    tiers: tokio::sync::Mutex<TierPoller>,
    plans: Mutex<PlanProgress>,
    connect: Vec<ConnectClient>,
    decoder: Arc<Decoder>,
}

#[derive(Default)]
struct PlanProgress {
    meter: PlanMeter,
    status: PlanStatus,
}

/// The nodes that were unreachable at the last poll. Other parts skip them to avoid delays.
#[derive(Clone, Debug, Default)]
struct UnreachableNodes {
    silent: BTreeSet<i32>,
    controller: bool,
}

/// `min.insync.replicas` by topic, or 0 if it may not be read.
#[derive(Debug, Default)]
struct MinIsrCache {
    known: HashMap<String, usize>,
    fetched_at: Option<Instant>,
}

impl ClusterSource {
    /// Creates a source for the cluster that `cluster` connects to.
    pub fn new(cluster: &Cluster) -> ClusterSource {
        ClusterSource::with_client(cluster, PollingClient::adaptive)
    }

    /// Creates a source that waits for a slow broker as long as other commands do, because no later frame corrects a
    /// false alarm.
    pub fn for_one_frame(cluster: &Cluster) -> ClusterSource {
        ClusterSource::with_client(cluster, PollingClient::fixed)
    }

    fn with_client(cluster: &Cluster, new_client: fn(&Cluster) -> PollingClient) -> ClusterSource {
        let survey_client = Cluster::new(cluster.config().clone()).for_polling();
        ClusterSource::with_clients(new_client(&survey_client), survey_client)
    }

    fn with_clients(client: PollingClient, survey_client: Cluster) -> ClusterSource {
        ClusterSource {
            client,
            survey_client,
            last_polls: LastPolls::default(),
            thresholds: Thresholds::default(),
            metadata: Shared::default(),
            plans: Mutex::default(),
            groups: GroupPollers::default(),
            unreachable_nodes: Mutex::default(),
            adding_replicas: Mutex::default(),
            min_isr: Mutex::default(),
            inventory: tokio::sync::Mutex::default(),
            vanished_topics: Mutex::default(),
            disk_trends: Mutex::default(),
            tiers: tokio::sync::Mutex::default(),
            connect: Vec::new(),
            decoder: Arc::default(),
        }
    }

    /// Sets a client for each of the cluster's Connect clusters.
    #[must_use]
    pub fn with_connect_clients(self, connect: Vec<ConnectClient>) -> ClusterSource {
        ClusterSource { connect, ..self }
    }

    /// Leaves the responses of its polls where a survey with the same principal finds them.
    #[must_use]
    pub fn with_last_polls(self, last_polls: LastPolls) -> ClusterSource {
        ClusterSource { last_polls, ..self }
    }

    /// Sets the thresholds, which decide what evidence its surveys need.
    #[must_use]
    pub fn with_thresholds(self, thresholds: Thresholds) -> ClusterSource {
        ClusterSource { thresholds, ..self }
    }

    /// Sets the decoder for keys and values.
    #[must_use]
    pub fn with_decoder(self, decoder: Decoder) -> ClusterSource {
        ClusterSource { decoder: Arc::new(decoder), ..self }
    }

    /// Returns the decoder of the records.
    pub fn decoder(&self) -> Arc<Decoder> {
        Arc::clone(&self.decoder)
    }

    fn cluster(&self) -> &Cluster {
        self.client.current()
    }

    async fn poll_part(&self, part: Part) -> Result<Partial<PartData>, String> {
        let mut shortfalls = Vec::new();
        let result = match part {
            // These parts depend on another part's data.
            Part::Ends | Part::Sizes | Part::Settings if self.metadata.get().await.is_none() => {
                return Err("partition metadata is unavailable".to_owned());
            }
            Part::Brokers => self.brokers().await.map(PartData::Brokers),
            Part::Partitions => self.partitions(REASSIGNMENTS_TIMEOUT).await.map(PartData::Partitions),
            Part::Ends => self.offsets(OffsetAt::Latest).await.map(PartData::Ends),
            Part::Groups => self.groups().await.map(|groups| PartData::Groups(groups.report_to(&mut shortfalls))),
            Part::Waiting => Ok(PartData::Waiting(self.waiting().await.ok_or("the group list is unavailable")?)),
            Part::Sizes => self.sizes().await.map(|sizes| PartData::Sizes(sizes.report_to(&mut shortfalls))),
            Part::Settings => Ok(PartData::Settings(self.min_isr().await.report_to(&mut shortfalls))),
            Part::Moves => self.moves().await.map(PartData::Moves),
            Part::Quorum => quorum::describe_soon(self.cluster(), Side::Brokers).await.map(PartData::Quorum),
            Part::Transactions => open_transactions::fetch(self.cluster())
                .await
                .map(|open| PartData::Transactions(open.report_to(&mut shortfalls))),
        };

        if part == Part::Partitions && result.is_err() {
            self.metadata.fail();
        }
        result.map(|data| Partial::new(data, shortfalls)).map_err(|error| error.to_string())
    }

    async fn brokers(&self) -> Result<Brokers> {
        let (evidence, listed) =
            tokio::join!(Evidence::gather_with_responders(self.cluster()), cluster::listed_brokers(self.cluster()));
        let ((mut evidence, responders), listed) = (evidence?, listed?);
        evidence.check_zookeeper(self.cluster()).await;
        Ok(self.classify_brokers(evidence, &responders, listed))
    }

    fn classify_brokers(&self, evidence: Evidence, responders: &[i32], listed: cluster::Nodes) -> Brokers {
        self.last_polls.set_nodes(&evidence, &listed);

        // The list may be older than the evidence, which leaves out a broker that was fenced meanwhile.
        let is_live = |id| responders.contains(&id) || evidence.silent().any(|silent| silent == id);
        let node = |n: cluster::Node| Node {
            id: n.id,
            endpoint: n.address(),
            standing: if n.fenced || !is_live(n.id) { BrokerStatus::Fenced } else { BrokerStatus::Serves },
            rack: n.rack,
            ..Node::default()
        };
        let nodes = listed.nodes.into_iter().map(node).collect();
        let mut response = Brokers { cluster_id: listed.cluster_id, nodes, ..Brokers::default() };

        response.controller = evidence.controller;
        for missing in evidence.missing {
            match missing {
                Missing::Controller { why, lacks_zookeeper } => {
                    response.leaderless = Some(why);
                    response.lacks_zookeeper = lacks_zookeeper;
                }
                Missing::Broker { id, why, .. } => {
                    let silent = response.nodes.iter_mut().find(|n| n.id == id && n.standing == BrokerStatus::Serves);
                    if let Some(node) = silent {
                        node.standing = BrokerStatus::Silent;
                        node.why = why.to_string();
                        node.cause = why.liveness.map(Into::into);
                    }
                }
            }
        }
        response.nodes.sort_rows_by_key(|n| n.id);

        let silent = response.nodes.iter().filter(|n| n.standing == BrokerStatus::Silent).map(|n| n.id).collect();
        *self.unreachable_nodes.lock() = UnreachableNodes { silent, controller: response.leaderless.is_some() };
        response
    }

    async fn moves(&self) -> Result<progress::Progress> {
        let plans = Plans::read(self.cluster(), Duration::ZERO).await?;
        plans.record_completion(self.cluster()).await;
        let moving = progress::poll(self.cluster(), None).await?;
        let PlanProgress { meter, status } = &mut *self.plans.lock();
        *status = meter.observe(&plans, &moving, std::time::Instant::now());
        Ok(moving)
    }

    async fn partitions(&self, reassignments_timeout: Duration) -> Result<Vec<TopicSample>> {
        let requested_at = Instant::now();
        let metadata = self.cluster().metadata(Topics::All).await?;
        let limit = self.cluster().extend_for_latency(reassignments_timeout);
        if !self.unreachable_nodes.lock().controller
            && let Ok(adding) = tokio::time::timeout(limit, in_sync::adding_replicas(self.cluster(), &metadata)).await
        {
            *self.adding_replicas.lock() = adding;
        }

        let adding = self.adding_replicas.lock().clone();
        let adding_to = |name: &str, index| {
            // This avoids copying every name while nothing is reassigned.
            if adding.is_empty() {
                return Vec::new();
            }
            adding.get(&(name.to_owned(), index)).cloned().unwrap_or_default()
        };
        let partition = |name: &str, p: &logbus_client::Partition| PartitionSample {
            index: p.index,
            leader: (p.leader >= 0).then_some(p.leader),
            leader_epoch: p.leader_epoch,
            replicas: p.replicas.clone(),
            isr: p.isr.clone(),
            made: adding_to(name, p.index),
            ..PartitionSample::default()
        };
        let topic = |t: &logbus_client::Topic| TopicSample {
            id: t.id,
            internal: t.internal,
            min_isr: None,
            partitions: t.partitions.iter().map(|p| partition(&t.name, p)).collect(),
            name: t.name.clone(),
        };

        let leaders = Leaders::of(&metadata);
        let before = self.metadata.last().unwrap_or_default();
        let names = before.topics.iter().map(|(name, _)| name);
        let vanished: Vec<String> = names.filter(|name| !metadata.topics.contains_key(*name)).cloned().collect();
        let topics = metadata.topics.values().map(topic).collect();
        self.last_polls.set_metadata(metadata, requested_at);
        self.metadata.set(Arc::new(leaders));
        self.vanished_topics.lock().extend(vanished);
        Ok(topics)
    }

    /// Fetches the offsets of all partitions with a reachable leader. The others would only delay the response.
    async fn offsets(&self, at: OffsetAt) -> Result<ByPartition<i64>> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let unreachable = self.unreachable_nodes.lock().clone();
        let mut by_topic = ByPartition::new();
        for batch in batches(&metadata.topics, metadata.topics.iter().map(|(_, partitions)| partitions.len()).sum()) {
            let all = batch.iter().flat_map(|(topic, partitions)| partitions.iter().map(move |p| (topic, p)));
            let led = all.filter(|(_, (_, leader))| *leader >= 0 && !unreachable.silent.contains(leader));
            let wanted: Vec<_> = led.map(|(topic, (index, _))| ((topic.clone(), *index), at)).collect();
            for ((topic, partition), found) in self.cluster().list_offsets(wanted, Isolation::ReadUncommitted).await? {
                if let Some(found) = found.ok().filter(|found| found.offset >= 0) {
                    by_topic.entry(topic).or_default().insert(partition, found.offset);
                }
            }
        }
        Ok(by_topic)
    }

    async fn sizes(&self) -> Result<Partial<Sizes>> {
        let (starts, sizes) = tokio::join!(self.offsets(OffsetAt::Earliest), self.log_dirs());
        let (sizes, shortfalls) = sizes.into_parts();
        Ok(Partial::new(Sizes { starts: starts?, ..sizes }, shortfalls))
    }

    /// Fetches the sizes without the start offsets.
    async fn log_dirs(&self) -> Partial<Sizes> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let unreachable = self.unreachable_nodes.lock().clone();
        let brokers = Vec::from_iter(metadata.brokers.iter().copied().filter(|id| !unreachable.silent.contains(id)));
        let directories = log_dirs::describe(self.cluster(), &brokers).await;

        let mut response = Sizes::default();
        let mut shortfalls = Vec::new();
        for (&id, reply) in &directories {
            match reply {
                Ok(dirs) => {
                    self.disk_trends.lock().push(id, dirs, now_ms());
                    add_log_dirs(&mut response, id, dirs);
                }
                // No retry will bring the sizes. After a denial, the view is marked as partial.
                Err(why) if matches!(why.kind(), ErrorKind::Denied | ErrorKind::Unsupported) => {}
                Err(why) => {
                    let fact = format!("sizes of broker {id}: {why}");
                    shortfalls.push(Shortfall::new(shortfall::Part::Nodes, fact, "").of_broker(id));
                }
            }
        }

        self.last_polls.set_log_dirs(directories);
        Partial::new(response, shortfalls)
    }

    /// Fetches `min.insync.replicas` for new topics, and periodically for all topics.
    async fn min_isr(&self) -> Partial<HashMap<String, usize>> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let wanted: Vec<&str> = {
            let mut settings = self.min_isr.lock();
            if settings.fetched_at.is_none_or(|requested| requested.elapsed() >= MIN_ISR_REFRESH) {
                *settings = MinIsrCache { known: HashMap::new(), fetched_at: Some(Instant::now()) };
            }
            let names = metadata.topics.iter().map(|(name, _)| name.as_str());
            names.filter(|name| !settings.known.contains_key(*name)).collect()
        };

        // Only this value is missing after an error, so the poll does not fail.
        let mut shortfalls = Vec::new();
        let found = in_sync::min_isrs(self.cluster(), &wanted).await.unwrap_or_else(|why| {
            if !matches!(why.kind(), ErrorKind::Denied | ErrorKind::Unsupported) {
                shortfalls.push(Shortfall::new(shortfall::Part::Topics, format!("min.insync.replicas: {why}"), ""));
            }
            BTreeMap::new()
        });

        let mut settings = self.min_isr.lock();
        settings.known.extend(found.into_iter().map(|(topic, min_isr)| (topic, min_isr.unwrap_or(0))));
        self.last_polls.set_min_isr(&settings.known);
        let readable = settings.known.iter().filter(|(_, min)| **min > 0);
        Partial::new(readable.map(|(name, min)| (name.clone(), *min)).collect(), shortfalls)
    }
}

fn add_log_dirs(sizes: &mut Sizes, id: i32, dirs: &[log_dirs::LogDirDescription]) {
    let bytes = |n: i64| u64::try_from(n).unwrap_or(0);
    // If a broker does not report disk sizes, they are unknown, not zero.
    let sum = |pick: fn(&log_dirs::LogDirDescription) -> Option<i64>| {
        dirs.iter().map(pick).sum::<Option<i64>>().filter(|_| !dirs.is_empty()).map(bytes)
    };
    let mut disk = Disk {
        total: sum(|d| d.total_bytes),
        free: sum(|d| d.usable_bytes),
        full: log_dirs::full_disk(dirs),
        failed_dirs: dirs.iter().filter(|d| !d.error.is_ok()).count(),
        logs: 0,
    };
    for replica in dirs.iter().flat_map(|d| &d.replicas).filter(|r| !r.is_future) {
        disk.logs += bytes(replica.size);
        // Most replicas belong to a topic that is already there, and need no copy of its name.
        let of_topic = match sizes.replicas.get_mut(&replica.topic) {
            Some(known) => known,
            None => sizes.replicas.entry(replica.topic.clone()).or_default(),
        };
        of_topic.entry(replica.partition).or_default().push((id, bytes(replica.size)));
    }
    sizes.disks.insert(id, disk);
}

impl Source for ClusterSource {
    fn lag_policy(&self) -> Policy {
        self.groups.lag_policy()
    }

    fn group_details(&self) -> GroupDetails {
        self.groups.details()
    }

    fn load_source(&self) -> Option<LoadSource> {
        Some(LoadSource::for_polling(self.cluster()))
    }

    fn connect_clients(&self) -> Vec<ConnectClient> {
        self.connect.clone()
    }

    fn survey_poller(&self) -> Option<SurveyPoller> {
        Some(SurveyPoller::new(self.survey_client.clone(), self.last_polls.clone()).with_thresholds(self.thresholds))
    }

    fn plans(&self) -> PlanStatus {
        self.plans.lock().status.clone()
    }

    fn inventory(&self) -> impl Future<Output = Option<Inventory>> + Send {
        boxed(async move {
            let mut poller = self.inventory.lock().await;
            poller.vanished.append(&mut self.vanished_topics.lock());
            let poll = async {
                let Some(metadata) = self.metadata.get().await else { return };
                let silent = self.unreachable_nodes.lock().silent.clone();
                let brokers: Vec<i32> = metadata.brokers.iter().copied().filter(|id| !silent.contains(id)).collect();
                let topics: Vec<_> =
                    metadata.topics.iter().zip(&metadata.ids).map(|((name, _), id)| (&**name, *id)).collect();
                Box::pin(poller.poll(self.cluster(), &brokers, &topics)).await;
            };

            // The responses that arrived in time are kept.
            let _ = tokio::time::timeout(Part::Settings.limit(), poll).await;
            if let Some(metadata) = self.metadata.last() {
                poller.known.tiers =
                    Some(self.tiers.lock().await.poll(self.cluster(), &poller.known, &metadata.topics).await);
            }
            let filling_disks = self.disk_trends.lock().forecasts(&poller.known, now_ms());
            Some(Inventory { filling_disks, notices: self.notices().await, ..poller.known.clone() })
        })
    }

    fn notices(&self) -> impl Future<Output = Option<Arc<Notices>>> + Send {
        boxed(async move {
            let metadata = self.metadata.last()?;
            let silent = self.unreachable_nodes.lock().silent.clone();
            Some(Arc::new(crate::notices::fetch(self.cluster(), &metadata.brokers, silent).await))
        })
    }

    fn poll(&self, part: Part) -> impl Future<Output = Result<Partial<PartData>, String>> + Send {
        boxed(async move {
            tokio::select! {
                result = Box::pin(self.poll_part(part)) => result,
                // With the timeout for a nearby cluster, the poll would report every broker as unreachable.
                () = self.client.found_distant() => Box::pin(self.poll_part(part)).await,
            }
        })
    }

    fn inquire(&self, request: DetailsRequest) -> impl Future<Output = Result<DetailsResponse, String>> + Send {
        boxed(async move { details::fetch(self.cluster(), Arc::clone(&self.decoder), request).await })
    }

    fn search(
        &self,
        request: SearchRequest,
        updates: tokio::sync::mpsc::Sender<Progress>,
    ) -> impl Future<Output = ()> + Send {
        boxed(async move {
            if let Some(view) = search::view_of(Arc::clone(&self.decoder), &request.text, &updates).await {
                search::run(self.cluster(), request.reading, &view, updates).await;
            }
        })
    }

    fn follow(
        &self,
        request: SearchRequest,
        updates: tokio::sync::mpsc::Sender<Progress>,
    ) -> impl Future<Output = ()> + Send {
        boxed(async move {
            if let Some(view) = search::view_of(Arc::clone(&self.decoder), &request.text, &updates).await {
                crate::follow::run(self.cluster(), request.reading, &view, updates).await;
            }
        })
    }
}

/// Boxes a poll, so that it is compiled here and not in each frontend.
fn boxed<'a, T>(poll: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(poll)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_cluster::{DescribeClusterBroker, DescribeClusterResponse};

    #[tokio::test]
    async fn a_broker_that_is_fenced_during_a_poll_is_not_reachable() {
        // The list still has broker 2 as live, and the metadata no longer has it.
        let cluster = scripted::cluster(|request| match request.key {
            ApiKey::DescribeCluster => {
                let brokers = vec![DescribeClusterBroker { broker_id: 2, ..Default::default() }];
                request.answer(&DescribeClusterResponse { brokers, ..Default::default() })
            }
            _ => request.versions_of_kafka_2_8(),
        });
        let nodes = ClusterSource::new(&cluster.await).brokers().await.unwrap().nodes;
        assert_eq!((nodes[0].id, nodes[0].standing), (2, BrokerStatus::Fenced));
    }
}
