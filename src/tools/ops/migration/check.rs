//! The checks of the running cluster before a migration.

use std::collections::BTreeSet;

use serde::Serialize;

use super::{NodeStorage, Software, Status, dynamic_configs, power_cuts, tiered, topic_configs, versions};
use crate::Result;
use crate::doctor::Health;
use crate::restart::{self, Reason};
use crate::topics;
use logbus_client::Cluster;
use logbus_model::plural;

/// Maximum number of partitions per request.
const PARTITIONS_PER_REQUEST: i32 = 2_000;
/// Maximum number of topic names in a finding.
const MAX_NAMES: usize = 5;

/// The result of one check. One that has failed blocks the migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the check.
    pub check: &'static str,
    /// The result.
    pub health: Health,
    /// The nodes that it is about. Empty for the whole cluster.
    pub nodes: Vec<i32>,
    /// What was found.
    pub detail: String,
    /// What to do about it.
    pub hint: Option<String>,
}

impl Finding {
    /// Creates a finding about the whole cluster.
    pub fn new(check: &'static str, health: Health, detail: impl Into<String>) -> Finding {
        Finding { check, health, nodes: Vec::new(), detail: detail.into(), hint: None }
    }

    /// Adds what to do about it.
    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> Finding {
        Finding { hint: Some(hint.into()), ..self }
    }

    pub(super) fn about(self, node: i32) -> Finding {
        Finding { nodes: vec![node], ..self }
    }
}

/// The findings about a node's `server.properties`.
#[derive(Clone, Debug)]
pub struct NodeFile {
    /// `node.id`.
    pub id: i32,
    /// The findings.
    pub findings: Vec<Finding>,
}

/// Checks whether the cluster can move to `to`. `max_level` returns the highest level of a feature that logbus supports.
/// Findings that differ only in their node are merged.
/// A tiered topic passes only if `storage` shows that every broker can read it.
///
/// # Errors
/// [`crate::OpsError`] if the cluster does not respond.
pub async fn check(
    cluster: &Cluster,
    status: &Status,
    to: Software,
    files: &[NodeFile],
    storage: &[NodeStorage],
    max_level: fn(&str) -> i16,
) -> Result<Vec<Finding>> {
    let mut findings = check_nodes(status);
    findings.push(check_quorum(status));
    if status.stable {
        findings.push(check_availability(cluster, status).await?);
    }
    findings.extend(power_cuts::check(cluster, status, to).await);
    if to == Software::Logbus {
        let (described, unreadable) = describe_topics(cluster).await?;
        findings.extend(versions::check_for_logbus(cluster, status, &described, max_level).await?);
        findings.extend(tiered::check(cluster, status, to, &described, unreadable, storage).await);
        findings.extend(topic_configs::check(&described));
        findings.extend(dynamic_configs::check(cluster, status).await);
        findings.extend(check_files(status, files));
    } else if status.stable {
        findings.push(versions::check_for_kafka(cluster).await?);
        let (described, unreadable) = describe_topics(cluster).await?;
        findings.extend(tiered::check(cluster, status, to, &described, unreadable, storage).await);
    }
    let mut merged: Vec<Finding> = Vec::new();
    for finding in findings {
        match merged.iter_mut().find(|other| (other.check, &other.detail) == (finding.check, &finding.detail)) {
            Some(same) => same.nodes.extend(finding.nodes),
            None => merged.push(finding),
        }
    }
    Ok(merged)
}

/// Returns the topics that can be described, and the number of the others.
async fn describe_topics(cluster: &Cluster) -> Result<(Vec<topics::DescribedTopic>, usize)> {
    let described = topics::describe(cluster, None, PARTITIONS_PER_REQUEST).await?;
    let unreadable = described.iter().filter(|(_, topic)| topic.is_err()).count();
    Ok((described.into_iter().filter_map(|(_, topic)| topic.ok()).collect(), unreadable))
}

pub(super) fn names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    let more = if names.len() > MAX_NAMES { format!(" and {} more", names.len() - MAX_NAMES) } else { String::new() };
    names[..names.len().min(MAX_NAMES)].join(", ") + &more
}

fn check_nodes(status: &Status) -> Vec<Finding> {
    if status.stable {
        return vec![Finding::new("nodes", Health::Ok, format!("{} in sync", plural(status.nodes.len(), "node")))];
    }
    let problems = status.nodes.iter().flat_map(|node| node.problems.iter().map(|problem| (node.id, problem)));
    let finding = |(id, problem): (i32, &String)| {
        Finding::new("nodes", Health::Failed, problem).about(id).with_hint("see `logbus health`")
    };
    problems.map(finding).collect()
}

fn check_quorum(status: &Status) -> Finding {
    let voters = status.voters().count();
    let combined = status.voters().filter(|node| node.broker).count();
    let layout = format!("{}, {combined} of them on brokers", plural(voters, "voter"));
    if voters.is_multiple_of(2) {
        Finding::new("quorum", Health::Failed, format!("{layout}: halfway, neither software would have a majority"))
            .with_hint("add or remove a voter, or stop the whole cluster for the migration")
    } else if voters == 1 {
        Finding::new("quorum", Health::Warning, format!("{layout}: there is no active controller while it restarts"))
    } else {
        Finding::new("quorum", Health::Ok, layout)
    }
}

async fn check_availability(cluster: &Cluster, status: &Status) -> Result<Finding> {
    const CHECK: &str = "replication";
    let mut topics = BTreeSet::new();
    for node in status.nodes.iter().filter(|node| node.broker) {
        for reason in restart::check(cluster, node.id).await?.0.reasons {
            match reason {
                Reason::OnlyReplica { topic, .. }
                | Reason::LastInSync { topic, .. }
                | Reason::UnderMinIsr { topic, .. } => _ = topics.insert(topic),
                Reason::Reassignment { topic, partition } => {
                    let detail = format!("{topic}-{partition} is being reassigned");
                    let hint = "wait for it with `logbus wait --until no-moves`";
                    return Ok(Finding::new(CHECK, Health::Failed, detail).with_hint(hint));
                }
                Reason::Unanswered { who } => return Ok(Finding::new(CHECK, Health::Failed, who)),
                // The handover gives up the majority on purpose.
                Reason::QuorumMajority { .. } => {}
            }
        }
    }
    if topics.is_empty() {
        return Ok(Finding::new(CHECK, Health::Ok, "every partition stays writable while a broker restarts"));
    }
    let detail = format!("not writable while a broker restarts: {}", names(topics.iter().map(String::as_str)));
    Ok(Finding::new(CHECK, Health::Warning, detail).with_hint("give them more replicas than min.insync.replicas"))
}

fn check_files(status: &Status, files: &[NodeFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in &status.nodes {
        match files.iter().find(|file| file.id == node.id) {
            Some(file) => findings.extend(file.findings.iter().map(|finding| finding.clone().about(node.id))),
            None => findings.push(
                Finding::new("config", Health::Failed, "not checked")
                    .about(node.id)
                    .with_hint("pass the server.properties of every node"),
            ),
        }
    }
    let unknown = files.iter().filter(|file| status.nodes.iter().all(|node| node.id != file.id));
    let detail = "the cluster has no broker or voter with this node.id";
    findings.extend(unknown.map(|file| Finding::new("config", Health::Failed, detail).about(file.id)));
    findings
}

#[cfg(test)]
mod tests {
    use super::super::Node;
    use super::*;

    fn voters(count: i32) -> Status {
        let nodes = (1..=count).map(|id| Node { id, controller: true, ..Node::default() }).collect();
        Status { stable: true, active_controller: 1, nodes }
    }

    #[test]
    fn an_even_number_of_voters_blocks_the_migration() {
        let health = [1, 2, 3, 4, 5].map(|count| check_quorum(&voters(count)).health);
        assert_eq!(health, [Health::Warning, Health::Failed, Health::Ok, Health::Failed, Health::Ok]);
    }

    #[test]
    fn a_node_without_a_file_and_a_file_without_a_node_both_fail() {
        let findings = check_files(&voters(1), &[NodeFile { id: 7, findings: Vec::new() }]);
        let found: Vec<_> = findings.iter().map(|finding| (finding.health, finding.nodes[0])).collect();
        assert_eq!(found, [(Health::Failed, 1), (Health::Failed, 7)]);
    }
}
