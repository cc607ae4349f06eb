//! Verification of transactional produce requests (KIP-890). Before the first append to a partition, the coordinator
//! must confirm that the partition is in the transaction.

use std::sync::Arc;

use super::produce_codec::ProduceView;
use crate::runtime::broker::Broker;
use crate::runtime::partition::Partition;
use crate::runtime::transactions::{Asker, vouch};
use logbus_model::ErrorCode;
use logbus_state::produce::{ProduceRefusal, TransactionTerms};
use logbus_state::transactions::Producer;
use logbus_wire::batch::BatchHeader;

/// The transaction terms of each partition, in request order. A missing entry means default terms.
pub(super) type Terms = Vec<Result<TransactionTerms, ProduceRefusal>>;

/// The partitions that need verification by the coordinator, with their indexes in the request.
pub(super) struct Unknown {
    asker: Asker,
    partitions: Vec<(usize, Arc<Partition>)>,
}

/// Checks the transactional batches of a request, and returns those that need verification.
///
/// # Errors
/// Returns the error that fails the whole request.
pub(super) fn look(
    broker: &Broker,
    version: i16,
    request: &ProduceView,
) -> Result<(Terms, Option<Unknown>), ProduceRefusal> {
    let refuse = |code: ErrorCode| ProduceRefusal::new(code, "");
    let id = request.transactional_id().ok_or_else(|| refuse(ErrorCode::TransactionalIdAuthorizationFailed))?;
    let joins = version >= 12;
    let (mut producer, mut partitions) = (None, Vec::new());
    let mut terms = Terms::with_capacity(request.partitions.len());
    let mut parts = request.partitions.iter();
    for topic in &request.topics {
        for part in parts.by_ref().take(topic.partitions) {
            let mut own = TransactionTerms { ends_epochs: joins, ticket: None };
            // Malformed and unauthorized batches are rejected later, in `append_all`.
            let header = BatchHeader::parse(&part.records).ok().filter(BatchHeader::is_transactional);
            let header = header.filter(|_| topic.denied.is_none());
            let Some(header) = header else {
                terms.push(Ok(own));
                continue;
            };
            let writes = Producer { id: header.producer_id, epoch: header.producer_epoch };
            if *producer.get_or_insert(writes) != writes {
                return Err(refuse(ErrorCode::InvalidProducerIdMapping));
            }
            let found = if version >= 13 {
                broker.replicas.by_id(topic.id, part.index)
            } else {
                broker.replicas.by_name(topic.name(), part.index)
            };
            // A partition that is not hosted here fails later, like any other batch.
            terms.push(match found.map(|held| (held.needs_word_for(writes.id, writes.epoch), held)) {
                Ok((Ok(Some(ticket)), held)) => {
                    partitions.push((terms.len(), held));
                    own.ticket = Some(ticket);
                    Ok(own)
                }
                Ok((Err(code), _)) => Err(refuse(code)),
                Ok((Ok(None), _)) | Err(_) => Ok(own),
            });
        }
    }
    let is_asked = joins || broker.in_force.load().transaction_partition_verification_enable();
    let unknown = producer
        .filter(|_| is_asked && !partitions.is_empty())
        .map(|producer| Unknown { asker: Asker { id: id.into(), producer, joins }, partitions });
    Ok((terms, unknown))
}

/// Verifies the partitions with the coordinator, and replaces the terms of those that fail with an error.
pub(super) async fn ask(broker: &Arc<Broker>, version: i16, unknown: Unknown, terms: &mut Terms) {
    let Unknown { asker, partitions } = unknown;
    let (places, partitions): (Vec<usize>, Vec<Arc<Partition>>) = partitions.into_iter().unzip();
    let told = vouch(broker, &asker, &partitions).await;
    for (place, told) in places.into_iter().zip(told) {
        match (told, &mut terms[place]) {
            (Ok(ticket), Ok(own)) => own.ticket = ticket,
            (Err(code), own) => *own = Err(refusal(code, version)),
            (Ok(_), Err(_)) => {}
        }
    }
}

/// Maps a verification error to the error for the producer (`AddPartitionsToTxnManager`, `ReplicaManager`).
fn refusal(code: ErrorCode, version: i16) -> ProduceRefusal {
    let unsure = || {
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
        | ErrorCode::NotCoordinator => unsure(),
        ErrorCode::ConcurrentTransactions if version < 12 => unsure(),
        code => ProduceRefusal::new(code, ""),
    }
}
