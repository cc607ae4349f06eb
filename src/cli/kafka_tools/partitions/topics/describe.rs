//! `--describe`: prints topics and their partitions, or only the partitions with a problem.

use std::collections::BTreeSet;
use std::io::{self, Write};

use super::{PROBLEM_FILTERS, existing_topics, illegal_argument};
use crate::action_error::ActionError;
use logbus_client::{ClientError, Cluster, Target, Topics};
use logbus_kafka_common::cluster::{Failure, require_configs};
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::java::hash_map_order_sized;
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, Uuid};
use logbus_ops::configs::Source;
use logbus_ops::topics::{self, DescribedPartition, DescribedTopic, PartitionProblem, Problem};
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;

pub(super) async fn describe(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ActionError> {
    let page = options.number::<i32>("partition-size-limit-per-response")?.unwrap_or(2000);
    let mut names = match options.value("topic-id")? {
        Some(text) => {
            let id: Uuid = text.parse().map_err(|_| illegal_argument(bad_uuid(text)))?;
            if id.is_zero() { existing_topics(cluster, options).await? } else { by_id(cluster, options, id).await? }
        }
        None => existing_topics(cluster, options).await?,
    };
    hash_map_order_sized(&mut names, |name| name);
    let metadata = cluster.metadata(Topics::None).await.map_err(|e| Failure::from_ops_error(&e.into(), "listNodes"))?;
    let live: BTreeSet<i32> = metadata.brokers.into_keys().collect();
    let found = topics::describe(cluster, Some(&names), page).await;
    let mut found = found.map_err(|e| Failure::from_ops_error(&e, "describeTopics"))?;
    let view = DescribeFilter::from_options(options, live);
    report::set_kind(view.kind());
    let has_topics = !names.is_empty();
    for name in names {
        let Some(at) = found.iter().position(|(found, _)| *found == name) else { continue };
        let topic = found.swap_remove(at).1.map_err(Failure::from)?;
        require_configs(cluster, &topic).await.map_err(|e| Failure::from_ops_error(&e, "describeConfigs"))?;
        view.report_rows(&topic);
        view.print(&topic, out)?;
    }
    if has_topics {
        out.flush()?;
        let confirmed = wait_for_controller(cluster).await;
        confirmed.map_err(|e| Failure::from_ops_error(&e.into(), "listPartitionReassignments"))?;
    }
    // Runbooks take an empty result of a filter as proof that the whole cluster is healthy.
    if !view.problems.is_empty() && !options.has("topic") && !options.has("topic-id") {
        let visibility = cluster.visibility().await.map_err(|e| Failure::from_ops_error(&e.into(), "listTopics"))?;
        if let Some(gap) = visibility.ignoring_cluster().ignoring_groups().gap() {
            out.flush()?;
            report::missing(&gap);
            if !report::is_json() {
                note!("WARNING: {gap}");
            }
        }
    }
    Ok(())
}

/// Fails if no controller responds. Kafka's tool lists the reassignments, so it never succeeds on the stale metadata of a
/// cluster that has lost its quorum.
async fn wait_for_controller(cluster: &Cluster) -> Result<(), ClientError> {
    let request = ListPartitionReassignmentsRequest { topics: Some(Vec::new()), ..Default::default() };
    match cluster.request(Target::Controller, &request).await {
        Ok(response) if response.error_code == ErrorCode::RequestTimedOut.code() => {
            Err(ClientError::refused("cannot list reassignments", ErrorCode::RequestTimedOut, response.error_message))
        }
        Err(error) if error.is_unreachable() => Err(error),
        // Like Kafka's tool, accept a cluster that denies the request or does not support it.
        _ => Ok(()),
    }
}

/// Returns the error of `Uuid.fromString` for an invalid UUID.
fn bad_uuid(text: &str) -> String {
    if text.len() > 24 {
        let prefix: String = text.chars().take(24).collect();
        return format!("Input string with prefix `{prefix}` is too long to be decoded as a base64 UUID");
    }
    let bytes = text.trim_end_matches('=').len() * 3 / 4;
    format!(
        "Input string `{text}` decoded as {bytes} bytes, which is not equal to the expected 16 bytes of a base64-encoded UUID"
    )
}

async fn by_id(cluster: &Cluster, options: &Options, id: Uuid) -> Result<Vec<String>, ActionError> {
    let metadata = cluster.metadata(Topics::All).await.map_err(|e| Failure::from_ops_error(&e.into(), "listTopics"))?;
    let hidden = |internal: bool| internal && options.has("exclude-internal");
    match metadata.topics.into_values().find(|topic| topic.id == id && !hidden(topic.internal)) {
        Some(topic) => Ok(vec![topic.name]),
        None if options.has("if-exists") => Ok(Vec::new()),
        None => Err(illegal_argument(format!("TopicId '{id}' does not exist as expected")).into()),
    }
}

/// The filter that selects which lines `--describe` prints.
struct DescribeFilter {
    problems: Vec<PartitionProblem>,
    overrides_only: bool,
    live: BTreeSet<i32>,
}

impl DescribeFilter {
    fn from_options(options: &Options, live: BTreeSet<i32>) -> DescribeFilter {
        let problems =
            PROBLEM_FILTERS.into_iter().filter(|(name, _)| options.has(name)).map(|(_, problem)| problem).collect();
        DescribeFilter { problems, overrides_only: options.has("topics-with-overrides"), live }
    }

    fn kind(&self) -> &'static str {
        if self.problems.is_empty() { "described-topics" } else { "partition-problems" }
    }

    fn report_rows(&self, topic: &DescribedTopic) {
        let min_isr = topic.min_isr();
        if self.problems.is_empty() {
            let has_overrides = topic.configs.iter().any(|entry| entry.source != Source::Default);
            if has_overrides || !self.overrides_only {
                report::row(self.kind(), || topic);
            }
            return;
        }
        let has_problem =
            |p: &&DescribedPartition| self.problems.iter().any(|which| p.has(*which, min_isr, &self.live));
        for partition in topic.partitions.iter().filter(has_problem) {
            report::row(self.kind(), || Problem { topic: topic.name.clone(), partition: partition.clone(), min_isr });
        }
    }

    fn print(&self, topic: &DescribedTopic, out: &mut dyn Write) -> io::Result<()> {
        // The Java client stores all configs in a hash map, and the tool filters them in that order.
        let mut configs: Vec<_> = topic.configs.iter().collect();
        hash_map_order_sized(&mut configs, |entry| &entry.name);
        let overrides = || configs.iter().filter(|entry| entry.source != Source::Default);
        if self.problems.is_empty() && !(self.overrides_only && overrides().next().is_none()) {
            write!(out, "Topic: {}", topic.name)?;
            if !topic.id.is_zero() {
                write!(out, "\tTopicId: {}", topic.id)?;
            }
            let configs: Vec<String> = overrides()
                .map(|entry| format!("{}={}", entry.name, entry.value.as_deref().unwrap_or("null")))
                .collect();
            writeln!(
                out,
                "\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}",
                topic.partitions.len(),
                topic.replication_factor(),
                configs.join(",")
            )?;
        }
        if self.overrides_only {
            return Ok(());
        }
        let min_isr = topic.min_isr();
        for partition in &topic.partitions {
            let has = |problem: &PartitionProblem| partition.has(*problem, min_isr, &self.live);
            if self.problems.is_empty() || self.problems.iter().any(has) {
                writeln!(out, "{}", partition_line(&topic.name, partition))?;
            }
        }
        Ok(())
    }
}

fn partition_line(topic: &str, partition: &DescribedPartition) -> String {
    let ids = |ids: &[i32]| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let known = |list: &Option<Vec<i32>>| list.as_deref().map_or_else(|| "N/A".to_owned(), ids);
    format!(
        "\tTopic: {topic}\tPartition: {}\tLeader: {}\tReplicas: {}\tIsr: {}\tElr: {}\tLastKnownElr: {}",
        partition.partition,
        partition.leader.map_or_else(|| "none".to_owned(), |id| id.to_string()),
        ids(&partition.replicas),
        ids(&partition.isr),
        known(&partition.elr),
        known(&partition.last_known_elr),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_line_matches_kafka() {
        let partition = DescribedPartition { partition: 1, replicas: vec![2, 1], ..Default::default() };
        assert_eq!(
            partition_line("t", &partition),
            "\tTopic: t\tPartition: 1\tLeader: none\tReplicas: 2,1\tIsr: \tElr: N/A\tLastKnownElr: N/A"
        );
        let partition = DescribedPartition {
            leader: Some(1),
            replicas: vec![1, 2],
            isr: vec![1],
            elr: Some(vec![2]),
            last_known_elr: Some(vec![]),
            ..Default::default()
        };
        assert_eq!(
            partition_line("t", &partition),
            "\tTopic: t\tPartition: 0\tLeader: 1\tReplicas: 1,2\tIsr: 1\tElr: 2\tLastKnownElr: "
        );
    }
}
