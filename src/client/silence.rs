//! Detection of brokers that accept connections but do not respond.
//!
//! A second connection distinguishes a slow broker from a hung one, because a slow broker still responds to
//! ApiVersions. A hung broker costs a second or two, once.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;

use super::{ClientConfig, ClientError, Connection, Guard, Result, Security, Work};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};
use logbus_wire::schema::Request;

/// Time without a response after which a broker counts as unresponsive, if other brokers are available.
pub(super) const PATIENCE: Duration = Duration::from_millis(1_500);
/// Upper bound for that time when the user has set a long timeout.
pub(super) const LONGEST_PATIENCE: Duration = Duration::from_secs(5);
/// Multiplier for that time when there is no other broker to fall back to.
pub(super) const ALONE: u32 = 3;
/// Time for which an unresponsive broker is skipped without another attempt.
const REMEMBERED: Duration = Duration::from_secs(5);
/// The first probe is sent after the response timeout divided by this.
const QUIET: u32 = 3;

/// Requests that a broker forwards to the active controller, and delays while there is none.
const DECIDED_ELSEWHERE: &[ApiKey] = &[
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::CreatePartitions,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::AlterConfigs,
    ApiKey::AlterClientQuotas,
    ApiKey::AlterUserScramCredentials,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::ElectLeaders,
    ApiKey::UpdateFeatures,
    ApiKey::UnregisterBroker,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::DescribeQuorum,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::CreateDelegationToken,
    ApiKey::RenewDelegationToken,
    ApiKey::ExpireDelegationToken,
];

/// Returns whether a request changes metadata, so that it is worth waiting for a controller to be elected.
///
/// Requests that only read report a missing controller at once, because that is what an operator wants to know.
pub(super) fn is_metadata_change(key: ApiKey) -> bool {
    DECIDED_ELSEWHERE.contains(&key) && !Guard::is_reading(key)
}

/// Builds a DescribeQuorum request for the metadata log. Only an active controller responds with a leader.
pub fn who_leads() -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topic = DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".to_owned(), partitions };
    DescribeQuorumRequest { topics: vec![topic] }
}

/// The unresponsive brokers, by address.
#[derive(Default)]
pub(super) struct Silent(Mutex<HashMap<String, Silence>>);

struct Silence {
    since: Instant,
    looked: Instant,
}

impl Silent {
    /// Returns an error if `address` was recently found unresponsive.
    pub(super) fn reason(&self, address: &str) -> Option<ClientError> {
        let known = self.0.lock();
        let silence = known.get(address).filter(|silence| silence.looked.elapsed() < REMEMBERED)?;
        Some(unanswered(address, silence.since.elapsed()))
    }

    /// Records the outcome of a connection attempt that started at `started` and was limited by `timeout`.
    pub(super) fn note<T>(&self, address: &str, begun: Instant, patience: Duration, outcome: &Result<T>) {
        if matches!(outcome, Err(e) if e.is_unreachable()) && begun.elapsed() >= patience {
            self.remember(address, begun);
        } else {
            self.0.lock().remove(address);
        }
    }

    /// Records that `address` has been unresponsive from `since` until now.
    pub(super) fn remember(&self, address: &str, since: Instant) {
        let looked = Instant::now();
        self.0.lock().entry(address.to_owned()).or_insert(Silence { since, looked }).looked = looked;
    }
}

fn unanswered(address: &str, time: Duration) -> ClientError {
    let after = Duration::from_secs(time.as_secs_f64().round().max(1.0) as u64);
    ClientError::TimedOut { what: "an earlier request", broker: address.to_owned(), after }
}

impl Connection {
    /// Sends a request and probes the broker if the response is late. Fails long before `limit` if the broker is
    /// unresponsive, or if the request needs an active controller and there is none.
    pub(super) async fn ask<R: Request>(&self, request: &R, version: i16, limit: Duration) -> Result<R::Response> {
        let frame = self.watched(R::KEY, self.exchange(request, version, limit)?).await?;
        self.decode::<R>(frame, version)
    }

    fn watched<'a>(&'a self, key: ApiKey, mut answer: Work<'a, Result<Bytes>>) -> Work<'a, Result<Bytes>> {
        Box::pin(async move {
            let Some((config, patience)) = self.watch() else { return answer.await };
            let (begun, mut pause) = (Instant::now(), patience / QUIET);
            let mut election = patience * (ALONE - 1);
            if is_metadata_change(key) {
                // The broker forwards the request once there is a controller. The last check must end before the timeout.
                election = election.max(config.election_timeout().min(config.request_timeout).saturating_sub(election));
            }
            loop {
                if let Ok(answer) = tokio::time::timeout(pause, &mut answer).await {
                    return answer;
                }
                let needs_controller = DECIDED_ELSEWHERE.contains(&key) && begun.elapsed() >= election;
                let found = tokio::select! {
                    biased;
                    answer = &mut answer => return answer,
                    found = look(self.address().to_owned(), config.clone(), patience - patience / QUIET, needs_controller) => found,
                };
                match found {
                    Found::Well => {}
                    Found::Silent => {
                        self.give_up(begun);
                        let after = Duration::from_millis(begun.elapsed().as_millis() as u64 / 100 * 100);
                        return Err(ClientError::TimedOut {
                            what: key.name(),
                            broker: self.address().to_owned(),
                            after,
                        });
                    }
                    Found::Leaderless => {
                        return Err(ClientError::NoController { broker: self.address().to_owned(), what: key.name() });
                    }
                }
                pause = (pause * 2).min(patience);
            }
        })
    }
}

/// The result of probing a broker on a second connection.
enum Found {
    /// The broker responds to other requests, so it is still working on this one.
    Well,
    /// The broker does not respond at all.
    Silent,
    /// The broker has no active controller to forward the request to.
    Leaderless,
}

/// Probes a broker on a new connection. The future is boxed because opening a connection can itself trigger a probe.
fn look(
    address: String,
    mut config: ClientConfig,
    patience: Duration,
    needs_controller: bool,
) -> Pin<Box<dyn Future<Output = Found> + Send>> {
    config.patience = None;
    config.connect_timeout = patience;
    config.request_timeout = patience;
    if !needs_controller {
        // ApiVersions needs no authentication.
        config.security = Security { sasl: None, ..config.security };
    }
    Box::pin(async move {
        let Ok(opened) = tokio::time::timeout(patience, Connection::open(&address, &config)).await else {
            return Found::Silent;
        };
        let connection = match opened {
            Ok(connection) => connection,
            Err(e) if e.is_unreachable() => return Found::Silent,
            Err(_) => return Found::Well,
        };
        if !needs_controller || connection.version_of::<DescribeQuorumRequest>().is_err() {
            return Found::Well;
        }
        match connection.send_within(&who_leads(), patience).await {
            Ok(answer) => {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                let is_led = partitions.map(|p| p.leader_id).any(|leader| leader >= 0);
                // An authorization error comes from the controller, so there is one.
                let is_refused = answer.error_code == ErrorCode::ClusterAuthorizationFailed.code();
                if is_led || is_refused { Found::Well } else { Found::Leaderless }
            }
            Err(e) if e.is_unreachable() => Found::Leaderless,
            Err(_) => Found::Well,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Cluster, Target, Topics, scripted};

    /// Returns a listener that accepts connections and never responds.
    async fn hanging() -> (tokio::net::TcpListener, String) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        (listener, address)
    }

    fn config(bootstrap: Vec<String>, patience: Duration) -> ClientConfig {
        ClientConfig { patience: Some(patience), ..ClientConfig::new(bootstrap) }
    }

    #[tokio::test]
    async fn falls_back_from_a_hung_bootstrap_server() {
        let (_listener, hanging) = hanging().await;
        let well = scripted::cluster(|_| None).await.config().bootstrap[0].clone();
        let cluster = Cluster::new(config(vec![hanging, well], PATIENCE));
        let metadata = cluster.metadata(Topics::None).await.unwrap();
        assert_eq!(metadata.brokers.len(), 1);
    }

    #[tokio::test]
    async fn does_not_queue_behind_an_abandoned_request() {
        let bootstrap = scripted::cluster(|_| None).await.config().bootstrap.clone();
        let cluster = Cluster::new(config(bootstrap, PATIENCE));
        let first = cluster.connection(Target::Any).await.unwrap();
        let question = who_leads();
        tokio::select! {
            biased;
            _ = first.send(&question) => panic!("nothing was read yet"),
            () = std::future::ready(()) => {}
        }
        assert!(first.is_held_up());
        let next = cluster.connection(Target::Any).await.unwrap();
        assert!(!next.is_held_up());
    }

    #[tokio::test]
    async fn reports_and_remembers_a_hung_broker() {
        let (listener, hanging) = hanging().await;
        let cluster = Cluster::new(config(vec![hanging.clone()], Duration::from_millis(50)));
        let error = cluster.connection(Target::Any).await.unwrap_err();
        assert!(error.is_unreachable() && error.to_string().contains(&hanging), "{error}");
        // Close the listener, so that a new connection attempt would fail with a different error.
        drop(listener);
        let error = cluster.connection(Target::Any).await.unwrap_err();
        assert!(error.to_string().starts_with("no response to "), "{error}");
    }

    #[tokio::test]
    async fn a_change_waits_out_a_controller_election_and_a_read_does_not() {
        use logbus_wire::messages::create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse};
        use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;
        let timed_out = ErrorCode::RequestTimedOut.code();
        let (mut creates, mut describes) = ([timed_out, timed_out, 0].into_iter(), [timed_out, 0].into_iter());
        let broker = scripted::cluster(move |asked| match asked.key {
            ApiKey::CreateTopics => {
                let topics = vec![CreatableTopicResult { error_code: creates.next()?, ..Default::default() }];
                asked.answer(&CreateTopicsResponse { topics, ..Default::default() })
            }
            ApiKey::DescribeQuorum => {
                asked.answer(&DescribeQuorumResponse { error_code: describes.next()?, ..Default::default() })
            }
            _ => None,
        });
        let mut config = broker.await.config().clone();
        config.wait_for(Duration::from_secs(600));
        let cluster = Cluster::new(config);
        assert_eq!(cluster.request(Target::Controller, &who_leads()).await.unwrap().error_code, timed_out);
        let created = cluster.request(Target::Controller, &CreateTopicsRequest::default()).await.unwrap();
        assert_eq!(created.topics[0].error_code, 0);
    }
}
