//! Describes groups: state, coordinator, members and assignments.

use std::collections::BTreeMap;

use serde::Serialize;

use super::ListedGroup;
use super::coordinator::find_coordinator;
use crate::Result;
use logbus_client::{
    At, BoxFuture, Broker, ClientError, Cluster, ErrorKind, Permission, Target, assignor, side_by_side,
};
use logbus_model::{CollectRows as _, ErrorCode, SortRows as _};
use logbus_tasks::JoinSet;
use logbus_wire::messages::consumer_group_describe::{self, Assignment, ConsumerGroupDescribeRequest};
use logbus_wire::messages::describe_groups::{self, DescribeGroupsRequest};

/// Maximum number of groups per request.
const MAX_GROUPS_PER_REQUEST: usize = 500;

/// A group with its members.
#[derive(Clone, Debug, Serialize)]
pub struct DescribedGroup {
    /// `group.id`.
    pub group: String,
    /// `Classic`, `Consumer`, `Share` or `Streams`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// `Stable`, `Empty`, `Dead`, …
    pub state: String,
    /// `consumer` for consumer groups.
    pub protocol_type: String,
    /// Name of the partition assignor.
    pub assignor: String,
    /// Broker ID of the coordinator.
    pub coordinator: i32,
    /// The coordinator's `host:port`.
    pub coordinator_address: String,
    /// Epoch of the group (KIP-848).
    pub group_epoch: Option<i32>,
    /// Epoch of the target assignment (KIP-848).
    pub assignment_epoch: Option<i32>,
    /// Members, sorted by ID.
    pub members: Vec<Member>,
}

/// A member of a group.
#[derive(Clone, Debug, Serialize)]
pub struct Member {
    /// Member ID.
    pub id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// Client host, with Kafka's leading slash.
    pub host: String,
    /// Subscribed topics, including those without assigned partitions. Excludes regex subscriptions.
    pub subscribed: Vec<String>,
    /// Current assignment.
    pub assignment: Vec<At>,
    /// Target assignment (KIP-848).
    pub target: Vec<At>,
    /// Member epoch (KIP-848).
    pub epoch: Option<i32>,
    /// Whether the member uses the consumer protocol. Set only in groups of type `Consumer` (KIP-848).
    pub upgraded: Option<bool>,
}

impl DescribedGroup {
    /// Returns whether this is a share group (KIP-932).
    pub fn is_share(&self) -> bool {
        self.kind == "Share"
    }

    /// Returns whether the group has no members, so that its offsets can be reset.
    pub fn is_inactive(&self) -> bool {
        matches!(self.state.as_str(), "Empty" | "Dead")
    }
}

/// Describes several groups and returns a separate result for each.
pub async fn describe(
    cluster: &Cluster,
    groups: &[String],
) -> Result<Vec<(String, Result<DescribedGroup, ClientError>)>> {
    let mut found = describe_in_batches(cluster, groups).await;

    // One at a time, so that an unreachable cluster is waited for only once.
    let mut described = Vec::with_capacity(groups.len());
    for group in groups {
        let result = match found.remove(group) {
            Some(found) => Ok(found),
            None => describe_one(cluster, group).await,
        };
        match result {
            Err(e) if e.is_unreachable() => return Err(e.into()),
            result => described.push((group.clone(), result)),
        }
    }
    Ok(described)
}

/// Describes the groups that are of the consumer or the classic type, with two requests to each coordinator. It leaves
/// out every group that has an error, because only [`describe_one`] retries. A single group is left to that too.
async fn describe_in_batches(cluster: &Cluster, groups: &[String]) -> BTreeMap<String, DescribedGroup> {
    if groups.len() <= 1 {
        return BTreeMap::new();
    }
    let Ok((coordinators, metadata)) = tokio::try_join!(cluster.coordinators(groups), cluster.recent_metadata(&[]))
    else {
        return BTreeMap::new();
    };
    let Some(coordinators) = coordinators else { return describe_side_by_side(cluster, groups).await };

    let mut by_coordinator: BTreeMap<i32, Vec<String>> = BTreeMap::new();
    for (group, coordinator) in coordinators {
        by_coordinator.entry(coordinator).or_default().push(group);
    }

    let mut requests = JoinSet::new();
    for (coordinator, names) in by_coordinator {
        let Some(address) = metadata.brokers.get(&coordinator).map(Broker::address) else { continue };
        for names in names.chunks(MAX_GROUPS_PER_REQUEST) {
            let cluster = cluster.clone();
            let names = names.to_vec();
            let location = (coordinator, address.clone());
            requests.spawn(async move { describe_as_both_types(&cluster, location, &names).await });
        }
    }
    requests.join_all().await.into_iter().flatten().map(|group| (group.group.clone(), group)).to_map()
}

/// Serves brokers before Kafka 3.0, which find one coordinator for each request.
async fn describe_side_by_side(cluster: &Cluster, groups: &[String]) -> BTreeMap<String, DescribedGroup> {
    let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
    for group in groups {
        requests.push(Box::pin(describe_one(cluster, group)));
    }
    side_by_side(requests).await.into_iter().flatten().map(|group| (group.group.clone(), group)).to_map()
}

async fn describe_as_both_types(
    cluster: &Cluster,
    coordinator: (i32, String),
    names: &[String],
) -> Vec<DescribedGroup> {
    let (as_consumer, as_classic) = tokio::join!(
        send_describe_request(cluster, coordinator.0, true, names),
        send_describe_request(cluster, coordinator.0, false, names)
    );
    let mut as_consumer = as_consumer.map(|results| results.into_iter().to_map());

    let mut described = Vec::with_capacity(names.len());
    for (name, classic) in as_classic.unwrap_or_default() {
        let consumer = match &mut as_consumer {
            Ok(results) => results.remove(&name),
            Err(error) => Some(Err(error.clone())),
        };
        if let Some(Ok(group)) = consumer.map(|consumer| by_type(consumer, classic)) {
            described.push(group.with_coordinator(coordinator.clone()));
        }
    }
    described
}

/// Chooses between the results of both APIs. Kafka 3.8 and 3.9 advertise the newer one, but have it disabled.
fn by_type(
    as_consumer: Result<DescribedGroup, ClientError>,
    as_classic: Result<DescribedGroup, ClientError>,
) -> Result<DescribedGroup, ClientError> {
    match as_consumer {
        Err(e) if matches!(e.kind(), ErrorKind::Unsupported | ErrorKind::Absent) => as_classic,
        other => other,
    }
}

/// Describes one group with the API for its type.
///
/// # Errors
/// Returns [`ClientError::Refused`] with GROUP_ID_NOT_FOUND if the group does not exist. Older brokers return the state
/// `Dead` instead.
pub async fn describe_one(cluster: &Cluster, group: &str) -> Result<DescribedGroup, ClientError> {
    let coordinator = find_coordinator(cluster, group).await?;
    let (as_consumer, as_classic) =
        tokio::join!(describe_consumer_group(cluster, group), describe_classic_group(cluster, group));
    let found = by_type(as_consumer, as_classic);
    found.map(|described| described.with_coordinator(coordinator))
}

/// Describes several groups of any type and returns a separate result for each. An unreachable coordinator fails only
/// its own groups.
pub async fn describe_any(
    cluster: &Cluster,
    groups: &[String],
) -> Result<Vec<(String, Result<DescribedGroup, ClientError>)>> {
    cluster.recent_metadata(&[]).await?;
    let mut found = describe_in_batches(cluster, groups).await;

    let mut described = Vec::with_capacity(groups.len());
    for group in groups {
        let result = match found.remove(group).filter(|found| found.state != "Dead") {
            Some(found) => Ok(found),
            None => describe_any_type(cluster, group).await,
        };
        described.push((group.clone(), result));
    }
    Ok(described)
}

/// Describes one group of any type.
///
/// # Errors
/// Returns [`ClientError::Refused`] with GROUP_ID_NOT_FOUND if the group does not exist.
pub async fn describe_any_type(cluster: &Cluster, group: &str) -> Result<DescribedGroup, ClientError> {
    let result = describe_one(cluster, group).await;
    // The consumer and classic APIs do not see share and streams groups. New brokers report them as not found, old ones
    // as dead.
    let is_missing = match &result {
        Ok(found) => found.state == "Dead",
        Err(e) => e.code() == Some(ErrorCode::GroupIdNotFound),
    };
    if !is_missing {
        return result;
    }
    // A cluster that does not support a group type has no such group.
    let is_inconclusive = |error: &ClientError| matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unreachable);
    match super::share::describe(cluster, group).await {
        Err(error) if !is_inconclusive(&error) => {}
        share => return share,
    }
    match super::streams::describe(cluster, group).await {
        Err(error) if !is_inconclusive(&error) => {}
        streams => return streams.map(super::streams::StreamsGroup::into_described),
    }
    result.and_then(|_dead| Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupIdNotFound, None)))
}

impl DescribedGroup {
    /// Sets the coordinator and sorts the members.
    pub(super) fn with_coordinator(mut self, (coordinator, address): (i32, String)) -> DescribedGroup {
        self.coordinator = coordinator;
        self.coordinator_address = address;
        self.members.sort_rows_by(|a, b| a.id.cmp(&b.id));
        self
    }
}

fn flatten(assignment: Assignment) -> Vec<At> {
    let mut all: Vec<At> = assignment
        .topic_partitions
        .into_iter()
        .flat_map(|t| t.partitions.into_iter().map(move |p| (t.topic_name.clone(), p)))
        .collect();
    all.sort_rows();
    all
}

/// Describes listed groups with batched requests to each coordinator, and returns a separate result for each. Omits
/// groups that were deleted since the listing.
pub async fn describe_listed(
    cluster: &Cluster,
    listed: &[ListedGroup],
) -> Result<Vec<(String, Result<DescribedGroup, ClientError>)>> {
    let metadata = cluster.recent_metadata(&[]).await?;
    let mut requests = JoinSet::new();
    let mut by_coordinator: BTreeMap<(i32, bool), Vec<String>> = BTreeMap::new();
    let is_batchable = |group: &&ListedGroup| !["share", "streams"].contains(&group.kind.to_lowercase().as_str());
    // With Describe on the cluster, a principal can list groups that it may not describe.
    let (denied, allowed): (Vec<&ListedGroup>, Vec<&ListedGroup>) =
        listed.iter().partition(|listed| cluster.was_denied(&Permission::DescribeGroup(listed.group.clone())));
    let (batchable, others): (Vec<&ListedGroup>, Vec<&ListedGroup>) = allowed.into_iter().partition(is_batchable);
    for group in batchable {
        by_coordinator.entry((group.coordinator, group.kind == "Consumer")).or_default().push(group.group.clone());
    }
    for ((coordinator, is_consumer), names) in by_coordinator {
        let address = metadata.brokers.get(&coordinator).map(Broker::address).unwrap_or_default();
        for names in names.chunks(MAX_GROUPS_PER_REQUEST) {
            let cluster = cluster.clone();
            let names = names.to_vec();
            let location = (coordinator, address.clone());
            requests.spawn(async move { describe_batch(&cluster, location, is_consumer, names).await });
        }
    }
    let mut described = Vec::with_capacity(listed.len());
    while let Some(done) = requests.join_next().await {
        described.extend(done.unwrap_or_default());
    }

    let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
    for ListedGroup { group, kind, .. } in others {
        requests.push(Box::pin(async move {
            let result = if kind.eq_ignore_ascii_case("share") {
                super::share::describe(cluster, group).await
            } else {
                super::streams::describe(cluster, group).await.map(super::streams::StreamsGroup::into_described)
            };
            (group.clone(), result)
        }));
    }
    described.extend(side_by_side(requests).await);

    for (group, result) in &described {
        if result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::GroupAuthorizationFailed)) {
            cluster.record_denial(Permission::DescribeGroup(group.clone()));
        }
    }
    described.extend(denied.into_iter().map(|ListedGroup { group, .. }| {
        let subject = format!("cannot describe group {group}");
        (group.clone(), Err(ClientError::refused(subject, ErrorCode::GroupAuthorizationFailed, None)))
    }));
    described.retain(|(_, result)| match result {
        Ok(group) => group.state != "Dead",
        Err(e) => e.code() != Some(ErrorCode::GroupIdNotFound),
    });
    described.sort_rows_by(|(a, _), (b, _)| a.cmp(b));
    Ok(described)
}

/// Describes groups that have the same type and coordinator. Groups that the coordinator does not recognize are retried
/// individually.
async fn describe_batch(
    cluster: &Cluster,
    coordinator: (i32, String),
    is_consumer: bool,
    names: Vec<String>,
) -> Vec<(String, Result<DescribedGroup, ClientError>)> {
    let results = match send_describe_request(cluster, coordinator.0, is_consumer, &names).await {
        Ok(results) => results,
        Err(e) => return names.into_iter().map(|name| (name, Err(e.clone()))).collect(),
    };
    let mut described = Vec::with_capacity(results.len());
    for (name, result) in results {
        let result = match result {
            Err(e) if e.code().is_some() && e.kind() != ErrorKind::Denied => describe_one(cluster, &name).await,
            result => result.map(|group| group.with_coordinator(coordinator.clone())),
        };
        described.push((name, result));
    }
    described
}

async fn send_describe_request(
    cluster: &Cluster,
    coordinator: i32,
    is_consumer: bool,
    names: &[String],
) -> Result<Vec<(String, Result<DescribedGroup, ClientError>)>, ClientError> {
    let connection = cluster.connection(Target::Broker(coordinator)).await?;
    let group_ids = names.to_vec();
    Ok(if is_consumer {
        let request = ConsumerGroupDescribeRequest { group_ids, include_authorized_operations: false };
        let groups = connection.send(&request).await?.groups;
        groups.into_iter().map(|group| (group.group_id.clone(), from_consumer_group(group))).collect()
    } else {
        let request = DescribeGroupsRequest { groups: group_ids, include_authorized_operations: false };
        let groups = connection.send(&request).await?.groups;
        groups.into_iter().map(|group| (group.group_id.clone(), from_classic_group(group))).collect()
    })
}

async fn describe_consumer_group(cluster: &Cluster, group: &str) -> Result<DescribedGroup, ClientError> {
    let request =
        ConsumerGroupDescribeRequest { group_ids: vec![group.to_owned()], include_authorized_operations: false };
    let response = cluster.request(Target::Group(group), &request).await?;
    match response.groups.into_iter().next() {
        Some(group) => from_consumer_group(group),
        None => Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupIdNotFound, None)),
    }
}

fn from_consumer_group(g: consumer_group_describe::DescribedGroup) -> Result<DescribedGroup, ClientError> {
    ClientError::check(g.error_code, g.error_message.as_deref(), || format!("cannot describe group {}", g.group_id))?;
    let member = |m: consumer_group_describe::Member| Member {
        id: m.member_id,
        instance_id: m.instance_id,
        client_id: m.client_id,
        host: m.client_host,
        subscribed: m.subscribed_topic_names,
        assignment: flatten(m.assignment),
        target: flatten(m.target_assignment),
        epoch: Some(m.member_epoch),
        upgraded: (m.member_type >= 0).then_some(m.member_type == 1),
    };
    Ok(DescribedGroup {
        group: g.group_id,
        kind: "Consumer",
        state: g.group_state,
        protocol_type: "consumer".into(),
        assignor: g.assignor_name,
        coordinator: -1,
        coordinator_address: String::new(),
        group_epoch: Some(g.group_epoch),
        assignment_epoch: Some(g.assignment_epoch),
        members: g.members.into_iter().map(member).collect(),
    })
}

async fn describe_classic_group(cluster: &Cluster, group: &str) -> Result<DescribedGroup, ClientError> {
    let request = DescribeGroupsRequest { groups: vec![group.to_owned()], include_authorized_operations: false };
    let response = cluster.request(Target::Group(group), &request).await?;
    match response.groups.into_iter().next() {
        Some(group) => from_classic_group(group),
        None => Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupIdNotFound, None)),
    }
}

fn from_classic_group(g: describe_groups::DescribedGroup) -> Result<DescribedGroup, ClientError> {
    ClientError::check(g.error_code, g.error_message.as_deref(), || format!("cannot describe group {}", g.group_id))?;
    let is_consumer = g.protocol_type == "consumer";
    let member = |m: describe_groups::DescribedGroupMember| Member {
        id: m.member_id,
        instance_id: m.group_instance_id,
        client_id: m.client_id,
        host: m.client_host,
        // Other protocols, such as Kafka Connect's, use different formats for these fields.
        subscribed: if is_consumer {
            assignor::decode_subscription(m.member_metadata).unwrap_or_default()
        } else {
            vec![]
        },
        assignment: if is_consumer {
            assignor::decode_assignment(m.member_assignment).unwrap_or_default()
        } else {
            vec![]
        },
        target: Vec::new(),
        epoch: None,
        upgraded: None,
    };
    Ok(DescribedGroup {
        group: g.group_id,
        kind: "Classic",
        state: g.group_state,
        protocol_type: g.protocol_type,
        assignor: g.protocol_data,
        coordinator: -1,
        coordinator_address: String::new(),
        group_epoch: None,
        assignment_epoch: None,
        members: g.members.into_iter().map(member).collect(),
    })
}
