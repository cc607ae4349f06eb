//! Detection of brokers that accept connections but do not respond.
//!
//! A second connection distinguishes a slow broker from a hung one, because a slow broker still responds to
//! ApiVersions. A hung broker costs a second or two, once.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::connection::{AnyRequest, ResponseFrame};
use super::{BoxFuture, ClientConfig, ClientError, Connection, Guard, Result, Security};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};

/// Time without a response after which a broker counts as unresponsive, if other brokers are available.
pub(super) const DEFAULT_RESPONSE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Upper bound for that time when the user has set a long timeout.
pub(super) const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Multiplier for that time when there is no other broker to fall back to.
pub(super) const NO_FALLBACK_FACTOR: u32 = 3;
/// Time for which an unresponsive broker is skipped without another attempt.
const SKIP_DURATION: Duration = Duration::from_secs(5);
/// Time after which an unresponsive broker that is no longer tried is forgotten.
const FORGET_AFTER: Duration = Duration::from_mins(5);
/// The first probe is sent after the response timeout divided by this.
const FIRST_PROBE_DIVISOR: u32 = 3;

/// Requests that a broker forwards to the active controller, and delays while there is none.
const FORWARDED_APIS: &[ApiKey] = &[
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

/// Returns whether a request needs an active controller.
pub(super) fn is_forwarded(key: ApiKey) -> bool {
    FORWARDED_APIS.contains(&key)
}

/// Returns whether a request changes metadata, so that it is worth waiting for a controller to be elected.
///
/// Requests that only read report a missing controller at once, because that is what an operator wants to know.
pub(super) fn is_metadata_change(key: ApiKey) -> bool {
    is_forwarded(key) && !Guard::is_read_only_api(key)
}

/// Builds a DescribeQuorum request for the metadata log. Only an active controller responds with a leader.
pub fn describe_quorum_request() -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topic = DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".to_owned(), partitions };
    DescribeQuorumRequest { topics: vec![topic] }
}

/// The unresponsive brokers, by address.
#[derive(Default)]
pub(super) struct UnresponsiveBrokers(Mutex<HashMap<String, Unresponsive>>);

struct Unresponsive {
    since: Instant,
    last_checked: Instant,
}

impl UnresponsiveBrokers {
    /// Returns an error if `address` was recently found unresponsive.
    pub(super) fn recent_error(&self, address: &str) -> Option<ClientError> {
        let known = self.0.lock();
        let silence = known.get(address).filter(|silence| silence.last_checked.elapsed() < SKIP_DURATION)?;
        Some(timed_out_error(address, silence.since.elapsed()))
    }

    /// Records the outcome of a connection attempt that started at `started` and was limited by `timeout`.
    pub(super) fn record_attempt<T>(&self, address: &str, started: Instant, timeout: Duration, outcome: &Result<T>) {
        if matches!(outcome, Err(e) if e.is_unreachable()) && started.elapsed() >= timeout {
            self.mark_unresponsive(address, started);
        } else {
            self.0.lock().remove(address);
        }
    }

    /// Records that `address` has been unresponsive from `since` until now.
    pub(super) fn mark_unresponsive(&self, address: &str, since: Instant) {
        let last_checked = Instant::now();
        let mut known = self.0.lock();
        known.retain(|_, broker| broker.last_checked.elapsed() < FORGET_AFTER);
        known.entry(address.to_owned()).or_insert(Unresponsive { since, last_checked }).last_checked = last_checked;
    }
}

fn timed_out_error(address: &str, time: Duration) -> ClientError {
    let after = Duration::from_secs(time.as_secs_f64().round().max(1.0) as u64);
    ClientError::TimedOut { what: "an earlier request", broker: address.to_owned(), after }
}

impl Connection {
    /// Sends a request in at most version `cap`, and probes the broker if the response is late. Fails long before
    /// `limit` if the broker is unresponsive, or if the request needs an active controller and there is none.
    pub(super) fn exchange_with_probe(
        &self,
        request: &dyn AnyRequest,
        cap: i16,
        limit: Duration,
    ) -> BoxFuture<'_, Result<ResponseFrame>> {
        let key = request.api_key();
        let mut response = self.exchange_in_latest(request, cap, limit);
        let Some((config, timeout)) = self.probe_settings() else { return response };
        Box::pin(async move {
            let started = Instant::now();
            let mut pause = timeout / FIRST_PROBE_DIVISOR;
            let mut election = timeout * (NO_FALLBACK_FACTOR - 1);
            if is_metadata_change(key) {
                // The broker forwards the request once there is a controller. The last check must end before the timeout.
                election = election.max(config.election_timeout().min(config.request_timeout).saturating_sub(election));
            }
            loop {
                if let Ok(response) = tokio::time::timeout(pause, &mut response).await {
                    return response;
                }
                let needs_controller = is_forwarded(key) && started.elapsed() >= election;
                let found = tokio::select! {
                    biased;
                    answer = &mut response => return answer,
                    found = self.shared_probe(config, timeout - timeout / FIRST_PROBE_DIVISOR, needs_controller) => found,
                };
                match found {
                    ProbeResult::Healthy => {}
                    ProbeResult::Unresponsive => {
                        self.abandon(started);
                        let after = Duration::from_millis(started.elapsed().as_millis() as u64 / 100 * 100);
                        return Err(ClientError::TimedOut {
                            what: key.name(),
                            broker: self.address().to_owned(),
                            after,
                        });
                    }
                    ProbeResult::NoController => {
                        return Err(ClientError::NoController { broker: self.address().to_owned(), what: key.name() });
                    }
                }
                pause = (pause * 2).min(timeout);
            }
        })
    }

    /// Probes the broker, unless the probe of another late request ends meanwhile. A probe for the controller takes
    /// longer, and is not shared.
    async fn shared_probe(&self, config: &ClientConfig, timeout: Duration, needs_controller: bool) -> ProbeResult {
        let run = || probe(self.address().to_owned(), config.clone(), timeout, needs_controller);
        if needs_controller {
            return run().await;
        }

        let wanted_at = Instant::now();
        let mut last = self.last_probe().lock().await;
        if let Some(probed) = last.filter(|probed| probed.ended_at >= wanted_at) {
            return probed.result;
        }

        let result = run().await;
        *last = Some(Probed { result, ended_at: Instant::now() });
        result
    }
}

/// A probe that has ended.
#[derive(Clone, Copy)]
pub(super) struct Probed {
    result: ProbeResult,
    ended_at: Instant,
}

/// The result of probing a broker on a second connection.
#[derive(Clone, Copy)]
enum ProbeResult {
    /// The broker responds to other requests, so it is still working on this one.
    Healthy,
    /// The broker does not respond at all.
    Unresponsive,
    /// The broker has no active controller to forward the request to.
    NoController,
}

/// Probes a broker on a new connection. The future is boxed because opening a connection can itself trigger a probe.
fn probe(
    address: String,
    mut config: ClientConfig,
    timeout: Duration,
    needs_controller: bool,
) -> Pin<Box<dyn Future<Output = ProbeResult> + Send>> {
    // The address has been checked, and the probe may not be authenticated.
    config.network_mut().origin = None;
    // The timeout applies to each step, because all of them together take many round trips.
    config.patience = Some(timeout);
    config.network_mut().has_setup_timeout = false;
    config.request_timeout = timeout;
    if !needs_controller {
        // ApiVersions needs no authentication.
        config.security = Security { sasl: None, ..config.security };
    }
    Box::pin(async move {
        let connection = match Connection::open(&address, &config).await {
            Ok(connection) => connection,
            Err(e) if e.is_unreachable() => return ProbeResult::Unresponsive,
            Err(_) => return ProbeResult::Healthy,
        };
        if !needs_controller || connection.version_of::<DescribeQuorumRequest>().is_err() {
            return ProbeResult::Healthy;
        }
        match connection.send_within(&describe_quorum_request(), timeout).await {
            Ok(response) => {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                let has_leader = partitions.map(|p| p.leader_id).any(|leader| leader >= 0);
                // An authorization error comes from the controller, so there is one.
                let is_refused = response.error_code == ErrorCode::ClusterAuthorizationFailed.code();
                if has_leader || is_refused { ProbeResult::Healthy } else { ProbeResult::NoController }
            }
            Err(e) if e.is_unreachable() => ProbeResult::NoController,
            Err(_) => ProbeResult::Healthy,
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

    fn config(bootstrap: Vec<String>, timeout: Duration) -> ClientConfig {
        ClientConfig { patience: Some(timeout), ..ClientConfig::new(bootstrap) }
    }

    #[tokio::test]
    async fn falls_back_from_a_hung_bootstrap_server() {
        let (_listener, hanging) = hanging().await;
        let healthy = scripted::cluster(|_| None).await.config().bootstrap[0].clone();
        let cluster = Cluster::new(config(vec![hanging, healthy], DEFAULT_RESPONSE_TIMEOUT));
        let metadata = cluster.metadata(Topics::None).await.unwrap();
        assert_eq!(metadata.brokers.len(), 1);
    }

    #[tokio::test]
    async fn a_broker_that_hangs_in_the_tls_handshake_counts_as_down() {
        let (_listener, hanging) = hanging().await;
        let mut properties = crate::Properties::default();
        properties.set("security.protocol", "SSL");
        let mut config = config(vec![], Duration::from_millis(50));
        config.security = Security::from_properties(&properties).unwrap();
        let error = Connection::open(&hanging, &config).await.unwrap_err();
        assert!(error.is_outage(), "{error}");
    }

    #[tokio::test]
    async fn a_caller_that_gives_up_leaves_the_connection_for_the_next_one() {
        let (listener, address) = hanging().await;
        let broker = scripted::cluster(|_| None).await.config().bootstrap[0].clone();
        let cluster = Cluster::new(ClientConfig::new(vec![address]));
        let (mut only_socket, _) = tokio::select! {
            _ = cluster.connection(Target::Any) => panic!("the broker has not responded yet"),
            accepted = listener.accept() => accepted.unwrap(),
        };
        drop(listener);

        let mut upstream = tokio::net::TcpStream::connect(broker).await.unwrap();
        logbus_tasks::spawn(async move { tokio::io::copy_bidirectional(&mut only_socket, &mut upstream).await });
        assert!(cluster.connection(Target::Any).await.is_ok());
    }

    #[tokio::test]
    async fn does_not_queue_behind_an_abandoned_request() {
        let bootstrap = scripted::cluster(|_| None).await.config().bootstrap.clone();
        let cluster = Cluster::new(config(bootstrap, DEFAULT_RESPONSE_TIMEOUT));
        let first = cluster.connection(Target::Any).await.unwrap();
        let request = describe_quorum_request();
        tokio::select! {
            biased;
            _ = first.send(&request) => panic!("nothing was read yet"),
            () = std::future::ready(()) => {}
        }
        assert!(first.has_abandoned_request());
        let next = cluster.connection(Target::Any).await.unwrap();
        assert!(!next.has_abandoned_request());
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
        let mut creates = [timed_out, timed_out, 0].into_iter();
        let mut describes = [timed_out, 0].into_iter();
        let broker = scripted::cluster(move |requested| match requested.key {
            ApiKey::CreateTopics => {
                let topics = vec![CreatableTopicResult { error_code: creates.next()?, ..Default::default() }];
                requested.answer(&CreateTopicsResponse { topics, ..Default::default() })
            }
            ApiKey::DescribeQuorum => {
                requested.answer(&DescribeQuorumResponse { error_code: describes.next()?, ..Default::default() })
            }
            _ => None,
        });
        let mut config = broker.await.config().clone();
        config.wait_for(Duration::from_secs(600));
        let cluster = Cluster::new(config);
        assert_eq!(
            cluster.request(Target::Controller, &describe_quorum_request()).await.unwrap().error_code,
            timed_out
        );
        let created = cluster.request(Target::Controller, &CreateTopicsRequest::default()).await.unwrap();
        assert_eq!(created.topics[0].error_code, 0);
    }
}
