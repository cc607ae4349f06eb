//! A user who signed in with Kafka credentials. The cluster itself reports what they are authorized to do.

use std::sync::Arc;

use super::{Login, Verdict};
use crate::access::{KafkaUser, unavailable};
use crate::{ApiResult, ClusterConfig, Problem};
use logbus_client::{BoxFuture, ClientError, Cluster, Target, Topics};
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;

pub(super) struct SaslUser {
    pub(super) name: String,
    pub(super) login: Arc<Login>,
    /// The verdict of each cluster at the time of the request.
    pub(super) verdicts: Vec<Verdict>,
}

impl KafkaUser for SaslUser {
    fn cache_key(&self) -> String {
        // With the verdicts in the key, connections from before a rejection are not used again.
        format!("{} {:?}", self.login.digest, self.verdicts)
    }

    fn connect(&self, cluster: &ClusterConfig) -> ApiResult<Cluster> {
        let user = &self.name;
        let name = &cluster.name;
        match self.login.clusters.iter().zip(&self.verdicts).find(|((known, _), _)| known == name) {
            Some(((_, config), Verdict::Accepted)) => Ok(Cluster::new(config.clone())),
            Some((_, Verdict::Unknown)) => Err(unavailable(format!(
                "cluster {name} has not responded since user {user} signed in, so their credentials are not verified"
            ))),
            _ => Err(Problem::forbidden(format!("cluster {name} does not accept the credentials of user {user}"))),
        }
    }

    fn is_unrestricted(&self) -> bool {
        // Kafka has no request that reveals whether a principal is a super user.
        false
    }

    fn authorize_cluster<'a>(&'a self, client: &'a Cluster, operation: Operation) -> BoxFuture<'a, ApiResult<()>> {
        Box::pin(async move {
            let request = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
            let response = client.request(Target::Any, &request).await?;
            let subject = || "cannot describe the cluster".to_owned();
            ClientError::check(response.error_code, response.error_message.as_deref(), subject)?;
            // The field has one bit for each operation (KIP-430).
            if response.cluster_authorized_operations & (1 << operation.code()) != 0 {
                return Ok(());
            }
            let word = operation.word().to_lowercase();
            Err(Problem::forbidden(format!("User:{} is not authorized to {word} the cluster", self.name)))
        })
    }

    fn authorize_describe<'a>(
        &'a self,
        client: &'a Cluster,
        kind: ResourceType,
        name: &'a str,
    ) -> BoxFuture<'a, ApiResult<()>> {
        Box::pin(async move {
            let code = match kind {
                ResourceType::Cluster => return self.authorize_cluster(client, Operation::Describe).await,
                ResourceType::Topic => {
                    let metadata = client.metadata(Topics::Named(&[name.to_owned()])).await?;
                    metadata.topics.get(name).map_or(ErrorCode::TopicAuthorizationFailed, |topic| topic.error)
                }
                // FindCoordinator needs Describe. A clone of the client would answer from its cache.
                ResourceType::Group => error_code(Cluster::new(client.config().clone()).coordinator(name).await)?,
                ResourceType::TransactionalId => {
                    error_code(Cluster::new(client.config().clone()).transaction_coordinator(name).await)?
                }
                _ => ErrorCode::ClusterAuthorizationFailed,
            };
            // Brokers authorize a topic before they look it up.
            if matches!(code, ErrorCode::None | ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable) {
                return Ok(());
            }
            // Omit the resource name, which the caller may not be allowed to know.
            let user = &self.name;
            Err(Problem::forbidden(format!(
                "User:{user} is not authorized to describe everything that this request covers"
            )))
        })
    }
}

/// Returns the code of an authorization failure, or no error for a success. Other errors are not a verdict.
fn error_code(result: Result<i32, ClientError>) -> Result<ErrorCode, ClientError> {
    result.map(|_| ErrorCode::None).or_else(|error| match error.code() {
        Some(code @ (ErrorCode::GroupAuthorizationFailed | ErrorCode::TransactionalIdAuthorizationFailed)) => Ok(code),
        _ => Err(error),
    })
}
