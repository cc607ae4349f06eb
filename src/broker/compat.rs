//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

/// The constructors that took the security of outgoing connections from process-wide state.
pub(crate) mod outbound {
    use std::sync::Arc;
    use std::time::Duration;

    use parking_lot::RwLock;

    use crate::runtime::controller::Controller;
    use crate::runtime::controller_link::ControllerLink;
    use crate::runtime::metadata::MetadataCache;
    use crate::runtime::peers::Peers;
    use crate::runtime::peers::security::{Outbound, PeerKind};
    use crate::runtime::quorum::{
        self, AdaptiveQuorum, ObserverQuorum, Quorum, QuorumError, QuorumSettings, RaftQuorum,
    };
    use crate::runtime::replicas::Replicas;
    use crate::runtime::replication::{Replication, ReplicationSettings};
    use logbus_client::{Properties, Security};
    use logbus_config::BrokerConfig;
    use logbus_credentials::ListenerTls;
    use logbus_model::BrokerId;
    use logbus_state::metadata::{MetadataImage, MetadataUpdate};

    static CONFIGURED: RwLock<[Option<Outbound>; 2]> = RwLock::new([None, None]);

    fn configured(kind: PeerKind) -> Outbound {
        CONFIGURED.read()[kind as usize].clone().unwrap_or_default()
    }

    impl PeerKind {
        #[deprecated(note = "use `Outbound::new`")]
        pub fn secure(self, config: &BrokerConfig, own: Option<&ListenerTls>) -> Result<(), String> {
            CONFIGURED.write()[self as usize] = Some(Outbound::new(self, config, own)?);
            Ok(())
        }

        #[deprecated(note = "use `Outbound::security`")]
        pub fn security(self) -> Security {
            configured(self).security
        }

        #[deprecated(note = "use `Outbound::listener`")]
        pub fn end(self) -> String {
            configured(self).listener
        }

        #[deprecated(note = "use `Outbound::reload`")]
        pub fn renew(self, properties: &Properties) -> Result<(), String> {
            configured(self).reload(properties)
        }
    }

    impl Peers {
        #[deprecated(note = "use `with_security`")]
        pub fn new(config: &BrokerConfig, metadata: Arc<MetadataCache>) -> Peers {
            Peers::with_security(config, configured(PeerKind::Brokers).security, metadata)
        }
    }

    impl Replication {
        #[deprecated(note = "use `with_security`")]
        pub fn new(
            settings: ReplicationSettings,
            replicas: Arc<Replicas>,
            metadata: Arc<MetadataCache>,
        ) -> Arc<Replication> {
            Replication::with_security(settings, configured(PeerKind::Brokers).security, replicas, metadata)
        }
    }

    impl ControllerLink {
        #[deprecated(note = "use `open`")]
        pub fn new(
            local: Option<Controller>,
            quorum: Arc<dyn Quorum>,
            node_id: BrokerId,
            timeout: Duration,
        ) -> ControllerLink {
            ControllerLink::open(local, quorum, &configured(PeerKind::Controllers), node_id, timeout)
        }
    }

    #[deprecated(note = "use `start_voter`")]
    pub async fn start(
        settings: &QuorumSettings,
        publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    ) -> Result<(Arc<RaftQuorum>, MetadataImage), QuorumError> {
        quorum::start_voter(settings, &configured(PeerKind::Controllers), publish).await
    }

    #[deprecated(note = "use `start_controller`")]
    pub async fn take_part(
        settings: &QuorumSettings,
        bootstrap: Vec<String>,
        publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    ) -> Result<(Arc<AdaptiveQuorum>, MetadataImage), QuorumError> {
        quorum::start_controller(settings, &configured(PeerKind::Controllers), bootstrap, publish).await
    }

    #[deprecated(note = "use `start_observer`")]
    pub fn observe(
        settings: &QuorumSettings,
        bootstrap: Vec<String>,
        publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    ) -> Result<(Arc<ObserverQuorum>, MetadataImage), QuorumError> {
        quorum::start_observer(settings, &configured(PeerKind::Controllers), bootstrap, publish)
    }
}
