//! Joins the metadata quorum, as a controller or as an observer.

use std::sync::Arc;
use std::time::Duration;

use super::StartError;
use super::registration::Endpoints;
use super::settings::{controller_settings, own_vote, static_voter_entry};
use crate::runtime::cluster::config_rules::TableRules;
use crate::runtime::cluster::controller::Controller;
use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::metadata::{MetadataCache, Updates};
use crate::runtime::cluster::peers::connector::Connector;
use crate::runtime::cluster::quorum::{self, OnKafkaVoters, Quorum, QuorumSettings};
use crate::runtime::security::authentication::TokenSecret;
use logbus_config::{BrokerConfig, Role};
use logbus_model::address;
use logbus_state::metadata::MetadataImage;
use logbus_wire::records::metadata::RegisterControllerRecord;

/// A node's replica of the metadata log, its image, and its channel to the active controller.
pub(super) struct MetadataPlane {
    pub(super) quorum: Arc<dyn Quorum>,
    pub(super) metadata: Arc<MetadataCache>,
    pub(super) controller: ControllerLink,
    settings: QuorumSettings,
    /// `None` without the controller role.
    registration: Option<RegisterControllerRecord>,
}

/// Refuses to start a controller beside Apache Kafka's voters, unless the handover is enabled.
pub(super) async fn refuse_kafka_voters(
    config: &BrokerConfig,
    settings: &QuorumSettings,
    to_controllers: &Connector,
) -> Result<(), StartError> {
    if !config.has_role(Role::Controller) || config.quorum_handover_enable() {
        return Ok(());
    }
    let servers = config.controller_quorum_bootstrap_servers();
    quorum::refuse_kafka_voters(settings, to_controllers, servers).await.map_err(StartError::Unsupported)
}

impl MetadataPlane {
    /// Opens the metadata log and starts to replicate it. `bound` has the addresses of the controller listeners. Also
    /// returns every update that follows the snapshot.
    pub(super) async fn start(
        config: &BrokerConfig,
        settings: QuorumSettings,
        to_controllers: &Connector,
        endpoints: &Endpoints,
    ) -> Result<(MetadataPlane, Updates), StartError> {
        let metadata = MetadataCache::new(settings.cluster_id.clone(), MetadataImage::default());
        let (_, history) = metadata.subscribe();
        let publisher = Arc::clone(&metadata);
        let publish = move |update| publisher.publish(update);
        let servers = config.controller_quorum_bootstrap_servers().to_vec();
        let disk = quorum::MetadataDisk::from_config(config);
        let is_controller = config.has_role(Role::Controller);
        let (quorum, image): (Arc<dyn Quorum>, _) = if is_controller {
            let on_kafka_voters =
                if config.quorum_handover_enable() { OnKafkaVoters::HandOver } else { OnKafkaVoters::Exit };
            let (voter, image) =
                quorum::start_controller(on_kafka_voters, &settings, disk, to_controllers, servers, Arc::new(publish))
                    .await?;
            (voter, image)
        } else {
            let (observer, image) = quorum::start_observer(&settings, &disk, to_controllers, servers, publish)?;
            (observer, image)
        };
        metadata.seed(image);

        let start_controller = || {
            let settings = controller_settings(config, &settings.cluster_id, config.metadata_log_dir(), endpoints);
            let registration = settings.registration.clone();
            let rules = TableRules::new(config.clone());
            let (controller, _) = Controller::start(settings, rules, Arc::clone(&quorum), Arc::clone(&metadata));
            (controller.with_token_secret(TokenSecret::from_config(config)), registration)
        };
        let (local, registration) = is_controller.then(start_controller).unzip();
        let timeout = Duration::from_millis(u64::try_from(config.broker_session_timeout_ms() / 2).unwrap_or(4500));
        let controller =
            ControllerLink::with_connector(local, Arc::clone(&quorum), to_controllers, config.node_id(), timeout);
        logbus_tasks::spawn(controller.clone().monitor_outages());
        Ok((MetadataPlane { quorum, metadata, controller, settings, registration }, history))
    }

    /// Keeps a controller's registration and its entry in the voter set current.
    pub(super) fn register_controller(&self, config: &BrokerConfig) {
        let Some(own) = &self.registration else { return };
        logbus_tasks::spawn(self.controller.clone().keep_vote(own_vote(config, &self.settings, own)));
        if let Some(voter) = static_voter_entry(&self.settings) {
            let cluster_id = self.settings.cluster_id.clone();
            logbus_tasks::spawn(self.controller.clone().report_directory_id(
                voter,
                cluster_id,
                Arc::clone(&self.metadata),
            ));
        }
        logbus_tasks::spawn(self.controller.clone().keep_registered(own.clone(), Arc::clone(&self.metadata)));
    }

    /// Returns the advertised `host:port` of each controller listener.
    pub(super) fn advertised(&self) -> Vec<String> {
        self.registration.iter().flat_map(|own| &own.end_points).map(|e| address(&e.host, e.port)).collect()
    }
}
