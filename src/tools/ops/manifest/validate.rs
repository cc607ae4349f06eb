//! Checks a manifest's changes before any of them is made.

use std::collections::HashMap;

use super::apply::{Failure, Results, add_partitions, config_proposals, set_configs, set_quotas};
use super::diff::{Change, Step};
use super::users;
use crate::configs::impact::{self, Impact, MinIsrExcess};
use crate::configs::no_effect;
use crate::tiering::METADATA_TOPIC;
use crate::tiering::protection::{self, Damage};
use crate::topics::{self, NewTopic};
use crate::{OpsError, Result};
use logbus_client::Cluster;
use logbus_model::ScramMechanism;
use logbus_wire::messages::delete_topics::DeleteTopicsRequest;

/// A change that would fail.
#[derive(Clone, Debug)]
pub struct Rejection<'a> {
    /// The change.
    pub change: &'a Change,
    /// Why it would fail.
    pub reason: String,
    /// Whether the cause is this caller's ACLs, profile or environment, so that the manifest itself may be valid.
    pub depends_on_caller: bool,
}

/// The result of [`validate`].
#[derive(Clone, Debug, Default)]
pub struct Validation<'a> {
    /// The changes that would fail, without those that are marked as impossible.
    pub rejected: Vec<Rejection<'a>>,
    /// New topics whose `min.insync.replicas` exceeds their replication factor.
    pub min_isr: Vec<MinIsrExcess>,
}

/// Sends topics, partitions, configs and quotas with `validate_only`. Kafka has no such mode for users, ACLs and topic
/// deletion, so those are checked only as far as the client can.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn validate<'a>(cluster: &Cluster, changes: &'a [Change]) -> Result<Validation<'a>> {
    let possible: Vec<&Change> = changes.iter().filter(|change| change.impossible.is_none()).collect();
    let mut validation = Validation::default();
    let mut results = Results::new();

    let (new, wanted): (Vec<&Change>, Vec<NewTopic>) =
        possible.iter().filter_map(|change| Some((*change, change.new_topic()?))).unzip();
    let (outcomes, min_isr) = topics::create_checking_min_isr(cluster, &wanted, true).await?;
    validation.min_isr = min_isr;
    results.add_outcomes(&new, outcomes);
    add_partitions(cluster, &possible, true, &mut results).await?;
    set_configs(cluster, &possible, true, &mut results).await?;
    set_quotas(cluster, &possible, true, &mut results).await?;
    validation.rejected = Box::pin(protect_internal_topics(cluster, &possible)).await?;

    let failures = results.into_iter().filter_map(|(change, result)| Some((change, result.err()?)));
    let local = possible.iter().filter_map(|change| Some((*change, check_locally(cluster, change).err()?)));
    for (change, Failure { reason, depends_on_caller }) in failures.chain(local).chain(collisions(&new)) {
        validation.rejected.push(Rejection { change, reason, depends_on_caller });
    }
    Ok(validation)
}

/// Previews the config changes among `changes`.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn preview(cluster: &Cluster, changes: &[Change]) -> Result<Impact> {
    let possible: Vec<&Change> = changes.iter().filter(|change| change.impossible.is_none()).collect();
    let mut impact = impact::preview(cluster, &config_proposals(&possible).1).await?;
    let mut of_new_topics = Vec::new();
    for change in possible {
        if let Step::CreateTopic { configs, .. } = &change.step {
            of_new_topics.extend_from_slice(configs);
        }
    }
    impact.no_effect.extend(no_effect::of_new_topics(cluster, &of_new_topics).await);
    Ok(impact)
}

/// Rejects the changes that would damage the topic of a coordinator, or the metadata topic of tiered storage.
async fn protect_internal_topics<'a>(cluster: &Cluster, changes: &[&'a Change]) -> Result<Vec<Rejection<'a>>> {
    let reason_of = |checked: Result<()>| match checked {
        Err(OpsError::Blocked { message, hint, .. }) => Ok(Some(format!("{message}; {hint}"))),
        other => other.map(|()| None),
    };
    let reject = |change: &'a Change, reason: String| Rejection { change, reason, depends_on_caller: false };
    let mut rejected = Vec::new();
    for &change in changes {
        let checked = match change.step {
            Step::DeleteTopic => protection::check_topic(cluster, &change.name, Damage::Delete).await,
            Step::AddPartitions(_) => protection::check_topic(cluster, &change.name, Damage::AddPartitions).await,
            _ => config_proposals(&[change]).1.iter().try_for_each(protection::check_cleanup_policy),
        };
        rejected.extend(reason_of(checked)?.map(|reason| reject(change, reason)));
    }

    if let Some(reason) = reason_of(protection::check_configs(cluster, &config_proposals(changes).1).await)? {
        for &change in changes {
            if config_proposals(&[change]).1.iter().any(|each| impact::reaches_retention_of(each, METADATA_TOPIC)) {
                rejected.push(reject(change, reason.clone()));
            }
        }
    }
    Ok(rejected)
}

fn check_locally(cluster: &Cluster, change: &Change) -> Result<(), Failure> {
    let of_caller = |reason: String| Failure { reason, depends_on_caller: true };
    match &change.step {
        Step::User { wanted: Some(user), .. } => {
            let min = ScramMechanism::MIN_ITERATIONS;
            let max = ScramMechanism::MAX_ITERATIONS;
            if !(min..=max).contains(&user.iterations()) {
                let reason = format!("iterations must be between {min} and {max}");
                return Err(Failure { reason, depends_on_caller: false });
            }
            users::password(user).map(drop).map_err(|error| of_caller(error.to_string()))
        }
        // A read-only profile may still preview a deletion.
        Step::DeleteTopic if cluster.config().guard.check(&DeleteTopicsRequest::default()).is_ok() => {
            let request = DeleteTopicsRequest { topic_names: vec![change.name.clone()], ..Default::default() };
            cluster.config().guard.check(&request).map_err(|error| of_caller(error.to_string()))
        }
        _ => Ok(()),
    }
}

/// Finds new topics whose names differ only in `.` and `_`. The controller cannot, if they are in different requests.
fn collisions<'a>(new: &[&'a Change]) -> Vec<(&'a Change, Failure)> {
    let mut seen: HashMap<String, &str> = HashMap::new();
    let mut found = Vec::new();
    for change in new {
        if let Some(other) = seen.insert(change.name.replace('.', "_"), &change.name) {
            let reason = format!("the name collides with topic {other}, because metrics treat `.` and `_` alike");
            found.push((*change, Failure { reason, depends_on_caller: false }));
        }
    }
    found
}
