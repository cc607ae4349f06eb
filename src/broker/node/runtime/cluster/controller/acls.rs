//! Controller commands for ACLs.

use super::{Controller, ControllerReply};
use logbus_model::Uuid;
use logbus_state::controller::{Refusal, create_acls, delete_acls};
use logbus_wire::messages::create_acls::{CreateAclsRequest, CreateAclsResponse};
use logbus_wire::messages::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};

impl Controller {
    /// Handles CreateAcls.
    ///
    /// # Errors
    /// NOT_CONTROLLER, POLICY_VIOLATION. Other errors are in the response.
    pub async fn create_acls(
        &self,
        request: CreateAclsRequest,
    ) -> Result<ControllerReply<CreateAclsResponse>, Refusal> {
        self.execute(move |active, _| create_acls(&active.ctx(), &request, &mut Uuid::random)).await
    }

    /// Handles DeleteAcls.
    ///
    /// # Errors
    /// See [`Controller::create_acls`].
    pub async fn delete_acls(
        &self,
        request: DeleteAclsRequest,
    ) -> Result<ControllerReply<DeleteAclsResponse>, Refusal> {
        self.execute(move |active, _| delete_acls(&active.ctx(), &request)).await
    }
}
