//! What to copy, and the checks before the first record moves.

use std::collections::{BTreeMap, BTreeSet};

use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{Cluster, Isolation, LocalBoxFuture, OffsetAt, Topics, glob_matches};
use logbus_model::{CollectRows, Warning, plural};
use logbus_ops::OpsError;
use logbus_ops::topic_patterns::{Rename, is_pattern};
use logbus_transfer::copy::{self, Copied, Job, Options, Resume, Route, TopicPair, Until};
use logbus_transfer::transfer::preflight::SourceConfigs;
use logbus_transfer::transfer::{TopicIdentity, hidden};

use crate::origins::Origins;
use crate::refusals::{self, Start};
use crate::{MAX_LISTED, Result, blocked, configs, fence, notes, with_hint};

/// A copy of one or many topics.
#[derive(Clone)]
pub struct Plan {
    /// The name or pattern of the source topics.
    pub from: String,
    /// The name or pattern of their destinations.
    pub to: String,
    /// The names or patterns of source topics to leave out.
    pub exclude: Vec<String>,
    /// The job of each topic, apart from its names. With a pattern, its state file is a directory.
    pub template: Job,
    /// The options of each job.
    pub options: Options,
    /// Whether to create and change destination topics.
    pub create_topics: bool,
    /// The patterns of the groups whose offsets are translated.
    pub groups: Option<Vec<String>>,
    /// The names or patterns of compacted destinations to which a recovery may append.
    pub overwritten: Vec<String>,
}

/// The result of [`Plan::preflight`].
#[derive(Debug, Default)]
pub struct Preflight {
    /// The topics.
    pub pairs: Vec<TopicPair>,
    /// The topics that were created.
    pub created: Vec<String>,
    /// The topics that got more partitions, with their new count.
    pub grown: Vec<(String, usize)>,
    /// The configs that were set or that a preview would set, each as `topic T now has NAME=VALUE`.
    pub reconfigured: Vec<String>,
    /// Things that the operator should know.
    pub warnings: Vec<Warning>,
    /// What ACLs may hide in the source.
    pub hidden: Vec<Shortfall>,
    /// The subjects that could not be transferred, each with a message.
    pub failed_subjects: BTreeMap<String, String>,
    /// The destination topics that are in use after a failover.
    pub failed_over: Vec<String>,
    /// The source topics that an earlier standby has copied to the same destinations.
    pub had_standby: Vec<String>,
    /// Whether the source and the destination are one cluster.
    pub is_same_cluster: bool,
}

/// The occasion on which destinations are prepared.
#[derive(Clone, Copy)]
pub(crate) enum Stage<'a> {
    /// The start of a copy.
    Start,
    /// A running standby has found a new or changed topic, whose source had these configs before.
    Running(Option<&'a SourceConfigs>),
}

impl Preflight {
    /// Returns what the copy will lack, whatever happens to its records.
    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let hint = "resolve the cause for each subject, and run the command again";
        let subjects = self.failed_subjects.values().map(|fact| Shortfall::new(Part::Schemas, fact, hint));
        self.hidden.iter().cloned().chain(subjects).collect()
    }
}

impl Plan {
    /// Returns whether the plan can have several topics.
    pub fn has_pattern(&self) -> bool {
        is_pattern(&self.from) || is_pattern(&self.to)
    }

    /// Returns the names of the source topics, each with that of its destination.
    ///
    /// # Errors
    /// Fails if there is none.
    pub(crate) async fn topics(&self) -> Result<Vec<(String, String)>> {
        let Job { source, destination, .. } = &self.template;
        let names = if self.has_pattern() {
            copy::match_topics(source, destination, &self.from, &self.to).await?
        } else {
            source.topic(&self.from, true).await?;
            vec![(self.from.clone(), self.to.clone())]
        };
        Some(self.without_excluded(names)).filter(|names| !names.is_empty()).ok_or_else(|| {
            blocked(format!("--exclude leaves out every topic that matches {}", self.from), "exclude fewer topics")
        })
    }

    pub(crate) fn without_excluded(&self, mut names: Vec<(String, String)>) -> Vec<(String, String)> {
        names.retain(|(from, _)| !self.exclude.iter().any(|pattern| glob_matches(pattern, from)));
        names
    }

    /// Returns what ACLs may hide of the topics and groups that the plan selects.
    pub(crate) async fn hidden(&self) -> Result<Vec<Shortfall>> {
        let source = &self.template.source;
        let mut copied = Vec::new();
        if let (true, Ok(back)) = (self.has_pattern(), Rename::new(&self.to, &self.from))
            && !source.may_describe_cluster().await?
        {
            let copies = self.template.destination.metadata(Topics::All).await?.topics.into_values();
            copied.extend(copies.filter(|topic| !topic.internal).filter_map(|topic| back.apply(&topic.name)));
        }

        let topics = hidden::topics(source, std::slice::from_ref(&self.from), &self.exclude, &copied).await?;
        let groups = hidden::groups(source, self.groups.as_deref().unwrap_or_default(), &[]).await?;
        let hint =
            "use a principal that may, or select the groups that this one may read with --translate-offsets='PATTERN'";
        let groups = groups.map(|groups| Shortfall { hint: hint.to_owned(), ..groups });

        let in_source = |each: Shortfall| Shortfall { fact: format!("in the source, {}", each.fact), ..each };
        Ok(topics.into_iter().chain(groups).map(in_source).collect())
    }

    /// Returns a sentence if the copy leaves out some of a topic's records on purpose.
    pub(crate) fn selection(&self) -> Option<String> {
        let is_whole = self.template.filter.is_empty() && self.template.partitions.is_none();
        (!is_whole).then(|| "the copy has only the records that its filter or --partitions selects".to_owned())
    }

    /// Returns a sentence if a copy that should have all records has continued past a gap, in this run or an earlier one.
    pub(crate) fn earlier_gap(&self, copied: &Copied) -> Option<String> {
        (!copied.is_whole && self.selection().is_none()).then(|| {
            format!("the copy of {} has continued past a gap, so it may differ from its source", copied.job.from)
        })
    }

    /// Returns the job for one topic.
    pub(crate) fn job(&self, from: &str, to: &str) -> Job {
        let resume = match &self.template.resume {
            Resume::File(directory) if self.has_pattern() => Resume::File(directory.join(format!("{from}.json"))),
            other => other.clone(),
        };
        Job { from: from.to_owned(), route: Route::Topic(to.to_owned()), resume, ..self.template.clone() }
    }

    /// Returns the IDs of the source and the destination cluster.
    ///
    /// # Errors
    /// Fails if one does not respond.
    pub async fn cluster_ids(&self) -> Result<[Option<String>; 2]> {
        let Job { source, destination, .. } = &self.template;
        Ok([source.recent_metadata(&[]).await?.cluster_id, destination.recent_metadata(&[]).await?.cluster_id])
    }

    /// Checks the copy, then transfers the schemas and prepares the destination topics.
    ///
    /// # Errors
    /// Fails if the copy is refused, and then has changed nothing, or if a topic cannot be created.
    pub fn preflight(&self) -> LocalBoxFuture<'_, Result<Preflight>> {
        Box::pin(async move {
            let (names, [source, destination]) = (self.topics().await?, self.cluster_ids().await?);
            let job = &self.template;
            if self.is_into_itself(&names).await? {
                return Err(OpsError::Invalid(format!("cannot copy topic {} into itself", self.from)).into());
            }

            let mut resumed = BTreeSet::new();
            for (from, to) in &names {
                if copy::has_progress(&self.job(from, to), [&source, &destination]).await? {
                    resumed.insert(from);
                }
            }

            let pairs = copy::describe_pairs(job, &names).await?;
            let is_same_cluster = copy::is_same_cluster(&job.source, &job.destination).await?;
            let failed_over = self.check_failover(&pairs, &source, is_same_cluster).await?;
            let unseen_fences = match job.until {
                Until::Never => fence::check_access(&job.destination, &pairs).await?,
                Until::End => None,
            };
            if job.until == Until::Never || !is_same_cluster {
                Origins::read(self, &names).await?.refuse_loops()?;
            }

            let mut had_standby = Vec::new();
            if job.until == Until::Never {
                let notes = notes::listed(&job.destination).await?;
                let origin = |to: &String| notes.get(to)?.origins.first().filter(|origin| origin.cluster == source);
                let noted = names.iter().filter(|(from, to)| origin(to).is_some_and(|origin| origin.topic == *from));
                had_standby.extend(noted.map(|(from, _)| from.clone()));
            }
            let ordinary =
                pairs.iter().filter(|pair| !failed_over.contains(&pair.to) && !had_standby.contains(&pair.from));
            let starts = ordinary.map(|pair| Start { pair, has_progress: resumed.contains(&pair.from) });
            refusals::check(self, &Vec::from_iter(starts)).await?;

            if let Some(schemas) = self.options.schemas.as_ref().filter(|_| !failed_over.is_empty()) {
                schemas.only_add();
            }
            let hidden = self.hidden().await?;
            let prepared = self.prepare(pairs, Stage::Start).await?;
            let mut preflight = Preflight { hidden, failed_over, had_standby, is_same_cluster, ..prepared };
            preflight.warnings.extend(unseen_fences);
            Ok(preflight)
        })
    }

    /// Returns whether a topic is its own destination. Two clusters can have the same ID, but two topics cannot.
    pub(crate) async fn is_into_itself(&self, names: &[(String, String)]) -> Result<bool> {
        let Some((name, _)) = names.iter().find(|(from, to)| from == to) else { return Ok(false) };
        let (source, _) = TopicIdentity::look_up(&self.template.source, name).await?;
        let metadata = self.template.destination.metadata(Topics::Named(std::slice::from_ref(name))).await?;
        let destination = metadata.topics.get(name).filter(|topic| topic.error.is_ok());
        Ok(source.cluster.is_some()
            && destination.is_some_and(|topic| TopicIdentity::of(&metadata, topic).matches(&source)))
    }

    /// Returns the destinations that have failed over from the cluster with the ID `source`. A copy may only append their
    /// missing records.
    async fn check_failover(
        &self,
        pairs: &[TopicPair],
        source: &Option<String>,
        is_same_cluster: bool,
    ) -> Result<Vec<String>> {
        let destination = &self.template.destination;
        let mut names = Vec::from_iter(pairs.iter().map(|p| (p.from.clone(), p.to.clone())));
        if self.template.until == Until::Never || self.groups.is_some() {
            return fence::check(destination, &names, is_same_cluster).await.map(|()| Vec::new());
        }
        let notes = notes::listed(destination).await?;
        if !self.options.has_failed_over {
            // A copy from anywhere else is one more producer.
            names.retain(|(from, to)| notes.get(to).is_some_and(|note| note.may_be_from(source, from)));
            return Ok(fence::fenced(&names, &notes, is_same_cluster).into_iter().map(|(topic, _)| topic).collect());
        }
        let fenced = fence::fenced(&names, &notes, is_same_cluster);
        let is_open = |pair: &&TopicPair| notes.get(&pair.to).is_some_and(|note| note.failed_over_ms.is_none());
        if let Some(pair) = pairs.iter().find(is_open).or(pairs.first().filter(|_| fenced.is_empty())) {
            let hint =
                "run `logbus failover --execute` against the destination first, or leave the topic out with --exclude";
            return Err(blocked(format!("topic {} has not failed over to the destination", pair.to), hint));
        }
        // Applications may have created a topic that the standby never saw.
        Ok(pairs.iter().filter(|pair| pair.destination_partitions.is_some()).map(|pair| pair.to.clone()).collect())
    }

    /// Transfers the subjects of these topics, or all. Returns a message for each that has failed.
    pub(crate) async fn sync_subjects(&self, topics: Option<&[String]>) -> Result<BTreeMap<String, String>> {
        let Some(schemas) = &self.options.schemas else { return Ok(BTreeMap::new()) };
        let describe = |(name, error): (String, _)| {
            let message = match name.is_empty() {
                true => format!("some subjects may not be copied: {}", with_hint(&error)),
                false => format!("subject {name} is not copied: {}", with_hint(&error)),
            };
            (name, message)
        };
        Ok(schemas.sync_subjects(topics).await?.into_iter().map(describe).to_map())
    }

    async fn prepare_subjects(&self, pairs: &[TopicPair]) -> Result<BTreeMap<String, String>> {
        let topics: Vec<String> = pairs.iter().map(|pair| pair.from.clone()).collect();
        // The first copy of one topic is refused whole. Otherwise, a conflict stops only the records that need its ID.
        if let Some(schemas) = &self.options.schemas
            && !self.has_pattern()
            && pairs.iter().all(|pair| pair.destination_partitions.is_none())
        {
            schemas.transfer_subjects(Some(&topics)).await?;
        }
        self.sync_subjects((self.from != "*").then_some(&topics[..])).await
    }

    /// Prepares the destinations of some topics. A running standby does without their subjects, so that no topic waits
    /// for a registry that it does not need.
    pub(crate) async fn prepare(&self, mut pairs: Vec<TopicPair>, stage: Stage<'_>) -> Result<Preflight> {
        let job = &self.template;
        let (with_subjects, previous_configs) = match stage {
            Stage::Start => (true, None),
            Stage::Running(previous) => (false, previous),
        };
        if let Resume::Group(group) = &job.resume {
            pairs.iter().try_for_each(|pair| job.source.config().guard.check_commit(group, &pair.from))?;
        }
        if !self.create_topics {
            if !self.has_pattern() && pairs.iter().any(|pair| pair.destination_partitions.is_none()) {
                let hint = "add --create-topics to create it like its source";
                return Err(blocked(format!("{}: there is no such topic in the destination", self.to), hint));
            }
            copy::create_destinations(job, &mut pairs, false).await?;
        }
        let failed_subjects =
            match if with_subjects { self.prepare_subjects(&pairs).await } else { Ok(BTreeMap::new()) } {
                Err(error) if error.is_retriable() && job.until == Until::Never => {
                    std::iter::once((String::new(), format!("cannot follow the subjects: {}", with_hint(&error))))
                        .to_map()
                }
                failed => failed?,
            };
        let prepared = copy::create_destinations(job, &mut pairs, self.create_topics).await?;
        let mut preflight = Preflight {
            created: prepared.created,
            grown: prepared.grown,
            warnings: prepared.warnings,
            failed_subjects,
            ..Preflight::default()
        };
        for pair in &mut pairs {
            if self.create_topics && job.until == Until::Never && !preflight.created.contains(&pair.to) {
                configs::follow(job, pair, previous_configs, &mut preflight).await?;
            }
            for risk in pair.risks(job).await? {
                // A loss of the records to copy was refused or allowed by now, and the copier reports a later one.
                preflight.warnings.push(Warning::observation(risk.with_command(&pair.to)));
            }
        }
        preflight.warnings.extend(uncompared(&pairs));
        preflight.warnings.extend(less_durable(&pairs));
        Ok(Preflight { pairs, ..preflight })
    }
}

/// Returns the warning about destinations that have fewer replicas than their sources, or need fewer for a write.
fn less_durable(pairs: &[TopicPair]) -> Option<Warning> {
    let difference = |pair: &TopicPair| {
        let before = pair.replicas;
        let now = pair.destination_replicas?;
        if now < before {
            return Some(format!("{} has a replication factor of {now} instead of {before}", pair.to));
        }

        let before = pair.min_isr?.min(before);
        let now = pair.destination_configs.get("min.insync.replicas")?.parse::<usize>().ok()?;
        (now < before).then(|| format!("{} has min.insync.replicas={now} instead of {before}", pair.to))
    };

    let differences = Vec::from_iter(pairs.iter().filter_map(difference));
    let (first, others) = differences.split_first()?;
    let others = match others.len() {
        0 => String::new(),
        count => format!(", and so it is for {}", plural(count, "other topic")),
    };
    Some(Warning::observation(format!("the destination is less durable than the source: {first}{others}")))
}

/// Returns whether the destination of a pair may ever have had a record.
pub(crate) async fn was_written_to(destination: &Cluster, pair: &TopicPair) -> Result<bool> {
    let indexes = (0..).take(pair.destination_partitions.unwrap_or(0));
    let wanted = Vec::from_iter(indexes.map(|index| ((pair.to.clone(), index), OffsetAt::Latest)));
    let ends = destination.list_offsets(wanted, Isolation::ReadUncommitted).await?;
    Ok(ends.values().any(|end| !end.is_ok_and(|end| end.offset == 0)))
}

/// Returns the warning about topics whose configs are unknown on one side.
fn uncompared(pairs: &[TopicPair]) -> Option<Warning> {
    let unknown = pairs.iter().filter(|pair| pair.configs.is_none() || pair.destination_configs.is_empty());
    let names: Vec<&str> = unknown.map(|pair| pair.from.as_str()).collect();
    let topics = if names.len() > MAX_LISTED { plural(names.len(), "topic") } else { names.join(", ") };
    (!names.is_empty()).then(|| {
        Warning::observation(format!(
            "cannot compare the retention of {topics} with the destination's; this needs DescribeConfigs on both"
        ))
    })
}
