//! The groups, topics and brokers that a run of `health` is about.

use crate::connection::ConnectionArgs;
use crate::error::CliError;
use logbus_client::{Cluster, Topics, glob_matches};
use logbus_findings::Scope;
use logbus_model::{OFFSETS_TOPIC, partition_for_coordinator};
use logbus_ops::{OpsError, cluster, groups};
use logbus_watch::ClusterSnapshot;
use logbus_watch::diagnosis::Request;

/// Returns all that the typed names match, or `None` without any. A name that matches nothing must not pass the check.
pub(super) fn resolve(connect: &ConnectionArgs, typed: &[String]) -> Result<Option<Scope>, CliError> {
    if typed.is_empty() {
        return Ok(None);
    }
    let (known, has_all_groups) = connect.run(async |cluster| list(&cluster).await)?;

    let mut scope = Scope::default();
    for name in typed {
        let is_match = |known: &&String| glob_matches(name, known);
        let mut groups = Vec::from_iter(known.groups.iter().filter(is_match).cloned());
        let topics = Vec::from_iter(known.topics.iter().filter(is_match).cloned());
        let broker = name.parse().ok().filter(|id| known.brokers.contains(id));

        if groups.is_empty() && topics.is_empty() && broker.is_none() {
            if has_all_groups {
                return Err(CliError::failed(format!("no group, topic or broker is named {name}"))
                    .with_hint("`logbus groups list`, `logbus topics list` and `logbus brokers list` show them"));
            }
            // Its coordinator may be the broker that is down.
            groups.push(name.clone());
        }

        scope.groups.extend(groups);
        scope.topics.extend(topics);
        scope.brokers.extend(broker);
    }
    Ok(Some(scope))
}

/// Returns all subjects of the cluster, and whether every coordinator has listed its groups.
async fn list(cluster: &Cluster) -> Result<(Scope, bool), OpsError> {
    let (metadata, listed) = tokio::join!(cluster.metadata(Topics::All), groups::list_consuming(cluster));
    let (metadata, (listed, unlisted)) = (metadata?, listed?.into_parts());
    let brokers = cluster::all_brokers(cluster, &metadata).await?.nodes;

    let mut coordinators = metadata.topics.get(OFFSETS_TOPIC).into_iter().flat_map(|topic| &topic.partitions);
    let has_all_groups = unlisted.is_empty() && coordinators.all(|partition| partition.leader >= 0);
    let all = Scope {
        groups: listed.into_iter().map(|group| group.group).collect(),
        topics: metadata.topics.keys().cloned().collect(),
        brokers: brokers.iter().map(|broker| broker.id).collect(),
    };
    Ok((all, has_all_groups))
}

/// Leaves the other groups out of the polls, so that a run neither waits for them nor lacks their verdicts.
pub(super) fn narrow(request: &mut Request, scope: &Scope) {
    if scope.topics.is_empty() {
        request.groups = Some(Vec::from_iter(scope.groups.iter().cloned()));
    } else if scope.groups.is_empty() {
        request.topics = Vec::from_iter(scope.topics.iter().cloned());
    }
}

/// Returns the topics that the groups read, and the brokers that store those, the named topics or the groups' commits.
pub(super) fn dependencies(scope: &Scope, cluster: &ClusterSnapshot) -> Scope {
    let groups = cluster.snapshot.groups.iter().filter(|group| scope.groups.contains(&group.id));
    let mut needed = Scope::default();
    needed.topics.extend(groups.flat_map(|group| &group.offsets).map(|offset| offset.topic.clone()));

    for topic in &cluster.snapshot.topics {
        let is_read = scope.topics.contains(&topic.name) || needed.topics.contains(&topic.name);
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let stores_commits = |index| {
            topic.name == OFFSETS_TOPIC && scope.groups.iter().any(|id| partition_for_coordinator(id, count) == index)
        };

        let partitions = topic.partitions.iter().filter(|partition| is_read || stores_commits(partition.index));
        needed.brokers.extend(partitions.flat_map(|partition| &partition.replicas));
    }
    needed
}
