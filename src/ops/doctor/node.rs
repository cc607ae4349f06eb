//! A node that does not join its cluster: the ways that its own settings make to the others are taken from here, with its
//! certificates and its login.

use super::rights::Rights;
use super::{Health, Report, Step, reach};
use crate::acls::Operation;
use crate::cluster::Side;
use logbus_client::security::{ProblemKind, SaslFailure, TlsFailure};
use logbus_client::{ClientConfig, ClientError, Connection};
use logbus_model::SuggestedCommand;
use logbus_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};

/// A way from a node to others.
#[derive(Clone, Debug)]
pub struct Way {
    /// Whom it leads to.
    pub side: Side,
    /// The listener at its end, by name.
    pub listener: String,
    /// With the addresses to begin with, and what the node shows of itself.
    pub config: ClientConfig,
    /// Why the node has no login for it, where it wants one.
    pub without_login: Option<String>,
}

/// Takes each way. `said` gets each step as it is done.
pub async fn check(ways: &[Way], said: &mut (dyn FnMut(&Step) + Send)) -> Report {
    let mut report = Report::default();
    for way in ways {
        let (steps, reached) = way.take().await;
        report.reached |= reached;
        steps.iter().for_each(&mut *said);
        report.steps.extend(steps);
    }
    report
}

impl Way {
    const fn who(&self) -> &'static str {
        match self.side {
            Side::Brokers => "broker",
            Side::Controllers => "controller",
        }
    }

    /// The name of a setting, for this listener alone.
    fn own(&self, name: &str) -> String {
        format!("listener.name.{}.{name}", self.listener.to_ascii_lowercase())
    }

    async fn take(&self) -> (Vec<Step>, bool) {
        let mut steps = Vec::new();
        if let Some(why) = &self.without_login {
            let detail = format!("this node cannot log in at other {}s: {why}", self.who());
            let hint = format!("set {} in the file of this node", self.own("MECHANISM.sasl.jaas.config"));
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
            // A node that is not up yet has nobody to ask for the others, and that is no fault.
            if self.side == Side::Brokers {
                steps.iter_mut().filter(|step| step.step == "tcp").for_each(Step::soften);
            }
            return (steps, false);
        };
        // One is enough to begin with.
        steps.iter_mut().filter(|step| matches!(step.step, "dns" | "tcp")).for_each(Step::soften);
        match self.describe(&connection).await {
            Ok(answer) => {
                steps.push(self.may_act(&answer));
                if self.side == Side::Brokers {
                    let address = |port, host: &str| logbus_model::address(host, port);
                    let all = answer.brokers.iter().map(|broker| address(broker.port, &broker.host));
                    for address in all.filter(|address| !self.config.bootstrap.contains(address)) {
                        self.reach(&address, &mut steps).await;
                    }
                }
            }
            Err(error) => {
                let wanted = reach::wanted_login(&self.config).await;
                steps.push(match wanted {
                    Some(step) => step.with_hint(format!(
                        "listener.security.protocol.map of this node has to say for {} what the others' says",
                        self.listener
                    )),
                    None => Step::failed("describe-cluster", self.who(), &error),
                });
            }
        }
        (steps, true)
    }

    async fn reach(&self, address: &str, steps: &mut Vec<Step>) -> Option<Connection> {
        let before = steps.len();
        let reached = reach::reach(address, &self.config, steps).await;
        for step in &mut steps[before..] {
            step.subject = format!("{} {}", self.who(), step.subject);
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

    /// What to change in the settings of the node, where a client would change its own.
    fn hint(&self, error: &ClientError) -> Option<String> {
        let protocols =
            || format!("listener.security.protocol.map has to say the same for {} on every node", self.listener);
        Some(match error {
            ClientError::Sasl { failure: SaslFailure::Mechanism(_), .. } => {
                let setting = match self.side {
                    Side::Brokers => "sasl.mechanism.inter.broker.protocol",
                    Side::Controllers => "sasl.mechanism.controller.protocol",
                };
                format!("set {setting} of this node to one that the others take")
            }
            ClientError::Sasl { failure: SaslFailure::NotSasl, .. } => protocols(),
            ClientError::Sasl { mechanism, failure: SaslFailure::Refused(_), .. } => {
                let setting = self.own(&format!("{}.sasl.jaas.config", mechanism.to_ascii_lowercase()));
                format!("username and password in {setting} of this node have to be those that the others know")
            }
            ClientError::Tls { failure, .. } => match failure {
                TlsFailure::NotTls | TlsFailure::IsTls => protocols(),
                TlsFailure::Certificate(problem) if problem.kind == ProblemKind::Untrusted => {
                    format!("put the authority of the others into {} of this node", self.own("ssl.truststore.location"))
                }
                TlsFailure::Refused(words) if words.contains("certificate") => format!(
                    "the others want a certificate of this node, signed by whom they trust: {}",
                    self.own("ssl.keystore.location")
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
        let answer = connection.send(&request).await?;
        ClientError::check(answer.error_code, answer.error_message.as_deref(), || {
            "cannot describe the cluster".into()
        })?;
        Ok(answer)
    }

    /// Whether the others take this node's word.
    fn may_act(&self, answer: &DescribeClusterResponse) -> Step {
        const STEP: &str = "permissions";
        let subject = format!("the cluster, as its {}s see it", self.who());
        // Nobody is told of rights who may not describe the cluster.
        let Some(rights) = Rights::told(answer.cluster_authorized_operations).filter(|rights| !rights.are_none())
        else {
            return Step::new(STEP, &subject, Health::Warning, "what this node may do is not told to it")
                .with_hint("it needs ClusterAction on the cluster; `logbus acls explain` says whether it has that");
        };
        if rights.allow(Operation::ClusterAction) {
            return Step::new(STEP, &subject, Health::Ok, "ClusterAction allowed");
        }
        let user = self.config.security.sasl.as_ref().and_then(|sasl| sasl.user());
        let who = format!("User:{}", user.unwrap_or("NAME"));
        let detail = "this node lacks ClusterAction on the cluster: the others do not take its word";
        let add =
            SuggestedCommand::new("acls add --cluster").option("--allow", &who).flag("--operation cluster-action");
        Step::new(STEP, &subject, Health::Failed, detail)
            .with_hint(format!("name {who} in super.users of every node, or `{add}`"))
    }
}
