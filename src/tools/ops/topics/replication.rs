//! Chooses the replication of new topics. Only the controller knows which brokers can take a replica, and what its
//! policy allows, so it validates each choice.

use std::collections::BTreeMap;

use super::change::{NewTopic, create};
use crate::Result;
use crate::cluster::listed_brokers;
use crate::configs::{self, ConfigEntry, Resource, Source};
use logbus_client::{Cluster, ErrorKind};
use logbus_model::{CollectRows as _, ErrorCode};

const FACTOR: &str = "default.replication.factor";
const MIN_ISR: &str = "min.insync.replicas";

/// Returns the topics with logbus's default replication, if the cluster would give them one replica only because it is
/// not configured: up to three replicas, and two in sync if there are three.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn with_safe_defaults(cluster: &Cluster, topics: &[NewTopic]) -> Result<Vec<NewTopic>> {
    let mut topics = topics.to_vec();
    let is_open = |topic: &&NewTopic| topic.replication_factor.is_none() && topic.assignment.is_empty();
    let open: Vec<NewTopic> = topics.iter().filter(is_open).cloned().collect();
    if open.is_empty() || has_one_broker(cluster).await? {
        return Ok(topics);
    }

    let broker = broker_configs(cluster).await?;
    if !broker.iter().any(|entry| entry.name == FACTOR && entry.source == Source::Default) {
        return Ok(topics);
    }

    // The controller decides. It may have another file than the broker, or run other software.
    let validated = create(cluster, &open, true).await?;
    let single = validated.iter().filter(|outcome| outcome.result.as_ref().is_ok_and(|t| t.replication_factor == 1));
    let single = single.map(|outcome| outcome.name.as_str()).to_set();

    let sets_min_isr = is_min_isr_unset(&broker);
    let choices = |topic: &NewTopic| {
        if is_open(&topic) && single.contains(topic.name.as_str()) {
            safe_choices(topic, sets_min_isr)
        } else {
            Vec::new()
        }
    };
    choose(cluster, &mut topics, &choices).await?;
    Ok(topics)
}

/// Lowers the replication factor of each topic until the cluster accepts it. A topic for which it accepts none gets the
/// cluster's default.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn fit_replication_factors(cluster: &Cluster, topics: &mut [NewTopic]) -> Result<()> {
    let choices = |topic: &NewTopic| {
        let factors = (1..=topic.replication_factor.unwrap_or(0)).rev().map(Some).chain([None]);
        factors.map(|replication_factor| NewTopic { replication_factor, ..topic.clone() }).collect()
    };
    choose(cluster, topics, &choices).await
}

/// Returns whether the cluster is known to have no second broker, not even one that is down.
async fn has_one_broker(cluster: &Cluster) -> Result<bool> {
    let live = cluster.recent_metadata(&[]).await?.brokers.len();
    Ok(live == 1 && listed_brokers(cluster).await.is_ok_and(|listed| listed.nodes.len() == 1))
}

/// Returns the configs of one broker, or none if ACLs or a managed service hide them.
async fn broker_configs(cluster: &Cluster) -> Result<Vec<ConfigEntry>> {
    // The topics are created through the controller, so its connection is needed anyway.
    let metadata = cluster.recent_metadata(&[]).await?;
    let Some(id) = metadata.brokers.keys().copied().max_by_key(|id| *id == metadata.controller) else {
        return Ok(Vec::new());
    };

    match configs::describe(cluster, &[Resource::broker(Some(id))], true).await {
        Ok(mut described) => Ok(described.pop().and_then(|broker| broker.result.ok()).unwrap_or_default()),
        Err(error) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unsupported) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Returns whether `min.insync.replicas` is 1 although the broker does not set it. Since Kafka 4.1, the controller itself
/// stores a cluster-wide value, so that level proves nothing.
fn is_min_isr_unset(broker: &[ConfigEntry]) -> bool {
    let Some(entry) = broker.iter().find(|entry| entry.name == MIN_ISR) else { return false };
    let mut sources = entry.synonyms.iter().map(|synonym| synonym.source).chain([entry.source]);
    entry.value.as_deref() == Some("1")
        && sources.all(|source| matches!(source, Source::Default | Source::DynamicBrokerDefault))
}

/// Returns the replications to request for a topic, the safest first.
fn safe_choices(topic: &NewTopic, sets_min_isr: bool) -> Vec<NewTopic> {
    let with_factor = |factor| NewTopic { replication_factor: Some(factor), ..topic.clone() };
    let mut choices = vec![with_factor(3), with_factor(2)];

    if sets_min_isr && !topic.configs.iter().any(|(name, _)| name == MIN_ISR) {
        let mut safest = with_factor(3);
        safest.configs.push((MIN_ISR.to_owned(), "2".to_owned()));
        choices.insert(0, safest);
    }
    choices
}

/// Replaces each topic with the first of its choices that the cluster accepts, if there is one.
async fn choose(
    cluster: &Cluster,
    topics: &mut [NewTopic],
    choices: &(dyn Fn(&NewTopic) -> Vec<NewTopic> + Sync),
) -> Result<()> {
    let mut remaining: BTreeMap<String, std::vec::IntoIter<NewTopic>> =
        topics.iter().map(|topic| (topic.name.clone(), choices(topic).into_iter())).to_map();
    let mut accepted = BTreeMap::new();

    loop {
        let round: Vec<NewTopic> = remaining.values_mut().filter_map(Iterator::next).collect();
        if round.is_empty() {
            break;
        }

        let outcomes = create(cluster, &round, true).await?;
        let mut round = round.into_iter().map(|topic| (topic.name.clone(), topic)).to_map();
        for outcome in outcomes {
            match outcome.result.map_err(|refusal| refusal.code) {
                Ok(_) => accepted.extend(round.remove_entry(&outcome.name)),
                Err(ErrorCode::InvalidReplicationFactor | ErrorCode::PolicyViolation | ErrorCode::InvalidConfig) => {
                    continue;
                }
                // The creation itself reports this error.
                Err(_) => {}
            }
            remaining.remove(&outcome.name);
        }
    }

    for topic in topics {
        if let Some(choice) = accepted.remove(&topic.name) {
            *topic = choice;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configs::Synonym;

    fn broker(value: &str, sources: &[Source]) -> Vec<ConfigEntry> {
        let value = Some(value.to_owned());
        let synonym = |source: &Source| Synonym { name: MIN_ISR.into(), value: value.clone(), source: *source };
        let synonyms = sources.iter().map(synonym).collect();
        vec![ConfigEntry {
            name: MIN_ISR.into(),
            value,
            source: sources[0],
            sensitive: false,
            read_only: false,
            synonyms,
        }]
    }

    #[test]
    fn only_a_value_of_one_that_no_broker_sets_is_replaced() {
        assert!(is_min_isr_unset(&broker("1", &[Source::Default])));
        assert!(is_min_isr_unset(&broker("1", &[Source::DynamicBrokerDefault, Source::Default])));

        assert!(!is_min_isr_unset(&broker("1", &[Source::DynamicBrokerDefault, Source::StaticBroker])));
        assert!(!is_min_isr_unset(&broker("3", &[Source::Default])));
        assert!(!is_min_isr_unset(&[]));
    }

    #[test]
    fn two_in_sync_are_requested_only_with_three_replicas_and_no_other_minimum() {
        let choices = |topic: &NewTopic, sets_min_isr| {
            let choices = safe_choices(topic, sets_min_isr).into_iter();
            choices.map(|choice| (choice.replication_factor.unwrap(), choice.configs.len())).collect::<Vec<_>>()
        };
        assert_eq!(choices(&NewTopic::default(), true), [(3, 1), (3, 0), (2, 0)]);
        assert_eq!(choices(&NewTopic::default(), false), [(3, 0), (2, 0)]);

        let own = NewTopic { configs: vec![(MIN_ISR.into(), "1".into())], ..NewTopic::default() };
        assert_eq!(choices(&own, true), [(3, 1), (2, 1)]);
    }
}
