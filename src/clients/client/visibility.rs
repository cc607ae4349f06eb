//! Finds out whether the principal sees the whole cluster.
//!
//! Brokers silently leave out of Metadata, ListGroups and OffsetFetch what a principal may not describe. For a named
//! resource they report a denial, whether or not it exists. So the client describes a name that only a wildcard ACL
//! matches, and every name that has ACLs of its own.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::denials::is_recent;
use crate::{BoxFuture, ClientError, Cluster, ErrorKind, Permission, Result, Target, Topics};
use logbus_grants::{Grants, Resource};
use logbus_model::acl::{self, Operation, PatternType, ResourceType};
use logbus_model::{CollectRows, ErrorCode, TopicName};
use logbus_wire::messages::describe_acls::DescribeAclsRequest;
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;
use logbus_wire::messages::describe_groups::DescribeGroupsRequest;

/// A name that no prefixed ACL is likely to match.
const PROBE_NAME: &str = "-logbus-access-probe";

/// What the principal may describe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Visibility {
    /// The cluster itself: its quorum, log directories and reassignments.
    pub cluster: bool,
    /// Every topic.
    pub all_topics: bool,
    /// Every group.
    pub all_groups: bool,
}

impl Visibility {
    /// The view of a super user, or of anyone on a cluster without an authorizer.
    pub const COMPLETE: Visibility = Visibility { cluster: true, all_topics: true, all_groups: true };

    /// Returns the view for a verdict that does not depend on groups.
    #[must_use]
    pub const fn ignoring_groups(self) -> Visibility {
        Visibility { all_groups: true, ..self }
    }

    /// Returns the view for a verdict that depends only on topics and groups.
    #[must_use]
    pub const fn ignoring_cluster(self) -> Visibility {
        Visibility { cluster: true, ..self }
    }

    /// Returns a sentence that says what is hidden, or `None` if nothing is.
    pub fn gap(self) -> Option<String> {
        let parts = [(self.cluster, "the cluster"), (self.all_topics, "all topics"), (self.all_groups, "all groups")];
        let hidden: Vec<&str> = parts.iter().filter(|(is_visible, _)| !is_visible).map(|(_, name)| *name).collect();
        let (last, others) = hidden.split_last()?;
        let list = if others.is_empty() { (*last).to_owned() } else { format!("{} or {last}", others.join(", ")) };
        Some(format!("the view is partial: this principal may not describe {list}"))
    }

    /// Fails if anything is hidden. `subject` says what cannot be done, such as `cannot drain broker 1`.
    ///
    /// # Errors
    /// [`ClientError::Refused`], of kind [`ErrorKind::Denied`].
    pub fn require(self, subject: &str) -> Result<()> {
        self.gap()
            .map_or(Ok(()), |gap| Err(ClientError::refused(subject, ErrorCode::ClusterAuthorizationFailed, Some(gap))))
    }
}

impl Cluster {
    /// Returns what the principal may describe. A verdict about the whole cluster needs a complete view.
    ///
    /// # Errors
    /// [`ClientError`] if the cluster is unreachable.
    pub fn visibility(&self) -> BoxFuture<'_, Result<Visibility>> {
        Box::pin(async move {
            if self.config().guard.grants().is_some_and(Grants::is_partial) {
                return Ok(Visibility { cluster: false, all_topics: false, all_groups: false });
            }
            let Some(denials) = self.denials() else { return self.probe_visibility().await };
            let mut known = denials.visibility.lock().await;
            if let Some((_, visibility)) = known.filter(|(at, _)| is_recent(*at)) {
                return Ok(visibility);
            }
            Ok(known.insert((Instant::now(), self.probe_visibility().await?)).1)
        })
    }

    /// Fails if ACLs hide the topic. Call it before reporting that a topic is missing from a listing.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with TOPIC_AUTHORIZATION_FAILED.
    pub async fn check_not_hidden(&self, topics: &[String]) -> Result<()> {
        match self.first_hidden_topic(topics).await? {
            Some(name) => Err(ClientError::refused(format!("topic {name}"), ErrorCode::TopicAuthorizationFailed, None)),
            None => Ok(()),
        }
    }

    /// Like [`Cluster::check_not_hidden`], for a group.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with GROUP_AUTHORIZATION_FAILED.
    pub async fn check_group_not_hidden(&self, group: &str) -> Result<()> {
        let permission = Permission::DescribeGroup(group.to_owned());
        if !self.was_denied(&permission) && !self.hides_a_group(&[group.to_owned()]).await? {
            return Ok(());
        }
        self.record_denial(permission);
        Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupAuthorizationFailed, None))
    }

    /// Returns whether the caller's grants hide a topic for which a group has offsets, or `None` without such grants.
    ///
    /// # Errors
    /// [`ClientError`] if the offsets cannot be fetched.
    pub async fn has_hidden_offsets(&self, group: &str) -> Result<Option<bool>> {
        let Some(grants) = self.config().guard.grants().filter(|grants| grants.is_partial()) else { return Ok(None) };
        let mut config = self.config().clone();
        config.guard = config.guard.without_grants();
        let all = crate::committed::fetch(&Cluster::new(config), group, None).await?;
        Ok(Some(all.keys().any(|(topic, _)| !grants.show(Resource::Topic(topic)))))
    }

    async fn probe_visibility(&self) -> Result<Visibility> {
        let probe = [PROBE_NAME.to_owned()];
        let (cluster, hidden_topic, hides_group) =
            tokio::try_join!(self.may_describe_cluster(), self.first_hidden_topic(&probe), self.hides_a_group(&probe))?;
        let by_wildcard = Visibility { cluster, all_topics: hidden_topic.is_none(), all_groups: !hides_group };
        if !cluster {
            self.record_denial(Permission::DescribeCluster);
            return Ok(by_wildcard);
        }

        let Some(names) = self.names_with_acls().await? else { return Ok(Visibility::COMPLETE) };
        let mut topics = Vec::new();
        let mut groups = Vec::new();
        for (kind, name) in names {
            match ResourceType::from_code(kind) {
                ResourceType::Topic if by_wildcard.all_topics && TopicName::new(&name).is_ok() => topics.push(name),
                ResourceType::Group if by_wildcard.all_groups => groups.push(name),
                _ => {}
            }
        }

        let (hidden_topic, hides_group) =
            tokio::try_join!(self.first_hidden_topic(&topics), self.hides_a_group(&groups))?;
        Ok(Visibility {
            cluster,
            all_topics: by_wildcard.all_topics && hidden_topic.is_none(),
            all_groups: by_wildcard.all_groups && !hides_group,
        })
    }

    /// Returns whether the principal has Describe on the cluster, without making a broker log a denial.
    ///
    /// # Errors
    /// [`ClientError`] if the cluster is unreachable.
    pub async fn may_describe_cluster(&self) -> Result<bool> {
        let request = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
        let operations = match self.request(Target::Any, &request).await {
            Ok(response) => response.cluster_authorized_operations,
            Err(error) if error.kind() == ErrorKind::Unsupported => i32::MIN,
            Err(error) => return Err(error),
        };
        // If the broker does not report the operations (KIP-430), the requests themselves reveal a denial.
        Ok(operations == i32::MIN || operations & (1 << Operation::Describe.code()) != 0)
    }

    /// Returns the resource type and name of every ACL, or `None` if the cluster has no authorizer. A prefix is a name
    /// that its own ACL matches.
    async fn names_with_acls(&self) -> Result<Option<BTreeSet<(i8, String)>>> {
        let request = DescribeAclsRequest {
            resource_type_filter: ResourceType::Any.code(),
            resource_name_filter: None,
            pattern_type_filter: PatternType::Any.code(),
            principal_filter: None,
            host_filter: None,
            operation: Operation::Any.code(),
            permission_type: acl::Permission::Any.code(),
        };
        // Hosted services often keep their access rules to themselves.
        let resources = match self.request(Target::Any, &request).await {
            Ok(response) if response.error_code == ErrorCode::SecurityDisabled.code() => return Ok(None),
            Ok(response) => response.resources,
            Err(error) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => Vec::new(),
            Err(error) => return Err(error),
        };
        Ok(Some(resources.into_iter().map(|resource| (resource.resource_type, resource.resource_name)).to_set()))
    }

    async fn first_hidden_topic(&self, names: &[String]) -> Result<Option<String>> {
        if names.is_empty() {
            return Ok(None);
        }
        let mut topics = self.metadata(Topics::Named(names)).await?.topics.into_values();
        Ok(topics.find(|topic| ErrorKind::of(topic.error) == ErrorKind::Denied).map(|topic| topic.name))
    }

    /// Returns whether ACLs hide one of these groups.
    ///
    /// # Errors
    /// [`ClientError`] if the cluster is unreachable.
    pub async fn hides_a_group(&self, names: &[String]) -> Result<bool> {
        if names.is_empty() {
            return Ok(false);
        }
        // Any broker will do, because it authorizes a group before it checks that it is the coordinator.
        let request = DescribeGroupsRequest { groups: names.to_vec(), ..Default::default() };
        let groups = self.connection(Target::Any).await?.send(&request).await?.groups;
        Ok(groups.iter().any(|group| group.error_code == ErrorCode::GroupAuthorizationFailed.code()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_acls::{DescribeAclsResource, DescribeAclsResponse};
    use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
    use logbus_wire::messages::describe_groups::{DescribeGroupsResponse, DescribedGroup};
    use logbus_wire::messages::metadata::{MetadataRequest, MetadataResponseTopic};

    /// Returns the view on a cluster that has ACLs for topic `pay` and group `billing`.
    async fn view(may_describe_cluster: bool, may_describe: fn(&str) -> bool) -> Visibility {
        let code = move |name: &str, denial: ErrorCode| if may_describe(name) { 0 } else { denial.code() };
        let cluster = scripted::cluster(move |request| match request.key {
            ApiKey::DescribeCluster => {
                let cluster_authorized_operations = i32::from(may_describe_cluster) << Operation::Describe.code();
                request.answer(&DescribeClusterResponse { cluster_authorized_operations, ..Default::default() })
            }
            ApiKey::DescribeAcls if may_describe_cluster => {
                let resources = [(ResourceType::Topic, "pay"), (ResourceType::Group, "billing")].map(|(kind, name)| {
                    DescribeAclsResource {
                        resource_type: kind.code(),
                        resource_name: name.into(),
                        ..Default::default()
                    }
                });
                request.answer(&DescribeAclsResponse { resources: resources.into(), ..Default::default() })
            }
            ApiKey::Metadata => {
                let names = request.read::<MetadataRequest>().topics?.into_iter().filter_map(|topic| topic.name);
                let topic = |name: String| MetadataResponseTopic {
                    error_code: code(&name, ErrorCode::TopicAuthorizationFailed),
                    ..scripted::topic(&name, &[])
                };
                request.metadata(&names.map(topic).collect::<Vec<_>>())
            }
            ApiKey::DescribeGroups => {
                let group = |name: String| DescribedGroup {
                    error_code: code(&name, ErrorCode::GroupAuthorizationFailed),
                    ..Default::default()
                };
                let groups = request.read::<DescribeGroupsRequest>().groups.into_iter().map(group).collect();
                request.answer(&DescribeGroupsResponse { groups, ..Default::default() })
            }
            _ => None,
        });
        cluster.await.visibility().await.unwrap()
    }

    #[tokio::test]
    async fn a_prefix_or_a_deny_rule_makes_the_view_partial() {
        let hidden = |view: Visibility| view.gap().map(|gap| gap.split_once("describe ").unwrap().1.to_owned());
        assert_eq!(view(true, |_| true).await, Visibility::COMPLETE);
        let on_a_prefix = view(false, |name| name.starts_with("pay")).await;
        assert_eq!(hidden(on_a_prefix).unwrap(), "the cluster, all topics or all groups");
        assert_eq!(hidden(view(true, |name| name != "pay").await).unwrap(), "all topics");
        assert_eq!(hidden(view(true, |name| name != "billing").await).unwrap(), "all groups");
        assert_eq!(hidden(view(false, |_| true).await.ignoring_cluster()), None);
    }
}
