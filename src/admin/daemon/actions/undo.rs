//! Builds the request that reverts one that has run.

use super::fields::{ConnectorOperation, Scalar};
use super::request::Request;
use crate::clusters::undo_files::{Subject, UndoFiles};
use logbus_actions::Undo;
use logbus_connect::Transition;
use logbus_lag::Declaration;
use logbus_model::CollectRows as _;

/// Returns `None` if the console cannot revert the request.
pub(super) fn reverse(mut request: Request, undo: Undo, files: &UndoFiles) -> Option<Request> {
    match (&mut request, undo) {
        (
            Request::ResetOffsets { group, .. }
            | Request::DeleteGroup { group }
            | Request::DeleteOffsets { group, .. }
            | Request::RestoreOffsets { group, .. },
            Undo::Offsets(file),
        ) => {
            let undo_id = files.register(Subject::Group(group.clone()), file);
            Some(Request::RestoreOffsets { group: group.clone(), undo_id })
        }
        (Request::DrainBroker { broker, throttle, .. }, Undo::Replicas(file)) => {
            let undo_id = files.register(Subject::Broker(*broker), file);
            Some(Request::RestoreReplicas { broker: *broker, undo_id, throttle: throttle.take() })
        }
        (
            Request::SetReplicationFactor { topic, throttle, .. } | Request::ReassignPartitions { topic, throttle, .. },
            Undo::Replicas(file),
        ) => {
            let undo_id = files.register(Subject::Topic(topic.clone()), file);
            Some(Request::RestoreAssignment { topic: topic.clone(), undo_id, throttle: throttle.take() })
        }
        (Request::Rebalance { throttle }, Undo::Replicas(file)) => {
            let undo_id = files.register(Subject::Cluster, file);
            Some(Request::UndoRebalance { undo_id, throttle: throttle.take() })
        }
        (Request::AlterConfigs { set, delete, .. } | Request::AlterQuota { set, delete, .. }, Undo::Values(old)) => {
            *delete = old.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.clone()).collect();
            *set = old.into_iter().filter_map(|(name, value)| Some((name, Scalar(value?)))).to_map();
            Some(request)
        }
        (Request::DeclareGroup { role, limit, .. }, Undo::Declaration(previous)) => {
            *role = previous.map(|previous| previous.role);
            *limit = previous.and_then(Declaration::limit_text);
            Some(request)
        }
        (Request::CreateAcl(binding), Undo::Acls) => Some(Request::DeleteAcl(binding.clone())),
        (Request::DeleteAcl(binding), Undo::Acls) => Some(Request::CreateAcl(binding.clone())),
        (Request::Connector { operation, .. }, Undo::Connector(transition)) => {
            *operation = match transition {
                Transition::Pause => ConnectorOperation::Pause,
                Transition::Resume => ConnectorOperation::Resume,
                Transition::Stop => ConnectorOperation::Stop,
            };
            Some(request)
        }
        _ => None,
    }
}
