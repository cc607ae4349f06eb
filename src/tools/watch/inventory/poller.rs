//! Reads configs and ACLs in turns, so that the cost of a poll does not grow with the cluster.
//!
//! A failed request keeps the last response, so a change during an outage is found afterwards. A denied request drops
//! it, so nothing is compared with what the principal may no longer see.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Absence, Configs, Inventory, configs_of};
use logbus_client::{Cluster, ErrorKind, Permission, Topics};
use logbus_model::{CollectRows as _, ErrorCode, Uuid};
use logbus_ops::cluster::Side;
use logbus_ops::configs::{self, Resource, ResourceConfigs};
use logbus_ops::{Result, acls};

const TOPICS_PER_POLL: usize = 250;
const BROKERS_PER_POLL: usize = 3;
/// ACLs cannot be listed in pages, so one poll is skipped for each such number of them.
const ACLS_PER_POLL: usize = 2_000;
/// Time until a denied or unsupported request is repeated. Brokers log every denial.
const RETRY_REFUSED_AFTER: Duration = Duration::from_secs(300);
/// Time for which the reason for a topic's absence is kept, for readers that skip inventories.
const ABSENCE_KEPT_FOR: Duration = Duration::from_secs(3_600);

/// The data that one poll keeps for the next.
#[derive(Debug, Default)]
pub(crate) struct InventoryPoller {
    pub(crate) known: Inventory,
    /// Topics that left the metadata for an unknown reason.
    pub(crate) vanished: BTreeSet<String>,
    absent_since: HashMap<String, Instant>,
    distinct_configs: HashSet<Arc<Configs>>,
    next_topic: usize,
    next_broker: usize,
    acl_polls_to_skip: usize,
    brokers_refused_at: Option<Instant>,
    acls_refused_at: Option<Instant>,
}

impl InventoryPoller {
    /// Reads the next resources. `topics` is sorted by name. The future may be dropped at any point.
    pub(crate) async fn poll(&mut self, cluster: &Cluster, brokers: &[i32], topics: &[(&str, Uuid)]) {
        // The parts report an unreachable cluster, and one failure here must not skip the other requests.
        let _ = self.explain_absences(cluster, topics).await;
        let _ = self.read_topics(cluster, topics).await;
        self.read_acls(cluster).await;
        self.read_brokers(cluster, brokers).await;
    }

    async fn explain_absences(&mut self, cluster: &Cluster, topics: &[(&str, Uuid)]) -> Result<()> {
        self.vanished.retain(|name| id_of(topics, name).is_none());
        self.absent_since.retain(|name, at| at.elapsed() < ABSENCE_KEPT_FOR && id_of(topics, name).is_none());
        self.known.absent.retain(|name, _| self.absent_since.contains_key(name));
        if self.vanished.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(self.vanished.iter().cloned());
        for topic in cluster.metadata(Topics::Named(&names)).await?.topics.into_values() {
            let absence = match topic.error {
                ErrorCode::UnknownTopicOrPartition => Absence::Deleted,
                ErrorCode::TopicAuthorizationFailed => Absence::Hidden,
                _ => continue,
            };
            self.vanished.remove(&topic.name);
            self.absent_since.insert(topic.name.clone(), Instant::now());
            self.known.absent.insert(topic.name, absence);
        }
        Ok(())
    }

    async fn read_topics(&mut self, cluster: &Cluster, topics: &[(&str, Uuid)]) -> Result<()> {
        let permission = |name: &str| Permission::DescribeTopicConfigs(name.to_owned());
        let is_allowed = |name: &&str| !cluster.was_denied(&permission(name));
        if self.known.topics.iter().any(|(name, (id, _))| id_of(topics, name) != Some(*id)) {
            Arc::make_mut(&mut self.known.topics).retain(|name, (id, _)| id_of(topics, name) == Some(*id));
        }
        // New topics do not wait for their turn, because a change before their first read cannot be seen.
        let new = topics.iter().map(|(name, _)| *name).filter(|name| !self.known.topics.contains_key(*name));
        let mut names: BTreeSet<&str> = new.filter(is_allowed).take(TOPICS_PER_POLL).to_set();
        for (name, _) in next_turn(topics, &mut self.next_topic, TOPICS_PER_POLL) {
            if is_allowed(name) {
                names.insert(name);
            } else if self.known.topics.contains_key(*name) {
                Arc::make_mut(&mut self.known.topics).remove(*name);
            }
        }
        let resources: Vec<Resource> = names.into_iter().map(Resource::topic).collect();
        let mut changed = BTreeMap::new();
        for ResourceConfigs { resource, result } in configs::describe(cluster, &resources, false).await? {
            match result.map(|entries| configs_of(&resource, entries)) {
                Ok(configs) if self.known.topics.get(&*resource.name).is_some_and(|(_, old)| **old == configs) => {}
                Ok(configs) => drop(changed.insert(resource.name, self.share(configs))),
                Err(why) if why.kind() == ErrorKind::Denied => cluster.record_denial(permission(&resource.name)),
                Err(_) => {}
            }
        }
        if changed.is_empty() {
            return Ok(());
        }
        // Configs are read by name, so they may belong to a topic that was recreated since the last metadata.
        let current = cluster.metadata(Topics::Named(&Vec::from_iter(changed.keys().cloned()))).await?.topics;
        for (name, configs) in changed {
            if let Some(topic) = current.get(&name).filter(|t| t.error.is_ok() && Some(t.id) == id_of(topics, &name)) {
                Arc::make_mut(&mut self.known.topics).insert(name.into(), (topic.id, configs));
            }
        }
        self.distinct_configs.retain(|configs| Arc::strong_count(configs) > 1);
        Ok(())
    }

    fn share(&mut self, configs: Configs) -> Arc<Configs> {
        let shared = self.distinct_configs.get(&configs).cloned().unwrap_or_else(|| Arc::new(configs));
        self.distinct_configs.insert(Arc::clone(&shared));
        shared
    }

    async fn read_brokers(&mut self, cluster: &Cluster, brokers: &[i32]) {
        if is_recent(self.brokers_refused_at) {
            return;
        }
        let turn = next_turn(brokers, &mut self.next_broker, BROKERS_PER_POLL).copied().map(Some);
        for id in Vec::from_iter([None].into_iter().chain(turn)) {
            let described = configs::describe(cluster, &[Resource::broker(id)], false).await;
            let Some(ResourceConfigs { resource, result }) = described.ok().and_then(|mut all| all.pop()) else {
                continue;
            };
            match result {
                Ok(entries) => drop(self.known.brokers.insert(id, Arc::new(configs_of(&resource, entries)))),
                Err(why) if why.kind() == ErrorKind::Denied => {
                    self.brokers_refused_at = Some(Instant::now());
                    return self.known.brokers.clear();
                }
                Err(_) => {}
            }
        }
    }

    async fn read_acls(&mut self, cluster: &Cluster) {
        if self.acl_polls_to_skip > 0 || is_recent(self.acls_refused_at) {
            self.acl_polls_to_skip = self.acl_polls_to_skip.saturating_sub(1);
            return;
        }
        match acls::list(cluster, Side::Brokers, &acls::Filter::default()).await {
            Ok(acls) => {
                self.acl_polls_to_skip = acls.len() / ACLS_PER_POLL;
                let acls = Arc::new(BTreeSet::from_iter(acls));
                if self.known.acls.as_ref().is_some_and(|before| *before != acls) {
                    cluster.forget_denials();
                }
                self.known.acls = Some(acls);
            }
            Err(error) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unsupported) => {
                (self.known.acls, self.acls_refused_at) = (None, Some(Instant::now()));
            }
            Err(_) => {}
        }
    }
}

fn is_recent(refused_at: Option<Instant>) -> bool {
    refused_at.is_some_and(|at| at.elapsed() < RETRY_REFUSED_AFTER)
}

fn id_of(topics: &[(&str, Uuid)], name: &str) -> Option<Uuid> {
    topics.binary_search_by(|(known, _)| (*known).cmp(name)).ok().map(|at| topics[at].1)
}

/// Returns up to `count` items from `next` on, wrapping around, and advances `next`.
fn next_turn<'a, T>(items: &'a [T], next: &mut usize, count: usize) -> impl Iterator<Item = &'a T> + use<'a, T> {
    let (before, from_next) = items.split_at(*next % items.len().max(1));
    *next = before.len() + count;
    from_next.iter().chain(before).take(count)
}

#[cfg(test)]
mod tests;
