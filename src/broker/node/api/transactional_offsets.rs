//! TxnOffsetCommit (28): offsets that take effect when a transaction commits.

use std::sync::Arc;

use super::call::Call;
use super::group_context::TopicLookup as _;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::coordinator::Transaction;
use crate::runtime::coordinators::transactions::{TransactionalProducer, verify_transaction};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, LeaderEpoch, OFFSETS_TOPIC, Offset, ProducerEpoch, ProducerId};
use logbus_state::coordinator::write_error;
use logbus_state::groups::{Commit, PartitionCommit};
use logbus_state::produce::TransactionTerms;
use logbus_state::transactions::Producer;
use logbus_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

/// The first version that identifies topics by id and supports GROUP_ID_NOT_FOUND.
const BY_ID: i16 = 6;
/// The first version in which the offsets partition is added to the transaction implicitly, without AddOffsetsToTxn
/// (KIP-890).
const IMPLICIT_ADD_VERSION: i16 = 5;

/// Handles TxnOffsetCommit. An unknown topic or partition fails without affecting the others.
pub(crate) async fn commit(
    broker: Arc<Broker>,
    call: Call,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let by_id = call.version >= BY_ID;
    let permissions = broker.permissions(&call.origin);
    let denied = permissions
        .check(Operation::Write, ResourceType::TransactionalId, &request.transactional_id)
        .and_then(|()| permissions.check(Operation::Read, ResourceType::Group, &request.group_id))
        .err();
    let mut response = TxnOffsetCommitResponse::default();
    // The (topic, partition) index in the response of each offset.
    let mut offsets = Vec::new();
    let mut slots = Vec::new();
    for topic in request.topics {
        let found = if by_id {
            broker.topic_name(topic.topic_id).map(|name| (name, topic.topic_id))
        } else {
            broker.topic_id(&topic.name).map(|id| (Arc::from(topic.name.as_str()), id))
        };
        let unknown = if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
        let name = found.as_ref().map_or(&*topic.name, |(name, _)| name);
        let may_read = || permissions.check(Operation::Read, ResourceType::Topic, name).err();
        let denied = denied.or_else(|| if by_id && found.is_none() { None } else { may_read() });
        let at = response.topics.len();
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (index, part) in topic.partitions.into_iter().enumerate() {
            let refused = match &found {
                _ if denied.is_some() => denied.unwrap_or(unknown),
                None => unknown,
                Some((name, _)) if !broker.has_partition(name, part.partition_index) => {
                    ErrorCode::UnknownTopicOrPartition
                }
                Some((name, topic_id)) => {
                    slots.push((at, index));
                    offsets.push(PartitionCommit {
                        topic: Arc::clone(name),
                        topic_id: *topic_id,
                        partition: part.partition_index,
                        offset: Offset(part.committed_offset),
                        leader_epoch: LeaderEpoch(part.committed_leader_epoch),
                        metadata: part.committed_metadata.unwrap_or_default().into(),
                    });
                    ErrorCode::None
                }
            };
            let partition_index = part.partition_index;
            let error_code = refused.code();
            partitions.push(TxnOffsetCommitResponsePartition { partition_index, error_code });
        }
        response.topics.push(TxnOffsetCommitResponseTopic { name: topic.name, topic_id: topic.topic_id, partitions });
    }
    if offsets.is_empty() {
        return response;
    }
    let unknown_group = if by_id { ErrorCode::GroupIdNotFound } else { ErrorCode::IllegalGeneration };
    let commit = Commit {
        group: request.group_id,
        generation: request.generation_id_or_member_epoch,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        retention_ms: None,
        unknown_group,
        offsets,
    };
    let caller = TransactionalProducer {
        id: request.transactional_id.as_str().into(),
        producer: Producer { id: ProducerId(request.producer_id), epoch: ProducerEpoch(request.producer_epoch) },
        joins: call.version >= IMPLICIT_ADD_VERSION,
    };
    let codes = match verify_offsets_partition(&broker, call.version, caller, &commit.group).await {
        Ok(transaction) => broker.groups.commit_in(transaction, commit).await,
        // Clients look for a new coordinator only after a coordinator error, not after one of its partition.
        Err(code) => vec![write_error(code); slots.len()],
    };

    for ((topic, partition), code) in slots.into_iter().zip(codes) {
        let code = match code {
            // Clients before version 2 retry only on COORDINATOR_NOT_AVAILABLE.
            ErrorCode::CoordinatorLoadInProgress if call.version < 2 => ErrorCode::CoordinatorNotAvailable,
            code => code,
        };
        response.topics[topic].partitions[partition].error_code = code.code();
    }
    response
}

/// Verifies the transaction with its coordinator, and returns it in the form that the group's offsets log needs.
async fn verify_offsets_partition(
    broker: &Arc<Broker>,
    version: i16,
    caller: TransactionalProducer,
    group: &str,
) -> Result<Transaction, ErrorCode> {
    let partition = broker.groups.engine().partition_of(group);
    let Producer { id: producer, epoch } = caller.producer;
    let offsets = broker.replicas.by_name(OFFSETS_TOPIC, partition).map_err(|_| ErrorCode::NotCoordinator)?;
    let mut ticket = offsets.start_txn_verification(producer, epoch)?;
    let must_verify = caller.joins || broker.in_force.load().transaction_partition_verification_enable();
    if ticket.is_some() && must_verify {
        let verified = verify_transaction(broker, &caller, &[offsets]).await;
        ticket = match verified.into_iter().next().unwrap_or(Err(ErrorCode::UnknownServerError)) {
            Ok(ticket) => ticket,
            Err(ErrorCode::ProducerFenced) => return Err(ErrorCode::InvalidProducerEpoch),
            // Older clients do not retry on these errors.
            Err(ErrorCode::NetworkException) => return Err(ErrorCode::CoordinatorLoadInProgress),
            Err(ErrorCode::TransactionAbortable) if version <= 3 => return Err(ErrorCode::InvalidTxnState),
            Err(code) => return Err(code),
        };
    }
    Ok(Transaction { producer, epoch, terms: TransactionTerms { ends_epochs: caller.joins, ticket } })
}
