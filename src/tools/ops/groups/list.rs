//! Lists the groups of a cluster.

use std::collections::HashSet;

use serde::Serialize;

use crate::{OpsError, Refusal, Result};
use logbus_client::shortfall::{HEALTH_HINT, Part, Partial, Shortfall};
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

/// Lists the groups of every broker, optionally filtered by state and type. Each broker that did not list its groups is
/// a shortfall. Before Kafka 3.8, every group is of type `Classic`.
pub async fn list(cluster: &Cluster, states: &[String], types: &[String]) -> Result<Partial<Vec<ListedGroup>>> {
    let (mut groups, shortfalls) = list_as_reported(cluster, states, types).await?.into_parts();
    groups.iter_mut().filter(|group| group.kind.is_empty()).for_each(|group| CLASSIC.clone_into(&mut group.kind));
    groups.sort_rows();
    Ok(Partial::new(groups, shortfalls))
}

/// Like [`list`] without filters, for reports and verdicts. It leaves out internal groups.
pub async fn list_consuming(cluster: &Cluster) -> Result<Partial<Vec<ListedGroup>>> {
    let (mut groups, shortfalls) = list(cluster, &[], &[]).await?.into_parts();
    groups.retain(|listed| !listed.is_internal());
    Ok(Partial::new(groups, shortfalls))
}

/// Lists the groups in the order and with the types of the brokers' responses, on which Kafka's tools' output depends.
pub async fn list_as_reported(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<Partial<Vec<ListedGroup>>> {
    let listed = list_once(cluster, states, types).await?;
    if listed.is_complete() {
        return Ok(listed);
    }

    // The groups of a broker that was fenced meanwhile have moved to the others.
    let failed_brokers = Vec::from_iter(listed.shortfalls().iter().filter_map(|shortfall| shortfall.broker));
    match cluster.recent_metadata(&[]).await {
        Ok(metadata) if failed_brokers.iter().any(|id| !metadata.brokers.contains_key(id)) => {
            list_once(cluster, states, types).await
        }
        _ => Ok(listed),
    }
}

/// Returns the shortfall for a group that could not be read.
pub fn unreadable(group: &str, error: impl Into<OpsError>) -> Shortfall {
    let hint = "`logbus groups list` shows the existing groups and their coordinators";
    error.into().into_shortfall(Part::Groups).about(&format!("group {group}")).or_hint(hint)
}

fn unlisted(broker: i32, refusal: Refusal) -> Shortfall {
    let error = refusal.about(format!("cannot list the groups of broker {broker}"));
    error.into_shortfall(Part::Groups).of_broker(broker).or_hint(HEALTH_HINT)
}

async fn list_once(cluster: &Cluster, states: &[String], types: &[String]) -> Result<Partial<Vec<ListedGroup>>> {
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
    let mut shortfalls = Vec::new();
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
                Err(refusal) => shortfalls.push(unlisted(broker, refusal)),
            },
            Err(e) if e.is_unreachable() => {
                let refusal = Refusal { code: ErrorCode::BrokerNotAvailable, message: Some(e.to_string()) };
                shortfalls.push(unlisted(broker, refusal));
            }
            Err(e) => return Err(e.into()),
        }
    }

    // Two brokers may list the same group while its coordinator is moving.
    let mut seen = HashSet::new();
    groups.retain(|group| seen.insert(group.group.clone()));
    Ok(Partial::new(groups, shortfalls))
}
