//! Forwarding of client requests to the active controller.

use super::{ControllerLink, Deciding, SendMode};
use crate::runtime::cluster::controller::{Controller, ControllerReply};
use crate::runtime::security::origin::{Origin, Requester};
use logbus_state::controller::Refusal;
use logbus_wire::messages::alter_client_quotas::AlterClientQuotasRequest;
use logbus_wire::messages::alter_configs::AlterConfigsRequest;
use logbus_wire::messages::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use logbus_wire::messages::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use logbus_wire::messages::create_acls::CreateAclsRequest;
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::create_partitions::CreatePartitionsRequest;
use logbus_wire::messages::create_topics::CreateTopicsRequest;
use logbus_wire::messages::delete_acls::DeleteAclsRequest;
use logbus_wire::messages::delete_topics::DeleteTopicsRequest;
use logbus_wire::messages::describe_recoveries::DescribeRecoveriesRequest;
use logbus_wire::messages::elect_leaders::ElectLeadersRequest;
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus_wire::messages::incremental_alter_configs::IncrementalAlterConfigsRequest;
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use logbus_wire::messages::unregister_broker::UnregisterBrokerRequest;
use logbus_wire::messages::unregister_controller::UnregisterControllerRequest;
use logbus_wire::messages::update_features::UpdateFeaturesRequest;
use logbus_wire::schema::Request;

/// A client request that the active controller handles. Its response has no top-level error code.
pub trait Forwarded: Request + Clone {
    /// Handles the request on this process's controller, on behalf of the requester.
    fn decide_for(self, controller: Controller, who: &Requester) -> Deciding<Self::Response>;

    /// Returns the client's timeout in milliseconds.
    fn timeout_ms(&self) -> Option<i32>;
}

/// Implements [`Forwarded`]. Each line gives a request, the controller method that handles it, the requester details
/// that the method needs, and the client's timeout.
macro_rules! forwarded {
    ($($request:ty => $decide:ident $((|$who:ident| $what:expr))?, $timeout:expr;)*) => {$(
        impl Forwarded for $request {
            fn decide_for(self, controller: Controller, _who: &Requester) -> Deciding<Self::Response> {
                $(let $who = _who; let $who = $what;)?
                Box::pin(async move { controller.$decide(self $(, $who)?).await })
            }

            fn timeout_ms(&self) -> Option<i32> {
                let timeout: fn(&$request) -> Option<i32> = $timeout;
                timeout(self)
            }
        }
    )*};
}

forwarded! {
    CreateTopicsRequest => create_topics(|who| who.clone()), |r| Some(r.timeout_ms);
    DeleteTopicsRequest => delete_topics(|who| who.clone()), |r| Some(r.timeout_ms);
    CreatePartitionsRequest => create_partitions(|who| who.clone()), |r| Some(r.timeout_ms);
    AlterClientQuotasRequest => alter_client_quotas, |_| None;
    AlterConfigsRequest => alter_configs_request, |_| None;
    IncrementalAlterConfigsRequest => incremental_alter_configs_request, |_| None;
    AlterPartitionReassignmentsRequest => alter_partition_reassignments, |r| Some(r.timeout_ms);
    ListPartitionReassignmentsRequest => list_partition_reassignments, |r| Some(r.timeout_ms);
    DescribeRecoveriesRequest => describe_recoveries, |r| Some(r.timeout_ms);
    ElectLeadersRequest => elect_leaders, |r| Some(r.timeout_ms);
    UpdateFeaturesRequest => update_features, |r| Some(r.timeout_ms);
    CreateAclsRequest => create_acls, |_| None;
    AlterUserScramCredentialsRequest => alter_scram_credentials, |_| None;
    DeleteAclsRequest => delete_acls, |_| None;
    CreateDelegationTokenRequest => create_token(|who| who.principal.clone()), |_| None;
    RenewDelegationTokenRequest => renew_token(|who| who.principal.clone()), |_| None;
    ExpireDelegationTokenRequest => expire_token(|who| who.principal.clone()), |_| None;
    UnregisterBrokerRequest => unregister_broker_request, |_| None;
    UnregisterControllerRequest => unregister_controller_request, |_| None;
}

impl ControllerLink {
    /// Forwards a client request to the active controller. The returned offset is known only if the request was handled
    /// in this process.
    ///
    /// # Errors
    /// REQUEST_TIMED_OUT if no controller handled it in time.
    pub(crate) async fn forward<R: Forwarded>(
        &self,
        origin: &Origin,
        request: R,
    ) -> Result<ControllerReply<R::Response>, Refusal> {
        self.forward_in(*R::KEY.versions().end(), origin, request).await
    }

    /// Forwards a client request at `version`, for APIs whose behavior depends on the request version.
    ///
    /// # Errors
    /// See [`ControllerLink::forward`].
    pub(crate) async fn forward_in<R: Forwarded>(
        &self,
        version: i16,
        origin: &Origin,
        request: R,
    ) -> Result<ControllerReply<R::Response>, Refusal> {
        let timeout = self.retry_timeout(request.timeout_ms());
        let (mode, requester) = on_behalf_of(origin, version);
        let handle_local = |controller: Controller, request: R| request.decide_for(controller, &requester);
        self.send_with_retries(mode, timeout, request, handle_local, |_| 0).await
    }
}

/// Returns how a request is sent to a remote controller, and its requester for a local one.
fn on_behalf_of(origin: &Origin, version: i16) -> (SendMode<'_>, Requester) {
    // Internal requests, such as creating an internal topic, do not depend on a client's ACLs.
    let mode = if origin.is_own { SendMode::Direct } else { SendMode::Forwarded(origin, version) };
    let client = origin.is_client().then(|| (origin.client_id.clone().unwrap_or_default(), version));
    (mode, Requester { principal: origin.principal.clone(), client })
}
