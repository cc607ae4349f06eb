//! `--generate`: proposes an assignment of the given topics to the given brokers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{ReassignError, assignments, command_failed, execution_error, log_dirs, read};
use logbus_client::{At, Cluster};
use logbus_kafka_common::cluster::Failure;
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::grammar::usage::Streams;
use logbus_kafka_common::java::split_list;
use logbus_kafka_common::report;
use logbus_model::CollectRows as _;
use logbus_ops::reassign::file;
use logbus_ops::reassign::requests::LogDirs;
use logbus_ops::reassign::{Layout, PlanError, balance, gather};

pub(super) async fn generate(
    cluster: &Cluster,
    options: &Options,
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let topics_file = read(options.value("topics-to-move-json-file")?.unwrap_or_default())?;
    let brokers = broker_list(options.value("broker-list")?.unwrap_or_default())?;
    let topics = parse_topics(&topics_file)?;
    let current = assignments(cluster, &topics).await?;
    let dirs = log_dirs(cluster, &current).await?;
    let mut layout = gather(cluster, Some(&topics)).await.map_err(execution_error("describeCluster"))?;
    layout.brokers.retain(|id, _| brokers.contains(id));
    if options.has("disable-rack-aware") {
        layout.brokers.values_mut().for_each(|rack| *rack = None);
    }
    let rackless = layout.brokers.values().filter(|rack| rack.is_none()).count();
    if rackless != 0 && rackless != layout.brokers.len() {
        return Err(Failure::new(
            "org.apache.kafka.tools.AdminOperationException",
            "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment without rack information.",
        )
        .into());
    }
    let proposed = propose(&layout)?;
    let current = file::format(&current, &dirs);
    writeln!(streams.out, "Current partition replica assignment\n{current}\n")?;
    let proposed = file::format(&proposed, &LogDirs::new());
    report::document("reassignment-plan", || {
        let document = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
        json!({"current": document(&current), "proposed": document(&proposed)})
    });
    writeln!(streams.out, "Proposed partition reassignment configuration\n{proposed}")?;
    Ok(())
}

/// Computes the proposal. Kafka reassigns all replicas at random, whereas this keeps replicas in place where possible.
fn propose(layout: &Layout) -> Result<BTreeMap<At, Vec<i32>>, Failure> {
    let mut replicas: BTreeMap<At, Vec<i32>> =
        layout.partitions.iter().map(|(at, placed)| (at.clone(), placed.replicas.clone())).collect();
    let plan = balance::onto(layout, &layout.brokers.keys().copied().to_set()).map_err(|error| {
        let message = match error {
            PlanError::TooFewBrokers { wanted, usable, .. } => format!(
                "The target replication factor of {wanted} cannot be reached because only {usable} broker(s) are registered or some brokers have all their log directories cordoned."
            ),
            other @ PlanError::NoSuchBroker(_) => other.to_string(),
        };
        Failure::new("org.apache.kafka.common.errors.InvalidReplicationFactorException", message)
    })?;
    replicas.extend(plan.target());
    Ok(replicas)
}

fn broker_list(list: &str) -> Result<BTreeSet<i32>, Failure> {
    let words: Vec<&str> = split_list(list).collect();
    for word in &words {
        if word.parse::<i32>().is_err() {
            return Err(Failure::new("java.lang.NumberFormatException", format!("For input string: \"{word}\"")));
        }
    }
    let names: Vec<String> = words.iter().map(|word| word.trim_start_matches('+').to_owned()).collect();
    let duplicates = file::repeated(&names);
    if !duplicates.is_empty() {
        return Err(command_failed(format!("Broker list contains duplicate entries: [{}]", duplicates.join(", "))));
    }
    Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
}

fn parse_topics(json: &str) -> Result<Vec<String>, Failure> {
    const OPERATION: &str = "org.apache.kafka.tools.AdminOperationException";
    let mapping = |text: &str| Failure::new("com.fasterxml.jackson.databind.JsonMappingException", text);
    let document: Value =
        serde_json::from_str(json).map_err(|_| Failure::new(OPERATION, "The input string is not a valid JSON"))?;
    let version = document.get("version").map_or(Some(1), Value::as_i64);
    if version != Some(1) {
        let version = version.map_or_else(|| "null".to_owned(), |version| version.to_string());
        return Err(Failure::new(OPERATION, format!("Not supported version field value {version}")));
    }
    let mut topics = Vec::new();
    for topic in document.get("topics").and_then(Value::as_array).into_iter().flatten() {
        let name = topic.get("topic").and_then(Value::as_str);
        topics.push(name.ok_or_else(|| mapping("No such field exists: \"topic\""))?.to_owned());
    }
    let duplicates = file::repeated(&topics);
    if duplicates.is_empty() {
        return Ok(topics);
    }
    Err(command_failed(format!("List of topics to reassign contains duplicate entries: [{}]", duplicates.join(", "))))
}
