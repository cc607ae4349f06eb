//! Controller commands for delegation tokens.

use super::{Answered, Controller};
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
        who: Principal,
    ) -> Result<Answered<CreateDelegationTokenResponse>, Refusal> {
        // Tokens outlive the process, so they use wall-clock time.
        self.decide(move |active, _| {
            Ok(create_token(&active.ctx(), &request, &who, TimestampMs::now(), Uuid::random()))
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
        who: Principal,
    ) -> Result<Answered<RenewDelegationTokenResponse>, Refusal> {
        self.decide(move |active, _| Ok(renew_token(&active.ctx(), &request, &who, TimestampMs::now()))).await
    }

    /// Handles ExpireDelegationToken for the requesting principal.
    ///
    /// # Errors
    /// See [`Controller::create_token`].
    pub async fn expire_token(
        &self,
        request: ExpireDelegationTokenRequest,
        who: Principal,
    ) -> Result<Answered<ExpireDelegationTokenResponse>, Refusal> {
        self.decide(move |active, _| Ok(expire_token(&active.ctx(), &request, &who, TimestampMs::now()))).await
    }
}
