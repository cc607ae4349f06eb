//! The resources that an action touches, and the checks that the runner makes on them.

use std::collections::{BTreeMap, BTreeSet};

use crate::Result;
use logbus_client::{ClientError, Cluster, ErrorKind, Target, Topics};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{CollectRows as _, ErrorCode, Uuid};
use logbus_wire::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use logbus_wire::messages::describe_groups::DescribeGroupsRequest;
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

/// The resources that an action touches.
#[derive(Default)]
pub struct Resources {
    /// The existing topics that the plan refers to. None of them may be recreated between preview and run.
    pub topics: Vec<String>,
    /// The type and name of each resource that loses data. The profile must not protect it.
    pub at_risk: Vec<(&'static str, String)>,
    /// An operation that ACLs must allow on all the topics. Set it if a denial could otherwise stop the run halfway.
    pub topic_operation: Option<Operation>,
}

impl Resources {
    /// Returns these topics.
    pub(crate) fn topics<'a>(names: impl IntoIterator<Item = &'a String>) -> Resources {
        Resources { topics: BTreeSet::from_iter(names).into_iter().cloned().collect(), ..Resources::default() }
    }

    /// Marks the topics as losing data.
    #[must_use]
    pub(crate) fn at_risk(mut self) -> Resources {
        self.at_risk.extend(self.topics.iter().map(|topic| ("topic", topic.clone())));
        self
    }

    pub(crate) async fn authorize(&self, cluster: &Cluster) -> Result<()> {
        // The plan has contacted the cluster, which may have turned out to be that of a read-only profile.
        cluster.config().guard.check_change("this action")?;
        self.at_risk.iter().try_for_each(|(kind, name)| cluster.config().guard.check_protected(kind, name))?;
        let Some(operation) = self.topic_operation.filter(|_| !self.topics.is_empty()) else { return Ok(()) };
        // A list without Describe, which this request needed, comes from a service that does not report its rules.
        let denies = |allowed: &[Operation]| allowed.contains(&Operation::Describe) && !allowed.contains(&operation);
        let topics = authorized_operations(cluster, &self.topics).await?;
        let Some((topic, _)) = topics.iter().find(|(_, allowed)| denies(allowed)) else { return Ok(()) };
        let subject = format!("this action needs {} on topic {topic}", operation.word());
        Err(ClientError::refused(subject, ErrorCode::TopicAuthorizationFailed, None).into())
    }
}

/// Returns the operations that ACLs allow the principal on each topic for which the cluster reports them (KIP-430).
pub async fn authorized_operations(cluster: &Cluster, topics: &[String]) -> Result<BTreeMap<String, Vec<Operation>>> {
    let named = |name: &String| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(topics.iter().map(named).collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let topics = match cluster.request(Target::Any, &request).await {
        Err(error) if error.kind() == ErrorKind::Unsupported => Vec::new(),
        response => response?.topics,
    };
    let reported = topics.into_iter().filter(|topic| topic.topic_authorized_operations >= 0).map(|topic| {
        let is_allowed = |operation: &Operation| topic.topic_authorized_operations & (1 << operation.code()) != 0;
        let allowed = ResourceType::Topic.operations().iter().copied().filter(is_allowed).collect();
        (topic.name.unwrap_or_default(), allowed)
    });
    Ok(reported.to_map())
}

/// Returns the operations that ACLs allow the principal on a classic or consumer group, if the cluster reports them.
pub(crate) async fn authorized_group_operations(cluster: &Cluster, group: &str) -> Result<Option<Vec<Operation>>> {
    let request = DescribeGroupsRequest { groups: vec![group.to_owned()], include_authorized_operations: true };
    let mut bits = match cluster.request(Target::Group(group), &request).await {
        Err(error) if error.kind() == ErrorKind::Unsupported => None,
        response => response?.groups.first().map(|group| group.authorized_operations),
    };

    if bits.is_none_or(|bits| bits <= 0) {
        let group_ids = vec![group.to_owned()];
        let request = ConsumerGroupDescribeRequest { group_ids, include_authorized_operations: true };
        bits = match cluster.request(Target::Group(group), &request).await {
            Err(error) if error.kind() == ErrorKind::Unsupported => None,
            response => response?.groups.first().map(|group| group.authorized_operations),
        };
    }

    let Some(bits) = bits.filter(|bits| *bits > 0) else { return Ok(None) };
    let is_allowed = |operation: &Operation| bits & (1 << operation.code()) != 0;
    Ok(Some(ResourceType::Group.operations().iter().copied().filter(is_allowed).collect()))
}

/// The IDs of the topics in a preview, or `None` for those that did not exist.
pub(crate) struct TopicIds(BTreeMap<String, Option<Uuid>>);

impl TopicIds {
    pub(crate) async fn read(cluster: &Cluster, names: &[String]) -> Result<TopicIds> {
        let topics =
            if names.is_empty() { BTreeMap::new() } else { cluster.metadata(Topics::Named(names)).await?.topics };
        Ok(TopicIds(topics.into_iter().map(|(name, topic)| (name, topic.error.is_ok().then_some(topic.id))).to_map()))
    }

    /// Returns the IDs of the topics that exist.
    pub(crate) fn into_text(self) -> BTreeMap<String, String> {
        self.0.into_iter().filter_map(|(name, id)| Some((name, id?.to_string()))).to_map()
    }

    pub(crate) async fn difference(&self, cluster: &Cluster) -> Result<Option<String>> {
        let current = TopicIds::read(cluster, &self.0.keys().cloned().collect::<Vec<_>>()).await?;
        let changed = self.0.iter().find(|(name, id)| current.0.get(*name) != Some(id));
        Ok(changed.map(|(name, _)| format!("topic {name} was deleted or recreated")))
    }
}
