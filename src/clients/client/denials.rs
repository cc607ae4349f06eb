//! Remembers what the cluster has denied, so that a poller does not ask again and again. Brokers log every denial.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{ClientError, Cluster, Result, Visibility};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::schema::Wire;

/// Time after which a poller notices that ACLs have changed.
const RECHECK_INTERVAL: Duration = Duration::from_secs(300);

/// An operation on a resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Permission {
    /// Describe on the cluster.
    DescribeCluster,
    /// DescribeConfigs on the cluster.
    DescribeBrokerConfigs,
    /// Describe on a topic.
    DescribeTopic(String),
    /// DescribeConfigs on a topic.
    DescribeTopicConfigs(String),
    /// Read on a topic.
    ReadTopic(String),
    /// Describe on a group.
    DescribeGroup(String),
}

/// What a poller has learned about its ACLs.
#[derive(Default)]
pub(crate) struct Denials {
    denied_at: Mutex<HashMap<Permission, Instant>>,
    /// Locked during the check, so that concurrent polls share one.
    pub(crate) visibility: tokio::sync::Mutex<Option<(Instant, Visibility)>>,
}

pub(crate) fn is_recent(at: Instant) -> bool {
    at.elapsed() < RECHECK_INTERVAL
}

/// Returns whether the API needs Describe on the cluster, and nothing else.
const fn describes_cluster(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::DescribeQuorum | ApiKey::DescribeLogDirs | ApiKey::ListPartitionReassignments | ApiKey::DescribeAcls
    )
}

impl Cluster {
    /// Returns whether this handle is [for polling](Cluster::for_polling), and was recently denied the permission.
    pub fn was_denied(&self, permission: &Permission) -> bool {
        self.denials().is_some_and(|denials| denials.denied_at.lock().get(permission).copied().is_some_and(is_recent))
    }

    /// Records that the cluster has denied the permission.
    pub fn record_denial(&self, permission: Permission) {
        let Some(denials) = self.denials() else { return };
        let mut denied_at = denials.denied_at.lock();
        if denied_at.len() == denied_at.capacity() {
            denied_at.retain(|_, at| is_recent(*at));
        }
        // A denial that was replayed from here must not extend itself.
        let at = denied_at.entry(permission).or_insert_with(Instant::now);
        if !is_recent(*at) {
            *at = Instant::now();
        }
    }

    /// Makes the next polls try everything again, because the ACLs have changed.
    pub fn forget_denials(&self) {
        let Some(denials) = self.denials() else { return };
        denials.denied_at.lock().clear();
        // A check that is running will store a fresh result.
        denials.visibility.try_lock().iter_mut().for_each(|known| **known = None);
    }

    /// Fails without a request if the cluster would deny it again.
    pub(crate) fn check_not_denied(&self, api: ApiKey) -> Result<()> {
        if describes_cluster(api) && self.was_denied(&Permission::DescribeCluster) {
            return Err(ClientError::refused(
                format!("cannot send {api}"),
                ErrorCode::ClusterAuthorizationFailed,
                None,
            ));
        }
        Ok(())
    }

    /// Records a response that denies Describe on the cluster.
    pub(crate) fn note_response(&self, api: ApiKey, response: &impl Wire) {
        if describes_cluster(api) {
            response.error_codes(false, &mut |code| {
                if code == ErrorCode::ClusterAuthorizationFailed.code() {
                    self.record_denial(Permission::DescribeCluster);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Target, Topics, describe_quorum_request, scripted};
    use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;
    use logbus_wire::messages::metadata::{MetadataRequest, MetadataResponseTopic};

    #[tokio::test]
    async fn a_poller_sends_a_denied_request_once_and_other_handles_every_time() {
        let denials = Arc::new(Mutex::new(0));
        let counter = Arc::clone(&denials);
        let cluster = scripted::cluster(move |request| match request.key {
            ApiKey::DescribeQuorum => {
                *counter.lock() += 1;
                let error_code = ErrorCode::ClusterAuthorizationFailed.code();
                request.answer(&DescribeQuorumResponse { error_code, ..Default::default() })
            }
            ApiKey::Metadata => {
                let named = request.read::<MetadataRequest>().topics.unwrap_or_default();
                *counter.lock() += named.iter().filter(|topic| topic.name.as_deref() == Some("theirs")).count();
                let error_code = ErrorCode::TopicAuthorizationFailed.code();
                let theirs = MetadataResponseTopic { error_code, ..scripted::topic("theirs", &[]) };
                request.metadata(&[scripted::topic("mine", &[1]), theirs])
            }
            _ => None,
        })
        .await;
        let poller = cluster.for_polling();
        let names = ["mine".to_owned(), "theirs".to_owned()];
        for _ in 0..3 {
            let quorum = poller.describe_quorum(Target::Any).await;
            let code = quorum.map_or_else(|error| error.code().unwrap(), |r| ErrorCode::from_code(r.error_code));
            assert_eq!(code, ErrorCode::ClusterAuthorizationFailed);
            let topics = poller.metadata(Topics::Named(&names)).await.unwrap().topics;
            let errors: Vec<ErrorCode> = topics.values().map(|topic| topic.error).collect();
            assert_eq!(errors, [ErrorCode::None, ErrorCode::TopicAuthorizationFailed]);
        }
        assert_eq!(*denials.lock(), 2);
        cluster.request(Target::Any, &describe_quorum_request()).await.unwrap();
        assert_eq!(*denials.lock(), 3);
    }
}
