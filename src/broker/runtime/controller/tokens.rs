//! Controller commands for delegation tokens.

use super::{Controller, ControllerReply};
use logbus_model::{Principal, TimestampMs, Uuid};
use logbus_state::controller::{Refusal, create_token, expire_token, renew_token};
use logbus_wire::messages::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use logbus_wire::messages::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
use logbus_wire::messages::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

impl Controller {
    /// Handles CreateDelegationToken for the requesting principal.
    ///
    /// # Errors
    /// NOT_CONTROLLER. Other errors are in the response.
    pub async fn create_token(
        &self,
        request: CreateDelegationTokenRequest,
        requester: Principal,
    ) -> Result<ControllerReply<CreateDelegationTokenResponse>, Refusal> {
        // Tokens outlive the process, so they use wall-clock time.
        self.execute(move |active, _| {
            Ok(create_token(&active.ctx(), &request, &requester, TimestampMs::now(), Uuid::random()))
        })
        .await
    }

    /// Handles RenewDelegationToken for the requesting principal.
    ///
    /// # Errors
    /// See [`Controller::create_token`].
    pub async fn renew_token(
        &self,
        request: RenewDelegationTokenRequest,
        requester: Principal,
    ) -> Result<ControllerReply<RenewDelegationTokenResponse>, Refusal> {
        self.execute(move |active, _| Ok(renew_token(&active.ctx(), &request, &requester, TimestampMs::now()))).await
    }

    /// Handles ExpireDelegationToken for the requesting principal.
    ///
    /// # Errors
    /// See [`Controller::create_token`].
    pub async fn expire_token(
        &self,
        request: ExpireDelegationTokenRequest,
        requester: Principal,
    ) -> Result<ControllerReply<ExpireDelegationTokenResponse>, Refusal> {
        self.execute(move |active, _| Ok(expire_token(&active.ctx(), &request, &requester, TimestampMs::now()))).await
    }
}
