//! Broker registrations in the metadata image.

use std::sync::Arc;

use super::demotion::Demotion;
use super::topics::DirectoryId;
use logbus_model::{BrokerId, Uuid};
use logbus_wire::records::metadata::{self as records, RegisterBrokerRecord};

/// Advertised address of one broker listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Listener name, such as `PLAINTEXT`.
    pub name: Arc<str>,
    /// Advertised host.
    pub host: Arc<str>,
    /// Advertised port.
    pub port: u16,
    /// Security protocol ID (`SecurityProtocol.id`).
    pub security_protocol: i16,
}

/// A broker's registration: its `RegisterBrokerRecord` with all later changes applied.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerRegistration {
    /// The broker's node id.
    pub id: BrokerId,
    /// Broker epoch, which is the offset of the registration record. Newer incarnations have higher epochs.
    pub epoch: i64,
    /// Random ID generated at every process start.
    pub incarnation: Uuid,
    /// Listeners, in registration order.
    pub endpoints: Vec<Endpoint>,
    /// `broker.rack`.
    pub rack: Option<Arc<str>>,
    /// Supported features as (name, min level, max level).
    pub features: Vec<(String, i16, i16)>,
    /// Whether the broker is fenced, which excludes it from leadership and ISRs.
    pub fenced: bool,
    /// Whether the broker is in controlled shutdown.
    pub in_controlled_shutdown: bool,
    /// Online log directories.
    pub log_dirs: Vec<Uuid>,
    /// Log directories that accept no new replicas (KIP-1066). `None` until the broker reports them.
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
    /// Set while the broker is far slower than its peers. It outlasts a fencing, but not a restart.
    pub demotion: Option<Demotion>,
}

impl BrokerRegistration {
    /// Returns the endpoint of a listener.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| &*endpoint.name == listener)
    }

    /// Returns whether the broker may lead partitions and be in ISRs.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Returns whether all of the broker's log directories are cordoned (KIP-1066).
    pub(crate) fn is_cordoned(&self) -> bool {
        let cordoned = self.cordoned_log_dirs.as_deref().unwrap_or_default();
        !self.log_dirs.is_empty() && self.log_dirs.iter().all(|dir| cordoned.contains(dir))
    }

    /// Returns whether a log directory is online (`DirectoryId.isOnline`). A broker that registered no directories
    /// predates KIP-858, so all its replicas count as online.
    pub fn has_online_dir(&self, directory: Uuid) -> bool {
        match directory {
            DirectoryId::UNASSIGNED | DirectoryId::MIGRATING => true,
            DirectoryId::LOST => false,
            directory => self.log_dirs.is_empty() || self.log_dirs.contains(&directory),
        }
    }

    pub(super) fn from_record(record: &RegisterBrokerRecord) -> BrokerRegistration {
        BrokerRegistration {
            id: BrokerId(record.broker_id),
            epoch: record.broker_epoch,
            incarnation: record.incarnation_id,
            endpoints: record
                .end_points
                .iter()
                .map(|endpoint| Endpoint {
                    name: Arc::from(endpoint.name.as_str()),
                    host: Arc::from(endpoint.host.as_str()),
                    port: endpoint.port,
                    security_protocol: endpoint.security_protocol,
                })
                .collect(),
            rack: record.rack.as_deref().map(Arc::from),
            features: record
                .features
                .iter()
                .map(|f| (f.name.clone(), f.min_supported_version, f.max_supported_version))
                .collect(),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            log_dirs: record.log_dirs.clone(),
            cordoned_log_dirs: record.cordoned_log_dirs.clone(),
            demotion: record.demotion.as_ref().and_then(Demotion::from_record),
        }
    }

    /// Returns the record that recreates this registration.
    pub(crate) fn to_record(&self) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            broker_id: self.id.get(),
            is_migrating_zk_broker: false,
            incarnation_id: self.incarnation,
            broker_epoch: self.epoch,
            end_points: self
                .endpoints
                .iter()
                .map(|endpoint| records::BrokerEndpoint {
                    name: endpoint.name.to_string(),
                    host: endpoint.host.to_string(),
                    port: endpoint.port,
                    security_protocol: endpoint.security_protocol,
                })
                .collect(),
            features: self
                .features
                .iter()
                .map(|(name, min, max)| records::BrokerFeature {
                    name: name.clone(),
                    min_supported_version: *min,
                    max_supported_version: *max,
                })
                .collect(),
            rack: self.rack.as_deref().map(str::to_owned),
            fenced: self.fenced,
            in_controlled_shutdown: self.in_controlled_shutdown,
            log_dirs: self.log_dirs.clone(),
            cordoned_log_dirs: self.cordoned_log_dirs.clone(),
            demotion: self.demotion.as_ref().map(Demotion::to_record),
        }
    }
}
