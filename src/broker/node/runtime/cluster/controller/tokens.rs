//! Controller commands for delegation tokens. The state machine knows tokens by their ids, and clients by their HMACs.

use bytes::Bytes;

use super::{Controller, ControllerReply};
use crate::runtime::security::authentication::TokenSecret;
use logbus_model::{Principal, TimestampMs, Uuid};
use logbus_state::controller::{Refusal, create_token, expire_token, renew_token};
use logbus_wire::messages::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use logbus_wire::messages::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
use logbus_wire::messages::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

impl Controller {
    /// Sets the secret with which this handle converts between the ids and the HMACs of tokens.
    #[must_use]
    pub(crate) fn with_token_secret(self, token_secret: Option<TokenSecret>) -> Controller {
        Controller { token_secret, ..self }
    }

    /// Returns the id of the token with this HMAC. If there is none, the id is empty, which no token has.
    fn token_id(&self, hmac: &[u8]) -> Bytes {
        let Some(secret) = &self.token_secret else { return Bytes::new() };
        let image = self.metadata.image();
        let token = image.delegation_tokens().find(|token| secret.hmac(&token.token_id) == hmac);
        token.map(|token| token.token_id.clone().into()).unwrap_or_default()
    }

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
        let created = self.execute(move |active, _| {
            Ok(create_token(&active.ctx(), &request, &requester, TimestampMs::now(), Uuid::random()))
        });
        let mut reply = created.await?;
        if let Some(secret) = self.token_secret.as_ref().filter(|_| reply.answer.error_code == 0) {
            reply.answer.hmac = secret.hmac(&reply.answer.token_id).into();
        }
        Ok(reply)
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
        let request = RenewDelegationTokenRequest { hmac: self.token_id(&request.hmac), ..request };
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
        let request = ExpireDelegationTokenRequest { hmac: self.token_id(&request.hmac), ..request };
        self.execute(move |active, _| Ok(expire_token(&active.ctx(), &request, &requester, TimestampMs::now()))).await
    }
}
