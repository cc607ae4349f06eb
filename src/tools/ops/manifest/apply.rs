//! Applies changes: creations first, then updates, then deletions.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::diff::{Change, Step};
use super::{quotas, users};
use crate::acls::{self, Acl, Filter};
use crate::cluster::Side;
use crate::configs::impact::Proposal;
use crate::configs::{self, ResourceType};
use crate::topics::{self, NewPartitions};
use crate::{OpsError, Outcome, Refusal, Result};
use logbus_client::{ClientError, Cluster, ErrorKind};

/// ACLs per request; a controller rejects more than 10,000.
const ACLS_PER_REQUEST: usize = 2_000;

/// A change and its result.
pub type ChangeResult<'a> = (&'a Change, Result<(), String>);

/// Why a change failed.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub reason: String,
    /// Whether a caller with other ACLs or another profile might succeed.
    pub depends_on_caller: bool,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure { reason: refusal.text().to_owned(), depends_on_caller: refusal.kind() == ErrorKind::Denied }
    }
}

/// The result of each change that was sent.
pub(super) struct Results<'a>(Vec<(&'a Change, Result<(), Failure>)>);

impl<'a> Results<'a> {
    pub(crate) fn new() -> Results<'a> {
        Results(Vec::new())
    }

    /// Matches the outcomes of a request to the changes with the same names.
    pub(crate) fn add_outcomes<T>(&mut self, changes: &[&'a Change], outcomes: Vec<Outcome<T>>) {
        let by_name: HashMap<&str, &'a Change> = changes.iter().map(|change| (change.name.as_str(), *change)).collect();
        for outcome in outcomes {
            if let Some(change) = by_name.get(outcome.name.as_str()) {
                self.0.push((change, outcome.result.map(drop).map_err(Failure::from)));
            }
        }
    }
}

impl<'a> IntoIterator for Results<'a> {
    type Item = (&'a Change, Result<(), Failure>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// Applies `changes` and returns a result for each. Impossible changes fail without being sent.
///
/// # Errors
/// [`OpsError`] if the cluster becomes unreachable. Changes made until then stay in effect.
pub async fn apply<'a>(cluster: &Cluster, changes: &'a [Change]) -> Result<Vec<ChangeResult<'a>>> {
    let (possible, impossible): (Vec<&Change>, Vec<&Change>) = changes.iter().partition(|c| c.impossible.is_none());
    let mut results = Results::new();
    create_topics(cluster, &possible, &mut results).await?;
    add_partitions(cluster, &possible, false, &mut results).await?;
    set_configs(cluster, &possible, false, &mut results).await?;
    set_quotas(cluster, &possible, false, &mut results).await?;
    for change in &possible {
        let Step::User { mechanism, wanted } = &change.step else { continue };
        results
            .0
            .push((change, classify_result(users::alter(cluster, &change.name, *mechanism, wanted.as_ref()).await)?));
    }
    // Add before removing, so that no principal loses access in between.
    add_acls(cluster, &possible, &mut results).await?;
    remove_acls(cluster, &possible, &mut results).await?;
    delete_topics(cluster, &possible, &mut results).await?;
    let mut done: Vec<ChangeResult<'a>> = Vec::new();
    done.extend(impossible.into_iter().map(|c| (c, Err(c.impossible.clone().unwrap_or_default()))));
    done.extend(results.into_iter().map(|(change, result)| (change, result.map_err(|failure| failure.reason))));
    let unanswered = without_result(changes, &done);
    done.extend(
        unanswered.into_iter().map(|change| (change, Err("the cluster returned no result for this change".into()))),
    );
    Ok(done)
}

/// Returns the changes that are missing from the responses. They cannot be assumed to have succeeded.
fn without_result<'a>(changes: &'a [Change], done: &[ChangeResult<'a>]) -> Vec<&'a Change> {
    let attempted: HashSet<*const Change> = done.iter().map(|(change, _)| std::ptr::from_ref(*change)).collect();
    changes.iter().filter(|change| !attempted.contains(&std::ptr::from_ref(*change))).collect()
}

/// Turns a rejection into the failure of one change. An unreachable cluster aborts the whole run.
fn classify_result(result: Result<()>) -> Result<Result<(), Failure>> {
    let depends_on_caller = match &result {
        Err(OpsError::Client(e)) if e.is_unreachable() => return Err(e.clone().into()),
        Err(OpsError::Client(e)) => matches!(e, ClientError::Guarded { .. }) || e.kind() == ErrorKind::Denied,
        _ => false,
    };
    Ok(result.map_err(|error| Failure { reason: error.to_string(), depends_on_caller }))
}

async fn create_topics<'a>(cluster: &Cluster, changes: &[&'a Change], results: &mut Results<'a>) -> Result<()> {
    let (new, wanted): (Vec<&Change>, Vec<_>) =
        changes.iter().filter_map(|change| Some((*change, change.new_topic()?))).unzip();
    results.add_outcomes(&new, topics::create(cluster, &wanted, false).await?);
    Ok(())
}

pub(super) async fn add_partitions<'a>(
    cluster: &Cluster,
    changes: &[&'a Change],
    validate_only: bool,
    results: &mut Results<'a>,
) -> Result<()> {
    let growing = changes.iter().filter_map(|change| match change.step {
        Step::AddPartitions(count) => {
            Some((*change, NewPartitions { topic: change.name.clone(), count, assignment: Vec::new() }))
        }
        _ => None,
    });
    let (growing, wanted): (Vec<&Change>, Vec<NewPartitions>) = growing.unzip();
    results.add_outcomes(&growing, topics::create_partitions(cluster, &wanted, validate_only).await?);
    Ok(())
}

/// Groups the config changes by resource, because the configs of one resource may depend on each other. Returns the
/// changes of each resource and, in the same order, what to request for it.
pub(super) fn config_proposals<'a>(changes: &[&'a Change]) -> (Vec<Vec<&'a Change>>, Vec<Proposal>) {
    let mut grouped: BTreeMap<(ResourceType, &str), (Vec<&'a Change>, Proposal)> = BTreeMap::new();
    for change in changes {
        let Step::Config { resource, value } = &change.step else { continue };
        let entry = grouped.entry((resource.kind, &resource.name));
        let (members, (_, edits)) = entry.or_insert_with(|| (Vec::new(), (resource.clone(), Vec::new())));
        members.push(change);
        edits.push((change.what.clone(), value.clone().map_or(configs::Change::Unset, configs::Change::Set)));
    }
    // Topics sort before brokers, so a new override is in place before a stricter default could reach its topic.
    grouped.into_values().unzip()
}

pub(super) async fn set_configs<'a>(
    cluster: &Cluster,
    changes: &[&'a Change],
    validate_only: bool,
    results: &mut Results<'a>,
) -> Result<()> {
    let (members, proposals) = config_proposals(changes);
    for (members, result) in members.into_iter().zip(configs::alter_many(cluster, &proposals, validate_only).await?) {
        let result = match result {
            // The change names its resource itself.
            Err(OpsError::Client(ClientError::Refused { code, message, .. })) => Err(Refusal { code, message }.into()),
            other => classify_result(other)?,
        };
        results.0.extend(members.into_iter().map(|change| (change, result.clone())));
    }
    Ok(())
}

pub(super) async fn set_quotas<'a>(
    cluster: &Cluster,
    changes: &[&'a Change],
    validate_only: bool,
    results: &mut Results<'a>,
) -> Result<()> {
    for change in changes {
        let Step::Quota { entity, value } = &change.step else { continue };
        results.0.push((
            change,
            classify_result(quotas::alter(cluster, entity, &change.what, *value, validate_only).await)?,
        ));
    }
    Ok(())
}

async fn delete_topics<'a>(cluster: &Cluster, changes: &[&'a Change], results: &mut Results<'a>) -> Result<()> {
    let gone: Vec<&Change> = changes.iter().filter(|c| c.step == Step::DeleteTopic).copied().collect();
    let names: Vec<String> = gone.iter().map(|change| change.name.clone()).collect();
    results.add_outcomes(&gone, topics::delete(cluster, &names).await?);
    Ok(())
}

async fn add_acls<'a>(cluster: &Cluster, changes: &[&'a Change], results: &mut Results<'a>) -> Result<()> {
    let new = changes.iter().filter_map(|change| match &change.step {
        Step::AddAcl(acl) => Some((*change, acl.clone())),
        _ => None,
    });
    let (new, wanted): (Vec<&Change>, Vec<Acl>) = new.unzip();
    for (new, wanted) in new.chunks(ACLS_PER_REQUEST).zip(wanted.chunks(ACLS_PER_REQUEST)) {
        let outcomes = acls::add(cluster, Side::Brokers, wanted).await?;
        results
            .0
            .extend(new.iter().copied().zip(outcomes.into_iter().map(|(_, result)| result.map_err(Failure::from))));
    }
    Ok(())
}

async fn remove_acls<'a>(cluster: &Cluster, changes: &[&'a Change], results: &mut Results<'a>) -> Result<()> {
    let gone = changes.iter().filter_map(|change| match &change.step {
        Step::RemoveAcl(acl) => Some((*change, Filter::exactly(&acl.pattern, &acl.entry))),
        _ => None,
    });
    let (gone, filters): (Vec<&Change>, Vec<Filter>) = gone.unzip();
    for (gone, filters) in gone.chunks(ACLS_PER_REQUEST).zip(filters.chunks(ACLS_PER_REQUEST)) {
        let outcomes = acls::remove(cluster, Side::Brokers, filters).await?;
        results.0.extend(gone.iter().copied().zip(outcomes.into_iter().map(|r| r.map(drop).map_err(Failure::from))));
    }
    Ok(())
}
