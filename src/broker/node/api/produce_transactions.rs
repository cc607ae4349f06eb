//! Verification of transactional produce requests (KIP-890). Before the first append to a partition, the coordinator
//! must confirm that the partition is in the transaction.

use std::sync::Arc;

use super::produce_codec::ProduceView;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::transactions::{TransactionalProducer, verify_transaction};
use crate::runtime::partitions::partition::Partition;
use logbus_model::ErrorCode;
use logbus_state::produce::{ProduceRefusal, TransactionTerms};
use logbus_state::transactions::Producer;
use logbus_wire::batch::BatchHeader;

/// The transaction terms of each partition, in request order. A missing entry means default terms.
pub(super) type Terms = Vec<Result<TransactionTerms, ProduceRefusal>>;

/// The partitions that need verification by the coordinator, with their indexes in the request.
pub(super) struct Unverified {
    producer: TransactionalProducer,
    partitions: Vec<(usize, Arc<Partition>)>,
}

/// Checks the transactional batches of a request, and returns those that need verification.
///
/// # Errors
/// Returns the error that fails the whole request.
pub(super) fn check_txn(
    broker: &Broker,
    version: i16,
    request: &ProduceView,
) -> Result<(Terms, Option<Unverified>), ProduceRefusal> {
    let refuse = |code: ErrorCode| ProduceRefusal::new(code, "");
    let id = request.transactional_id().ok_or_else(|| refuse(ErrorCode::TransactionalIdAuthorizationFailed))?;
    let joins = version >= 12;
    let mut producer = None;
    let mut partitions = Vec::new();
    let mut terms = Terms::with_capacity(request.partitions.len());
    let mut parts = request.partitions.iter();
    for topic in &request.topics {
        for part in parts.by_ref().take(topic.partitions) {
            let mut batch_terms = TransactionTerms { ends_epochs: joins, ticket: None };
            // Malformed and unauthorized batches are rejected later, in `append_all`.
            let header = BatchHeader::parse(&part.records).ok().filter(BatchHeader::is_transactional);
            let header = header.filter(|_| topic.denied.is_none());
            let Some(header) = header else {
                terms.push(Ok(batch_terms));
                continue;
            };
            let writer = Producer { id: header.producer_id, epoch: header.producer_epoch };
            if *producer.get_or_insert(writer) != writer {
                return Err(refuse(ErrorCode::InvalidProducerIdMapping));
            }
            let found = if version >= 13 {
                broker.replicas.by_id(topic.id, part.index)
            } else {
                broker.replicas.by_name(topic.name(), part.index)
            };
            // A partition that is not hosted here fails later, like any other batch.
            terms.push(
                match found.map(|partition| (partition.start_txn_verification(writer.id, writer.epoch), partition)) {
                    Ok((Ok(Some(ticket)), partition)) => {
                        partitions.push((terms.len(), partition));
                        batch_terms.ticket = Some(ticket);
                        Ok(batch_terms)
                    }
                    Ok((Err(code), _)) => Err(refuse(code)),
                    Ok((Ok(None), _)) | Err(_) => Ok(batch_terms),
                },
            );
        }
    }
    let must_verify = joins || broker.in_force.load().transaction_partition_verification_enable();
    let unverified = producer
        .filter(|_| must_verify && !partitions.is_empty())
        .map(|producer| Unverified { producer: TransactionalProducer { id: id.into(), producer, joins }, partitions });
    Ok((terms, unverified))
}

/// Verifies the partitions with the coordinator, and replaces the terms of those that fail with an error.
pub(super) async fn verify_txn(broker: &Arc<Broker>, version: i16, unverified: Unverified, terms: &mut Terms) {
    let Unverified { producer: caller, partitions } = unverified;
    let (indexes, partitions): (Vec<usize>, Vec<Arc<Partition>>) = partitions.into_iter().unzip();
    let verified = verify_transaction(broker, &caller, &partitions).await;
    for (index, verified) in indexes.into_iter().zip(verified) {
        match (verified, &mut terms[index]) {
            (Ok(ticket), Ok(batch_terms)) => batch_terms.ticket = ticket,
            (Err(code), batch_terms) => *batch_terms = Err(verification_error(code, version)),
            (Ok(_), Err(_)) => {}
        }
    }
}

/// Maps a verification error to the error for the producer (`AddPartitionsToTxnManager`, `ReplicaManager`).
fn verification_error(code: ErrorCode, version: i16) -> ProduceRefusal {
    let unable_to_verify = || {
        let message = format!(
            "Unable to verify the partition has been added to the transaction. Underlying error: {}",
            code.name()
        );
        ProduceRefusal::new(ErrorCode::NotEnoughReplicas, message)
    };
    match code {
        ErrorCode::ProducerFenced => ProduceRefusal::new(ErrorCode::InvalidProducerEpoch, ""),
        ErrorCode::InvalidTxnState => ProduceRefusal::new(code, "Partition was not added to the transaction"),
        ErrorCode::TransactionAbortable if version <= 10 => {
            ProduceRefusal::new(ErrorCode::InvalidTxnState, "Partition was not added to the transaction")
        }
        ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => unable_to_verify(),
        ErrorCode::ConcurrentTransactions if version < 12 => unable_to_verify(),
        code => ProduceRefusal::new(code, ""),
    }
}
