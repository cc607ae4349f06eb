//! Reports the directory id of a static voter (kraft.version 0) to the quorum leader, so that the voter set can be
//! written to the log on an upgrade to kraft.version 1. Kafka's voters do the same, with the same request.

use std::sync::Arc;
use std::time::Duration;

use super::ControllerLink;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::quorum::{Voter, VoterChange};
use logbus_model::ErrorCode;
use logbus_wire::messages::update_raft_voter::{KRaftVersionFeature, Listener, UpdateRaftVoterRequest};

/// Backoff after a failed report.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

fn update_voter_request(cluster_id: &str, epoch: i32, own: &Voter) -> UpdateRaftVoterRequest {
    let listener = |e: &logbus_log::storage::VoterEndpoint| Listener {
        name: e.listener.clone(),
        host: e.host.clone(),
        port: e.port,
    };
    UpdateRaftVoterRequest {
        cluster_id: Some(cluster_id.to_owned()),
        current_leader_epoch: epoch,
        voter_id: own.id.get(),
        voter_directory_id: own.directory_id,
        listeners: own.endpoints.iter().map(listener).collect(),
        k_raft_version_feature: KRaftVersionFeature { min_supported_version: 0, max_supported_version: 1 },
    }
}

impl ControllerLink {
    /// Reports the directory id once to each new leader, while the voter set is static. Runs for the life of the node.
    pub(crate) async fn report_directory_id(self, own: Voter, cluster_id: String, metadata: Arc<MetadataCache>) {
        let mut leadership = self.leadership();
        loop {
            let now = *leadership.borrow_and_update();
            let mut pause = Duration::from_hours(1);
            if now.leader.is_some() && self.quorum().votes() && metadata.peek().kraft_version() == 0 {
                let request = update_voter_request(&cluster_id, now.epoch.get(), &own);
                let code =
                    |response: &logbus_wire::messages::update_raft_voter::UpdateRaftVoterResponse| response.error_code;
                let change = VoterChange::Update(own.clone());
                match self.change_voters(request, change, code).await {
                    Ok(_) => {}
                    // The leader does not need it, because its voter set is not static.
                    Err(refusal) if refusal.code == ErrorCode::UnsupportedVersion => {}
                    Err(refusal) => {
                        tracing::debug!(
                            "failed to report this voter's directory id to the quorum leader: {}",
                            refusal.text()
                        );
                        pause = RETRY_BACKOFF;
                    }
                }
            }
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
        }
    }
}
