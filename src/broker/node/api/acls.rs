//! DescribeAcls (29), CreateAcls (30) and DeleteAcls (31).

use std::sync::Arc;
use std::time::Duration;

use super::call::Call;
use super::refusals::Refusable;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller_link::Forwarded;
use logbus_model::ErrorCode;
use logbus_state::access::AclFilter;
use logbus_state::controller::Refusal;
use logbus_wire::messages::create_acls::{CreateAclsRequest, CreateAclsResponse};
use logbus_wire::messages::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use logbus_wire::messages::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};

/// Maximum time to wait for this broker to apply an ACL change before responding. The change is committed either way.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

fn no_authorizer() -> Refusal {
    Refusal::new(ErrorCode::SecurityDisabled, "No Authorizer is configured.")
}

/// Handles DescribeAcls.
pub(crate) async fn describe(broker: Arc<Broker>, _: Call, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let filter = AclFilter::from(&request);
    let refusal = if !broker.access.is_on() {
        Some(no_authorizer())
    } else if filter.is_unknown() {
        Some(Refusal::new(
            ErrorCode::InvalidRequest,
            "The filter contains values that this broker version does not support.",
        ))
    } else {
        None
    };
    if let Some(refusal) = refusal {
        return request.refused(&refusal);
    }
    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    for entry in broker.metadata.image().acls().filter(|entry| filter.matches(entry)) {
        let acl = AclDescription {
            principal: entry.principal.clone(),
            host: entry.host.clone(),
            operation: entry.operation,
            permission_type: entry.permission_type,
        };
        let is_same = |r: &&mut DescribeAclsResource| {
            r.resource_type == entry.resource_type
                && r.pattern_type == entry.pattern_type
                && r.resource_name == entry.resource_name
        };
        match resources.iter_mut().find(is_same) {
            Some(resource) => resource.acls.push(acl),
            None => resources.push(DescribeAclsResource {
                resource_type: entry.resource_type,
                resource_name: entry.resource_name.clone(),
                pattern_type: entry.pattern_type,
                acls: vec![acl],
            }),
        }
    }
    DescribeAclsResponse { error_message: None, resources, ..DescribeAclsResponse::default() }
}

/// Handles CreateAcls.
pub(crate) async fn create(broker: Arc<Broker>, call: Call, request: CreateAclsRequest) -> CreateAclsResponse {
    forward_and_wait(broker, call, request).await
}

/// Handles DeleteAcls.
pub(crate) async fn delete(broker: Arc<Broker>, call: Call, request: DeleteAclsRequest) -> DeleteAclsResponse {
    forward_and_wait(broker, call, request).await
}

/// Forwards an ACL change to the controller and waits for it to apply locally, so that this broker authorizes later
/// requests against the new ACLs.
async fn forward_and_wait<R: Forwarded + Refusable>(broker: Arc<Broker>, call: Call, request: R) -> R::Response {
    if !broker.access.is_on() {
        return request.refused(&no_authorizer());
    }
    match broker.controller.forward(&call.origin, request.clone()).await {
        Ok(done) => {
            let _ = tokio::time::timeout(APPLY_TIMEOUT, broker.metadata.wait_published(done.offset)).await;
            done.answer
        }
        Err(refusal) => request.refused(&refusal),
    }
}
