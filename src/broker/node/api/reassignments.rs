//! AlterPartitionReassignments (45) and ListPartitionReassignments (46), which are forwarded to the controller.

use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable as _;
use crate::runtime::broker::Broker;
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use logbus_wire::messages::describe_recoveries::{DescribeRecoveriesRequest, DescribeRecoveriesResponse};

/// Handles AlterPartitionReassignments.
pub(crate) async fn alter(
    broker: Arc<Broker>,
    call: Call,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let done = broker.controller.forward(&call.origin, request.clone()).await;
    done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer)
}

/// Handles ListPartitionReassignments, with the tagged fields through which tools read the state of unclean recovery.
pub(super) async fn list_with_recoveries(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeRecoveriesRequest,
) -> DescribeRecoveriesResponse {
    let done = broker.controller.forward(&call.origin, request.clone()).await;
    done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer)
}
