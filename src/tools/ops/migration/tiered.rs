//! The check that the destination of a migration can read the remote segments of the cluster's tiered topics.
//!
//! DescribeConfigs lists the names of a storage plugin's settings, but hides their values. The nodes' files are
//! therefore the evidence, and the running brokers only show whether the files are complete.

mod to_kafka;

use std::collections::{BTreeMap, BTreeSet};

use super::check::names;
use super::{Finding, Software, Status};
use crate::configs::{self, ConfigEntry, Resource, ResourceConfigs};
use crate::doctor::Health;
use crate::topics::DescribedTopic;
use logbus_client::Cluster;
use logbus_config::{BrokerConfig, Value};
use logbus_model::plural;

const CHECK: &str = "tiered storage";
const COPY_HINT: &str = "fix the file, or copy the tiered topics with `logbus copy` to ones without tiered storage";
const PLUGIN_PREFIX: &str = "remote.log.storage.manager.impl.prefix";
/// The settings that select the plugins.
const VISIBLE: [&str; 3] =
    ["remote.log.storage.manager.class.name", "remote.log.metadata.manager.class.name", PLUGIN_PREFIX];
/// The settings of Aiven's plugin that decide where its objects are, and whether logbus can read them.
const HIDDEN: [&str; 4] = ["storage.backend.class", "key.prefix", "encryption.enabled", "segment.format"];

/// What a node's `server.properties` means for tiered storage.
#[derive(Clone, Debug)]
pub struct NodeStorage {
    /// The parsed file.
    pub config: BrokerConfig,
    /// The bucket and key prefix from which the destination would read the segments, or why it would not.
    pub location: Result<String, String>,
}

impl NodeStorage {
    fn of(files: &[NodeStorage], id: i32) -> Option<&NodeStorage> {
        files.iter().find(|file| file.config.node_id().get() == id)
    }
}

/// Checks the brokers for a migration to `to`. `unreadable` counts the topics that could not be described.
pub(super) async fn check(
    cluster: &Cluster,
    status: &Status,
    to: Software,
    topics: &[DescribedTopic],
    unreadable: usize,
    files: &[NodeStorage],
) -> Vec<Finding> {
    match (tiered_topics(topics, unreadable), to) {
        (Ok(tiered), Software::Logbus) => check_brokers(&tiered, &describe_brokers(cluster, status).await, files),
        (Ok(tiered), Software::Kafka) => {
            to_kafka::check_brokers(&tiered, &describe_brokers(cluster, status).await, files)
        }
        (Err(verdict), Software::Kafka) if verdict.health == Health::Ok => {
            let failures = to_kafka::check_startup(&describe_brokers(cluster, status).await, files);
            if failures.is_empty() { vec![verdict] } else { failures }
        }
        (Err(verdict), _) => vec![verdict],
    }
}

async fn describe_brokers(cluster: &Cluster, status: &Status) -> Vec<Running> {
    let mut brokers = Vec::new();
    for node in status.nodes.iter().filter(|node| node.broker) {
        let running = match configs::describe(cluster, &[Resource::broker(Some(node.id))], false).await {
            Ok(mut described) => match described.pop() {
                Some(ResourceConfigs { result, .. }) => result.map_err(|refusal| refusal.text().to_owned()),
                None => Err("the response is empty".to_owned()),
            },
            Err(error) => Err(error.to_string()),
        };
        brokers.push((node.id, running));
    }
    brokers
}

fn failed(detail: String, hint: &str) -> Finding {
    Finding::new(CHECK, Health::Failed, detail).with_hint(hint)
}

fn value<'a>(configs: &'a [ConfigEntry], name: &str) -> Option<&'a str> {
    configs.iter().find(|config| config.name == name)?.value.as_deref()
}

/// Returns the names of the tiered topics, or the finding if there is nothing more to check.
fn tiered_topics(topics: &[DescribedTopic], unreadable: usize) -> Result<String, Finding> {
    let unreadable = unreadable + topics.iter().filter(|topic| topic.configs.is_empty()).count();
    if unreadable > 0 {
        let detail = format!("cannot read the configs of {}", plural(unreadable, "topic"));
        let hint = "use a principal with DescribeConfigs on all topics";
        return Err(Finding::new(CHECK, Health::Failed, detail).with_hint(hint));
    }
    let is_tiered = |topic: &&DescribedTopic| {
        value(&topic.configs, "remote.storage.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let tiered = names(topics.iter().filter(is_tiered).map(|topic| topic.name.as_str()));
    if tiered.is_empty() { Err(Finding::new(CHECK, Health::Ok, "no topic uses it")) } else { Ok(tiered) }
}

/// A broker's ID, and the configs with which it runs.
type Running = (i32, Result<Vec<ConfigEntry>, String>);

fn check_brokers(tiered: &str, brokers: &[Running], files: &[NodeStorage]) -> Vec<Finding> {
    let checked = brokers.iter().map(|(id, running)| (*id, check_broker(tiered, running, NodeStorage::of(files, *id))));
    let hint = "make sure that the brokers run with these files and never encrypted segments. After the first broker \
                has moved, consume a tiered partition that it leads from the beginning";
    common_location(checked.collect(), hint, &|location| {
        format!(
            "according to the files, logbus can read {tiered} from {location}. No object was read, and the brokers \
             hide the values of their plugin settings"
        )
    })
}

/// Returns the brokers' failures, or a warning with `hint` and `detail` if all have the same location.
fn common_location(
    checked: Vec<(i32, Result<&str, Finding>)>,
    hint: &str,
    detail: &dyn Fn(&str) -> String,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut locations: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (id, location) in checked {
        match location {
            Ok(location) => locations.entry(location).or_default().push(id),
            Err(finding) => findings.push(finding.about(id)),
        }
    }
    if locations.len() > 1 {
        let detail = format!("the brokers' files name different locations: {}", names(locations.keys().copied()));
        findings.push(Finding::new(CHECK, Health::Failed, detail).with_hint("give all brokers the same bucket"));
    } else if let Some((location, nodes)) = locations.into_iter().next().filter(|_| findings.is_empty()) {
        findings.push(Finding { nodes, ..Finding::new(CHECK, Health::Warning, detail(location)).with_hint(hint) });
    }
    findings
}

/// Returns the location from which logbus would read on this broker.
fn check_broker<'a>(
    tiered: &str,
    running: &Result<Vec<ConfigEntry>, String>,
    file: Option<&'a NodeStorage>,
) -> Result<&'a str, Finding> {
    let Some(NodeStorage { config, location }) = file else {
        let detail = format!("cannot check the bucket of {tiered}: brokers hide the values of their plugin settings");
        return Err(failed(detail, "pass the server.properties of every node"));
    };
    let location = location
        .as_deref()
        .map_err(|why| failed(format!("logbus cannot read the remote segments of {tiered}: {why}"), COPY_HINT))?;
    compare_with_file(running, config).map(|()| location)
}

/// Fails if the broker runs with other plugin settings than its file has.
fn compare_with_file(running: &Result<Vec<ConfigEntry>, String>, config: &BrokerConfig) -> Result<(), Finding> {
    let running = running.as_ref().map_err(|why| {
        let hint = "use a principal with DescribeConfigs on the cluster, while the broker runs";
        failed(format!("cannot compare the file with the broker's configs: {why}"), hint)
    })?;
    let in_file = |name: &str| config.value(name).map(Value::to_java);
    let mut differing: BTreeSet<String> = BTreeSet::new();
    for name in VISIBLE {
        if value(running, name).is_some_and(|value| Some(value) != in_file(name).as_deref()) {
            differing.insert(name.to_owned());
        }
    }
    let prefix = in_file(PLUGIN_PREFIX).unwrap_or_default();
    for name in HIDDEN.map(|name| format!("{prefix}{name}")) {
        if running.iter().any(|entry| entry.name == name) != config.raw(&name).is_some() {
            differing.insert(name);
        }
    }
    if differing.is_empty() {
        return Ok(());
    }
    let detail = format!("the broker and its file differ in {}", names(differing.iter().map(String::as_str)));
    Err(failed(detail, "pass the file with which the broker runs, including its overrides"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configs::Source;
    use logbus_model::Properties;

    const MANAGER: &str = VISIBLE[0];

    fn entry(name: &str, value: Option<&str>) -> ConfigEntry {
        ConfigEntry {
            name: name.into(),
            value: value.map(Into::into),
            source: Source::StaticBroker,
            sensitive: value.is_none(),
            read_only: false,
            synonyms: Vec::new(),
        }
    }

    fn file(id: i32, location: Result<&str, &str>) -> NodeStorage {
        let text = format!("node.id={id}\n{MANAGER}=a.Plugin\nrsm.config.key.prefix=a/");
        let (config, _) = BrokerConfig::from_properties(&Properties::parse_str(&text)).unwrap();
        NodeStorage { config, location: location.map(Into::into).map_err(Into::into) }
    }

    fn running() -> Vec<ConfigEntry> {
        vec![entry(MANAGER, Some("a.Plugin")), entry("rsm.config.key.prefix", None)]
    }

    /// Returns the only finding about a cluster whose first broker passes.
    fn with_second(running_second: Result<Vec<ConfigEntry>, String>, second: Option<NodeStorage>) -> Finding {
        let files: Vec<_> = [file(1, Ok("s3://b/a/"))].into_iter().chain(second).collect();
        let mut findings = check_brokers("clicks", &[(1, Ok(running())), (2, running_second)], &files);
        assert_eq!(findings.len(), 1, "{findings:?}");
        findings.remove(0)
    }

    #[test]
    fn only_a_cluster_whose_topics_are_all_known_to_be_local_passes_at_once() {
        let outcome = |value: Option<&str>| {
            let configs = Vec::from_iter(value.map(|value| entry("remote.storage.enable", Some(value))));
            let id = logbus_model::Uuid::ZERO;
            let topic = DescribedTopic { name: "t".into(), id, internal: false, partitions: Vec::new(), configs };
            tiered_topics(&[topic], 0).map_err(|finding| finding.health)
        };
        let expected = [Err(Health::Ok), Ok("t".to_owned()), Err(Health::Failed)];
        assert_eq!([Some("false"), Some("true"), None].map(outcome), expected);
    }

    #[test]
    fn a_readable_bucket_passes_with_a_warning_about_what_was_not_verified() {
        let finding = with_second(Ok(running()), Some(file(2, Ok("s3://b/a/"))));
        assert_eq!((finding.health, finding.nodes), (Health::Warning, vec![1, 2]));
        assert!(finding.detail.contains("clicks from s3://b/a/. No object was read"), "{}", finding.detail);
    }

    #[test]
    fn a_broker_fails_if_its_bucket_is_unknown_unreadable_or_not_the_one_in_its_file() {
        let good = || Some(file(2, Ok("s3://b/a/")));
        let encrypting = [running(), vec![entry("rsm.config.encryption.enabled", None)]].concat();
        let other_plugin = vec![entry(MANAGER, Some("a.Other")), entry("rsm.config.key.prefix", None)];
        for (running, file, problem) in [
            (Ok(running()), None, "cannot check the bucket of clicks"),
            (Ok(running()), Some(file(2, Err("encrypted"))), "remote segments of clicks: encrypted"),
            (Ok(running()), Some(file(2, Ok("s3://c/"))), "different locations: s3://b/a/, s3://c/"),
            (Err("denied".to_owned()), good(), "broker's configs: denied"),
            (Ok(encrypting), good(), "differ in rsm.config.encryption.enabled"),
            (Ok(other_plugin), good(), "differ in remote.log.storage.manager.class.name"),
        ] {
            let finding = with_second(running, file);
            assert!(finding.health == Health::Failed && finding.detail.contains(problem), "{finding:?}");
        }
    }
}
