//! Controller commands for reassignments, leader elections, features and node registrations.

use super::{Controller, ControllerReply};
use crate::runtime::cluster::quorum::VoterChange;
use logbus_model::{BrokerId, ErrorCode, Offset, Uuid};
use logbus_state::controller::{
    Decision, QuorumFacts, Refusal, alter_partition_reassignments, assign_replicas_to_dirs,
    list_partition_reassignments, no_elections, unregister_controller, update_features,
};
use logbus_state::metadata::KRAFT_FEATURE;
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use logbus_wire::messages::assign_replicas_to_dirs::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use logbus_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use logbus_wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use logbus_wire::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use logbus_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest, UpdateFeaturesResponse};

/// `ElectionType.UNCLEAN`.
const UNCLEAN_ELECTION: i8 = 1;

impl Controller {
    /// Handles AlterPartitionReassignments.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`. Other errors are in the response.
    pub async fn alter_partition_reassignments(
        &self,
        request: AlterPartitionReassignmentsRequest,
    ) -> Result<ControllerReply<AlterPartitionReassignmentsResponse>, Refusal> {
        self.execute(move |active, _| Ok(alter_partition_reassignments(&active.ctx(), &request))).await
    }

    /// Lists the reassignments in progress.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`.
    pub async fn list_partition_reassignments(
        &self,
        request: ListPartitionReassignmentsRequest,
    ) -> Result<ControllerReply<ListPartitionReassignmentsResponse>, Refusal> {
        self.execute(move |active, _| Ok(Decision::only(list_partition_reassignments(&active.tip, &request)))).await
    }

    /// Handles ElectLeaders.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`. Other errors are in the response, so that their messages reach the forwarding broker.
    pub async fn elect_leaders(
        &self,
        request: ElectLeadersRequest,
    ) -> Result<ControllerReply<ElectLeadersResponse>, Refusal> {
        let requested = request.topic_partitions.clone().unwrap_or_default();
        if request.election_type == UNCLEAN_ELECTION {
            self.wait_for_reports().await?;
        }
        match self.execute(move |active, _| active.recovery.elect_leaders(&active.ctx(), &request)).await {
            Err(refusal) if refusal.code != ErrorCode::NotController => {
                Ok(ControllerReply { answer: no_elections(requested, &refusal), offset: Offset::NONE })
            }
            outcome => outcome,
        }
    }

    /// Handles UpdateFeatures.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`. Other errors are in the response.
    pub async fn update_features(
        &self,
        request: UpdateFeaturesRequest,
    ) -> Result<ControllerReply<UpdateFeaturesResponse>, Refusal> {
        let status = self.quorum.status();
        let voters: Vec<BrokerId> = status.voters.iter().map(|voter| voter.id).collect();
        // With kraft.version 0, the voters come from the properties file, which has no directory ids.
        let kraft_version = i16::from(status.voters.iter().all(|voter| voter.directory_id != Uuid::ZERO));
        let node = self.node_id;
        let is_kraft_upgrade =
            |update: &FeatureUpdateKey| update.feature == KRAFT_FEATURE && update.max_version_level > 0;
        let wants_upgrade = kraft_version == 0 && request.feature_updates.iter().any(is_kraft_upgrade);
        let upgrade_error = if wants_upgrade {
            self.quorum.change_voters(VoterChange::Name { dry_run: true }).await.err().map(|refusal| refusal.message)
        } else {
            None
        };
        let should_upgrade = wants_upgrade && !request.validate_only;
        let reply = self
            .execute(move |active, _| {
                let quorum = QuorumFacts { node, voters: &voters, kraft_version, unnamed: upgrade_error.as_deref() };
                Ok(update_features(&active.ctx(), &quorum, &request))
            })
            .await?;
        if should_upgrade && reply.answer.error_code == ErrorCode::None.code() {
            let upgraded = self.quorum.change_voters(VoterChange::Name { dry_run: false }).await;
            upgraded.map_err(|refusal| Refusal::new(refusal.code, refusal.message))?;
        }
        Ok(reply)
    }

    /// Handles UnregisterBroker.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`. Other errors are in the response, which has a field for the message.
    pub async fn unregister_broker_request(
        &self,
        request: UnregisterBrokerRequest,
    ) -> Result<ControllerReply<UnregisterBrokerResponse>, Refusal> {
        match self.unregister_broker(BrokerId(request.broker_id)).await {
            Ok(done) => Ok(ControllerReply { answer: UnregisterBrokerResponse::default(), offset: done.offset }),
            Err(refusal) if refusal.code == ErrorCode::NotController => Err(refusal),
            Err(refusal) => {
                let error_code = refusal.code.code();
                let error_message = Some(refusal.text());
                let response =
                    UnregisterBrokerResponse { error_code, error_message, ..UnregisterBrokerResponse::default() };
                Ok(ControllerReply { answer: response, offset: Offset::NONE })
            }
        }
    }

    /// Handles UnregisterController.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`. Other errors are in the response, which has a field for the message.
    pub async fn unregister_controller_request(
        &self,
        request: UnregisterControllerRequest,
    ) -> Result<ControllerReply<UnregisterControllerResponse>, Refusal> {
        let node = self.node_id;
        let id = BrokerId(request.controller_id);
        match self.execute(move |active, _| unregister_controller(&active.ctx(), node, id)).await {
            Ok(done) => Ok(ControllerReply { answer: UnregisterControllerResponse::default(), offset: done.offset }),
            Err(refusal) if refusal.code == ErrorCode::NotController => Err(refusal),
            Err(refusal) => {
                let error_code = refusal.code.code();
                let error_message = Some(refusal.text());
                let response = UnregisterControllerResponse {
                    error_code,
                    error_message,
                    ..UnregisterControllerResponse::default()
                };
                Ok(ControllerReply { answer: response, offset: Offset::NONE })
            }
        }
    }

    /// Handles AssignReplicasToDirs.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`, `STALE_BROKER_EPOCH`, `BROKER_ID_NOT_REGISTERED`, or `UNSUPPORTED_VERSION` if the cluster does
    /// not support directory assignments yet. Other errors are in the response.
    pub(crate) async fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> Result<ControllerReply<AssignReplicasToDirsResponse>, Refusal> {
        self.execute(move |active, _| assign_replicas_to_dirs(&active.ctx(), &request)).await
    }
}
