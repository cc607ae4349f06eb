//! Collects the inputs of an authorization decision: the ACLs for a resource, and the broker configs that affect it.

use logbus_client::{ClientError, Cluster};
use logbus_model::ErrorCode;

use crate::acls::{self, Acl, Filter, Pattern, PatternType};
use crate::cluster::Side;
use crate::configs::{self, Resource};
use crate::{OpsError, Result};

/// A broker config as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seen {
    /// The config is not set.
    Unset,
    /// The config has this value.
    Value(String),
    /// The value is sensitive, or the caller may not describe configs.
    Hidden,
}

/// The inputs of an authorization decision for one resource.
#[derive(Clone, Debug)]
pub struct Known {
    /// All ACLs that match the resource. `None` if the cluster has no authorizer.
    pub entries: Option<Vec<Acl>>,
    /// The requested configs, in the same order.
    pub settings: Vec<Seen>,
}

/// Returns the ACLs that match a resource, and the named configs of a broker.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable or does not list its ACLs.
pub async fn about(cluster: &Cluster, resource: &Pattern, settings: &[&str]) -> Result<Known> {
    let applying = Pattern { pattern: PatternType::Match, ..resource.clone() };
    let entries = match acls::list(cluster, Side::Brokers, &Filter::about(&applying)).await {
        Err(OpsError::Client(e)) if e.code() == Some(ErrorCode::SecurityDisabled) => {
            return Ok(Known { entries: None, settings: vec![Seen::Unset; settings.len()] });
        }
        entries => entries?,
    };
    Ok(Known { entries: Some(entries), settings: read_configs(cluster, settings).await? })
}

/// Reads configs from the first broker. They should be the same on all brokers.
async fn read_configs(cluster: &Cluster, names: &[&str]) -> Result<Vec<Seen>> {
    let brokers = cluster.recent_metadata(&[]).await.map_err(OpsError::Client)?.brokers;
    let Some(id) = brokers.keys().next() else {
        return Err(OpsError::Client(ClientError::Unreachable { tried: vec![] }));
    };
    let described = configs::describe(cluster, &[Resource::broker(Some(*id))], false).await?;
    let entries = described.into_iter().next().and_then(|broker| broker.result.ok());
    let seen = |name: &&str| match &entries {
        None => Seen::Hidden,
        Some(entries) => match entries.iter().find(|entry| entry.name == **name) {
            None => Seen::Unset,
            Some(entry) => match &entry.value {
                Some(value) if value.is_empty() => Seen::Unset,
                Some(value) => Seen::Value(value.clone()),
                None => Seen::Hidden,
            },
        },
    };
    Ok(names.iter().map(seen).collect())
}
