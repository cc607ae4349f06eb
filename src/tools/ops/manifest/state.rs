//! Reads a cluster's current state into the form of a manifest.

use std::collections::{BTreeMap, BTreeSet};

use super::diff::Kind;
use super::spec::{Declared, DeclaredConfigs, DeclaredTopic, Scalar};
use super::{acls, quotas, users};
use crate::acls::{Filter, list};
use crate::cluster::Side;
use crate::configs::{self, ConfigEntry, Resource, ResourceType, Source};
use crate::reassign::requests::moving;
use crate::{Result, groups, topics};
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _};
use logbus_client::{Capability, Cluster, ErrorKind};
use logbus_model::{CollectRows, ErrorCode};

/// Maximum number of partitions per request.
const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// The parts of a cluster to read.
#[derive(Clone, Debug, Default)]
pub struct Kinds {
    /// Topics.
    pub topics: bool,
    /// Broker and group configs.
    pub configs: bool,
    /// Quotas.
    pub quotas: bool,
    /// Users.
    pub users: bool,
    /// ACLs.
    pub acls: bool,
    /// Whether to include internal topics.
    pub internal: bool,
    /// Whether to skip quotas, users and ACLs if the cluster does not serve them, instead of failing.
    pub lenient: bool,
    /// Brokers and groups whose configs are read even if the cluster does not list them. A group can have configs
    /// before it has members, and a broker while it is down.
    pub named: Vec<Resource>,
}

impl Kinds {
    /// Returns the parts that a manifest declares.
    pub fn of(declared: &Declared) -> Kinds {
        let topics = declared.topics.iter().flat_map(|topics| topics.keys()).map(|name| Resource::topic(name));
        Kinds {
            topics: declared.topics.is_some(),
            configs: declared.configs.is_some(),
            quotas: declared.quotas.is_some(),
            users: declared.users.is_some(),
            acls: declared.acls.is_some(),
            internal: true,
            lenient: false,
            named: declared.configs.iter().flat_map(resources).chain(topics).collect(),
        }
    }
}

fn resources(configs: &DeclaredConfigs) -> impl Iterator<Item = Resource> + '_ {
    let brokers = configs.brokers.keys().filter_map(|id| id.parse().ok()).map(|id| Resource::broker(Some(id)));
    brokers.chain(configs.groups.keys().map(|name| Resource::group(name)))
}

/// The current state of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Read {
    /// The state in the form of a manifest.
    pub now: Declared,
    /// Sensitive configs, whose values the cluster withholds.
    pub secrets: BTreeSet<(Kind, String, String)>,
    /// Messages about the parts that the cluster does not serve, or that ACLs hide.
    pub notes: Vec<String>,
    /// Resources that could not be read, with the reason. They must not be treated as missing.
    pub unread: BTreeMap<(Kind, String), String>,
    /// The config names that the cluster knows.
    pub names: BTreeSet<(Kind, String)>,
}

/// Reads the current state of a cluster.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable or does not serve a requested part.
pub async fn read(cluster: &Cluster, kinds: Kinds) -> Result<Read> {
    let metadata = cluster.recent_metadata(&[]).await?;
    let mut read = Read::default();
    let mut skipped = Skipped { is_allowed: kinds.lenient, messages: Vec::new() };
    read.now.cluster = metadata.cluster_id;
    if kinds.topics {
        read.now.topics = Some(read_topics(cluster, kinds.internal, &mut read).await?);
    }
    let (named_topics, named): (Vec<Resource>, Vec<Resource>) =
        kinds.named.into_iter().partition(|resource| resource.kind == ResourceType::Topic);
    if kinds.topics && named_topics.is_empty() && !cluster.visibility().await?.all_topics {
        skipped.messages.push("the view is partial: this principal may not describe all topics".to_owned());
    }
    if let Some(listed) = &read.now.topics {
        let unlisted = named_topics.into_iter().map(|topic| topic.name).filter(|name| !listed.contains_key(name));
        cluster.check_not_hidden(&unlisted.collect::<Vec<_>>()).await?;
    }
    if kinds.configs {
        let brokers = metadata.brokers.keys().map(|&id| Resource::broker(Some(id)));
        let resources = [Resource::broker(None)].into_iter().chain(brokers).collect();
        let found = read_all_configs(cluster, resources, named, &mut read).await;
        read.now.configs = skipped.unless_served("configs", found)?;
    }
    if kinds.quotas {
        read.now.quotas = skipped.unless_served("quotas", quotas::read(cluster).await)?;
    }
    if kinds.users {
        read.now.users = skipped.unless_served("users", users::read(cluster).await)?;
    }
    if kinds.acls {
        let found = list(cluster, Side::Brokers, &Filter::default()).await;
        read.now.acls = skipped.unless_served("ACLs", found.map(acls::group_into_rules))?;
    }
    read.notes = skipped.messages;
    Ok(read)
}

/// The sections that a read has left out.
struct Skipped {
    is_allowed: bool,
    messages: Vec<String>,
}

impl Skipped {
    fn unless_served<T>(&mut self, section: &str, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(error) if self.is_allowed && matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => {
                self.messages.push(format!("skipped {section}: {error}"));
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

/// Reads the configs of the brokers in `resources`, of all groups, and of the `named` resources.
async fn read_all_configs(
    cluster: &Cluster,
    mut resources: Vec<Resource>,
    named: Vec<Resource>,
    read: &mut Read,
) -> Result<DeclaredConfigs> {
    // A manifest that names only groups needs no ACL on the cluster.
    if named.is_empty() {
        let defaults = configs::describe(cluster, &[Resource::broker(None)], false).await?.pop();
        if let Some(refusal) = defaults.and_then(|d| d.result.err()).filter(|r| r.kind() == ErrorKind::Denied) {
            return Err(refusal.about("cannot read the configs of the brokers"));
        }
    }
    if cluster.supports(Capability::GroupConfigs).await? {
        // Before KIP-1142, config resources cannot be listed, so fall back to the existing groups.
        let groups = match configs::list(cluster, ResourceType::Group).await {
            Ok(names) => names,
            Err(_) => {
                let listed = groups::list(cluster, &[], &[]).await?.best_effort();
                listed.into_iter().map(|listed| listed.group).collect()
            }
        };
        resources.extend(groups.iter().map(|name| Resource::group(name)));
    }
    let missing: Vec<Resource> = named.into_iter().filter(|named| !resources.contains(named)).collect();
    resources.extend(missing);
    read_configs(cluster, &resources, read).await
}

async fn read_topics(cluster: &Cluster, internal: bool, read: &mut Read) -> Result<BTreeMap<String, DeclaredTopic>> {
    let mut found = BTreeMap::new();
    let all = topics::describe(cluster, None, PARTITIONS_PER_REQUEST).await?;
    // A principal that may not list the reassignments sees the replicas as they are.
    let moving = moving(cluster, None).await.ignoring(NOT_OFFERED)?.unwrap_or_default();
    for (name, described) in all {
        let topic = match described {
            Ok(topic) => topic,
            // The topic was deleted after it was listed.
            Err(refusal) if refusal.code == ErrorCode::UnknownTopicOrPartition => continue,
            Err(refusal) => {
                read.unread.insert((Kind::Topic, name), refusal.text().to_owned());
                continue;
            }
        };
        if topic.internal && !internal {
            continue;
        }
        if topic.configs.is_empty() {
            read.unread.insert((Kind::Topic, name), "not authorized to read its config".to_owned());
            continue;
        }
        read.names.extend(topic.configs.iter().map(|c| (Kind::Topic, c.name.clone())));
        let value = |c: &ConfigEntry| Some((c.name.clone(), Scalar(c.value.clone()?)));
        // While a partition moves, it has both its old and its new replicas.
        let removing = |index: i32| moving.get(&(name.clone(), index)).map_or(0, |now| now.removing.len());
        let counts = topic.partitions.iter().map(|p| p.replicas.len().saturating_sub(removing(p.partition)));
        // A partition with too few replicas is drift. An export declares what the others have.
        let factor = if internal { counts.min() } else { counts.max() };
        let declared = DeclaredTopic {
            partitions: i32::try_from(topic.partitions.len()).ok(),
            replication_factor: i16::try_from(factor.unwrap_or(0)).ok(),
            configs: topic.overrides().filter_map(value).to_map(),
        };
        found.insert(name, declared);
    }
    Ok(found)
}

async fn read_configs(cluster: &Cluster, resources: &[Resource], read: &mut Read) -> Result<DeclaredConfigs> {
    let mut found = DeclaredConfigs::default();
    // Describe each broker separately, so that one that is down does not hide the configs of the others.
    let (own, shared): (Vec<Resource>, Vec<Resource>) =
        resources.iter().cloned().partition(|r| r.kind == ResourceType::Broker && !r.name.is_empty());
    let mut described = configs::describe(cluster, &shared, false).await?;
    for broker in own {
        match configs::describe(cluster, std::slice::from_ref(&broker), false).await {
            Ok(result) => described.extend(result),
            Err(e) => drop(read.unread.insert((Kind::Broker, broker.name), e.to_string())),
        }
    }
    for one in described {
        let (kind, shown) = match (one.resource.kind, one.resource.name.as_str()) {
            (ResourceType::Broker, "") => (Kind::Broker, "all".to_owned()),
            (ResourceType::Broker, id) => (Kind::Broker, id.to_owned()),
            (_, group) => (Kind::Group, group.to_owned()),
        };
        let entries = match one.result {
            Ok(entries) => entries,
            Err(refusal) => {
                read.unread.insert((kind, shown), refusal.text().to_owned());
                continue;
            }
        };
        read.names.extend(entries.iter().map(|entry| (kind, entry.name.clone())));
        let source = match (kind, one.resource.name.as_str()) {
            (Kind::Broker, "") => Source::DynamicBrokerDefault,
            (Kind::Broker, _) => Source::DynamicBroker,
            _ => Source::Group,
        };
        let mut own = BTreeMap::new();
        for entry in entries.into_iter().filter(|entry| entry.source == source) {
            match (entry.value, entry.sensitive) {
                (Some(value), false) => drop(own.insert(entry.name, Scalar(value))),
                _ => drop(read.secrets.insert((kind, shown.clone(), entry.name))),
            }
        }
        match kind {
            Kind::Broker if one.resource.name.is_empty() => found.all_brokers = own,
            _ if own.is_empty() => {}
            Kind::Broker => drop(found.brokers.insert(shown, own)),
            _ => drop(found.groups.insert(shown, own)),
        }
    }
    Ok(found)
}
