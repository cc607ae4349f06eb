//! What to copy, and the checks before the first record moves.

use logbus_client::{LocalBoxFuture, Topics};
use logbus_model::plural;
use logbus_ops::OpsError;
use logbus_ops::topic_patterns::is_pattern;
use logbus_transfer::copy::{self, Job, Options, Resume, Route, TopicPair, Until};

use crate::origins::Origins;
use crate::{Result, blocked};

/// Maximum number of topics that a warning names.
const MAX_LISTED: usize = 5;

/// A copy of one or many topics.
#[derive(Clone)]
pub struct Plan {
    /// The name or pattern of the source topics.
    pub from: String,
    /// The name or pattern of their destinations.
    pub to: String,
    /// The job of each topic, apart from its names. With a pattern, its state file is a directory.
    pub template: Job,
    /// The options of each job.
    pub options: Options,
    /// Whether to create and change destination topics.
    pub create_topics: bool,
    /// The patterns of the groups whose offsets are translated.
    pub groups: Option<Vec<String>>,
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
    /// Things that the operator should know.
    pub warnings: Vec<String>,
    /// The warnings among them that say that the destination will delete records of the source.
    pub losses: Vec<String>,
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
    pub async fn topics(&self) -> Result<Vec<(String, String)>> {
        let Job { source, destination, .. } = &self.template;
        if self.has_pattern() {
            return Ok(copy::match_topics(source, destination, &self.from, &self.to).await?);
        }
        source.topic(&self.from, true).await?;
        Ok(vec![(self.from.clone(), self.to.clone())])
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
        Ok([source.metadata(Topics::None).await?.cluster_id, destination.metadata(Topics::None).await?.cluster_id])
    }

    /// Checks the copy, then transfers the schemas and prepares the destination topics.
    ///
    /// # Errors
    /// Fails if the copy is refused, and then has changed nothing, or if a topic cannot be created.
    pub async fn preflight(&self) -> Result<Preflight> {
        self.preflight_boxed().await
    }

    fn preflight_boxed(&self) -> LocalBoxFuture<'_, Result<Preflight>> {
        Box::pin(async move {
            let (names, [source, destination]) = (self.topics().await?, self.cluster_ids().await?);
            let is_same_cluster = source.is_some() && source == destination;
            if is_same_cluster && self.from == self.to {
                return Err(OpsError::Invalid(format!("cannot copy topic {} into itself", self.from)).into());
            }
            for (from, to) in &names {
                copy::check_progress(&self.job(from, to), [&source, &destination]).await?;
            }
            if !is_same_cluster || self.template.until == Until::Never {
                Origins::read(self, &names).await?.refuse_loops()?;
            }
            self.prepare(copy::describe_pairs(&self.template, &names).await?).await
        })
    }

    /// Prepares the destinations of some topics.
    pub(crate) async fn prepare(&self, mut pairs: Vec<TopicPair>) -> Result<Preflight> {
        let job = &self.template;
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
        if let Some(schemas) = &self.options.schemas {
            let topics: Vec<String> = pairs.iter().map(|pair| pair.from.clone()).collect();
            schemas.transfer_subjects(Some(&topics[..]).filter(|_| self.from != "*")).await?;
        }
        let prepared = copy::create_destinations(job, &mut pairs, self.create_topics).await?;
        let mut preflight = Preflight {
            created: prepared.created,
            grown: prepared.grown,
            warnings: prepared.warnings,
            ..Preflight::default()
        };
        for pair in &pairs {
            for risk in pair.risks(job).await? {
                preflight.warnings.push(risk.with_command(&pair.to));
                preflight.losses.extend(risk.loses_records.then_some(risk.fact));
            }
        }
        preflight.warnings.extend(uncompared(&pairs));
        Ok(Preflight { pairs, ..preflight })
    }
}

/// Returns the warning about topics whose configs are unknown on one side.
fn uncompared(pairs: &[TopicPair]) -> Option<String> {
    let unknown = pairs.iter().filter(|pair| pair.configs.is_none() || pair.destination_configs.is_empty());
    let names: Vec<&str> = unknown.map(|pair| pair.from.as_str()).collect();
    let topics = if names.len() > MAX_LISTED { plural(names.len(), "topic") } else { names.join(", ") };
    (!names.is_empty()).then(|| {
        format!("cannot compare the retention of {topics} with the destination's; this needs DescribeConfigs on both")
    })
}
