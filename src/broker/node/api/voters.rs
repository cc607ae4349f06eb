//! AddRaftVoter (80), RemoveRaftVoter (81) and UpdateRaftVoter (82), which the quorum leader carries out (KIP-853).

use std::sync::Arc;

use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::quorum::{Voter, VoterChange};
use logbus_log::storage::VoterEndpoint;
use logbus_model::{BrokerId, ErrorCode};
use logbus_state::controller::Refusal;
use logbus_wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use logbus_wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use logbus_wire::messages::update_raft_voter::{UpdateRaftVoterRequest, UpdateRaftVoterResponse};

fn check_cluster(broker: &Broker, requested: Option<&str>) -> Result<(), Refusal> {
    match requested {
        Some(id) if id != broker.cluster_id => Err(Refusal::new(
            ErrorCode::InconsistentClusterId,
            format!("The request is for another cluster. This node belongs to cluster {}.", broker.cluster_id),
        )),
        _ => Ok(()),
    }
}

fn endpoints(listeners: impl Iterator<Item = (String, String, u16)>) -> Result<Vec<VoterEndpoint>, Refusal> {
    let endpoints: Vec<_> = listeners.map(|(listener, host, port)| VoterEndpoint { listener, host, port }).collect();
    if endpoints.is_empty() {
        return Err(Refusal::new(ErrorCode::InvalidRequest, "The voter has no listener."));
    }
    Ok(endpoints)
}

/// Handles AddRaftVoter. Responds once the new voter set is committed, regardless of `ack_when_committed`.
pub(crate) async fn add(broker: Arc<Broker>, _: Call, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let refused = |refusal: Refusal| AddRaftVoterResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.text()),
        ..AddRaftVoterResponse::default()
    };
    if let Err(refusal) = check_cluster(&broker, request.cluster_id.as_deref()) {
        return refused(refusal);
    }
    let listeners = request.listeners.iter().map(|l| (l.name.clone(), l.host.clone(), l.port));
    let change = match endpoints(listeners) {
        Ok(endpoints) => VoterChange::Add(Voter {
            id: BrokerId(request.voter_id),
            directory_id: request.voter_directory_id,
            endpoints,
        }),
        Err(refusal) => return refused(refusal),
    };
    let code = |response: &AddRaftVoterResponse| response.error_code;
    match broker.controller.change_voters(request, change, code).await {
        Ok(Some(response)) => response,
        Ok(None) => AddRaftVoterResponse { error_message: None, ..AddRaftVoterResponse::default() },
        Err(refusal) => refused(refusal),
    }
}

/// Handles RemoveRaftVoter.
pub(crate) async fn remove(broker: Arc<Broker>, _: Call, request: RemoveRaftVoterRequest) -> RemoveRaftVoterResponse {
    let refused = |refusal: Refusal| RemoveRaftVoterResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.text()),
        ..RemoveRaftVoterResponse::default()
    };
    if let Err(refusal) = check_cluster(&broker, request.cluster_id.as_deref()) {
        return refused(refusal);
    }
    let change = VoterChange::Remove { id: BrokerId(request.voter_id), directory_id: request.voter_directory_id };
    let code = |response: &RemoveRaftVoterResponse| response.error_code;
    match broker.controller.change_voters(request, change, code).await {
        Ok(Some(response)) => response,
        Ok(None) => RemoveRaftVoterResponse { error_message: None, ..RemoveRaftVoterResponse::default() },
        Err(refusal) => refused(refusal),
    }
}

/// Handles UpdateRaftVoter, with which a voter announces new endpoints.
pub(crate) async fn update(broker: Arc<Broker>, _: Call, request: UpdateRaftVoterRequest) -> UpdateRaftVoterResponse {
    let refused = |refusal: Refusal| UpdateRaftVoterResponse {
        error_code: refusal.code.code(),
        ..UpdateRaftVoterResponse::default()
    };
    if let Err(refusal) = check_cluster(&broker, request.cluster_id.as_deref()) {
        return refused(refusal);
    }
    let listeners = request.listeners.iter().map(|l| (l.name.clone(), l.host.clone(), l.port));
    let change = match endpoints(listeners) {
        Ok(endpoints) => VoterChange::Update(Voter {
            id: BrokerId(request.voter_id),
            directory_id: request.voter_directory_id,
            endpoints,
        }),
        Err(refusal) => return refused(refusal),
    };
    let code = |response: &UpdateRaftVoterResponse| response.error_code;
    match broker.controller.change_voters(request, change, code).await {
        Ok(Some(response)) => response,
        Ok(None) => UpdateRaftVoterResponse::default(),
        Err(refusal) => refused(refusal),
    }
}
