//! Controller commands for SCRAM credentials.

use super::{Controller, ControllerReply};
use logbus_state::controller::{Refusal, alter_scram_credentials};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};

impl Controller {
    /// Handles AlterUserScramCredentials.
    ///
    /// # Errors
    /// NOT_CONTROLLER. Other errors are in the response.
    pub async fn alter_scram_credentials(
        &self,
        request: AlterUserScramCredentialsRequest,
    ) -> Result<ControllerReply<AlterUserScramCredentialsResponse>, Refusal> {
        self.execute(move |active, _| Ok(alter_scram_credentials(&active.ctx(), &request))).await
    }
}
