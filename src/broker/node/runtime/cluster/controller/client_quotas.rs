//! Controller commands for client quotas.

use std::collections::BTreeSet;

use super::{Controller, ControllerReply};
use crate::runtime::security::quotas::address_of;
use logbus_model::CollectRows as _;
use logbus_state::controller::{Refusal, alter_client_quotas};
use logbus_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse};

impl Controller {
    /// Handles AlterClientQuotas.
    ///
    /// # Errors
    /// NOT_CONTROLLER, POLICY_VIOLATION. Other errors are in the response.
    pub async fn alter_client_quotas(
        &self,
        request: AlterClientQuotasRequest,
    ) -> Result<ControllerReply<AlterClientQuotasResponse>, Refusal> {
        let parts = request.entries.iter().flat_map(|entry| &entry.entity);
        let hosts: BTreeSet<&String> =
            parts.filter(|part| part.entity_type == "ip").filter_map(|part| part.entity_name.as_ref()).to_set();
        let mut unresolved = BTreeSet::new();
        for host in hosts {
            if address_of(host).await.is_none() {
                unresolved.insert(host.clone());
            }
        }
        self.execute(move |active, _| alter_client_quotas(&active.ctx(), &request, &unresolved)).await
    }
}
