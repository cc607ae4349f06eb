//! Transaction verification (KIP-890). Before a partition accepts the first batch of a transaction, the coordinator
//! verifies that the partition belongs to the transaction, or adds it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition;
use logbus_model::{ErrorCode, TRANSACTIONS_TOPIC, Uuid};
use logbus_state::partition::VerificationGuard;
use logbus_state::transactions::{AddPartitions, Level, Partition, Producer, Verify};
use logbus_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};

/// Initial backoff before retrying while the coordinator is still completing the previous transaction.
const INITIAL_BACKOFF: Duration = Duration::from_millis(1);

/// The transactional producer to verify.
#[derive(Clone, Debug)]
pub(crate) struct TransactionalProducer {
    /// The transactional id.
    pub id: Arc<str>,
    /// The producer.
    pub producer: Producer,
    /// Whether partitions are added implicitly by producing to them, without AddPartitionsToTxn from the client.
    pub joins: bool,
}

/// Verifies the transaction with its coordinator. Returns, for each partition in order, the ticket that admits the
/// first batch or an error. There is no ticket if the transaction is already open in the partition.
pub(crate) async fn verify_transaction(
    broker: &Arc<Broker>,
    requester: &TransactionalProducer,
    partitions: &[Arc<partition::Partition>],
) -> Vec<Result<Option<VerificationGuard>, ErrorCode>> {
    let config = broker.in_force.load_full();
    let ms = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let max_backoff = ms(config.add_partitions_retry_ms());
    let deadline = Instant::now() + ms(config.add_partitions_retry_max_ms());
    let names: Vec<Partition> =
        partitions.iter().map(|p| (p.name().topic.as_str().into(), p.name().partition)).collect();
    let Producer { id, epoch } = requester.producer;
    let mut backoff = INITIAL_BACKOFF.min(max_backoff);
    loop {
        let tickets: Vec<_> = partitions.iter().map(|partition| partition.start_txn_verification(id, epoch)).collect();
        let codes = send_to_coordinator(broker, requester, &names).await;
        let results =
            partitions.iter().zip(tickets).zip(codes).map(|((partition, ticket), code)| match (ticket, code) {
                // The previous transaction's marker arrived during verification and invalidated the ticket.
                (Ok(Some(ticket)), ErrorCode::None) if !partition.admits(id, epoch, ticket) => {
                    Err(ErrorCode::ConcurrentTransactions)
                }
                (ticket, ErrorCode::None) => ticket,
                (_, code) => Err(code),
            });
        let results: Vec<_> = results.collect();
        let is_ending = requester.joins && results.contains(&Err(ErrorCode::ConcurrentTransactions));
        if !is_ending || Instant::now() + backoff > deadline {
            return results;
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 2).min(max_backoff);
    }
}

async fn send_to_coordinator(
    broker: &Arc<Broker>,
    requester: &TransactionalProducer,
    partitions: &[Partition],
) -> Vec<ErrorCode> {
    let TransactionalProducer { id, producer, joins } = requester;
    let for_all = |code: ErrorCode| vec![code; partitions.len()];
    let coordinator = broker.transactions.engine().partition_of(id);
    let Some((leader, _)) = broker.leader_of(TRANSACTIONS_TOPIC, Uuid::ZERO, coordinator) else {
        return for_all(ErrorCode::CoordinatorNotAvailable);
    };
    if leader == broker.id {
        let id = Arc::clone(id);
        let partitions = partitions.to_vec();
        return if *joins {
            let add = AddPartitions { id, producer: *producer, partitions, level: Level(2) };
            for_all(broker.transactions.add_partitions(add).await)
        } else {
            broker.transactions.verify(Verify { id, producer: *producer, partitions }).await
        };
    }
    let topic = |(name, partition): &Partition| AddPartitionsToTxnTopic {
        name: name.to_string(),
        partitions: vec![*partition],
    };
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: id.to_string(),
        producer_id: producer.id.get(),
        producer_epoch: producer.epoch.get(),
        verify_only: !joins,
        topics: partitions.iter().map(topic).collect(),
    };
    let request = AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
    let response = broker.peers.send_keyed(leader, coordinator, &request).await;
    let Ok(response) = response else { return for_all(ErrorCode::NetworkException) };
    if response.error_code != 0 {
        return for_all(ErrorCode::from_code(response.error_code));
    }
    let results: Vec<_> = response.results_by_transaction.into_iter().flat_map(|result| result.topic_results).collect();
    let error_for = |(name, partition): &Partition| {
        let of_topic = results.iter().filter(|topic| *topic.name == **name);
        let mut found = of_topic.flat_map(|topic| &topic.results_by_partition);
        let found = found.find(|result| result.partition_index == *partition);
        found.map_or(ErrorCode::UnknownServerError, |result| ErrorCode::from_code(result.partition_error_code))
    };
    partitions.iter().map(error_for).collect()
}
