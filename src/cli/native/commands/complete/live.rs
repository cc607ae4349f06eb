//! Looks up names in the cluster that the command line refers to, with a short timeout and a short-lived cache.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

use super::Candidate;
use super::line::{CompletionContext, NameKind};
use crate::connection::{ConnectionArgs, block_on};
use logbus_actions::journal::{ClusterIdentity, Journal};
use logbus_cli_common::terminal::cell;
use logbus_client::{Cluster, Topics};
use logbus_log::files::{FileClass, replace_file};
use logbus_machine::profiles::Profiles;
use logbus_ops::configs::{self, Resource};
use logbus_ops::groups;

/// Maximum time for a lookup. Users do not wait longer for a completion.
const TIMEOUT: Duration = Duration::from_millis(900);
/// Time to cache names, so that pressing Tab again responds at once.
const CACHE_TTL: Duration = Duration::from_secs(5);
/// Maximum number of changes to offer after `undo`.
const MAX_CHANGES: usize = 20;

/// The connection options, parsed the same way as in real commands.
#[derive(Debug, Parser)]
struct ConnectOptions {
    #[command(flatten)]
    connect: ConnectionArgs,
}

/// Returns the names of one kind, or nothing if the lookup fails.
pub(super) fn candidates(kind: NameKind, context: &CompletionContext) -> Vec<Candidate> {
    if kind == NameKind::Profile {
        return profiles().unwrap_or_default();
    }
    let Some(cluster) = cluster(context) else { return Vec::new() };
    let resource = config_resource(context);
    // A cached list would lack the change that the user has just made.
    let path = if kind == NameKind::Change { None } else { cache_path(&cluster, kind, resource.as_ref()) };
    if let Some(cached) = path.as_deref().and_then(read_cache) {
        return cached;
    }
    let limited = async { tokio::time::timeout(TIMEOUT, fetch(&cluster, kind, resource)).await };
    let Ok(Ok(Some(found))) = block_on(limited) else { return Vec::new() };
    if let Some(path) = path {
        write_cache(&path, &found);
    }
    found
}

fn profiles() -> Option<Vec<Candidate>> {
    let names = Profiles::of_user().ok()?.names().ok()?;
    Some(names.into_iter().map(|name| Candidate::new(name, "")).collect())
}

fn cluster(context: &CompletionContext) -> Option<Cluster> {
    let mut words = vec!["complete".to_owned()];
    for option in ["bootstrap-server", "profile", "command-config", "ssh", "proxy", "map-address"] {
        if let Some((_, value)) = context.given.iter().rev().find(|(name, _)| name == option) {
            words.push(format!("--{option}={value}"));
        }
    }
    let (mut config, _) = ConnectOptions::try_parse_from(words).ok()?.connect.settings_without_login().ok()?;
    // A login takes too long, and could prompt in the middle of the command line.
    if config.route().uses_ssh() {
        return None;
    }
    config.set_timeout(TIMEOUT);
    Some(Cluster::new(config))
}

/// Returns the config resource that the command line refers to.
fn config_resource(context: &CompletionContext) -> Option<Resource> {
    let value = |option: &str| context.given.iter().find(|(name, _)| name == option).map(|(_, value)| value.as_str());
    match (value("entity-type"), value("entity-name")) {
        (Some("topics"), Some(name)) => return Some(Resource::topic(name)),
        (Some("brokers"), Some(id)) => return id.parse().ok().map(|id| Resource::broker(Some(id))),
        (Some("groups"), Some(name)) => return Some(Resource::group(name)),
        _ => {}
    }
    if let Some(name) = value("topic") {
        return Some(Resource::topic(name));
    }
    if let Some(name) = value("group") {
        return Some(Resource::group(name));
    }
    if let Some(name) = value("client-metrics") {
        return Some(Resource::client_metrics(name));
    }
    if let Some(id) = value("broker-logger") {
        return id.parse().ok().map(Resource::broker_logger);
    }
    value("broker").map(|id| Resource::broker(id.parse().ok()))
}

async fn fetch(cluster: &Cluster, kind: NameKind, resource: Option<Resource>) -> Option<Vec<Candidate>> {
    match kind {
        NameKind::Topic => {
            let metadata = cluster.metadata(Topics::All).await.ok()?;
            let topics = metadata.topics.into_values();
            let about = |n: usize| format!("{n} partition{}", if n == 1 { "" } else { "s" });
            Some(topics.map(|topic| Candidate::new(topic.name, &about(topic.partitions.len()))).collect())
        }
        NameKind::Group => {
            let found = groups::list(cluster, &[], &[]).await.ok()?.best_effort();
            Some(found.into_iter().map(|group| Candidate::new(group.group, &group.state)).collect())
        }
        NameKind::Broker => {
            let metadata = cluster.metadata(Topics::None).await.ok()?;
            let brokers = metadata.brokers.into_values();
            Some(brokers.map(|broker| Candidate::new(broker.id.to_string(), &broker.address())).collect())
        }
        NameKind::ConfigKey => {
            let resource = match resource {
                Some(resource) => resource,
                // The topic does not exist yet, so take the config names from any other topic.
                None => {
                    let metadata = cluster.metadata(Topics::All).await.ok()?;
                    metadata.topics.keys().next().map(|name| Resource::topic(name))?
                }
            };
            let described = configs::describe(cluster, &[resource], false).await.ok()?;
            let entries = described.into_iter().next()?.result.ok()?;
            let shown = |value: Option<String>| value.unwrap_or_default();
            Some(
                entries
                    .into_iter()
                    .filter(|entry| !entry.read_only)
                    .map(|entry| Candidate::new(entry.name, &shown(entry.value)))
                    .collect(),
            )
        }
        NameKind::Change => changes(cluster).await,
        NameKind::Profile => None,
    }
}

/// Returns `last`, and the numbers of the newest changes that can still be reverted.
async fn changes(cluster: &Cluster) -> Option<Vec<Candidate>> {
    let identity = ClusterIdentity::of(cluster).await.ok()?;
    let (entries, _) = Journal::of_user()?.of_cluster(&identity).ok()?;

    let mut found = vec![Candidate::new("last", "the newest change")];
    for entry in entries.iter().filter(|entry| entry.undone_ms.is_none() && entry.is_revertible()).take(MAX_CHANGES) {
        found.push(Candidate::new(entry.id.to_string(), &cell(&entry.title)));
    }
    Some(found)
}

/// Returns the cache file for a cluster and a kind of name.
fn cache_path(cluster: &Cluster, kind: NameKind, resource: Option<&Resource>) -> Option<PathBuf> {
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let home = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?;
    let about = match (kind, resource) {
        (NameKind::ConfigKey, Some(resource)) => format!("{:?}-{}", resource.kind, resource.name),
        _ => String::new(),
    };
    let plain = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-') { c } else { '_' };
    let name: String =
        format!("{}-{kind:?}-{about}", cluster.config().bootstrap.join(",")).chars().map(plain).take(200).collect();
    Some(home.join("logbus").join("complete").join(name))
}

fn read_cache(path: &std::path::Path) -> Option<Vec<Candidate>> {
    let age = fs::metadata(path).ok()?.modified().ok()?.elapsed().ok()?;
    if age > CACHE_TTL {
        return None;
    }
    let text = fs::read_to_string(path).ok()?;
    let line = |line: &str| line.split_once('\t').map(|(value, about)| Candidate::new(value, about));
    Some(text.lines().filter_map(line).collect())
}

/// Writes the cache file, ignoring errors.
fn write_cache(path: &std::path::Path, found: &[Candidate]) {
    let text: String = found.iter().map(|c| format!("{}\t{}\n", c.value, c.description)).collect();
    let created = path.parent().map_or(Ok(()), fs::create_dir_all);
    let _ = created.and_then(|()| replace_file(path, text.as_bytes(), FileClass::Cache));
}
