//! Resolves a pattern to the topics to copy, compares them with their destinations, and creates those.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::job::Job;
use super::route::Partitioning;
use crate::fetch;
use crate::transfer::preflight::{self, Configs, Contents, Hints, Risk, SourceConfigs};
use logbus_client::{At, BoxFuture, Cluster, FoundOffset, Isolation, Metadata, OffsetAt, Peeked, Topics};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, Warning, plural};
use logbus_ops::in_sync::MinIsrRule;
use logbus_ops::tiering::protection;
use logbus_ops::topic_patterns::{Rename, TopicSelection, rename_all};
use logbus_ops::topics::log_size;
use logbus_ops::topics::{self, DescribedTopic, NewPartitions, NewTopic};
use logbus_ops::{OpsError, Result};

const PARTITIONS_PER_REQUEST: i32 = 2_000;
const AFTER_MAX: &str = "message.timestamp.after.max.ms";
const MIN_ISR: &str = "min.insync.replicas";
const HINTS: Hints<'_> = Hints {
    replication_factor: "create it with `logbus topics create --replication-factor N`, and run the copy again",
    config: "create it with `logbus topics create` and the configs that the destination accepts, and run the copy again",
};

/// A source topic and its destination.
#[derive(Clone, Debug)]
pub struct TopicPair {
    /// The name in the source.
    pub from: String,
    /// The name in the destination.
    pub to: String,
    /// The partition count of the source.
    pub partitions: usize,
    /// The replication factor of the source.
    pub replicas: usize,
    /// The configs of the source, if they could be read.
    pub configs: Option<SourceConfigs>,
    /// The `min.insync.replicas` of the source, if it could be read.
    pub min_isr: Option<usize>,
    /// The partition count of the destination, if it exists.
    pub destination_partitions: Option<usize>,
    /// Its replication factor, if it is known.
    pub destination_replicas: Option<usize>,
    /// Its effective configs, which are empty if they could not be read.
    pub destination_configs: Configs,
}

/// The result of [`create_destinations`].
#[derive(Debug, Default)]
pub struct Prepared {
    /// The topics that were created.
    pub created: Vec<String>,
    /// The topics that got more partitions, with their new count.
    pub grown: Vec<(String, usize)>,
    /// Things that the operator should know.
    pub warnings: Vec<Warning>,
}

/// Returns the source topics that match the pattern `from`, each with its destination topic according to `to`.
///
/// # Errors
/// Fails if no topic matches, or if the patterns do not give each topic a valid name of its own.
pub async fn match_topics(
    source: &Cluster,
    destination: &Cluster,
    from: &str,
    to: &str,
) -> Result<Vec<(String, String)>> {
    Rename::new(from, to).map_err(OpsError::Invalid)?;
    let metadata = source.metadata(Topics::All).await?;
    TopicSelection { include: vec![from.to_owned()], exclude: Vec::new() }.check_not_hidden(source, &metadata).await?;
    pairs_in(&metadata, from, to, from != to && is_same_cluster(source, destination).await?)
}

/// Returns whether two clients reach the same cluster. Many clusters have the default ID of a container image, so
/// their topic IDs decide.
///
/// # Errors
/// Fails if one does not respond.
pub async fn is_same_cluster(one: &Cluster, other: &Cluster) -> Result<bool> {
    let (mine, theirs) = tokio::join!(one.recent_metadata(&[]), other.recent_metadata(&[]));
    let (mine, theirs) = (mine?, theirs?);
    if mine.cluster_id != theirs.cluster_id {
        return Ok(false);
    }
    let a = one.config();
    let b = other.config();
    if a.route() == b.route() && a.bootstrap.iter().any(|address| b.bootstrap.contains(address)) {
        return Ok(true);
    }
    let ids =
        |metadata: Metadata| metadata.topics.into_values().map(|topic| topic.id).filter(|id| !id.is_zero()).to_set();
    let mine = ids(one.metadata(Topics::All).await?);
    let theirs = ids(other.metadata(Topics::All).await?);
    Ok(mine.is_empty() && theirs.is_empty() || !mine.is_disjoint(&theirs))
}

/// Like [`match_topics`], for the source's metadata.
///
/// # Errors
/// As for [`match_topics`].
pub fn pairs_in(metadata: &Metadata, from: &str, to: &str, is_same_cluster: bool) -> Result<Vec<(String, String)>> {
    let rule = Rename::new(from, to).map_err(OpsError::Invalid)?;
    let selection = TopicSelection { include: vec![from.to_owned()], exclude: Vec::new() };
    let mut pairs = rename_all(selection.select_in_cluster(metadata)?, &[rule])?;
    if is_same_cluster && from != to {
        // The pattern may also match the copies that an earlier run has made.
        let destinations: Vec<String> = pairs.iter().map(|(_, to)| to.clone()).collect();
        pairs.retain(|(from, _)| !destinations.contains(from));
    }
    Ok(pairs)
}

/// Describes both topics of each pair. A source that does not exist is left out.
///
/// # Errors
/// Fails if a cluster does not respond or hides a topic, or if a destination is `__remote_log_metadata`.
pub fn describe_pairs<'f>(job: &'f Job, pairs: &'f [(String, String)]) -> BoxFuture<'f, Result<Vec<TopicPair>>> {
    Box::pin(async move {
        let (from, to): (Vec<String>, Vec<String>) = pairs.iter().cloned().unzip();
        to.iter().try_for_each(|name| protection::check_destination(name))?;
        let (sources, destinations) = tokio::try_join!(describe(&job.source, &from), describe(&job.destination, &to))?;
        let pair = |(from, to): &(String, String)| {
            let source = sources.get(from)?;
            let destination = destinations.get(to);
            Some(TopicPair {
                from: from.clone(),
                to: to.clone(),
                partitions: source.partitions.len(),
                replicas: replicas(source),
                configs: (!source.configs.is_empty()).then(|| SourceConfigs::of(source)),
                min_isr: source.config(MIN_ISR).and_then(|value| value.parse().ok()),
                destination_partitions: destination.map(|topic| topic.partitions.len()),
                destination_replicas: destination.map(replicas),
                destination_configs: destination.map(preflight::effective).unwrap_or_default(),
            })
        };
        Ok(pairs.iter().filter_map(pair).collect())
    })
}

/// Returns the replication factor. A partition that is being reassigned has extra replicas.
fn replicas(topic: &DescribedTopic) -> usize {
    topic.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(0)
}

async fn describe(cluster: &Cluster, names: &[String]) -> Result<BTreeMap<String, DescribedTopic>> {
    let mut existing = BTreeMap::new();
    if names.is_empty() {
        return Ok(existing);
    }
    for (name, described) in topics::describe(cluster, Some(names), PARTITIONS_PER_REQUEST).await? {
        match described {
            Ok(topic) => drop(existing.insert(name, topic)),
            Err(refusal) if refusal.code == ErrorCode::UnknownTopicOrPartition => {}
            Err(refusal) => return Err(refusal.about(name)),
        }
    }
    Ok(existing)
}

/// Checks that every destination topic exists, and updates the pairs. With `create`, missing topics and partitions are
/// created like their sources, or only validated in a dry run.
///
/// # Errors
/// Fails if a topic is missing and `create` is not set, or if it cannot be created.
pub fn create_destinations<'f>(
    job: &'f Job,
    pairs: &'f mut [TopicPair],
    create: bool,
) -> BoxFuture<'f, Result<Prepared>> {
    Box::pin(async move {
        let mut prepared = Prepared::default();
        let mut missing: Vec<&mut TopicPair> =
            pairs.iter_mut().filter(|pair| pair.destination_partitions.is_none()).collect();
        prepared.created = missing.iter().map(|pair| pair.to.clone()).collect();
        if !create && !missing.is_empty() {
            return Err(OpsError::Blocked {
                message: format!("the destination lacks {}", plural(missing.len(), "topic")),
                details: prepared.created,
                hint: "add --create-topics to create them like their sources".to_owned(),
            });
        }
        prepared.warnings = create_topics(job, &mut missing).await?;
        let is_narrow = |pair: &&mut TopicPair| create && pair.needs_partitions(job);
        for pair in pairs.iter_mut().filter(is_narrow) {
            let grown =
                [NewPartitions { topic: pair.to.clone(), count: pair.partitions as i32, assignment: Vec::new() }];
            for outcome in topics::create_partitions(&job.destination, &grown, job.dry_run).await? {
                outcome.result.map_err(|refusal| refusal.about(format!("cannot add partitions to {}", pair.to)))?;
            }
            pair.destination_partitions = Some(pair.partitions);
            prepared.grown.push((pair.to.clone(), pair.partitions));
        }
        let is_changed = |pair: &&TopicPair| {
            prepared.created.contains(&pair.to) || prepared.grown.iter().any(|(to, _)| *to == pair.to)
        };
        let partitions = pairs.iter().filter(is_changed).flat_map(|pair| partitions_of(&pair.to, pair.partitions));
        if !job.dry_run {
            fetch::log_offsets(&job.destination, &partitions.collect::<Vec<_>>(), OffsetAt::Latest).await?;
        }
        Ok(prepared)
    })
}

/// Creates the destinations of these pairs, and returns warnings.
async fn create_topics(job: &Job, pairs: &mut [&mut TopicPair]) -> Result<Vec<Warning>> {
    let Some(first) = pairs.first() else { return Ok(Vec::new()) };
    let defaults = preflight::defaults(&job.destination, &first.to, None).await?;

    let mut new = Vec::new();
    let mut left_out = BTreeMap::<String, Vec<String>>::new();
    for pair in pairs.iter_mut() {
        let Some(source) = &pair.configs else {
            let hint = "use a principal that has DescribeConfigs, or create the destination topic yourself";
            return Err(OpsError::blocked(format!("cannot read the configs of topic {}", pair.from), hint));
        };
        let (mut configs, unknown) = TopicPair::wanted_configs(source, &defaults);
        // Kafka 4 limits future timestamps by default. Only a topic that has such records gets an override.
        if let Some(limit) = preflight::limit(&defaults, AFTER_MAX).filter(|limit| *limit < i64::MAX / 2)
            && !pair.offsets_from(job, TimestampMs::now().0 + limit).await?.is_empty()
        {
            configs.entry(AFTER_MAX.to_owned()).or_insert_with(|| i64::MAX.to_string());
        }

        unknown.into_iter().for_each(|name| left_out.entry(name).or_default().push(pair.from.clone()));
        pair.destination_partitions = Some(pair.partitions);
        pair.destination_configs = defaults.clone().into_iter().chain(configs.clone()).to_map();
        new.push(NewTopic {
            name: pair.to.clone(),
            partitions: i32::try_from(pair.partitions).ok(),
            replication_factor: i16::try_from(pair.replicas).ok().filter(|factor| *factor > 0),
            assignment: Vec::new(),
            configs: configs.into_iter().collect(),
        });
    }

    fit_replication(&job.destination, pairs, &mut new).await?;
    for outcome in topics::create(&job.destination, &new, job.dry_run).await? {
        let created = outcome.result.map_err(|refusal| HINTS.error(&outcome.name, refusal))?;
        if let Some(pair) = pairs.iter_mut().find(|pair| pair.to == outcome.name) {
            pair.destination_replicas = usize::try_from(created.replication_factor).ok();
        }
    }
    Ok(left_out.iter().map(|(name, topics)| preflight::unknown_config(name, &topics.join(", "))).collect())
}

/// Lowers the replication factors to what the destination accepts, and notes the minimum ISR that each topic will have.
async fn fit_replication(destination: &Cluster, pairs: &mut [&mut TopicPair], new: &mut [NewTopic]) -> Result<()> {
    topics::fit_replication_factors(destination, new).await?;
    let is_uncapped = MinIsrRule::of(destination).await? == MinIsrRule::Uncapped;

    // The default minimum may depend on the replication factor.
    let mut defaults = BTreeMap::new();
    for (pair, topic) in pairs.iter_mut().zip(new) {
        let Some(factor) = topic.replication_factor else { continue };
        if let Entry::Vacant(entry) = defaults.entry(factor) {
            entry.insert(preflight::defaults(destination, &topic.name, Some(factor)).await?);
        }
        let Some(mut min_isr) = defaults[&factor].get(MIN_ISR).and_then(|text| text.parse::<i16>().ok()) else {
            continue;
        };

        // Such a topic could never accept a write.
        if is_uncapped && min_isr > factor {
            min_isr = factor;
            topic.configs.push((MIN_ISR.to_owned(), min_isr.to_string()));
        }
        pair.destination_configs.insert(MIN_ISR.to_owned(), min_isr.to_string());
    }
    Ok(())
}

pub(super) fn partitions_of(topic: &str, count: usize) -> impl Iterator<Item = At> {
    (0..).take(count).map(move |index| (topic.to_owned(), index))
}

impl TopicPair {
    /// Returns the overrides for the destination of a topic, and the names that its cluster does not know.
    fn wanted_configs(source: &SourceConfigs, defaults: &Configs) -> (Configs, Vec<String>) {
        let (mut configs, unknown) = source.for_destination(defaults);
        // The destination may have fewer brokers, so the source's minimum may not fit.
        configs.remove(MIN_ISR);
        (configs, unknown)
    }

    /// Returns whether the destination exists, but has too few partitions for the job.
    fn needs_partitions(&self, job: &Job) -> bool {
        let needed = job.partitions.iter().flatten().max().map_or(self.partitions, |highest| *highest as usize + 1);
        job.partitioning == Partitioning::Keep
            && self.destination_partitions.is_some_and(|count| count < needed.min(self.partitions))
    }

    /// Returns the first offset at or after a time, for the source partitions that have one.
    pub(super) async fn offsets_from(&self, job: &Job, ms: i64) -> Result<BTreeMap<i32, i64>> {
        let wanted = partitions_of(&self.from, self.partitions).map(|at| (at, OffsetAt::Time(TimestampMs(ms.max(0)))));
        let found = job.source.list_offsets(wanted.collect::<Vec<_>>(), Isolation::ReadUncommitted).await?;
        // The copy itself reports a partition that cannot be read, so it may count as one that has everything.
        let offset = |(at, found): (At, std::result::Result<FoundOffset, ErrorCode>)| {
            Some((at.1, found.map_or(0, |found| found.offset))).filter(|(_, offset)| *offset >= 0)
        };
        Ok(found.into_iter().filter_map(offset).to_map())
    }

    /// Returns the offset of each source partition from which its records are not due for deletion, or `None` if its
    /// retention has no time limit. Two clusters delete expired records at different times.
    ///
    /// # Errors
    /// Fails if the source does not respond.
    pub async fn unexpired_offsets(&self, job: &Job) -> Result<Option<BTreeMap<i32, i64>>> {
        let configs = self.configs.as_ref().map(SourceConfigs::effective).unwrap_or_default();
        let Some(limit) = preflight::retention_ms(&configs) else { return Ok(None) };
        let found = self.offsets_from(job, TimestampMs::now().0 - limit).await?;
        Ok(Some(
            (0..self.partitions as i32).map(|index| (index, found.get(&index).copied().unwrap_or(i64::MAX))).to_map(),
        ))
    }

    /// Returns the ways in which the destination treats the records worse than the source.
    ///
    /// # Errors
    /// Fails if the source does not respond.
    pub async fn risks(&self, job: &Job) -> Result<Vec<Risk>> {
        let source = self.configs.as_ref().map(SourceConfigs::effective).unwrap_or_default();
        let compare = |contents| preflight::risks(&self.to, &source, &self.destination_configs, contents);
        // Without the source's configs, only the records tell whether the destination would delete them.
        let mut contents =
            Contents { age_ms: Some(i64::MAX), partition_bytes: Some(i64::MAX), is_live: self.configs.is_some() };
        let at_worst = compare(contents);
        let depends_on = |name: &str| at_worst.iter().any(|risk| risk.loses_records && risk.remedy.0 == name);
        let partitions: Vec<At> = partitions_of(&self.from, self.partitions).collect();
        (contents.age_ms, contents.partition_bytes) = (None, None);
        if depends_on("retention.ms") {
            let start = job.filter.since_ms.map_or(OffsetAt::Earliest, |ms| OffsetAt::Time(TimestampMs(ms)));
            let starts = fetch::log_offsets(&job.source, &partitions, start).await?;
            let times = job.source.peek_times(&starts.into_iter().filter(|(_, at)| *at >= 0).collect::<Vec<_>>()).await;
            let written = |peeked| if let Peeked::Written(ms @ 0..) = peeked { Some(ms) } else { None };
            contents.age_ms = times.into_values().filter_map(written).min().map(|ms| TimestampMs::now().0 - ms);
        }
        if depends_on("retention.bytes") && job.filter.is_empty() {
            let brokers: Vec<i32> = job.source.recent_metadata(&[]).await?.brokers.into_keys().collect();
            let logs = log_size::measure(&job.source, &partitions, &brokers).await?;
            contents.partition_bytes = logs.partitions.values().filter_map(|log| log.size.bytes()).max();
        }
        Ok(compare(contents))
    }
}
