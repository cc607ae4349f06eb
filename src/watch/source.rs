//! Polls a live cluster through the same `ops` as every other frontend. Each part is polled separately, and parts share
//! their results.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::activity::ActivityCache;
use super::details::{self, Answer, Question};
use super::looks::Source;
use super::open_transactions;
use super::parts::{Brokers, ByPartition, Disk, Gap, Groups, Look, Node, Part, Sizes};
use super::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, Since, TopicSample, Waiting};
use logbus_client::{ClientConfig, Cluster, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::{SortRows as _, TimestampMs};
use logbus_ops::cluster::{self, Side};
use logbus_ops::configs::{self, Resource};
use logbus_ops::evidence::{Evidence, Missing};
use logbus_ops::groups::{self, DescribedGroup, PartitionLag};
use logbus_ops::in_sync::{self, Made};
use logbus_ops::reassign::progress;
use logbus_ops::{Result, lag, log_dirs, quorum};

/// Refresh interval of `min.insync.replicas`, which rarely changes.
const SETTINGS_LAST: Duration = Duration::from_secs(60);
/// Timeout for listing reassignments. The request hangs if there is no controller.
const MOVES_TAKE: Duration = Duration::from_secs(1);

/// How long a broker may take to respond before it is reported as unreachable. The next poll quickly corrects a false
/// alarm.
const PATIENCE: Duration = Duration::from_millis(900);

/// A value that one part fetches and other parts wait for.
struct Shared<T>(watch::Sender<Finding<T>>);

/// The last value, and whether the last poll for it failed.
struct Finding<T> {
    known: Option<Arc<T>>,
    failed: bool,
}

impl<T> Default for Shared<T> {
    fn default() -> Shared<T> {
        Shared(watch::Sender::new(Finding { known: None, failed: false }))
    }
}

impl<T> Shared<T> {
    fn set(&self, value: Arc<T>) {
        self.0.send_replace(Finding { known: Some(value), failed: false });
    }

    fn fail(&self) {
        self.0.send_modify(|finding| finding.failed = true);
    }

    /// Waits for the first poll. Returns the last value, or `None` if no poll has succeeded.
    async fn get(&self) -> Option<Arc<T>> {
        let mut told = self.0.subscribe();
        let settled = told.wait_for(|finding| finding.known.is_some() || finding.failed).await;
        settled.ok()?.known.clone()
    }
}

/// A [`Source`] that polls a live cluster.
pub struct ClusterSource {
    cluster: Cluster,
    metadata: Shared<Metadata>,
    groups: Shared<(Vec<DescribedGroup>, Vec<Vec<PartitionLag>>)>,
    activity: tokio::sync::Mutex<ActivityCache>,
    away: Mutex<Away>,
    made: Mutex<Made>,
    min_isr: Mutex<Settings>,
}

/// The nodes that were unreachable at the last poll. Other parts skip them to avoid delays.
#[derive(Clone, Debug, Default)]
struct Away {
    silent: BTreeSet<i32>,
    controller: bool,
}

/// `min.insync.replicas` by topic, or 0 if it may not be read.
#[derive(Debug, Default)]
struct Settings {
    known: HashMap<String, usize>,
    asked: Option<Instant>,
}

impl ClusterSource {
    /// Creates a source for the cluster that `cluster` connects to.
    pub fn new(cluster: &Cluster) -> ClusterSource {
        let config = cluster.config().clone();
        let patience = config.patience.map(|patience| patience.min(PATIENCE));
        ClusterSource {
            cluster: Cluster::new(ClientConfig { patience, ..config }),
            metadata: Shared::default(),
            groups: Shared::default(),
            activity: tokio::sync::Mutex::default(),
            away: Mutex::default(),
            made: Mutex::default(),
            min_isr: Mutex::default(),
        }
    }

    async fn brokers(&self) -> Result<Brokers> {
        let (evidence, nodes) =
            tokio::join!(Evidence::gather(&self.cluster), cluster::nodes(&self.cluster, Side::Brokers, true));
        let evidence = evidence?;
        let mut told = match nodes {
            Ok(nodes) => {
                let node = |n: cluster::Node| Node {
                    id: n.id,
                    endpoint: n.address(),
                    standing: if n.fenced { BrokerStatus::Fenced } else { BrokerStatus::Serves },
                    rack: n.rack,
                    why: String::new(),
                };
                Brokers {
                    cluster_id: nodes.cluster_id,
                    nodes: nodes.nodes.into_iter().map(node).collect(),
                    ..Brokers::default()
                }
            }
            // Brokers older than 2.8 do not support DescribeCluster.
            Err(_) => {
                let metadata = self.cluster.metadata(Topics::None).await?;
                let node = |b: &logbus_client::Broker| Node {
                    id: b.id,
                    endpoint: b.address(),
                    rack: b.rack.clone(),
                    ..Node::default()
                };
                Brokers {
                    cluster_id: metadata.cluster_id.clone().unwrap_or_default(),
                    nodes: metadata.brokers.values().map(node).collect(),
                    ..Brokers::default()
                }
            }
        };
        told.controller = evidence.controller;
        for missing in evidence.missing {
            match missing {
                Missing::Controller { why } => told.leaderless = Some(why),
                Missing::Broker { id, why, .. } => {
                    let silent = told.nodes.iter_mut().find(|n| n.id == id && n.standing == BrokerStatus::Serves);
                    if let Some(node) = silent {
                        (node.standing, node.why) = (BrokerStatus::Silent, why);
                    }
                }
            }
        }
        told.nodes.sort_rows_by_key(|n| n.id);
        let silent = told.nodes.iter().filter(|n| n.standing == BrokerStatus::Silent).map(|n| n.id).collect();
        *self.away.lock() = Away { silent, controller: told.leaderless.is_some() };
        Ok(told)
    }

    async fn partitions(&self) -> Result<Vec<TopicSample>> {
        let metadata = Arc::new(self.cluster.metadata(Topics::All).await?);
        if !self.away.lock().controller
            && let Ok(made) = tokio::time::timeout(MOVES_TAKE, in_sync::made(&self.cluster, &metadata)).await
        {
            *self.made.lock() = made;
        }
        let made = self.made.lock().clone();
        let made_of = |name: &str, index| {
            if made.is_empty() { None } else { made.get(&(name.to_owned(), index)).cloned() }.unwrap_or_default()
        };
        let partition = |name: &str, p: &logbus_client::Partition| PartitionSample {
            index: p.index,
            leader: (p.leader >= 0).then_some(p.leader),
            leader_epoch: p.leader_epoch,
            replicas: p.replicas.clone(),
            isr: p.isr.clone(),
            made: made_of(name, p.index),
            ..PartitionSample::default()
        };
        let topic = |t: &logbus_client::Topic| TopicSample {
            name: t.name.clone(),
            id: t.id,
            internal: t.internal,
            min_isr: None,
            partitions: t.partitions.iter().map(|p| partition(&t.name, p)).collect(),
        };
        let topics = metadata.topics.values().map(topic).collect();
        self.metadata.set(metadata);
        Ok(topics)
    }

    /// Fetches the offsets of all partitions with a reachable leader. The others would only delay the response.
    async fn offsets(&self, at: OffsetAt) -> Result<ByPartition<i64>> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let away = self.away.lock().clone();
        let all = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (&t.name, p)));
        let led = all.filter(|(_, p)| p.leader >= 0 && !away.silent.contains(&p.leader));
        let wanted: Vec<_> = led.map(|(topic, p)| ((topic.clone(), p.index), at)).collect();
        let mut told = ByPartition::new();
        for ((topic, partition), found) in self.cluster.list_offsets(wanted, Isolation::ReadUncommitted).await? {
            if let Some(found) = found.ok().filter(|found| found.offset >= 0) {
                told.entry(topic).or_default().insert(partition, found.offset);
            }
        }
        Ok(told)
    }

    async fn groups(&self) -> Result<Groups> {
        let brokers = self.cluster.metadata(Topics::None).await?.brokers;
        let (listed, silent) = groups::list(&self.cluster, &[], &[]).await?;
        let told_by = brokers.into_keys().filter(|id| silent.iter().all(|(silent, _)| silent != id)).collect();
        let gap = |(id, why): (i32, logbus_ops::Refusal)| Gap {
            broker: Some(id),
            text: format!("groups of broker {id}: {}", why.text()),
        };
        // Connect workers and schema registries also form groups, but consume nothing.
        let is_reader = |g: &groups::ListedGroup| matches!(g.protocol_type.as_str(), "consumer" | "");
        let readers: Vec<_> = listed.into_iter().filter(is_reader).collect();
        let coordinators: HashMap<&str, i32> = readers.iter().map(|g| (g.group.as_str(), g.coordinator)).collect();
        let bare = |id: String, why: String| GroupSample {
            coordinator: coordinators.get(id.as_str()).copied(),
            id,
            untold: Some(Since { why, ..Since::default() }),
            ..GroupSample::default()
        };
        let (mut described, mut samples) = (Vec::new(), Vec::new());
        for (name, answer) in groups::describe_listed(&self.cluster, &readers).await? {
            match answer {
                Ok(group) => described.push(group),
                Err(why) => samples.push(bare(name, why.to_string())),
            }
        }
        let mut standing = (Vec::new(), Vec::new());
        for (group, told) in described.iter().zip(groups::offsets_of(&self.cluster, &described).await?) {
            match told {
                Ok(rows) => {
                    samples.push(sample(group, &rows));
                    standing.0.push(group.clone());
                    standing.1.push(rows);
                }
                Err(why) => samples.push(bare(group.group.clone(), why.to_string())),
            }
        }
        samples.sort_rows_by(|a, b| a.id.cmp(&b.id));
        self.groups.set(Arc::new(standing));
        Ok(Groups { groups: samples, told_by, gaps: silent.into_iter().map(gap).collect() })
    }

    async fn waiting(&self) -> HashMap<String, ByPartition<Waiting>> {
        let known = self.groups.get().await.unwrap_or_default();
        let (groups, rows) = &*known;
        let looked = TimestampMs::now().0;
        let mut activities = self.activity.lock().await;
        let (unread, held, ()) = tokio::join!(
            lag::first_unread(&self.cluster, rows),
            lag::held_back(&self.cluster, rows.iter().flatten()),
            activities.refresh(&self.cluster, groups, rows),
        );
        let mut told = HashMap::with_capacity(groups.len());
        for ((group, rows), unread) in groups.iter().zip(rows).zip(unread) {
            let mut of_group = ByPartition::new();
            for row in rows {
                let at = (row.topic.clone(), row.partition);
                let unread = unread.get(&at);
                let next = unread.and_then(|unread| unread.next);
                // If there is lag but no record timestamp, the age is unknown.
                if next.is_some() || row.lag == Some(0) {
                    let resumes_at = row.committed.map(|committed| unread.map_or(committed, |unread| unread.offset));
                    let waiting = Waiting {
                        committed: row.committed.unwrap_or(-1),
                        written: next.and_then(lag::Next::written),
                        looked,
                        held_by: held.get(&at).and_then(|held| held.keeps(resumes_at)),
                        activity: Some(activities.get(group, row)),
                    };
                    of_group.entry(row.topic.clone()).or_insert_with(HashMap::new).insert(row.partition, waiting);
                }
            }
            told.insert(group.group.clone(), of_group);
        }
        told
    }

    async fn sizes(&self) -> Result<Sizes> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let away = self.away.lock().clone();
        let mut asked = JoinSet::new();
        for id in metadata.brokers.keys().copied().filter(|id| !away.silent.contains(id)) {
            let cluster = self.cluster.clone();
            asked.spawn(async move { log_dirs::describe(&cluster, &[id]).await });
        }
        let (starts, directories) = tokio::join!(self.offsets(OffsetAt::Earliest), asked.join_all());
        let mut told = Sizes { starts: starts?, ..Sizes::default() };
        let mut gaps = BTreeMap::new();
        for (id, answer) in directories.into_iter().flatten() {
            match answer {
                Ok(dirs) => add(&mut told, id, dirs),
                Err(why) => drop(gaps.insert(id, why.to_string())),
            }
        }
        let gap = |(id, why)| Gap { broker: Some(id), text: format!("sizes of broker {id}: {why}") };
        told.gaps = gaps.into_iter().map(gap).collect();
        Ok(told)
    }

    /// Fetches `min.insync.replicas` for new topics, and periodically for all topics.
    async fn min_isr(&self) -> HashMap<String, usize> {
        let metadata = self.metadata.get().await.unwrap_or_default();
        let wanted: Vec<Resource> = {
            let mut settings = self.min_isr.lock();
            if settings.asked.is_none_or(|asked| asked.elapsed() >= SETTINGS_LAST) {
                *settings = Settings { known: HashMap::new(), asked: Some(Instant::now()) };
            }
            metadata
                .topics
                .keys()
                .filter(|name| !settings.known.contains_key(*name))
                .map(|name| Resource::topic(name))
                .collect()
        };
        let described =
            if wanted.is_empty() { Ok(Vec::new()) } else { configs::describe(&self.cluster, &wanted, false).await };
        let mut settings = self.min_isr.lock();
        // Without permission to read configs, only this value is missing, so the poll does not fail.
        for described in described.unwrap_or_default() {
            let entries = described.result.unwrap_or_default();
            let value = entries.into_iter().find(|e| e.name == "min.insync.replicas").and_then(|e| e.value);
            settings.known.insert(described.resource.name, value.and_then(|v| v.parse().ok()).unwrap_or(0));
        }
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

fn add(told: &mut Sizes, id: i32, dirs: Vec<log_dirs::LogDirDescription>) {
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
        let replicas = told.replicas.entry(replica.topic).or_default().entry(replica.partition).or_default();
        replicas.push((id, bytes(replica.size)));
    }
    told.disks.insert(id, disk);
}

impl Source for ClusterSource {
    async fn look(&self, part: Part) -> Result<Look, String> {
        let told = match part {
            // These parts depend on another part's data.
            Part::Ends | Part::Sizes | Part::Settings if self.metadata.get().await.is_none() => {
                return Err("partition metadata is unavailable".to_owned());
            }
            Part::Waiting if self.groups.get().await.is_none() => {
                return Err("the group list is unavailable".to_owned());
            }
            Part::Brokers => self.brokers().await.map(Look::Brokers),
            Part::Partitions => self.partitions().await.map(Look::Partitions),
            Part::Ends => self.offsets(OffsetAt::Latest).await.map(Look::Ends),
            Part::Groups => self.groups().await.map(Look::Groups),
            Part::Waiting => Ok(Look::Waiting(self.waiting().await)),
            Part::Sizes => self.sizes().await.map(Look::Sizes),
            Part::Settings => Ok(Look::Settings(self.min_isr().await)),
            Part::Moves => progress::look(&self.cluster, None).await.map(Look::Moves),
            Part::Quorum => quorum::describe_soon(&self.cluster, Side::Brokers).await.map(Look::Quorum),
            Part::Transactions => open_transactions::look(&self.cluster).await.map(Look::Transactions),
        };
        match part {
            Part::Partitions if told.is_err() => self.metadata.fail(),
            Part::Groups if told.is_err() => self.groups.fail(),
            _ => {}
        }
        told.map_err(|e| e.to_string())
    }

    async fn inquire(&self, question: Question) -> Result<Answer, String> {
        details::answer(&self.cluster, question).await
    }
}
