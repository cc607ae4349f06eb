//! Diagnoses a node that cannot join its cluster, by connecting to its peers with its own config, certificates and
//! credentials.

use super::permissions::AuthorizedOperations;
use super::{Health, Report, Step, reach};
use crate::acls::Operation;
use crate::cluster::Side;
use logbus_client::security::{ProblemKind, SaslFailure, TlsFailure};
use logbus_client::{ClientConfig, ClientError, Connection};
use logbus_model::SuggestedCommand;
use logbus_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};

/// The settings that a node uses to connect to brokers or to controllers.
#[derive(Clone, Debug)]
pub struct PeerLink {
    /// The role of the peers.
    pub side: Side,
    /// The name of the peers' listener.
    pub listener: String,
    /// The bootstrap addresses and the node's credentials.
    pub config: ClientConfig,
    /// The reason why the node has no SASL credentials, if the listener requires them.
    pub without_login: Option<String>,
}

/// Checks each link, and calls `on_step` for each step.
pub async fn check(links: &[PeerLink], on_step: &mut (dyn FnMut(&Step) + Send)) -> Report {
    let mut report = Report::default();
    for link in links {
        let (steps, reached) = link.run().await;
        report.reached |= reached;
        steps.iter().for_each(&mut *on_step);
        report.steps.extend(steps);
    }
    report
}

impl PeerLink {
    const fn peer_role(&self) -> &'static str {
        match self.side {
            Side::Brokers => "broker",
            Side::Controllers => "controller",
        }
    }

    /// Returns a config name with this listener's prefix.
    fn listener_config(&self, name: &str) -> String {
        format!("listener.name.{}.{name}", self.listener.to_ascii_lowercase())
    }

    async fn run(&self) -> (Vec<Step>, bool) {
        let mut steps = Vec::new();
        if let Some(why) = &self.without_login {
            let detail = format!("this node cannot authenticate to other {}s: {why}", self.peer_role());
            let hint = format!("set {} in this node's config file", self.listener_config("MECHANISM.sasl.jaas.config"));
            steps.push(
                Step::new("sasl", &format!("listener {}", self.listener), Health::Failed, detail).with_hint(hint),
            );
            return (steps, false);
        }
        let mut first = None;
        for address in &self.config.bootstrap {
            let connection = self.reach(address, &mut steps).await;
            first = first.or(connection);
        }
        let Some(connection) = first else {
            // A node that is not running yet cannot discover the other brokers, which is not an error.
            if self.side == Side::Brokers {
                steps.iter_mut().filter(|step| step.step == "tcp").for_each(Step::downgrade_to_warning);
            }
            return (steps, false);
        };
        // One reachable bootstrap address is enough.
        steps.iter_mut().filter(|step| matches!(step.step, "dns" | "tcp")).for_each(Step::downgrade_to_warning);
        match self.describe(&connection).await {
            Ok(response) => {
                steps.push(self.check_cluster_action(&response));
                if self.side == Side::Brokers {
                    let address = |port, host: &str| logbus_model::address(host, port);
                    let all = response.brokers.iter().map(|broker| address(broker.port, &broker.host));
                    for address in all.filter(|address| !self.config.bootstrap.contains(address)) {
                        self.reach(&address, &mut steps).await;
                    }
                }
            }
            Err(error) => {
                let wanted = reach::detect_required_sasl(&self.config).await;
                steps.push(match wanted {
                    Some(step) => step.with_hint(format!(
                        "listener.security.protocol.map of this node must map {} to the same protocol as on the \
                         other nodes",
                        self.listener
                    )),
                    None => Step::failed("describe-cluster", self.peer_role(), &error),
                });
            }
        }
        (steps, true)
    }

    async fn reach(&self, address: &str, steps: &mut Vec<Step>) -> Option<Connection> {
        let before = steps.len();
        let reached = reach::reach(address, &self.config, steps).await;
        for step in &mut steps[before..] {
            step.subject = format!("{} {}", self.peer_role(), step.subject);
        }
        match reached {
            Ok(connection) => Some(connection),
            Err(error) => {
                if let (Some(step), Some(hint)) = (steps.last_mut(), error.and_then(|error| self.hint(&error))) {
                    step.hint = Some(hint);
                }
                None
            }
        }
    }

    /// Returns a hint that refers to the node's config instead of a client's.
    fn hint(&self, error: &ClientError) -> Option<String> {
        let protocols =
            || format!("listener.security.protocol.map must map {} to the same protocol on every node", self.listener);
        Some(match error {
            ClientError::Sasl { failure: SaslFailure::Mechanism(_), .. } => {
                let setting = match self.side {
                    Side::Brokers => "sasl.mechanism.inter.broker.protocol",
                    Side::Controllers => "sasl.mechanism.controller.protocol",
                };
                format!("set {setting} of this node to a mechanism that the other nodes accept")
            }
            ClientError::Sasl { failure: SaslFailure::NotSasl, .. } => protocols(),
            // The hints for Kerberos apply to nodes too.
            ClientError::Sasl { mechanism: "GSSAPI", .. } => return None,
            ClientError::Sasl { mechanism, failure: SaslFailure::Refused(_), .. } => {
                let setting = self.listener_config(&format!("{}.sasl.jaas.config", mechanism.to_ascii_lowercase()));
                format!(
                    "the username and password in {setting} of this node must match credentials that the other nodes \
                     accept"
                )
            }
            ClientError::Tls { failure, .. } => match failure {
                TlsFailure::NotTls | TlsFailure::IsTls => protocols(),
                TlsFailure::Certificate(problem) if problem.kind == ProblemKind::Untrusted => {
                    format!(
                        "add the CA certificate of the other nodes to {} of this node",
                        self.listener_config("ssl.truststore.location")
                    )
                }
                TlsFailure::Refused(words) if words.contains("certificate") => format!(
                    "the other nodes require a client certificate signed by a CA that they trust: check {} of this \
                     node",
                    self.listener_config("ssl.keystore.location")
                ),
                _ => return None,
            },
            _ => return None,
        })
    }

    async fn describe(&self, connection: &Connection) -> Result<DescribeClusterResponse, ClientError> {
        let request = DescribeClusterRequest {
            endpoint_type: if self.side == Side::Brokers { 1 } else { 2 },
            include_cluster_authorized_operations: true,
            ..Default::default()
        };
        let response = connection.send(&request).await?;
        ClientError::check(response.error_code, response.error_message.as_deref(), || {
            "cannot describe the cluster".into()
        })?;
        Ok(response)
    }

    /// Checks that the peers authorize this node for ClusterAction.
    fn check_cluster_action(&self, response: &DescribeClusterResponse) -> Step {
        const STEP: &str = "permissions";
        let subject = format!("the cluster, via its {}s", self.peer_role());
        // A principal without Describe on the cluster gets no authorized operations.
        let Some(permissions) = AuthorizedOperations::from_wire(response.cluster_authorized_operations)
            .filter(|permissions| !permissions.is_empty())
        else {
            return Step::new(STEP, &subject, Health::Warning, "the cluster does not report this node's permissions")
                .with_hint("it needs ClusterAction on the cluster; check that with `logbus acls explain`");
        };
        if permissions.contains(Operation::ClusterAction) {
            return Step::new(STEP, &subject, Health::Ok, "ClusterAction allowed");
        }
        let user = self.config.security.sasl.as_ref().and_then(|sasl| sasl.user());
        let principal = format!("User:{}", user.unwrap_or("NAME"));
        let detail = "this node lacks ClusterAction on the cluster, so the other nodes reject its requests";
        let add = SuggestedCommand::new("acls add --cluster")
            .option("--allow", &principal)
            .flag("--operation cluster-action");
        Step::new(STEP, &subject, Health::Failed, detail)
            .with_hint(format!("add {principal} to super.users on every node, or run `{add}`"))
    }
}
