//! Polls a live cluster through the same `ops` as every other frontend. Each part is polled separately, and parts share
//! their results.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::caveat::Caveat;
use super::details::{self, DetailsRequest, DetailsResponse};
use super::group_details::{GroupDetails, InfluencePoller};
use super::group_listing::GroupListing;
use super::hidden_groups::{self, HiddenGroups};
use super::inventory::survey::SurveyPoller;
use super::inventory::{DiskTrends, Inventory, InventoryPoller};
use super::open_transactions;
use super::parts::{Brokers, ByPartition, Disk, Groups, Node, Part, PartData, Sizes};
use super::poller::{Source, now_ms};
use super::polling_client::PollingClient;
use super::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, Since, TopicSample, Waiting};
use super::search::{self, Progress, SearchRequest};
use super::tiers::TierPoller;
use super::uncommitted::UncommittedGroups;
use super::waiting::WaitingPoller;
use crate::parts::missing_from_broker;
use logbus_client::shortfall::{self, Partial, Shortfall};
use logbus_client::{BoxFuture, Cluster, ErrorKind, Isolation, Metadata, OffsetAt, Topics};
use logbus_connect::ConnectClient;
use logbus_findings::declarations::{Listing, PolicyConfig, PolicyPoller};
use logbus_findings::notices::Notices;
use logbus_lag::Policy;
use logbus_model::{SortRows as _, Uuid};
use logbus_ops::batching::{PARTITIONS_PER_GROUP, batches};
use logbus_ops::cluster::{self, Side};
use logbus_ops::evidence::{Evidence, Missing};
use logbus_ops::groups::{self, DescribedGroup, PartitionLag};
use logbus_ops::in_sync::{self, AddingReplicas};
use logbus_ops::load::LoadSource;
use logbus_ops::reassign::progress;
use logbus_ops::{Result, log_dirs, quorum};
use logbus_reassignment::{PlanMeter, PlanStatus, Plans};
use logbus_records::Decoder;
use logbus_tasks::JoinSet;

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
    metadata: Shared<Leaders>,
    groups: Shared<GroupPositions>,
    waiting: tokio::sync::Mutex<WaitingPoller>,
    influences: tokio::sync::Mutex<InfluencePoller>,
    group_details: Mutex<GroupDetails>,
    unreachable_nodes: Mutex<UnreachableNodes>,
    adding_replicas: Mutex<AddingReplicas>,
    min_isr: Mutex<MinIsrCache>,
    group_listing: GroupListing,
    hidden_groups: tokio::sync::Mutex<HiddenGroups>,
    uncommitted_groups: Mutex<UncommittedGroups>,
    /// The epochs of the groups that were empty at the last poll.
    empty_epochs: Mutex<HashMap<String, i32>>,
    policy_poller: tokio::sync::Mutex<PolicyPoller>,
    /// The result of its last poll.
    lag_policy: Mutex<Policy>,
    inventory: tokio::sync::Mutex<InventoryPoller>,
    /// The topics that left the metadata since the last inventory.
    vanished_topics: Mutex<BTreeSet<String>>,
    disk_trends: Mutex<DiskTrends>,
    tiers: tokio::sync::Mutex<TierPoller>,
    plans: Mutex<PlanProgress>,
    connect: Vec<ConnectClient>,
    decoder: Arc<Decoder>,
}

/// The groups of the last poll, and the offsets of each.
#[derive(Default)]
struct GroupPositions {
    groups: Vec<DescribedGroup>,
    offsets: Vec<Vec<PartitionLag>>,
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
        ClusterSource {
            client: new_client(&survey_client),
            survey_client,
            metadata: Shared::default(),
            plans: Mutex::default(),
            groups: Shared::default(),
            waiting: tokio::sync::Mutex::default(),
            influences: tokio::sync::Mutex::default(),
            group_details: Mutex::default(),
            unreachable_nodes: Mutex::default(),
            adding_replicas: Mutex::default(),
            min_isr: Mutex::default(),
            group_listing: GroupListing::default(),
            hidden_groups: tokio::sync::Mutex::default(),
            uncommitted_groups: Mutex::default(),
            empty_epochs: Mutex::default(),
            policy_poller: tokio::sync::Mutex::default(),
            lag_policy: Mutex::default(),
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

    /// Sets what the profile or the daemon's file says about groups.
    #[must_use]
    pub fn with_lag_policy(self, config: PolicyConfig) -> ClusterSource {
        ClusterSource { policy_poller: PolicyPoller::new(config).into(), ..self }
    }

    /// Reads the groups' declarations now, even if their topic is newer than the last poll of the partitions.
    pub async fn reload_lag_policy(&self) {
        self.poll_lag_policy(Listing::Unknown).await;
    }

    async fn poll_lag_policy(&self, listing: Listing) {
        let mut poller = self.policy_poller.lock().await;
        let policy = poller.poll(self.cluster(), listing).await;
        *self.lag_policy.lock() = policy;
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
            Part::Waiting if self.groups.get().await.is_none() => {
                return Err("the group list is unavailable".to_owned());
            }
            Part::Brokers => self.brokers().await.map(PartData::Brokers),
            Part::Partitions => self.partitions().await.map(PartData::Partitions),
            Part::Ends => self.offsets(OffsetAt::Latest).await.map(PartData::Ends),
            Part::Groups => self.groups().await.map(|groups| PartData::Groups(groups.report_to(&mut shortfalls))),
            Part::Waiting => Ok(PartData::Waiting(self.waiting().await)),
            Part::Sizes => self.sizes().await.map(|sizes| PartData::Sizes(sizes.report_to(&mut shortfalls))),
            Part::Settings => Ok(PartData::Settings(self.min_isr().await)),
            Part::Moves => self.moves().await.map(PartData::Moves),
            Part::Quorum => quorum::describe_soon(self.cluster(), Side::Brokers).await.map(PartData::Quorum),
            Part::Transactions => open_transactions::fetch(self.cluster())
                .await
                .map(|open| PartData::Transactions(open.report_to(&mut shortfalls))),
        };

        match part {
            Part::Partitions if result.is_err() => self.metadata.fail(),
            Part::Groups if result.is_err() => self.groups.fail(),
            _ => {}
        }
        result.map(|data| Partial::new(data, shortfalls)).map_err(|error| error.to_string())
    }

    async fn brokers(&self) -> Result<Brokers> {
        let (evidence, listed) =
            tokio::join!(Evidence::gather_with_responders(self.cluster()), cluster::listed_brokers(self.cluster()));
        let ((mut evidence, responders), listed) = (evidence?, listed?);
        evidence.check_zookeeper(self.cluster()).await;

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
        Ok(response)
    }

    async fn moves(&self) -> Result<progress::Progress> {
        let plans = Plans::read(self.cluster(), Duration::ZERO).await?;
        plans.record_completion(self.cluster()).await;
        let moving = progress::poll(self.cluster(), None).await?;
        let PlanProgress { meter, status } = &mut *self.plans.lock();
        *status = meter.observe(&plans, &moving, std::time::Instant::now());
        Ok(moving)
    }

    async fn partitions(&self) -> Result<Vec<TopicSample>> {
        let metadata = self.cluster().metadata(Topics::All).await?;
        let limit = self.cluster().extend_for_latency(REASSIGNMENTS_TIMEOUT);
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
        let partition = |name: &str, p: logbus_client::Partition| PartitionSample {
            index: p.index,
            leader: (p.leader >= 0).then_some(p.leader),
            leader_epoch: p.leader_epoch,
            replicas: p.replicas,
            isr: p.isr,
            made: adding_to(name, p.index),
            ..PartitionSample::default()
        };
        let topic = |t: logbus_client::Topic| TopicSample {
            id: t.id,
            internal: t.internal,
            min_isr: None,
            partitions: t.partitions.into_iter().map(|p| partition(&t.name, p)).collect(),
            name: t.name,
        };

        let leaders = Leaders::of(&metadata);
        let before = self.metadata.last().unwrap_or_default();
        let names = before.topics.iter().map(|(name, _)| name);
        let vanished: Vec<String> = names.filter(|name| !metadata.topics.contains_key(*name)).cloned().collect();
        let topics = metadata.topics.into_values().map(topic).collect();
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

    async fn groups(&self) -> Result<Partial<Groups>> {
        let listing = if self.metadata.last().is_some() { Listing::Cached } else { Listing::Unknown };
        let (groups, ()) = tokio::join!(Box::pin(self.sample_groups()), self.poll_lag_policy(listing));
        groups
    }

    async fn sample_groups(&self) -> Result<Partial<Groups>> {
        let brokers = self.cluster().metadata(Topics::None).await?.brokers;
        let (listed, unlisted) = self.group_listing.list(self.cluster()).await?.into_parts();
        let mut shortfalls = Vec::from_iter(unlisted.into_iter().map(|each| missing_from_broker("groups", each)));
        let told_by = brokers.into_keys().filter(|id| shortfalls.iter().all(|each| each.broker != Some(*id))).collect();

        // Connect workers and schema registries also form groups, but consume nothing.
        let is_reader =
            |g: &groups::ListedGroup| matches!(g.protocol_type.as_str(), "consumer" | "share" | "streams" | "");
        let readers: Vec<_> = listed.into_iter().filter(is_reader).collect();
        let coordinators: HashMap<&str, i32> = readers.iter().map(|g| (g.group.as_str(), g.coordinator)).collect();
        let name_only = |id: String, why: String| GroupSample {
            coordinator: coordinators.get(id.as_str()).copied(),
            id,
            untold: Some(Since { why, ..Since::default() }),
            ..GroupSample::default()
        };

        let mut described = Vec::new();
        let mut samples = Vec::new();
        let mut has_denied = false;
        let responses = groups::describe_listed(self.cluster(), &readers).await?;
        self.group_listing.retain(|group| responses.binary_search_by(|(name, _)| name.as_str().cmp(group)).is_ok());
        for (name, response) in responses {
            match response {
                Ok(group) => described.push(group),
                // Other people's groups are part of what a partial view leaves out.
                Err(why) if why.kind() == ErrorKind::Denied => has_denied = true,
                Err(why) => {
                    self.group_listing.invalidate();
                    samples.push(name_only(name, why.to_string()));
                }
            }
        }

        let mut results = Vec::with_capacity(described.len());
        for batch in batches(&described, described.len() * PARTITIONS_PER_GROUP) {
            results.extend(groups::offsets_of(self.cluster(), batch).await?);
        }

        let visited = self.visited_groups(&described);
        let mut positions = GroupPositions::default();
        for (group, result) in described.into_iter().zip(results) {
            let mut rows = match result {
                Ok(rows) => rows,
                Err(why) => {
                    samples.push(name_only(group.group, why.to_string()));
                    continue;
                }
            };
            let former_topics = self.uncommitted_groups.lock().update(&group.group, &rows);
            if !former_topics.is_empty() && !group.is_share() {
                rows = group.uncommitted_offsets(self.cluster(), &former_topics).await?;
            }

            let mut sample = sample(&group, &rows);
            if visited.contains(&group.group) {
                sample.members = 1;
            }
            samples.push(sample);
            positions.groups.push(group);
            positions.offsets.push(rows);
        }
        samples.sort_rows_by(|a, b| a.id.cmp(&b.id));
        self.group_details.lock().set_members(&positions.groups);
        self.groups.set(Arc::new(positions));
        self.uncommitted_groups.lock().retain(|id| samples.binary_search_by(|group| group.id.as_str().cmp(id)).is_ok());

        let mut caveats = Caveat::all_of(self.cluster()).await?;
        if has_denied || self.min_isr.lock().known.values().any(|min_isr| *min_isr == 0) {
            caveats.push(Caveat::PartialView);
        }

        // While a broker does not respond, its groups are missing for that reason, and describing them would wait.
        let ids: Vec<&str> = samples.iter().map(|group| group.id.as_str()).collect();
        let visible = shortfalls.is_empty().then_some(ids.as_slice());
        let policy = self.lag_policy();
        if self.hidden_groups.lock().await.update(self.cluster(), visible, &policy).await? {
            shortfalls.push(hidden_groups::shortfall());
        }
        Ok(Partial::new(Groups { groups: samples, told_by, caveats }, shortfalls))
    }

    /// Returns the groups whose member joined and left between two polls. That member counts at the second poll, because a
    /// crash loop in the consumer protocol is too quick for any poll to see.
    fn visited_groups(&self, groups: &[DescribedGroup]) -> BTreeSet<String> {
        let empty = groups.iter().filter(|group| group.members.is_empty());
        let epochs = empty.filter_map(|group| Some((group.group.clone(), group.group_epoch?)));
        let mut known = self.empty_epochs.lock();
        let before = std::mem::replace(&mut *known, epochs.collect());
        before.into_iter().filter(|(id, epoch)| known.get(id) > Some(epoch)).map(|(id, _)| id).collect()
    }

    async fn waiting(&self) -> HashMap<String, ByPartition<Waiting>> {
        let known = self.groups.get().await.unwrap_or_default();
        // The first poll of the declarations may still be running.
        drop(self.policy_poller.lock().await);
        let policy = self.lag_policy();

        let mut poller = self.waiting.lock().await;
        let waiting = poller.poll(self.cluster(), &known.groups, &known.offsets, &policy).await;
        self.uncommitted_groups.lock().extend(poller.take_found_topics());

        // The requests would wait for the brokers that do not respond.
        if self.unreachable_nodes.lock().silent.is_empty() {
            let mut poller = self.influences.lock().await;
            if let Some(fetched) = poller.poll(self.cluster(), &known.groups, &known.offsets, &waiting, &policy).await {
                self.group_details.lock().set_influences(fetched);
            }
        }
        waiting
    }

    async fn sizes(&self) -> Result<Partial<Sizes>> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let unreachable = self.unreachable_nodes.lock().clone();
        let mut tasks = JoinSet::new();
        for id in metadata.brokers.iter().copied().filter(|id| !unreachable.silent.contains(id)) {
            let cluster = self.cluster().clone();
            tasks.spawn(async move { log_dirs::describe(&cluster, &[id]).await });
        }
        let (starts, directories) = tokio::join!(self.offsets(OffsetAt::Earliest), tasks.join_all());

        let mut response = Sizes { starts: starts?, ..Sizes::default() };
        let mut shortfalls = Vec::new();
        for (id, reply) in directories.into_iter().flatten() {
            match reply {
                Ok(dirs) => {
                    self.disk_trends.lock().push(id, &dirs, now_ms());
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

        shortfalls.sort_rows_by_key(|shortfall| shortfall.broker);
        Ok(Partial::new(response, shortfalls))
    }

    /// Fetches `min.insync.replicas` for new topics, and periodically for all topics.
    async fn min_isr(&self) -> HashMap<String, usize> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let wanted: Vec<&str> = {
            let mut settings = self.min_isr.lock();
            if settings.fetched_at.is_none_or(|requested| requested.elapsed() >= MIN_ISR_REFRESH) {
                *settings = MinIsrCache { known: HashMap::new(), fetched_at: Some(Instant::now()) };
            }
            let names = metadata.topics.iter().map(|(name, _)| name.as_str());
            names.filter(|name| !settings.known.contains_key(*name)).collect()
        };

        // Without permission to read configs, only this value is missing, so the poll does not fail.
        let found = in_sync::min_isrs(self.cluster(), &wanted).await.unwrap_or_default();
        self.min_isr.lock().known.extend(found.into_iter().map(|(topic, min_isr)| (topic, min_isr.unwrap_or(0))));
        let settings = self.min_isr.lock();
        settings.known.iter().filter(|(_, min)| **min > 0).map(|(name, min)| (name.clone(), *min)).collect()
    }
}

fn sample(group: &DescribedGroup, rows: &[PartitionLag]) -> GroupSample {
    let offset = |p: &PartitionLag| GroupOffset {
        topic: p.topic.clone(),
        partition: p.partition,
        committed: p.committed,
        start: p.start,
        end: p.end,
        lag: p.lag.and_then(|lag| u64::try_from(lag).ok()),
        waiting: None,
        member: p.member,
        client_id: p.member.and_then(|i| group.members.get(i)).map(|m| m.client_id.clone()),
        untold: p.reason(),
    };
    GroupSample {
        id: group.group.clone(),
        state: group.state.clone(),
        kind: group.kind.to_lowercase(),
        coordinator: Some(group.coordinator),
        members: group.members.len(),
        offsets: rows.iter().map(offset).collect(),
        untold: None,
    }
}

fn add_log_dirs(sizes: &mut Sizes, id: i32, dirs: Vec<log_dirs::LogDirDescription>) {
    let bytes = |n: i64| u64::try_from(n).unwrap_or(0);
    // If a broker does not report disk sizes, they are unknown, not zero.
    let sum = |pick: fn(&log_dirs::LogDirDescription) -> Option<i64>| {
        dirs.iter().map(pick).sum::<Option<i64>>().filter(|_| !dirs.is_empty()).map(bytes)
    };
    let mut disk = Disk {
        total: sum(|d| d.total_bytes),
        free: sum(|d| d.usable_bytes),
        full: log_dirs::full_disk(&dirs),
        failed_dirs: dirs.iter().filter(|d| !d.error.is_ok()).count(),
        logs: 0,
    };
    for replica in dirs.into_iter().flat_map(|d| d.replicas).filter(|r| !r.is_future) {
        disk.logs += bytes(replica.size);
        let replicas = sizes.replicas.entry(replica.topic).or_default().entry(replica.partition).or_default();
        replicas.push((id, bytes(replica.size)));
    }
    sizes.disks.insert(id, disk);
}

impl Source for ClusterSource {
    fn lag_policy(&self) -> Policy {
        self.lag_policy.lock().clone()
    }

    fn group_details(&self) -> GroupDetails {
        self.group_details.lock().clone()
    }

    fn load_source(&self) -> Option<LoadSource> {
        Some(LoadSource::for_polling(self.cluster()))
    }

    fn connect_clients(&self) -> Vec<ConnectClient> {
        self.connect.clone()
    }

    fn survey_poller(&self) -> Option<SurveyPoller> {
        Some(SurveyPoller::new(self.survey_client.clone()))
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
            Some(Arc::new(logbus_findings::fetch_notices(self.cluster(), &metadata.brokers, silent).await))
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
