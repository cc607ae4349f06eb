//! Controller registration (KIP-919). A standby controller registers its id, endpoints and supported features with the
//! active controller.

use std::sync::Arc;
use std::time::Duration;

use super::{ControllerLink, SendMode};
use crate::runtime::cluster::controller::{Controller, ControllerReply};
use crate::runtime::cluster::metadata::MetadataCache;
use logbus_model::{BrokerId, ErrorCode, Offset};
use logbus_state::controller::Refusal;
use logbus_wire::messages::controller_registration::{
    ControllerRegistrationRequest, ControllerRegistrationResponse, Feature, Listener,
};
use logbus_wire::records::metadata::{ControllerEndpoint, ControllerFeature, RegisterControllerRecord};

/// Backoff after a registration that was rejected or got no response.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Converts a registration record to a request.
fn registration_request(record: &RegisterControllerRecord) -> ControllerRegistrationRequest {
    let listener = |e: &ControllerEndpoint| Listener {
        name: e.name.clone(),
        host: e.host.clone(),
        port: e.port,
        security_protocol: e.security_protocol,
    };
    let feature = |f: &ControllerFeature| Feature {
        name: f.name.clone(),
        min_supported_version: f.min_supported_version,
        max_supported_version: f.max_supported_version,
    };
    ControllerRegistrationRequest {
        controller_id: record.controller_id,
        incarnation_id: record.incarnation_id,
        zk_migration_ready: record.zk_migration_ready,
        listeners: record.end_points.iter().map(listener).collect(),
        features: record.features.iter().map(feature).collect(),
    }
}

/// Converts a registration request to a record.
pub(crate) fn record_of(request: ControllerRegistrationRequest) -> RegisterControllerRecord {
    let endpoint = |l: Listener| ControllerEndpoint {
        name: l.name,
        host: l.host,
        port: l.port,
        security_protocol: l.security_protocol,
    };
    let feature = |f: Feature| ControllerFeature {
        name: f.name,
        min_supported_version: f.min_supported_version,
        max_supported_version: f.max_supported_version,
    };
    RegisterControllerRecord {
        controller_id: request.controller_id,
        incarnation_id: request.incarnation_id,
        zk_migration_ready: request.zk_migration_ready,
        end_points: request.listeners.into_iter().map(endpoint).collect(),
        features: request.features.into_iter().map(feature).collect(),
    }
}

impl ControllerLink {
    /// Keeps this node's controller registered as `own`, across leader changes. Runs for the life of the node. The
    /// active controller writes its own registration when it is activated, if `metadata.version` allows it then.
    pub(crate) async fn keep_registered(self, own: RegisterControllerRecord, metadata: Arc<MetadataCache>) {
        let mut leadership = self.leadership();
        let mut awaited_upgrade = false;
        loop {
            let now = *leadership.borrow_and_update();
            let id = BrokerId(own.controller_id);
            let is_registered = metadata.peek().controller(id) == Some(&own);
            let mut pause = Duration::from_hours(1);
            let features = metadata.peek().features().clone();
            if features.metadata_version() > 0 && !features.registers_controllers() {
                (pause, awaited_upgrade) = (RETRY_BACKOFF, true);
            } else if now.leader.is_some_and(|leader| leader != id || awaited_upgrade) && !is_registered {
                // An accepted registration appears in the image shortly afterwards, so check again then.
                pause = RETRY_BACKOFF;
                if let Err(refusal) = self.register_controller(&own).await
                    && !matches!(refusal.code, ErrorCode::NotController | ErrorCode::UnsupportedVersion)
                {
                    tracing::warn!("controller registration failed: {}", refusal.text());
                }
            }
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    async fn register_controller(&self, own: &RegisterControllerRecord) -> Result<(), Refusal> {
        let handle_local = |controller: Controller, request: ControllerRegistrationRequest| -> super::Deciding<_> {
            Box::pin(async move {
                controller.register_controller(record_of(request)).await?;
                let response = ControllerRegistrationResponse::default();
                Ok(ControllerReply { answer: response, offset: Offset::NONE })
            })
        };
        let result = self
            .send_with_retries(SendMode::Direct, Duration::ZERO, registration_request(own), handle_local, |a| {
                a.error_code
            })
            .await;
        match ErrorCode::from_code(result?.answer.error_code) {
            ErrorCode::None => Ok(()),
            code => Err(Refusal::bare(code)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Uuid;

    #[test]
    fn registration_round_trips_through_the_request() {
        let record = RegisterControllerRecord {
            controller_id: 3,
            incarnation_id: Uuid(77),
            zk_migration_ready: false,
            end_points: vec![ControllerEndpoint {
                name: "CONTROLLER".into(),
                host: "h".into(),
                port: 9093,
                security_protocol: 0,
            }],
            features: vec![ControllerFeature {
                name: "metadata.version".into(),
                min_supported_version: 7,
                max_supported_version: 27,
            }],
        };
        assert_eq!(record_of(registration_request(&record)), record);
    }
}
