//! The checks of a node's `server.properties`: whether logbus starts with it, and behaves as Kafka does.

use std::path::Path;

use super::kerberos;
use crate::display;
use crate::error::{CliError, Exit};
use logbus_broker::runtime::cluster::peers::security::PeerKind;
use logbus_broker::server::preflight;
use logbus_client::security::host_of;
use logbus_client::text_file::not_text;
use logbus_client::{ClientConfig, Security};
use logbus_config::{BrokerConfig, Role, Warning, ZOOKEEPER_ROUTES, effect};
use logbus_model::{Properties, TimestampMs};
use logbus_ops::doctor::Health;
use logbus_ops::migration::{Finding, NodeFile, NodeStorage};
use logbus_ops::quorum::QuorumNode;
use logbus_segment_objects::StorageConfig;

/// A certificate that expires sooner than this draws a warning.
const EXPIRY_WARNING_MS: i64 = 30 * 86_400_000;
const ZK_MIGRATION: &str = "zookeeper.metadata.migration.enable";

/// A node's file.
pub(super) struct NodeConfig {
    properties: Properties,
    config: BrokerConfig,
    warnings: Vec<Warning>,
}

impl NodeConfig {
    pub(super) fn read(path: &Path) -> Result<NodeConfig, CliError> {
        let bytes = std::fs::read(path).map_err(|e| CliError::file("read", path, &e))?;
        let properties = Properties::read_of_node(&bytes).map_err(|e| CliError::file("read", path, &not_text(e)))?;
        let uses_zookeeper = properties.contains("zookeeper.connect") && !properties.contains("process.roles");
        let hint =
            if uses_zookeeper { ZOOKEEPER_ROUTES } else { "pass the server.properties with which the node runs" };
        NodeConfig::parse(properties).map_err(|why| {
            let why = if uses_zookeeper { "the broker uses ZooKeeper, but logbus supports only KRaft" } else { &why };
            CliError::failed(format!("{}: {why}", path.display())).with_exit(Exit::ConditionFails).with_hint(hint)
        })
    }

    fn parse(properties: Properties) -> Result<NodeConfig, String> {
        // A single logbus node needs no roles, but a file without listeners is probably a client's.
        let is_single_node = properties.contains("listeners") && !properties.contains("zookeeper.connect");
        if !properties.contains("process.roles") && !is_single_node {
            return Err("process.roles is not set, so this is not the file of a KRaft node".to_owned());
        }
        let (config, warnings) = BrokerConfig::from_properties(&properties).map_err(|e| e.to_string())?;
        Ok(NodeConfig { properties, config, warnings })
    }

    /// Returns the controller listener and the client config for it, if its keystores and keytab are on this machine.
    pub(super) async fn controllers(&self, client: &ClientConfig) -> Option<(String, ClientConfig)> {
        let security = Security::from_properties(&PeerKind::Controllers.properties(&self.config)).ok()?;
        if let Some(sasl) = &security.sasl
            && sasl.lacks_keytab().await
        {
            return None;
        }
        Some((PeerKind::Controllers.listener(&self.config), ClientConfig { security, ..client.clone() }))
    }

    /// Returns the static voters, or else this node if it is a controller.
    pub(super) fn voters(&self) -> Vec<QuorumNode> {
        let config = &self.config;
        let listener = PeerKind::Controllers.listener(&self.config);
        let node = |id, address: &str| QuorumNode { id, endpoints: vec![format!("{listener}://{address}")] };
        if config.controller_quorum_voters().is_empty() {
            let own = config.advertised_listeners().iter().chain(config.listeners()).find(|at| at.name == listener);
            let own = own.map(|at| node(config.node_id().get(), &logbus_model::address(&at.host, at.port)));
            return own.into_iter().collect();
        }
        let voters = config.controller_quorum_voters().iter().filter_map(|voter| voter.split_once('@'));
        voters.filter_map(|(id, address)| Some(node(id.trim().parse().ok()?, address))).collect()
    }

    /// Returns where Kafka would find remote segments with this file.
    pub(super) fn storage_in_kafka(&self) -> NodeStorage {
        NodeStorage { config: self.config.clone(), location: StorageConfig::location_in_kafka(&self.config) }
    }

    /// `needs_handover` is true if the node would have to start beside a voter that runs Kafka.
    pub(super) async fn check(&self, needs_handover: bool) -> (NodeFile, NodeStorage) {
        let preflight = preflight::check(&self.config).await;
        let mut findings = self.check_plug_ins(preflight.plug_ins);
        findings.push(match preflight.authentication {
            Ok(()) => Finding::new("authentication", Health::Ok, "no listener needs a Java class"),
            Err(why) => Finding::new("authentication", Health::Failed, why),
        });
        findings.extend(self.check_security());
        for listener in &preflight.kerberos {
            findings.push(kerberos::check(listener, self.kerberos_peer_host(&listener.name).as_deref()));
        }
        match preflight.certificates {
            Ok(expiries) => findings.extend(expiries.iter().map(|(listener, at)| check_expiry(listener, at * 1_000))),
            Err(why) => findings.push(
                Finding::new("certificates", Health::Failed, why)
                    .with_hint("run this command where the node's keystore and truststore can be read"),
            ),
        }
        if self.config.has_role(Role::Controller) && needs_handover && !self.config.quorum_handover_enable() {
            findings.push(
                Finding::new("handover", Health::Failed, "logbus would not start beside Kafka's voters")
                    .with_hint("add logbus.quorum.handover.enable=true to the file; Kafka ignores it"),
            );
        }
        if self.properties.get(ZK_MIGRATION).is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
            findings.push(
                Finding::new("ZooKeeper", Health::Failed, "the migration to KRaft is not finalized")
                    .with_hint(format!("remove {ZK_MIGRATION}, and restart the node with Kafka")),
            );
        }
        let location = match preflight.tiered_storage {
            Ok(setup) => {
                findings.extend(setup.warnings.iter().map(|warning| Finding::new("config", Health::Warning, warning)));
                match setup.overridden_location {
                    Some(other) => {
                        Err(format!("they are in {other}, but logbus.remote.storage.url names another location"))
                    }
                    None => setup.storage.map(|storage| storage.location()).map_err(|reason| reason.to_string()),
                }
            }
            Err(why) => {
                findings.push(Finding::new("config", Health::Failed, &why));
                Err(why)
            }
        };
        let without_effect =
            self.warnings.iter().filter(|warning| !self.is_custom_plug_in(warning) && !warning.is_trivial());
        findings.extend(without_effect.map(|warning| Finding::new("config", Health::Warning, warning.to_string())));
        (NodeFile { id: self.config.node_id().get(), findings }, NodeStorage { config: self.config.clone(), location })
    }

    /// Returns the host name under which other nodes authenticate to a listener with GSSAPI, if the file has one.
    fn kerberos_peer_host(&self, listener: &str) -> Option<String> {
        let config = &self.config;
        let kind = PeerKind::all(config).find(|kind| kind.listener(config) == listener)?;
        if kind.properties(config).get("sasl.mechanism") != Some("GSSAPI") {
            return None;
        }
        let host = match kind {
            PeerKind::Brokers => config.advertised_listeners().iter().find(|at| at.name == listener)?.host.clone(),
            PeerKind::Controllers => {
                let own = self.voters().into_iter().find(|voter| voter.id == config.node_id().get())?;
                host_of(own.endpoints.first()?.split_once("://")?.1).to_owned()
            }
        };
        Some(host).filter(|host| !host.is_empty())
    }

    /// Returns what the node would log about its security settings at startup.
    fn check_security(&self) -> Vec<Finding> {
        const CHECK: &str = "security";
        let warning = |detail| Finding::new(CHECK, Health::Warning, detail);
        let mut findings: Vec<Finding> = preflight::security_warnings(&self.config).into_iter().map(warning).collect();

        // Only a broker runs the admin daemon.
        if self.config.has_role(Role::Broker)
            && let Err((problem, hint)) = logbus_embedded_admin::check_registry_listener(&self.config)
        {
            findings.push(Finding::new(CHECK, Health::Failed, problem).with_hint(hint));
        }
        findings
    }

    /// Returns whether a warning is about a plug-in that is not one of Kafka's defaults.
    fn is_custom_plug_in(&self, warning: &Warning) -> bool {
        let (Warning::Ignored { name, .. } | Warning::Safeguard { name, .. }) = warning else { return false };
        self.config.raw(name).is_some_and(|value| effect::names_plug_in(name, value))
    }

    fn check_plug_ins(&self, at_startup: Result<(), String>) -> Vec<Finding> {
        const CHECK: &str = "plug-ins";
        let ignored = self.warnings.iter().filter(|warning| self.is_custom_plug_in(warning)).map(|warning| {
            Finding::new(CHECK, Health::Failed, warning.to_string())
                .with_hint("make sure that the cluster works without it, and remove it from the file")
        });
        let refused = at_startup.err().map(|why| Finding::new(CHECK, Health::Failed, why));
        let findings: Vec<Finding> = refused.into_iter().chain(ignored).collect();
        if findings.is_empty() {
            return vec![Finding::new(CHECK, Health::Ok, "the file names no custom authorizer, policy or assignor")];
        }
        findings
    }
}

fn check_expiry(listener: &str, expires_ms: i64) -> Finding {
    let (health, verb) = match expires_ms - TimestampMs::now().get() {
        ..=0 => (Health::Failed, "expired"),
        1..EXPIRY_WARNING_MS => (Health::Warning, "expires"),
        _ => (Health::Ok, "expires"),
    };
    Finding::new("certificates", health, format!("{listener} {verb} {}", display::time(expires_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::block_on;

    /// Returns the checks that do not pass for a combined node with these additional lines.
    fn problems(lines: &str) -> Vec<(&'static str, Health)> {
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters=1@k1:9093\nlisteners=PLAINTEXT://k1:9092,CONTROLLER://k1:9093\n\
             logbus.quorum.handover.enable=true\n{lines}"
        );
        let (file, _) = block_on(NodeConfig::parse(Properties::parse_str(&text)).unwrap().check(true)).unwrap();
        file.findings.iter().filter(|f| f.health != Health::Ok).map(|f| (f.check, f.health)).collect()
    }

    #[test]
    fn accepts_the_file_of_a_single_logbus_node_but_not_that_of_a_client_or_for_zookeeper() {
        let is_accepted = |text: &str| NodeConfig::parse(Properties::parse_str(text)).is_ok();

        assert!(is_accepted("listeners=SASL_SSL://localhost:9092"));
        assert!(!is_accepted("bootstrap.servers=k1:9092"));
        assert!(!is_accepted("listeners=PLAINTEXT://k1:9092\nzookeeper.connect=z:2181"));
    }

    #[test]
    fn finds_the_voters_of_static_and_dynamic_quorums() {
        let voters = |quorum: &str| {
            let text = format!(
                "process.roles=controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                 listeners=CONTROLLER://k1:9093\ncontroller.quorum.{quorum}"
            );
            NodeConfig::parse(Properties::parse_str(&text)).unwrap().voters()
        };
        let node = |id| QuorumNode { id, endpoints: vec![format!("CONTROLLER://k{id}:9093")] };
        assert_eq!(voters("voters=1@k1:9093,2@k2:9093"), [node(1), node(2)]);
        assert_eq!(voters("bootstrap.servers=k2:9093"), [node(1)]);
    }

    #[test]
    fn reports_the_security_warnings_and_refusals_of_the_broker() {
        let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
        assert_eq!(problems("ssl.key.password=${PASSWORD}"), [("security", Health::Warning)]);
        assert_eq!(problems(&format!("{authorizer}logbus.admin.listener=:8082")), []);
        assert_eq!(problems("logbus.schema.registry.listener=8081"), [("security", Health::Failed)]);
    }

    #[test]
    fn reports_what_logbus_would_refuse_or_silently_not_do() {
        let protocol = |name| format!("listener.security.protocol.map=PLAINTEXT:{name},CONTROLLER:PLAINTEXT\n");
        let inter_broker = "inter.broker.listener.name=PLAINTEXT\n";
        assert_eq!(problems(""), []);
        assert_eq!(problems("logbus.quorum.handover.enable=false"), [("handover", Health::Failed)]);
        assert_eq!(problems("num.io.threads=8\nnum.network.threads=3\ninter.broker.protocol.version=3.9"), []);
        assert!(problems("authorizer.class.name=com.example.Guard").contains(&("plug-ins", Health::Failed)));
        assert_eq!(problems("create.topic.policy.class.name=com.example.Policy"), [("plug-ins", Health::Failed)]);
        assert_eq!(problems("metric.reporters=com.example.Reporter"), [("config", Health::Warning)]);
        assert_eq!(problems("logbus.remote.storage.url=tier/prod"), [("config", Health::Failed)]);
        assert_eq!(problems("remote.log.storage.system.enable=true"), [("config", Health::Warning)]);
        assert!(problems("zookeeper.metadata.migration.enable=true").contains(&("ZooKeeper", Health::Failed)));
        let without_keytab = protocol("SASL_PLAINTEXT") + inter_broker;
        assert!(problems(&without_keytab).contains(&("authentication", Health::Failed)));
        let keystore = protocol("SSL") + inter_broker + "ssl.keystore.location=/nowhere.p12";
        assert_eq!(problems(&keystore), [("certificates", Health::Failed)]);
    }
}
