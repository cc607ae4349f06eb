//! Creates a deleted topic again with its replicas and configs. A copy would give it the cluster's defaults.

use std::time::{Duration, Instant};

use super::Moved;
use crate::{Result, blocked};
use logbus_client::{Cluster, ErrorKind, LocalBoxFuture, Metadata, Topics};
use logbus_model::{Warning, plural};
use logbus_ops::Refusal;
use logbus_ops::topics::{self, DescribedTopic, NewTopic};
use logbus_transfer::transfer::preflight;

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The empty topic that takes the place of one that has moved.
#[derive(Debug)]
pub struct Replacement {
    /// The topic. Its assignment is empty if the old one cannot be used.
    pub topic: NewTopic,
}

/// Returns the replacements, and fails if it is already known that one cannot be created.
pub(super) async fn plan(cluster: &Cluster, topics: &[Moved]) -> Result<Vec<Replacement>> {
    let metadata = cluster.metadata(Topics::None).await?;
    let replacements = topics.iter().map(|topic| Replacement::of(&topic.old, &metadata)).collect::<Result<Vec<_>>>()?;

    // A read-only profile may preview a fail back, but not validate a creation.
    if !cluster.config().guard.is_read_only() {
        let new = Vec::from_iter(replacements.iter().map(|replacement| replacement.topic.clone()));
        // The topics still exist, so only a denial says something.
        for outcome in topics::create(cluster, &new, true).await? {
            if let Some(refusal) = outcome.result.err().filter(|refusal| refusal.kind() == ErrorKind::Denied) {
                return Err(refusal.about(format!("cannot create topic {} again", outcome.name)).into());
            }
        }
    }
    Ok(replacements)
}

/// Returns a warning if the topic's configs would not keep the records that its copy keeps.
pub(super) fn config_difference(Moved { old, copy, .. }: &Moved) -> Option<Warning> {
    let in_active = preflight::to_keep_same_records(&preflight::effective(copy), &preflight::effective(old));
    if in_active.is_empty() {
        return None;
    }

    let describe = |(name, value): (&String, &String)| {
        format!("{name}={} (the other cluster has {value})", old.config(name).unwrap_or_default())
    };
    let configs = Vec::from_iter(in_active.iter().map(describe)).join(" and ");
    let text = format!("topic {} keeps {configs}; give both the value that you want before you copy it back", old.name);
    Some(Warning::observation(text))
}

impl Replacement {
    fn of(old: &DescribedTopic, metadata: &Metadata) -> Result<Replacement> {
        let name = &old.name;
        if old.configs.is_empty() {
            let message = format!("cannot read the configs of topic {name}, which it must keep");
            return Err(blocked(message, "use a principal that has DescribeConfigs"));
        }

        let mut assignment = Vec::from_iter(old.partitions.iter().map(|partition| partition.replicas.clone()));
        // A partition that is being reassigned has extra replicas.
        let factor = assignment.iter().map(Vec::len).min().unwrap_or(1);
        if factor > metadata.brokers.len() {
            let brokers = plural(metadata.brokers.len(), "live broker");
            let message = format!("topic {name} needs {factor} replicas, but the cluster has {brokers}");
            return Err(blocked(message, "start the other brokers first"));
        }
        let is_usable = |ids: &Vec<i32>| ids.len() == factor && ids.iter().all(|id| metadata.brokers.contains_key(id));
        if !assignment.iter().all(is_usable) {
            assignment.clear();
        }

        let topic = NewTopic {
            name: name.clone(),
            partitions: i32::try_from(old.partitions.len()).ok(),
            replication_factor: i16::try_from(factor).ok(),
            assignment,
            configs: old.portable_overrides().into_iter().collect(),
        };
        Ok(Replacement { topic })
    }

    /// Creates the topic, once the old one has been deleted.
    ///
    /// # Errors
    /// Fails if the cluster refuses it or does not respond.
    pub fn create<'f>(&'f self, cluster: &'f Cluster) -> LocalBoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let mut refusal = create(cluster, &self.topic).await?;
            // A topic policy may forbid assignments.
            if refusal.is_some() && !self.topic.assignment.is_empty() {
                refusal = create(cluster, &NewTopic { assignment: Vec::new(), ..self.topic.clone() }).await?;
            }
            let subject = format!("cannot create topic {} again", self.topic.name);
            refusal.map_or(Ok(()), |refusal| Err(refusal.about(subject).into()))
        })
    }
}

/// Returns the refusal, if there is one. With ZooKeeper, a deletion goes on after its response.
async fn create(cluster: &Cluster, topic: &NewTopic) -> Result<Option<Refusal>> {
    let deadline = Instant::now() + cluster.config().api_timeout;
    loop {
        let outcomes = topics::create(cluster, std::slice::from_ref(topic), false).await?;
        let refusal = outcomes.into_iter().find_map(|outcome| outcome.result.err());
        let is_being_deleted = refusal.as_ref().is_some_and(|each| each.text().contains("is marked for deletion"));
        if !is_being_deleted || Instant::now() >= deadline {
            return Ok(refusal);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
