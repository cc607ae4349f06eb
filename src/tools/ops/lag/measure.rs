//! Measures groups: polls them once, reads their history, and polls again those that need it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::commit_log::{self, Extent};
use super::sample::SampledGroup;
use super::waiting::find_unread;
use super::{OpenTransactions, TopicDeliveries, TopicLag, Unread, evidence, missing_coordinators};
use crate::groups::{self, Deliveries, DescribedGroup, ListedGroup, PartitionLag, Partitions, ReportedDeliveries};
use crate::{OpsError, Result};
use logbus_client::shortfall::Shortfall;
use logbus_client::{At, BoxFuture, ClientError, Cluster, Topics};
use logbus_lag::{GroupHistory, Policy};
use logbus_model::{CollectRows, TimestampMs};

/// Maximum sample duration while some brokers do not respond.
const MAX_DEGRADED_SAMPLE: Duration = Duration::from_secs(1);
/// The pauses between polls grow from the first to the second.
const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// A pause is at least this many times as long as a poll takes.
const IDLE_FACTOR: u32 = 2;
/// Up to this many groups are described at every poll, and have their history read even if they keep up.
pub(crate) const FEW_GROUPS: usize = 10;
/// After a longer sample, the history is read again.
const MAX_HISTORY_AGE: Duration = Duration::from_secs(2);

/// How long to poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sample {
    /// All groups, for this time. Zero also omits the consume rates.
    Fixed(Duration),
    /// Each group until its verdict is decided, for at most this time.
    UntilDecided(Duration),
}

/// What to measure.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// The groups, or `None` for all.
    pub groups: Option<&'a [String]>,
    /// The topics to return rows for. Without any, it returns all.
    pub topics: &'a [String],
    /// How long to poll.
    pub sample: Sample,
    /// Whether to read `__consumer_offsets`.
    pub reads_history: bool,
    /// Whether to read as much of it as the roles need, also for groups whose verdict is known.
    pub needs_roles: bool,
    /// The limits, services and jobs.
    pub policy: &'a Policy,
}

impl<'a> Query<'a> {
    /// Returns the query for all topics of some groups, with their history and the default limit.
    pub const fn of(groups: Option<&'a [String]>, sample: Sample) -> Query<'a> {
        Query { groups, topics: &[], sample, reads_history: true, needs_roles: false, policy: Policy::DEFAULT }
    }

    pub(super) fn includes(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|name| name == topic)
    }
}

/// The measured lags, and the errors for those that could not be measured.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    /// One row per group and topic. The rows of a group are next to each other.
    pub rows: Vec<TopicLag>,
    /// The groups that could not be listed or read.
    pub shortfalls: Vec<Shortfall>,
    /// The groups that have no row, because they have neither offsets nor a subscription.
    pub without_topics: Vec<String>,
    /// The last description of each group, by ID. The rows refer to its members.
    pub described: BTreeMap<String, DescribedGroup>,
}

impl Measurement {
    /// Returns the rows of each group.
    pub fn by_group(&self) -> impl Iterator<Item = &[TopicLag]> {
        self.rows.chunk_by(|a, b| a.group == b.group)
    }

    /// Fetches the deliveries of the share groups.
    pub async fn deliveries(&self, cluster: &Cluster) -> TopicDeliveries {
        let rows = self.rows.iter().filter(|row| row.is_share);
        let mut wanted = Vec::new();
        for row in rows.clone() {
            wanted.extend(row.partitions.iter().map(|p| (&*row.group, &*row.topic, p.partition)));
        }
        let reported = ReportedDeliveries::fetch(cluster, wanted).await;
        let total = |row: &TopicLag| {
            let parts = row.partitions.iter().map(|p| reported.get(&row.group, &row.topic, p.partition));
            ((row.group.clone(), row.topic.clone()), Deliveries::total(parts))
        };
        rows.map(total).to_map()
    }
}

/// Measures groups.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable. A failure of one group, coordinator or partition does not hide the
/// others.
pub fn measure<'a>(cluster: &'a Cluster, query: Query<'a>) -> BoxFuture<'a, Result<Measurement>> {
    Box::pin(async move {
        let mut run = Run {
            cluster,
            query,
            shortfalls: Vec::new(),
            groups: Vec::new(),
            histories: HashMap::new(),
            polled_members: HashMap::new(),
            arrival: BTreeMap::new(),
            denied_topics: BTreeSet::new(),
            records: HashMap::new(),
        };
        let started = run.first_poll().await?;
        run.sample(started).await?;
        run.read_further_back().await;

        let Run { groups, shortfalls, arrival, denied_topics, .. } = run;
        let is_fixed = matches!(query.sample, Sample::Fixed(_));
        let without_topics = groups.iter().filter(|g| g.rows.is_empty()).map(|g| g.group.group.clone()).collect();

        let rows = groups.iter().flat_map(|group| group.to_rows(&arrival, &denied_topics, is_fixed));
        let rows = rows.filter(|row| query.includes(&row.topic)).collect();
        let described = groups.into_iter().map(|sampled| (sampled.group.group.clone(), sampled.group)).to_map();
        Ok(Measurement { rows, shortfalls, without_topics, described })
    })
}

struct Run<'a> {
    cluster: &'a Cluster,
    query: Query<'a>,
    shortfalls: Vec<Shortfall>,
    groups: Vec<SampledGroup>,
    histories: HashMap<String, GroupHistory>,
    /// The membership changes that polls have seen, for clusters whose offsets topic cannot be read.
    polled_members: HashMap<String, GroupHistory>,
    /// The estimate of records produced per second, by partition.
    arrival: BTreeMap<At, f64>,
    /// The topics whose records may not be read.
    denied_topics: BTreeSet<String>,
    /// By slot, what the logs have shown about each group's current rows.
    records: HashMap<usize, RecordEvidence>,
}

/// The first unread record of each of a group's partitions, and the transactions that block them.
struct RecordEvidence {
    unread: BTreeMap<At, Unread>,
    held: Arc<OpenTransactions>,
}

/// The groups of a query, and the rows of each.
struct FirstPoll {
    described: Vec<DescribedGroup>,
    offsets: Vec<Result<Vec<PartitionLag>>>,
    started: Instant,
    /// The same time in milliseconds since the epoch.
    at: i64,
}

impl Run<'_> {
    /// Returns the time of the poll.
    async fn first_poll(&mut self) -> Result<Instant> {
        let FirstPoll { described, offsets, started, at } = self.poll_wanted_groups().await?;
        for (group, rows) in described.into_iter().zip(offsets) {
            match rows {
                Ok(rows) if rows.is_empty() || rows.iter().any(|row| self.query.includes(&row.topic)) => {
                    let expectation = self.query.policy.expectation(&group.group);
                    self.groups.push(SampledGroup::new(group, expectation, rows, at));
                }
                Ok(_) => {}
                Err(error) => self.fail(&group.group, error),
            }
        }

        let mut open = Vec::from_iter(0..self.groups.len());
        self.note_members(&open);
        if open.len() > FEW_GROUPS && !self.query.needs_roles {
            self.gather(&open, true).await;
            self.groups.iter_mut().for_each(|sampled| sampled.settle_if_prompt(&self.arrival));
            open.retain(|slot| !self.groups[*slot].is_settled);
        }

        self.read_histories(&open).await;
        self.add_uncommitted(&open).await?;
        self.gather(&open, true).await;

        // Among busy groups, the latest commits may not reach back to the departure of a topic's consumer.
        open.retain(|slot| self.groups[*slot].may_have_lost_consumer());
        let read = self.read_commits(&open, Extent::DEEP).await;
        read.iter().for_each(|slot| self.groups[*slot].start_again());
        self.gather(&read, true).await;
        Ok(started)
    }

    async fn poll_wanted_groups(&mut self) -> Result<FirstPoll> {
        let Some(names) = self.query.groups else { return self.poll_all_groups().await };

        let described = groups::describe_any(self.cluster, names).await?;
        let described = self.without_failed(described);

        let started = Instant::now();
        let at = TimestampMs::now().0;
        let offsets = groups::offsets_of(self.cluster, &described).await?;
        Ok(FirstPoll { described, offsets, started, at })
    }

    async fn poll_all_groups(&mut self) -> Result<FirstPoll> {
        // The following steps need the leaders of most topics.
        let (listed, metadata) = tokio::join!(groups::list_consuming(self.cluster), self.cluster.metadata(Topics::All));
        let (mut listed, unlisted) = listed?.into_parts();
        metadata?;

        self.shortfalls.extend(unlisted);
        self.shortfalls.extend(missing_coordinators(self.cluster).await?);
        listed.retain(|g: &ListedGroup| matches!(g.protocol_type.as_str(), "consumer" | "share" | "streams" | ""));

        let started = Instant::now();
        let at = TimestampMs::now().0;
        let (described, committed) = tokio::join!(
            groups::describe_listed(self.cluster, &listed),
            groups::committed_by_listed(self.cluster, &listed)
        );
        let described = self.without_failed(described?);

        let offsets = groups::rows_of(self.cluster, &described, &committed, Partitions::OfTopics).await?;
        Ok(FirstPoll { described, offsets, started, at })
    }

    /// Records the groups that could not be described, and returns the others.
    fn without_failed(&mut self, results: Vec<(String, Result<DescribedGroup, ClientError>)>) -> Vec<DescribedGroup> {
        let mut described = Vec::with_capacity(results.len());
        for (name, result) in results {
            match result {
                Ok(group) => described.push(group),
                Err(error) => self.fail(&name, error.into()),
            }
        }
        described
    }

    fn fail(&mut self, group: &str, error: OpsError) {
        self.shortfalls.push(groups::unreadable(group, error));
    }

    fn note_members(&mut self, slots: &[usize]) {
        for group in slots.iter().map(|slot| &self.groups[*slot].group) {
            let history = self.polled_members.entry(group.group.clone()).or_default();
            let now = TimestampMs::now().0;
            history.observe_members(now, group.members.iter().map(|member| member.id.clone()).collect());
            history.subscribe(now, group.members.iter().map(|member| (member.id.clone(), member.subscribed.clone())));
        }
    }

    async fn read_histories(&mut self, slots: &[usize]) {
        self.histories.clone_from(&self.polled_members);
        self.read_commits(slots, Extent::LATEST).await;
    }

    /// Reads the offsets topic for the groups that need it, and returns those for which that has worked.
    async fn read_commits(&mut self, slots: &[usize], extent: Extent) -> Vec<usize> {
        let is_wanted = |slot: &usize| {
            let sampled = &self.groups[*slot];
            self.query.reads_history && !sampled.is_settled && !sampled.group.is_share()
        };
        let mut wanted = Vec::from_iter(slots.iter().copied().filter(is_wanted));
        let names = Vec::from_iter(wanted.iter().map(|slot| &*self.groups[*slot].group.group));
        let read = commit_log::read_back(self.cluster, &names, extent).await;

        for slot in &wanted {
            let sampled = &mut self.groups[*slot];
            sampled.history_error = read.error;
            if let Some(history) = read.complete.get(&sampled.group.group) {
                sampled.find_jumps(history, TimestampMs::now().0);
            }
        }
        wanted.retain(|slot| read.complete.contains_key(&self.groups[*slot].group.group));
        self.histories.extend(read.complete);
        wanted
    }

    /// Gives rows to the groups that have no commit, and no subscription because they rebalance or have lost their members.
    async fn add_uncommitted(&mut self, slots: &[usize]) -> Result<()> {
        for slot in slots {
            let (SampledGroup { group, rows, .. }, now) = (&self.groups[*slot], TimestampMs::now().0);
            let Some(history) = self.histories.get(&group.group).filter(|_| rows.is_empty()) else { continue };
            let topics = history.uncommitted_topics(!group.members.is_empty(), now);
            if !group.is_share() && !topics.is_empty() {
                self.groups[*slot].rows = group.uncommitted_offsets(self.cluster, topics).await?;
                self.records.remove(slot);
            }
        }
        Ok(())
    }

    /// Fetches the evidence about the current offsets, and applies both.
    async fn gather(&mut self, slots: &[usize], has_new_history: bool) {
        if slots.is_empty() {
            return;
        }

        let with_history = slots.iter().filter(|_| has_new_history).map(|slot| &self.groups[*slot]);
        let with_history = Vec::from_iter(with_history.map(|sampled| (&sampled.group, sampled.rows.as_slice())));

        // A lookup covers a limited number of records, so a group that got no age at all has another try.
        let lacks_age = |known: &RecordEvidence| {
            !known.unread.is_empty() && known.unread.values().all(|unread| unread.next.is_none())
        };
        let unknown = Vec::from_iter(slots.iter().copied().filter(|slot| self.records.get(slot).is_none_or(lacks_age)));
        let rows = Vec::from_iter(unknown.iter().map(|slot| self.groups[*slot].rows.clone()));
        let without_rate = Vec::from_iter(rows.iter().flatten().filter(|row| !self.arrival.contains_key(&row.at())));

        let (activities, unread, held, rates) = tokio::join!(
            evidence::summarize(self.cluster, &self.histories, &with_history, self.query.policy),
            find_unread(self.cluster, &rows, &mut self.denied_topics),
            OpenTransactions::fetch(self.cluster, rows.iter().flatten()),
            evidence::arrival_rates(self.cluster, &without_rate),
        );

        self.arrival.extend(rates);
        let held = Arc::new(held);
        for (slot, mut unread) in unknown.into_iter().zip(unread) {
            for (at, unread) in &mut unread {
                held.verify(at, unread);
            }
            self.records.insert(slot, RecordEvidence { unread, held: Arc::clone(&held) });
        }

        let now = TimestampMs::now().0;
        for (index, slot) in slots.iter().enumerate() {
            let RecordEvidence { unread, held } = &self.records[slot];
            self.groups[*slot].set_evidence(activities.get(index).map(Vec::as_slice), unread, held, now);
            self.groups[*slot].observe(&self.arrival);
        }
    }

    /// Reads further back for the undecided groups. A few that the caller has named also get that read for their role.
    async fn read_further_back(&mut self) {
        let shows_role = self.query.needs_roles || self.query.groups.is_some_and(|names| names.len() <= FEW_GROUPS);
        let is_wanted = |slot: &usize| {
            let sampled = &self.groups[*slot];
            let has_history =
                self.histories.get(&sampled.group.group).is_some_and(|known| known.covered_from_ms().is_some());
            has_history && (sampled.is_undecided() || shows_role && sampled.may_be_service())
        };
        let slots = Vec::from_iter((0..self.groups.len()).filter(is_wanted));

        let read = self.read_commits(&slots, Extent::DEEP).await;
        self.gather(&read, true).await;
    }

    async fn sample(&mut self, started: Instant) -> Result<()> {
        let (Sample::Fixed(limit) | Sample::UntilDecided(limit)) = self.query.sample;
        // During an outage, a quick partial result matters more than consume rates.
        let is_complete =
            self.shortfalls.is_empty() && !self.groups.iter().flat_map(|g| &g.rows).any(PartitionLag::is_unknown);
        let limit = if is_complete { limit } else { limit.min(MAX_DEGRADED_SAMPLE) };
        let mut sampled = BTreeSet::new();
        let mut elapsed = Duration::ZERO;
        let mut pause = MIN_PAUSE;
        while elapsed < limit {
            let is_open = |slot: &usize| match self.query.sample {
                Sample::Fixed(_) => true,
                Sample::UntilDecided(_) => self.groups[*slot].needs_sample(&self.query),
            };
            let open: Vec<usize> = (0..self.groups.len()).filter(is_open).collect();
            if open.is_empty() {
                break;
            }

            // A group that is decided stays in the sample, so that its offsets are as recent as its history at the end.
            sampled.extend(open);
            tokio::time::sleep_until((started + limit.min(elapsed + pause)).into()).await;
            elapsed = started.elapsed();
            self.poll(&Vec::from_iter(sampled.iter().copied())).await?;
            pause = (elapsed / 2).clamp(MIN_PAUSE, MAX_PAUSE).max((started.elapsed() - elapsed) * IDLE_FACTOR);
        }
        let sampled = Vec::from_iter(sampled);
        let is_stale = elapsed >= MAX_HISTORY_AGE;
        if is_stale {
            self.read_histories(&sampled).await;
            self.add_uncommitted(&sampled).await?;
        }
        self.gather(&sampled, is_stale).await;
        Ok(())
    }

    async fn poll(&mut self, slots: &[usize]) -> Result<()> {
        if slots.len() <= FEW_GROUPS {
            let names: Vec<String> = slots.iter().map(|slot| self.groups[*slot].group.group.clone()).collect();
            // If this fails, the last description stays. Fetching the offsets reports a lost coordinator.
            let described = tokio::time::timeout(MAX_PAUSE, groups::describe_any(self.cluster, &names)).await;
            for (slot, (_, latest)) in slots.iter().zip(described.ok().and_then(Result::ok).unwrap_or_default()) {
                latest.into_iter().for_each(|latest| self.groups[*slot].group = latest);
            }
            self.note_members(slots);
        }
        let described: Vec<DescribedGroup> = slots.iter().map(|slot| self.groups[*slot].group.clone()).collect();
        let at = TimestampMs::now().0;
        for ((slot, group), rows) in
            slots.iter().zip(&described).zip(groups::offsets_of(self.cluster, &described).await?)
        {
            let rows = match rows {
                // A group without commits has no rows while it rebalances.
                Ok(rows) if rows.is_empty() && self.groups[*slot].rows.iter().all(|row| row.committed.is_none()) => {
                    continue;
                }
                Ok(rows) => rows,
                Err(error) => {
                    self.fail(&group.group, error);
                    Vec::new()
                }
            };
            self.groups[*slot].set_rows(rows, at);
            self.records.remove(slot);
            self.groups[*slot].observe(&self.arrival);
        }
        Ok(())
    }
}
