//! Requests the load from every broker.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::listed_brokers;
use crate::load::{LoadSource, shortfall};
use logbus_client::shortfall::Shortfall;
use logbus_client::{ClientError, ErrorKind, Permission, Target, Topics};
use logbus_model::{ErrorCode, SortRows as _, plural};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_load::{DescribeLoadRequest, Load};

/// The response of one broker.
pub(crate) struct Report {
    pub broker_id: i32,
    /// `None` if the broker does not measure its load.
    pub load: Option<Load>,
    pub round_trip: Duration,
}

/// The responses of the brokers, by ID, and the brokers that sent none.
pub(crate) struct Reports {
    pub received: Vec<Report>,
    pub shortfalls: Vec<Shortfall>,
    /// The note about brokers that are fenced, and so were not asked.
    pub fenced: Option<String>,
}

impl Reports {
    /// Returns the brokers that responded without a load.
    pub(crate) fn unmeasured(&self) -> Vec<i32> {
        self.received.iter().filter(|report| report.load.is_none()).map(|report| report.broker_id).collect()
    }

    /// Returns a subject for those brokers, such as `these brokers` or `2 brokers (1,3)`.
    pub(crate) fn name_unmeasured(&self) -> String {
        let ids: Vec<String> = self.unmeasured().iter().map(i32::to_string).collect();
        if ids.len() == self.received.len() {
            return "these brokers".to_owned();
        }
        format!("{} ({})", plural(ids.len(), "broker"), ids.join(","))
    }
}

/// Returns the error for a principal that lacks the ACL.
pub(crate) fn denied(what: &str) -> ClientError {
    let message = "this principal is not authorized for Describe on the cluster".to_owned();
    ClientError::refused(format!("cannot read {what}"), ErrorCode::ClusterAuthorizationFailed, Some(message))
}

impl LoadSource {
    /// Sends the request to one broker, or to all. A denial fails the whole call.
    pub(crate) async fn reports(&self, only: Option<i32>, include_clients: bool) -> Result<Reports, ClientError> {
        let what = if include_clients { "the clients" } else { "the load" };
        let brokers = self.metadata(Topics::None).await?.brokers;
        if let Some(id) = only.filter(|id| !brokers.contains_key(id)) {
            let message = format!("broker {id} is fenced or not registered");
            let subject = format!("cannot read {what}");
            return Err(ClientError::refused(subject, ErrorCode::BrokerIdNotRegistered, Some(message)));
        }
        let mut requests = JoinSet::new();
        for id in brokers.into_keys().filter(|id| only.is_none_or(|only| only == *id)) {
            let source = self.clone();
            let request = DescribeLoadRequest {
                include_load: true,
                include_clients,
                include_blocked_clients: include_clients,
                ..Default::default()
            };
            requests.spawn(async move { (id, source.step("DescribeCluster", source.report(id, &request)).await) });
        }
        let mut responses = requests.join_all().await;
        responses.sort_rows_by_key(|(id, _)| *id);
        let mut reports = Reports { received: Vec::new(), shortfalls: Vec::new(), fenced: None };
        if only.is_none() {
            reports.fenced = self.fenced().await;
        }
        for (id, response) in responses {
            match response {
                Ok(report) => reports.received.push(report),
                Err(error) if error.kind() == ErrorKind::Denied => {
                    self.cluster.record_denial(Permission::DescribeCluster);
                    return Err(denied(what));
                }
                Err(error) => {
                    let fact = format!("cannot read {what} of broker {id}: {error}");
                    reports.shortfalls.push(shortfall(fact).of_broker(id));
                }
            }
        }
        Ok(reports)
    }

    async fn fenced(&self) -> Option<String> {
        let nodes = match self.step("DescribeCluster", listed_brokers(&self.cluster)).await {
            Ok(listed) => listed.nodes,
            Err(error) => return Some(format!("it is unknown whether a broker is fenced: {error}")),
        };
        let ids: Vec<String> = nodes.iter().filter(|node| node.fenced).map(|node| node.id.to_string()).collect();
        (!ids.is_empty()).then(|| format!("the recent traffic of fenced brokers is not included: {}", ids.join(", ")))
    }

    pub(crate) async fn report(&self, broker_id: i32, request: &DescribeLoadRequest) -> Result<Report, ClientError> {
        // Connect first, so that the round trip excludes the handshakes.
        self.cluster.connection(Target::Broker(broker_id)).await?;
        let started = Instant::now();
        let response = self.cluster.request(Target::Broker(broker_id), request).await?;
        ClientError::check(response.error_code, response.error_message.as_deref(), || "DescribeCluster".to_owned())?;
        Ok(Report { broker_id, load: response.load, round_trip: started.elapsed() })
    }
}
