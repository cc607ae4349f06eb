//! Writes the markers of committed and aborted transactions, and then completes them in the coordinator's log.

use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::markers::write_markers;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::coordinator::LiveShard;
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, Offset, PartitionId, TRANSACTIONS_TOPIC, Uuid};
use logbus_state::transactions::{Command, Ending, Partition, Producer, Shard, Transaction, TxnResponse};
use logbus_tasks::JoinSet;
use logbus_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

#[cfg(test)]
mod tests;

/// Exponential backoff between attempts. A leader election finishes quickly, but a broker may be down for a long time.
const INITIAL_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Access to the leaders of partitions.
trait Leaders: Clone + Send + Sync + 'static {
    /// Returns the leader, [`BrokerId::NONE`] if there is none at present, or `None` if the partition was deleted.
    fn leader_of(&self, partition: &Partition) -> Option<BrokerId>;

    /// Sends the markers for `partitions` to their leader. Returns `None` if no response arrives.
    fn send(
        &self,
        leader: BrokerId,
        partitions: &[Partition],
        request: WriteTxnMarkersRequest,
    ) -> impl Future<Output = Option<WriteTxnMarkersResponse>> + Send;

    /// Returns the offsets above the high watermark in the coordinator's own log, or `None` if this broker lacks that log.
    fn uncommitted_offsets(&self, id: &str) -> Option<Range<Offset>>;
}

impl Leaders for Weak<Broker> {
    fn leader_of(&self, (topic, partition): &Partition) -> Option<BrokerId> {
        let Some(broker) = self.upgrade() else { return Some(BrokerId::NONE) };
        broker.leader_of(topic, Uuid::ZERO, *partition).map(|(leader, _)| leader)
    }

    async fn send(
        &self,
        leader: BrokerId,
        partitions: &[Partition],
        request: WriteTxnMarkersRequest,
    ) -> Option<WriteTxnMarkersResponse> {
        let broker = self.upgrade()?;
        if leader == broker.id {
            return Some(write_markers(&broker, request).await);
        }
        broker.peers.send_keyed(leader, partitions, &request).await.ok()
    }

    fn uncommitted_offsets(&self, id: &str) -> Option<Range<Offset>> {
        let broker = self.upgrade()?;
        let index = broker.transactions.engine().partition_of(id);
        let partition = broker.replicas.by_name(TRANSACTIONS_TOPIC, index).ok()?;

        let inner = partition.inspect();
        Some(inner.state.high_watermark()..inner.log.end_offset())
    }
}

/// Writes the markers for every transaction that a coordinator shard commits or aborts, until it loses leadership.
pub(crate) async fn end_decided(broker: Weak<Broker>, shard: Arc<LiveShard<Shard>>) {
    run(broker, shard).await;
}

async fn run(leaders: impl Leaders, shard: Arc<LiveShard<Shard>>) {
    let mut completed_writes = shard.decided();
    // Dropping the set stops its tasks when this broker is no longer the coordinator.
    let mut tasks: JoinSet<Option<(Arc<str>, Producer)>> = JoinSet::new();
    // A transaction that cannot be completed stays in this map, so that its markers are not written again.
    let mut started: HashMap<Arc<str>, Producer> = HashMap::new();

    // A marker must not outlive its decision, which the previous coordinator may have left unreplicated or unsynced.
    let Ok(inherited) = shard.read(|machine| machine.unmarked().next().map(|(id, _)| Arc::clone(id))) else { return };
    if let Some(id) = inherited {
        wait_for_commit(&leaders, &shard, &id).await;
    }

    loop {
        completed_writes.borrow_and_update();
        let is_new = |(id, ended): &(&Arc<str>, &Transaction)| started.get(*id) != Some(&ended.producer);
        let found = shard.read(|machine| {
            let new = machine.unmarked().filter(is_new);
            new.map(|(id, transaction)| (Arc::clone(id), transaction.clone())).collect::<Vec<_>>()
        });
        let Ok(found) = found else { return };
        for (id, transaction) in found {
            started.insert(Arc::clone(&id), transaction.producer);
            let leaders = leaders.clone();
            let shard = Arc::clone(&shard);
            tasks.spawn(async move {
                send_markers(&leaders, &id, &transaction, shard.epoch().get()).await.ok()?;
                complete(&shard, &id, &transaction).await;
                Some((id, transaction.producer))
            });
        }
        tokio::select! {
            changed = completed_writes.changed() => if changed.is_err() { return },
            Some(done) = tasks.join_next() => if let Ok(Some((id, producer))) = done
                && started.get(&id) == Some(&producer)
            {
                started.remove(&id);
            },
        }
    }
}

/// Waits until the high watermark has passed the records that a coordinator has loaded, or it loses leadership.
async fn wait_for_commit(leaders: &impl Leaders, shard: &LiveShard<Shard>, id: &str) {
    let mut loaded_end = None;
    let mut backoff = INITIAL_BACKOFF;
    while shard.read(|_| ()).is_ok() {
        // Later writes can keep the log end offset ahead of the high watermark, so only its first value counts.
        if let Some(uncommitted) = leaders.uncommitted_offsets(id)
            && uncommitted.start >= *loaded_end.get_or_insert(uncommitted.end)
        {
            return;
        }

        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

/// This coordinator must not complete the transaction. Usually a partition has seen a marker of a newer coordinator.
struct Abandoned;

/// Sends markers until every partition has accepted its marker or rejected it for good. A leader that does not respond
/// does not delay the retries to the others.
async fn send_markers(
    leaders: &impl Leaders,
    id: &str,
    transaction: &Transaction,
    coordinator_epoch: i32,
) -> Result<(), Abandoned> {
    let mut unsent: Vec<Partition> = transaction.partitions.iter().cloned().collect();
    let mut requests = JoinSet::new();
    let mut backoff = INITIAL_BACKOFF;
    let mut result = Ok(());
    loop {
        let mut by_leader: BTreeMap<BrokerId, Vec<Partition>> = BTreeMap::new();
        for partition in mem::take(&mut unsent) {
            match leaders.leader_of(&partition) {
                // The topic was deleted along with its records, so it needs no marker.
                None => {}
                Some(BrokerId::NONE) => unsent.push(partition),
                Some(leader) => by_leader.entry(leader).or_default().push(partition),
            }
        }
        for (leader, partitions) in by_leader {
            let leaders = leaders.clone();
            let request = request(transaction, coordinator_epoch, &partitions);
            requests.spawn(async move {
                let response = leaders.send(leader, &partitions, request).await;
                errors(partitions, response)
            });
        }
        let retry_at = Instant::now() + backoff;
        backoff = (backoff * 2).min(MAX_BACKOFF);
        loop {
            let responded = tokio::select! {
                Some(responded) = requests.join_next() => responded,
                () = sleep_until(retry_at), if !unsent.is_empty() => break,
                else => return result,
            };
            // A task that panicked may not have written its markers, so the transaction must not complete.
            let Ok(errors) = responded else { return Err(Abandoned) };
            for (partition, error) in errors {
                match error {
                    ErrorCode::None => {}
                    // The producer has a higher epoch there, so the partition holds nothing that this marker could end.
                    ErrorCode::InvalidProducerEpoch => log_rejection(id, &partition, error),
                    ErrorCode::TransactionCoordinatorFenced => {
                        log_rejection(id, &partition, error);
                        result = Err(Abandoned);
                    }
                    _ => unsent.push(partition),
                }
            }
        }
    }
}

fn log_rejection(transactional_id: &str, (topic, partition): &Partition, error: ErrorCode) {
    tracing::warn!(
        transactional_id,
        "Sending the transaction marker for partition {topic}-{partition} has permanently failed with error {}",
        error.name()
    );
}

/// Pairs each partition with its error code. One that the response lacks gets a retriable error.
fn errors(partitions: Vec<Partition>, response: Option<WriteTxnMarkersResponse>) -> Vec<(Partition, ErrorCode)> {
    let mut errors: BTreeMap<Partition, ErrorCode> =
        partitions.into_iter().map(|partition| (partition, ErrorCode::NetworkException)).to_map();
    for topic in response.into_iter().flat_map(|response| response.markers).flat_map(|marker| marker.topics) {
        let name: Arc<str> = topic.name.into();
        for result in topic.partitions {
            if let Some(error) = errors.get_mut(&(Arc::clone(&name), result.partition_index)) {
                *error = ErrorCode::from_code(result.error_code);
            }
        }
    }
    errors.into_iter().collect()
}

/// Writes the record that completes a transaction. While that fails, on a full disk for example, only this write is retried.
async fn complete(shard: &Arc<LiveShard<Shard>>, id: &Arc<str>, transaction: &Transaction) {
    let mut backoff = INITIAL_BACKOFF;
    let mut is_writable = true;
    loop {
        let marked = Command::Marked { id: Arc::clone(id), producer: transaction.producer };
        if is_writable && shard.submit(marked).await == Ok(TxnResponse::Done(ErrorCode::None)) {
            return;
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
        // A write that timed out may be committed later. A retry must then not complete the producer's next transaction,
        // which has the same epoch before KIP-890.
        let pending = shard.read(|machine| {
            let is_same = machine.transaction(id) == Some(transaction);
            is_same.then(|| machine.unmarked().any(|(other, _)| other == id))
        });
        let Ok(Some(has_no_pending_write)) = pending else { return };
        is_writable = has_no_pending_write;
    }
}

fn request(transaction: &Transaction, coordinator_epoch: i32, partitions: &[Partition]) -> WriteTxnMarkersRequest {
    let marker = WritableTxnMarker {
        producer_id: transaction.producer.id.get(),
        producer_epoch: transaction.producer.epoch.get(),
        transaction_result: transaction.status.marking() == Some(Ending::Commit),
        topics: topics_of(partitions),
        coordinator_epoch,
        transaction_version: i8::try_from(transaction.level.0).unwrap_or(0),
    };
    WriteTxnMarkersRequest { markers: vec![marker] }
}

/// Groups partitions by topic, as the request lists them.
fn topics_of(partitions: &[Partition]) -> Vec<WritableTxnMarkerTopic> {
    let mut topics: BTreeMap<&str, Vec<PartitionId>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(*partition);
    }

    let topic = |(name, partition_indexes): (&str, Vec<PartitionId>)| WritableTxnMarkerTopic {
        name: name.to_owned(),
        partition_indexes,
    };
    topics.into_iter().map(topic).collect()
}
