//! Computes the changes that make a cluster match a manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use serde::Serialize;

use super::acls::expand;
use super::spec::{Declared, DeclaredTopic, DeclaredUser, Quota, Scalar};
use super::state::Read;
use crate::acls::{Acl, Entry};
use crate::configs::throttle_rates::{FOLLOWER_RATE, LEADER_RATE, LOG_DIRS_RATE};
use crate::configs::{Resource, ResourceType};
use crate::topics::NewTopic;
use logbus_model::plural;
use logbus_model::{CollectRows as _, ScramMechanism, SortRows as _, SuggestedCommand};

/// The action that a change takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// The resource does not exist yet.
    Create,
    /// The resource differs from the manifest.
    Change,
    /// The resource is not in the manifest, and pruning is enabled.
    Delete,
}

/// The kind of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Topic,
    Broker,
    Group,
    Quota,
    User,
    Acl,
}

/// One difference between the manifest and the cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Change {
    /// The action.
    pub action: Action,
    /// The kind of resource.
    pub kind: Kind,
    /// The resource name.
    pub name: String,
    /// The property, such as `partitions` or a config name. Empty for the whole resource.
    pub what: String,
    /// The current value.
    pub now: Option<String>,
    /// The declared value.
    pub wanted: Option<String>,
    /// The reason why the change cannot be applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impossible: Option<String>,
    /// Whether its resource is outside the manifest's `owns`, as another team's topic in an ACL is.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub outside_owns: bool,
    #[serde(skip)]
    pub(super) step: Step,
}

/// The request that applies a change.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    CreateTopic { partitions: Option<i32>, replication_factor: Option<i16>, configs: Vec<(String, String)> },
    AddPartitions(i32),
    DeleteTopic,
    Config { resource: Resource, value: Option<String> },
    Quota { entity: Quota, value: Option<f64> },
    User { mechanism: ScramMechanism, wanted: Option<DeclaredUser> },
    AddAcl(Acl),
    RemoveAcl(Acl),
    None,
}

impl Change {
    /// Returns the request that applies the change.
    pub const fn step(&self) -> &Step {
        &self.step
    }

    /// Returns the partition count, replication factor and configs of a topic to create; nothing for other changes.
    pub fn new_topic_properties(&self) -> Vec<(String, String)> {
        let Step::CreateTopic { partitions, replication_factor, configs } = &self.step else { return Vec::new() };
        let counts = [("partitions", *partitions), ("replication_factor", replication_factor.map(i32::from))];
        let counts =
            counts.map(|(name, n)| (name.to_owned(), n.map_or_else(|| "default".to_owned(), |n| n.to_string())));
        counts.into_iter().chain(configs.iter().cloned()).collect()
    }

    pub(super) fn new_topic(&self) -> Option<NewTopic> {
        let Step::CreateTopic { partitions, replication_factor, configs } = &self.step else { return None };
        Some(NewTopic {
            name: self.name.clone(),
            partitions: *partitions,
            replication_factor: *replication_factor,
            assignment: Vec::new(),
            configs: configs.clone(),
        })
    }
}

/// The result of [`compare`].
#[derive(Debug)]
pub struct Comparison {
    /// The changes to make.
    pub changes: Vec<Change>,
    /// The configs, quotas, credentials and ACLs that pruning keeps, because the manifest does not own them.
    pub unowned: Vec<Change>,
}

/// Compares a manifest with the cluster. With `prune`, also deletes what its sections omit, but configs only of the
/// resources that it names. If it has `owns`, nothing outside those prefixes is deleted. Otherwise no topic is.
pub(crate) fn diff(wanted: &Declared, read: &Read, prune: bool) -> Vec<Change> {
    compare(wanted, read, prune).changes
}

/// Like [`diff`], and also returns what `owns` keeps from being pruned.
pub fn compare(wanted: &Declared, read: &Read, prune: bool) -> Comparison {
    let mut changes = Vec::new();
    let now = &read.now;
    if let (Some(wanted_topics), Some(now_topics)) = (&wanted.topics, &now.topics) {
        diff_topics(wanted_topics, now_topics, prune, &mut changes);
        if prune {
            let gone =
                now_topics.keys().filter(|name| !wanted_topics.contains_key(*name) && wanted.may_prune_topic(name));
            changes.extend(gone.map(|name| Change {
                now: Some(plural(now_topics[name].partitions.unwrap_or_default(), "partition")),
                step: Step::DeleteTopic,
                ..change(Action::Delete, Kind::Topic, name, "")
            }));
        }
    }
    if let (Some(wanted), Some(now)) = (&wanted.configs, &now.configs) {
        let none = BTreeMap::new();
        let mut compare = |kind, name: &str, resource: &Resource, wanted, now| {
            diff_configs(kind, name, resource, wanted, now, prune, &mut changes);
        };
        compare(Kind::Broker, "all", &Resource::broker(None), &wanted.all_brokers, &now.all_brokers);
        for (id, settings) in &wanted.brokers {
            let resource = Resource::broker(id.parse().ok());
            compare(Kind::Broker, id, &resource, settings, now.brokers.get(id).unwrap_or(&none));
        }
        for (name, settings) in &wanted.groups {
            compare(Kind::Group, name, &Resource::group(name), settings, now.groups.get(name).unwrap_or(&none));
        }
    }
    diff_quotas(wanted, now, prune, &mut changes);
    diff_users(wanted, now, prune, &mut changes);
    diff_acls(wanted, now, prune, &mut changes);
    for ((kind, name), why) in read.unread.iter().filter(|((kind, name), _)| wanted.mentions(*kind, name)) {
        changes.retain(|change| (change.kind, &change.name) != (*kind, name));
        changes.push(Change {
            impossible: Some(format!("cannot read its current state: {why}")),
            ..change(Action::Change, *kind, name, "")
        });
    }
    for change in &mut changes {
        change.outside_owns = !wanted.owns_resource(change);
        if read.secrets.contains(&(change.kind, change.name.clone(), change.what.clone())) {
            change.impossible = Some("the config is sensitive, so it cannot be compared".into());
        }
    }
    changes.sort_rows_by(|a, b| (a.kind, &a.name, a.action).cmp(&(b.kind, &b.name, b.action)));
    let (changes, unowned) =
        changes.into_iter().partition(|change| change.action != Action::Delete || wanted.may_change(change));
    Comparison { changes, unowned }
}

impl Declared {
    /// Removes the throttles of reassignments, which are no part of a desired state. Returns their number.
    pub fn remove_throttles(&mut self) -> usize {
        let topics = self.topics.iter_mut().flatten().map(|(name, topic)| (Resource::topic(name), &mut topic.configs));
        let brokers = self.configs.iter_mut().flat_map(|configs| &mut configs.brokers);
        let all = topics.chain(brokers.map(|(id, configs)| (Resource::broker(id.parse().ok()), configs)));
        let remove = |(resource, configs): (Resource, &mut BTreeMap<String, Scalar>)| {
            let before = configs.len();
            *configs = take(configs)
                .into_iter()
                .filter(|(key, value)| !belongs_to_reassignment(&resource, key, value))
                .to_map();
            before - configs.len()
        };
        let removed = all.map(remove).sum();
        if let Some(configs) = &mut self.configs {
            configs.brokers =
                take(&mut configs.brokers).into_iter().filter(|(_, configs)| !configs.is_empty()).to_map();
        }
        removed
    }

    /// Returns whether the manifest mentions a resource.
    fn mentions(&self, kind: Kind, name: &str) -> bool {
        let configs = self.configs.as_ref();
        match kind {
            Kind::Topic => self.topics.as_ref().is_some_and(|topics| topics.contains_key(name)),
            Kind::Broker if name == "all" => configs.is_some_and(|configs| !configs.all_brokers.is_empty()),
            Kind::Broker => configs.is_some_and(|configs| configs.brokers.contains_key(name)),
            Kind::Group => configs.is_some_and(|configs| configs.groups.contains_key(name)),
            Kind::Quota | Kind::User | Kind::Acl => false,
        }
    }
}

fn change(action: Action, kind: Kind, name: &str, what: &str) -> Change {
    Change {
        action,
        kind,
        name: name.to_owned(),
        what: what.to_owned(),
        now: None,
        wanted: None,
        impossible: None,
        outside_owns: false,
        step: Step::None,
    }
}

fn diff_topics(
    wanted: &BTreeMap<String, DeclaredTopic>,
    now: &BTreeMap<String, DeclaredTopic>,
    prune: bool,
    changes: &mut Vec<Change>,
) {
    for (name, topic) in wanted {
        let Some(existing) = now.get(name) else {
            changes.push(Change {
                wanted: Some(summarize_topic(topic)),
                step: Step::CreateTopic {
                    partitions: topic.partitions,
                    replication_factor: topic.replication_factor,
                    configs: topic.configs.iter().map(|(name, value)| (name.clone(), value.0.clone())).collect(),
                },
                ..change(Action::Create, Kind::Topic, name, "")
            });
            continue;
        };
        if let (Some(wanted), Some(count)) = (topic.partitions, existing.partitions)
            && wanted != count
        {
            changes.push(Change {
                now: Some(count.to_string()),
                wanted: Some(wanted.to_string()),
                impossible: (wanted < count).then(|| "the partition count cannot be reduced".to_owned()),
                step: Step::AddPartitions(wanted),
                ..change(Action::Change, Kind::Topic, name, "partitions")
            });
        }
        if let (Some(wanted), Some(factor)) = (topic.replication_factor, existing.replication_factor)
            && wanted != factor
        {
            changes.push(Change {
                now: Some(factor.to_string()),
                wanted: Some(wanted.to_string()),
                impossible: Some(format!(
                    "this requires a reassignment; run `{}`",
                    SuggestedCommand::new("topics alter")
                        .arg(name)
                        .option("--replication-factor", wanted)
                        .flag("--throttle 50MB")
                )),
                ..change(Action::Change, Kind::Topic, name, "replication_factor")
            });
        }
        diff_configs(Kind::Topic, name, &Resource::topic(name), &topic.configs, &existing.configs, prune, changes);
    }
}

/// Summarizes a topic in one line.
fn summarize_topic(topic: &DeclaredTopic) -> String {
    let count = topic.partitions.map_or("default".to_owned(), |n| n.to_string());
    let factor = topic.replication_factor.map_or("default".to_owned(), |n| n.to_string());
    let head = [format!("partitions={count}"), format!("replication_factor={factor}")];
    let rest = topic.configs.iter().map(|(name, value)| format!("{name}={}", value.0));
    head.into_iter().chain(rest).collect::<Vec<_>>().join(", ")
}

fn diff_configs(
    kind: Kind,
    name: &str,
    resource: &Resource,
    wanted: &BTreeMap<String, Scalar>,
    now: &BTreeMap<String, Scalar>,
    prune: bool,
    changes: &mut Vec<Change>,
) {
    let pruned = now.iter().filter(|(key, value)| prune && !belongs_to_reassignment(resource, key, value));
    let keys: BTreeSet<&String> = wanted.keys().chain(pruned.map(|(key, _)| key)).to_set();
    for key in keys {
        let value = wanted.get(key);
        let existing = now.get(key);
        if value.zip(existing).is_some_and(|(value, existing)| is_same_value(key, &value.0, &existing.0)) {
            continue;
        }
        changes.push(Change {
            now: existing.map(|v| v.0.clone()),
            wanted: value.map(|v| v.0.clone()),
            step: Step::Config { resource: resource.clone(), value: value.map(|v| v.0.clone()) },
            ..change(if value.is_some() { Action::Change } else { Action::Delete }, kind, name, key)
        });
    }
}

/// Returns whether a config is one of the throttles that a reassignment sets while it runs.
fn belongs_to_reassignment(resource: &Resource, key: &str, value: &Scalar) -> bool {
    match resource.kind {
        ResourceType::Topic => key.ends_with(".replication.throttled.replicas") && value.0.trim() != "*",
        ResourceType::Broker => !resource.name.is_empty() && [LEADER_RATE, FOLLOWER_RATE, LOG_DIRS_RATE].contains(&key),
        _ => false,
    }
}

/// Brokers report values in a normal form: lists without spaces, booleans in lower case, `1.0` for the ratio `1`.
fn is_same_value(name: &str, wanted: &str, reported: &str) -> bool {
    // The order matters in other lists, such as those of ciphers and assignors.
    if name.ends_with("cleanup.policy") {
        return wanted.split(',').map(str::trim).to_set() == reported.split(',').map(str::trim).to_set();
    }
    let is_same_item = |(a, b): (&str, &str)| {
        let a = a.trim();
        let b = b.trim();
        let is_same_ratio = b.contains('.') && b.parse::<f64>().is_ok_and(|ratio| a.parse() == Ok(ratio));
        a == b || is_same_ratio || matches!(b, "true" | "false") && a.eq_ignore_ascii_case(b)
    };
    wanted.split(',').count() == reported.split(',').count()
        && wanted.split(',').zip(reported.split(',')).all(is_same_item)
}

/// Formats an entity as `user alice, client-id app`. `<default>` applies to all names without their own quota.
fn quota_name(entity: &Quota) -> String {
    let part = |(kind, name): (&String, &Option<String>)| format!("{kind} {}", name.as_deref().unwrap_or("<default>"));
    entity.iter().rev().map(part).collect::<Vec<_>>().join(", ")
}

fn diff_quotas(wanted: &Declared, now: &Declared, prune: bool, changes: &mut Vec<Change>) {
    let (Some(wanted), Some(now)) = (&wanted.quotas, &now.quotas) else { return };
    let none = BTreeMap::new();
    let by_entity = |all: &[super::DeclaredQuota]| -> BTreeMap<Quota, BTreeMap<String, f64>> {
        let mut limits: BTreeMap<Quota, BTreeMap<String, f64>> = BTreeMap::new();
        for quota in all {
            // A manifest may list the same entity more than once.
            limits.entry(quota.entity.clone()).or_default().extend(quota.limits.clone());
        }
        limits
    };
    let wanted = by_entity(wanted);
    let now = by_entity(now);
    let entities: BTreeSet<&Quota> = wanted.keys().chain(now.keys().filter(|_| prune)).to_set();
    for entity in entities {
        let limits = wanted.get(entity).unwrap_or(&none);
        let existing = now.get(entity).unwrap_or(&none);
        let keys: BTreeSet<&String> = limits.keys().chain(existing.keys().filter(|_| prune)).to_set();
        for key in keys {
            let value = limits.get(key);
            let current = existing.get(key);
            if value == current {
                continue;
            }
            let action = match (value, current) {
                (None, _) => Action::Delete,
                (Some(_), None) => Action::Create,
                _ => Action::Change,
            };
            changes.push(Change {
                now: current.map(f64::to_string),
                wanted: value.map(f64::to_string),
                step: Step::Quota { entity: entity.clone(), value: value.copied() },
                ..change(action, Kind::Quota, &quota_name(entity), key)
            });
        }
    }
}

fn diff_users(wanted: &Declared, now: &Declared, prune: bool, changes: &mut Vec<Change>) {
    let (Some(wanted), Some(now)) = (&wanted.users, &now.users) else { return };
    let none = BTreeMap::new();
    let names: BTreeSet<&String> = wanted.keys().chain(now.keys().filter(|_| prune)).to_set();
    for name in names {
        let credentials = wanted.get(name).unwrap_or(&none);
        let existing = now.get(name).unwrap_or(&none);
        let mechanisms: BTreeSet<&String> = credentials.keys().chain(existing.keys().filter(|_| prune)).to_set();
        for mechanism in mechanisms {
            let value = credentials.get(mechanism);
            let current = existing.get(mechanism);
            // Passwords cannot be compared, so a credential with the same iteration count is treated as unchanged.
            if let (Some(value), Some(current)) = (value, current)
                && value.iterations.is_none_or(|iterations| iterations == current.iterations())
            {
                continue;
            }
            let Some(number) = ScramMechanism::from_name(mechanism) else { continue };
            let action = match (value, current) {
                (None, _) => Action::Delete,
                (Some(_), None) => Action::Create,
                _ => Action::Change,
            };
            let no_password = value.is_some_and(|v| v.password_env.is_none());
            changes.push(Change {
                now: current.map(|v| format!("iterations={}", v.iterations())),
                wanted: value.map(|v| format!("iterations={}", v.iterations())),
                impossible: no_password.then(|| {
                    "set `password_env` to the name of an environment variable that holds the password".to_owned()
                }),
                step: Step::User { mechanism: number, wanted: value.cloned() },
                ..change(action, Kind::User, name, mechanism)
            });
        }
    }
}

/// ACLs are only created or deleted. An ACL that differs in any field is a different ACL.
fn diff_acls(wanted: &Declared, now: &Declared, prune: bool, changes: &mut Vec<Change>) {
    let (Some(wanted), Some(now)) = (&wanted.acls, &now.acls) else { return };
    let wanted = expand(wanted);
    let now = expand(now);
    let about = |action, acl: &Acl| {
        let Entry { principal, host, operation, .. } = &acl.entry;
        let from = if host == "*" { String::new() } else { format!(" from {host}") };
        change(action, Kind::Acl, principal, &format!("{} on {}{from}", operation.typed(), acl.pattern))
    };
    let permission = |acl: &Acl| Some(acl.entry.permission.word().to_lowercase());
    changes.extend(wanted.difference(&now).map(|acl| Change {
        wanted: permission(acl),
        step: Step::AddAcl(acl.clone()),
        ..about(Action::Create, acl)
    }));
    changes.extend(now.difference(&wanted).filter(|_| prune).map(|acl| Change {
        now: permission(acl),
        step: Step::RemoveAcl(acl.clone()),
        ..about(Action::Delete, acl)
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: &str = "
topics:
  a: {partitions: 3, replication_factor: 1, configs: {retention.ms: 1000, cleanup.policy: compact}}
  team.old: {partitions: 1, replication_factor: 1}
  other: {partitions: 1, replication_factor: 1}
quotas:
  - {entity: {user: alice}, limits: {producer_byte_rate: 10, consumer_byte_rate: 5}}
users:
  alice: {SCRAM-SHA-256: {iterations: 4096}}
configs:
  all_brokers: {log.retention.ms: 5}
acls:
  User:alice: [{allow: consume, topic: a, group: g}]
  User:bob: [{deny: all, topic: b*}]
";

    fn now() -> Read {
        Read { now: Declared::parse(CLUSTER).unwrap(), ..Read::default() }
    }

    fn lines(file: &str, prune: bool) -> Vec<String> {
        let changes = diff(&Declared::parse(file).unwrap(), &now(), prune);
        let show = |v: &Option<String>| v.clone().unwrap_or_else(|| "-".into());
        changes
            .iter()
            .map(|c| format!("{:?} {} {}: {} -> {}", c.action, c.name, c.what, show(&c.now), show(&c.wanted)))
            .collect()
    }

    #[test]
    fn a_matching_manifest_changes_nothing() {
        assert_eq!(lines(CLUSTER, false), [""; 0]);
        assert_eq!(lines(CLUSTER, true), [""; 0]);
        assert_eq!(lines("topics: {a: {}}", false), [""; 0], "omitted values are left alone");
    }

    #[test]
    fn another_spelling_of_the_reported_value_is_no_drift() {
        for (wanted, reported) in [("compact, delete", "compact,delete"), ("TRUE", "true"), ("1", "1.0")] {
            assert!(is_same_value("x", wanted, reported), "{wanted}");
        }
        for (wanted, reported) in [("compact", "compact,delete"), ("9007199254740993", "9007199254740992")] {
            assert!(!is_same_value("x", wanted, reported), "{wanted}");
        }
        assert!(is_same_value("cleanup.policy", "delete,compact", "compact,delete"));
    }

    #[test]
    fn only_differences_are_changed() {
        let file = "topics: {a: {partitions: 6, configs: {retention.ms: 2000}}, new: {partitions: 2}}";
        assert_eq!(
            lines(file, false),
            [
                "Change a partitions: 3 -> 6",
                "Change a retention.ms: 1000 -> 2000",
                "Create new : - -> partitions=2, replication_factor=default",
            ]
        );
    }

    #[test]
    fn an_unreadable_topic_is_neither_created_nor_changed() {
        let key = (Kind::Topic, "dark".to_owned());
        let read = Read { unread: BTreeMap::from([(key, "not authorized".into())]), ..now() };
        let file =
            "owns: [dark, team.]\ntopics: {a: {}, team.old: {}, dark: {partitions: 3, configs: {retention.ms: 5}}}";
        let changes = diff(&Declared::parse(file).unwrap(), &read, false);
        let actual: Vec<_> = changes.iter().map(|c| (c.action, c.name.as_str(), c.impossible.as_deref())).collect();
        assert_eq!(actual, [(Action::Change, "dark", Some("cannot read its current state: not authorized"))]);
        let file = "topics: {a: {}}";
        assert!(diff(&Declared::parse(file).unwrap(), &read, false).is_empty(), "the manifest does not mention it");
    }

    #[test]
    fn quotas_of_one_user_may_be_listed_separately() {
        let file = "quotas: [{entity: {user: z}, limits: {a: 1}}, {entity: {user: z}, limits: {b: 2}}]";
        assert_eq!(lines(file, false).len(), 2, "{:?}", lines(file, false));
    }

    #[test]
    fn acls_are_added_individually_and_removed_only_by_pruning() {
        let file = "acls: {'User:alice': [{allow: read write, topic: a}, {allow: read, group: g, host: 10.0.0.1}]}";
        let added = [
            "Create User:alice write on topic a: - -> allow",
            "Create User:alice read on group g from 10.0.0.1: - -> allow",
        ];
        assert_eq!(lines(file, false), added);
        let taken = [
            "Delete User:alice describe on topic a: allow -> -",
            "Delete User:alice read on group g: allow -> -",
            "Delete User:bob all on topic b*: deny -> -",
        ];
        assert_eq!(lines(file, true), [&added[..], &taken].concat());
    }

    #[test]
    fn impossible_changes_have_a_reason() {
        let impossible = |file: &str| {
            let changes = diff(&Declared::parse(file).unwrap(), &now(), false);
            changes.into_iter().next().and_then(|c| c.impossible)
        };
        assert_eq!(impossible("topics: {a: {partitions: 2}}").unwrap(), "the partition count cannot be reduced");
        assert!(impossible("topics: {a: {replication_factor: 3}}").unwrap().contains("topics alter a"));
        assert!(impossible("users: {bob: {SCRAM-SHA-512: {iterations: 4096}}}").unwrap().contains("password_env"));
        assert_eq!(impossible("users: {alice: {SCRAM-SHA-256: {iterations: 8192, password_env: P}}}"), None);
    }
}
