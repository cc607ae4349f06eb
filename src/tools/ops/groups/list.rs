//! Lists the groups of a cluster.

use std::collections::HashSet;

use serde::Serialize;

use crate::{Refusal, Result};
use logbus_client::{Capability, ClientError, Cluster, Target};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_tasks::JoinSet;
use logbus_wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse};

const CLASSIC: &str = "Classic";

/// A group from a ListGroups response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ListedGroup {
    /// `group.id`.
    pub group: String,
    /// `Classic`, `Consumer`, `Share`, `Streams`. Brokers older than 3.8 do not report it: see [`list`].
    #[serde(rename = "type")]
    pub kind: String,
    /// `consumer`, `connect`, …; empty for groups that only hold offsets.
    pub protocol_type: String,
    /// `Stable`, `Empty`, …; empty from brokers older than 2.6.
    pub state: String,
    /// Broker ID of the coordinator.
    pub coordinator: i32,
}

impl ListedGroup {
    /// Returns whether logbus keeps its own state in the group, as a standby does. Such a group consumes nothing.
    pub fn is_internal(&self) -> bool {
        self.group == super::translated::STANDBY_GROUP
    }
}

/// Lists the groups of every broker, optionally filtered by state and type. Also returns the brokers that failed to
/// respond, so that callers can tell when the list is incomplete. Before Kafka 3.8, every group is of type `Classic`.
pub async fn list(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<(Vec<ListedGroup>, Vec<(i32, Refusal)>)> {
    let (mut groups, failed_brokers) = list_unsorted(cluster, states, types).await?;
    groups.iter_mut().filter(|group| group.kind.is_empty()).for_each(|group| CLASSIC.clone_into(&mut group.kind));
    groups.sort_rows();
    Ok((groups, failed_brokers))
}

/// Like [`list`] without filters, for reports and verdicts. It leaves out internal groups.
///
/// # Errors
/// See [`list`].
pub async fn list_consuming(cluster: &Cluster) -> Result<(Vec<ListedGroup>, Vec<(i32, Refusal)>)> {
    let (mut groups, failed_brokers) = list(cluster, &[], &[]).await?;
    groups.retain(|listed| !listed.is_internal());
    Ok((groups, failed_brokers))
}

/// Like [`list`], but ordered by broker and then in response order, as Kafka's tools print them.
///
/// # Errors
/// See [`list`].
pub async fn list_unsorted(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<(Vec<ListedGroup>, Vec<(i32, Refusal)>)> {
    let (groups, failed_brokers) = list_once(cluster, states, types).await?;
    if failed_brokers.is_empty() {
        return Ok((groups, failed_brokers));
    }

    // The groups of a broker that was fenced meanwhile have moved to the others.
    match cluster.recent_metadata(&[]).await {
        Ok(metadata) if failed_brokers.iter().any(|(id, _)| !metadata.brokers.contains_key(id)) => {
            list_once(cluster, states, types).await
        }
        _ => Ok((groups, failed_brokers)),
    }
}

async fn list_once(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<(Vec<ListedGroup>, Vec<(i32, Refusal)>)> {
    let metadata = cluster.recent_metadata(&[]).await?;
    let selects_all = types.iter().any(|kind| kind.eq_ignore_ascii_case(CLASSIC));
    let types = if selects_all && !cluster.supports(Capability::GroupTypes).await? { &[] } else { types };
    let mut requests = JoinSet::new();
    for &broker in metadata.brokers.keys() {
        let request = ListGroupsRequest { states_filter: states.to_vec(), types_filter: types.to_vec() };
        let cluster = cluster.clone();
        requests.spawn(async move { (broker, cluster.request(Target::Broker(broker), &request).await) });
    }
    let mut responses: Vec<(i32, Result<ListGroupsResponse, ClientError>)> = requests.join_all().await;
    responses.sort_rows_by_key(|(broker, _)| *broker);
    let mut groups = Vec::new();
    let mut failed_brokers = Vec::new();
    for (broker, response) in responses {
        match response {
            Ok(response) => match Refusal::check(response.error_code, None) {
                Ok(()) => groups.extend(response.groups.into_iter().map(|g| ListedGroup {
                    group: g.group_id,
                    kind: g.group_type,
                    protocol_type: g.protocol_type,
                    state: g.group_state,
                    coordinator: broker,
                })),
                Err(refusal) => failed_brokers.push((broker, refusal)),
            },
            Err(e) if e.is_unreachable() => {
                failed_brokers
                    .push((broker, Refusal { code: ErrorCode::BrokerNotAvailable, message: Some(e.to_string()) }));
            }
            Err(e) => return Err(e.into()),
        }
    }
    // Two brokers may list the same group while its coordinator is moving.
    let mut seen = HashSet::new();
    groups.retain(|group| seen.insert(group.group.clone()));
    Ok((groups, failed_brokers))
}
