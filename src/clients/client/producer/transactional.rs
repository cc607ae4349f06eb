//! Requests from a transactional producer to its coordinator.

use super::transaction::{
    MAX_CLIENT_ADD_PARTITIONS_VERSION, MAX_EXPLICIT_END_TXN_VERSION, MAX_EXPLICIT_OFFSET_COMMIT_VERSION, Protocol,
    Transaction,
};
use super::{Producer, TopicQueues};
use crate::backoff::Backoff;
use crate::routing::Routed;
use crate::{BoxFuture, ClientError, Cluster, CommittedOffset, Result, Target};
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId};
use logbus_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use logbus_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use logbus_wire::messages::end_txn::EndTxnRequest;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

/// The `transaction.version` level from which brokers add partitions to transactions themselves.
const IMPLICIT_ADD_FEATURE_LEVEL: i16 = 2;
/// The latest InitProducerId version without two-phase commit, which this client does not use.
const MAX_INIT_PRODUCER_ID_VERSION: i16 = 5;
/// The latest TxnOffsetCommit version that identifies topics by name.
const MAX_OFFSET_COMMIT_VERSION: i16 = 5;

impl Producer {
    /// Gets a producer id for the transactional id. This fences any earlier producer with the same id and aborts its
    /// open transaction.
    ///
    /// # Errors
    /// [`ClientError`] if the producer has no transactional id, or the coordinator returns an error or does not
    /// respond.
    pub async fn init_transactions(&mut self) -> Result<()> {
        self.init_producer_id((ProducerId::NONE, ProducerEpoch::NONE)).await
    }

    /// Discards unsent records, ends the open transaction and bumps the epoch after an error (KIP-360). Unlike
    /// [`Producer::init_transactions`], it does not take the transactional id back from a newer producer. A commit that
    /// was in flight may or may not have succeeded.
    ///
    /// # Errors
    /// PRODUCER_FENCED or INVALID_PRODUCER_EPOCH if a newer producer has the transactional id.
    pub async fn recover_transactions(&mut self) -> Result<()> {
        self.await_in_flight().await;
        match self.end_transaction(false).await {
            // No transaction is open, or the coordinator has already ended it.
            Err(ClientError::Refused { code, .. }) if !code.is_retriable() => {}
            ended => ended?,
        }
        self.init_producer_id(self.identity.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE))).await
    }

    async fn init_producer_id(&mut self, (producer_id, producer_epoch): (ProducerId, ProducerEpoch)) -> Result<()> {
        let id = self.transaction()?.id().to_owned();
        let request = InitProducerIdRequest {
            transactional_id: Some(id.clone()),
            transaction_timeout_ms: self.config.transaction_timeout_ms,
            producer_id: producer_id.0,
            producer_epoch: producer_epoch.0,
            ..Default::default()
        };
        let cluster = self.cluster.clone();
        let response =
            send_to_coordinator(&cluster, Target::Transaction(&id), &request, MAX_INIT_PRODUCER_ID_VERSION, |r| {
                r.error_code
            })
            .await?;
        ClientError::check(response.error_code, None, || format!("cannot get a producer id for {id}"))?;
        let connection = cluster.connection(Target::Transaction(&id)).await?;
        let features = &connection.versions().response.finalized_features;
        let level = features.iter().find(|f| f.name == "transaction.version").map_or(0, |f| f.max_version_level);
        let protocol = if level >= IMPLICIT_ADD_FEATURE_LEVEL { Protocol::Implicit } else { Protocol::Explicit };
        self.reset_identity(response.producer_id, response.producer_epoch);
        self.transaction()?.initialized(protocol);
        Ok(())
    }

    /// Begins a transaction. Its records become visible to `read_committed` consumers when it commits.
    ///
    /// # Errors
    /// [`ClientError`] if a transaction is already open.
    pub fn begin_transaction(&mut self) -> Result<()> {
        self.transaction()?.begin()
    }

    /// Commits a topic's offsets for a group without members, as part of the open transaction.
    ///
    /// # Errors
    /// [`ClientError`] if no transaction is open, or a coordinator returns an error or does not respond.
    pub async fn send_offsets_to_transaction(
        &mut self,
        group: &str,
        topic: &str,
        offsets: &[(i32, CommittedOffset)],
    ) -> Result<()> {
        self.send_offsets_to_transaction_boxed(group, topic, offsets).await
    }

    fn send_offsets_to_transaction_boxed<'f>(
        &'f mut self,
        group: &'f str,
        topic: &'f str,
        offsets: &'f [(i32, CommittedOffset)],
    ) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let transaction = self.transaction()?;
            transaction.add_offsets()?;
            let id = transaction.id().to_owned();
            let protocol = transaction.protocol();
            let (ProducerId(producer_id), ProducerEpoch(producer_epoch)) =
                self.identity.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
            let subject = || format!("cannot commit the offsets of group {group}");
            let mut cap = MAX_OFFSET_COMMIT_VERSION;
            if protocol == Protocol::Explicit {
                cap = MAX_EXPLICIT_OFFSET_COMMIT_VERSION;
                let transactional_id = id.clone();
                let group_id = group.to_owned();
                let request = AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id };
                let response =
                    send_to_coordinator(&self.cluster, Target::Transaction(&id), &request, i16::MAX, |r| r.error_code)
                        .await?;
                ClientError::check(response.error_code, None, subject)?;
            }
            let partition = |(index, committed): &(i32, CommittedOffset)| TxnOffsetCommitRequestPartition {
                partition_index: *index,
                committed_offset: committed.offset,
                committed_leader_epoch: committed.leader_epoch,
                committed_metadata: Some(committed.metadata.clone()),
            };
            let partitions = offsets.iter().map(partition).collect();
            let request = TxnOffsetCommitRequest {
                transactional_id: id,
                group_id: group.to_owned(),
                producer_id,
                producer_epoch,
                topics: vec![TxnOffsetCommitRequestTopic { name: topic.to_owned(), partitions, ..Default::default() }],
                ..Default::default()
            };
            let first_error = |r: &_| TxnOffsetCommitRequest::codes(r).find(|&code| code != 0).unwrap_or_default();
            let response = send_to_coordinator(&self.cluster, Target::Group(group), &request, cap, first_error).await?;
            ClientError::check(first_error(&response), None, subject)
        })
    }

    /// Flushes all records and commits the transaction.
    ///
    /// # Errors
    /// [`ClientError`] if a batch failed, in which case the transaction must be aborted, or if the coordinator returns
    /// an error.
    pub async fn commit_transaction(&mut self) -> Result<()> {
        self.transaction()?.end()?;
        self.flush().await?;
        self.end_transaction(true).await
    }

    /// Aborts the open transaction.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator returns an error or does not respond.
    pub async fn abort_transaction(&mut self) -> Result<()> {
        self.transaction()?.end()?;
        if self.flush().await.is_ok() {
            return self.end_transaction(false).await;
        }
        // The state of the log is unknown. A new epoch ensures that no old batch is appended after the marker.
        self.await_in_flight().await;
        self.end_transaction(false).await?;
        self.init_transactions().await
    }

    async fn await_in_flight(&mut self) {
        while let Some(done) = self.in_flight.join_next().await {
            if let Ok(sent) = done {
                self.complete(sent);
            }
        }
    }

    async fn end_transaction(&mut self, committed: bool) -> Result<()> {
        let transaction = self.transaction()?;
        if transaction.end()? {
            let cap =
                if transaction.protocol() == Protocol::Explicit { MAX_EXPLICIT_END_TXN_VERSION } else { i16::MAX };
            let id = transaction.id().to_owned();
            let (producer_id, producer_epoch) = self.identity.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
            let request = EndTxnRequest {
                transactional_id: id.clone(),
                producer_id: producer_id.0,
                producer_epoch: producer_epoch.0,
                committed,
            };
            let cluster = self.cluster.clone();
            let response =
                send_to_coordinator(&cluster, Target::Transaction(&id), &request, cap, |r| r.error_code).await?;
            let what = if committed { "commit" } else { "abort" };
            ClientError::check(response.error_code, None, || format!("cannot {what} the transaction of {id}"))?;
            if response.producer_id >= 0 {
                self.reset_identity(response.producer_id, response.producer_epoch);
            }
        }
        self.transaction()?.ended();
        Ok(())
    }

    /// Adds pending partitions to the transaction, if the protocol requires it.
    pub(super) async fn add_partitions_to_txn(&mut self) -> Result<()> {
        let Some(transaction) = &self.transaction else { return Ok(()) };
        let topics = transaction.partitions_to_add();
        if topics.is_empty() {
            return Ok(());
        }
        let id = transaction.id().to_owned();
        let (producer_id, producer_epoch) = self.identity.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        let topic = |(name, partitions): (&String, &Vec<i32>)| AddPartitionsToTxnTopic {
            name: name.clone(),
            partitions: partitions.clone(),
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id.clone(),
            v3_and_below_producer_id: producer_id.0,
            v3_and_below_producer_epoch: producer_epoch.0,
            v3_and_below_topics: topics.iter().map(topic).collect(),
            ..Default::default()
        };
        let first_error = |r: &<AddPartitionsToTxnRequest as logbus_wire::schema::Request>::Response| {
            AddPartitionsToTxnRequest::codes(r).find(|&code| code != 0).unwrap_or_default()
        };
        let cluster = self.cluster.clone();
        let response = send_to_coordinator(
            &cluster,
            Target::Transaction(&id),
            &request,
            MAX_CLIENT_ADD_PARTITIONS_VERSION,
            first_error,
        )
        .await?;
        ClientError::check(first_error(&response), None, || {
            format!("cannot add partitions to the transaction of {id}")
        })?;
        if let Some(transaction) = &mut self.transaction {
            transaction.on_partitions_added(&topics);
        }
        Ok(())
    }

    fn transaction(&mut self) -> Result<&mut Transaction> {
        self.transaction.as_mut().ok_or_else(|| ClientError::Config("the producer has no transactional.id".into()))
    }

    /// Switches to a new producer id or epoch. Sequences restart at 0, and any earlier failure is cleared.
    fn reset_identity(&mut self, producer_id: i64, producer_epoch: i16) {
        self.identity = Some((ProducerId(producer_id), ProducerEpoch(producer_epoch)));
        for TopicQueues { queues: lanes, .. } in self.topics.values_mut() {
            for queue in lanes {
                self.buffered -= queue.reset();
            }
        }
        self.failure = None;
    }
}

/// Sends a request to a coordinator, retrying on timeouts and on CONCURRENT_TRANSACTIONS.
async fn send_to_coordinator<R: Routed>(
    cluster: &Cluster,
    coordinator: Target<'_>,
    request: &R,
    cap: i16,
    code: impl Fn(&R::Response) -> i16,
) -> Result<R::Response> {
    let mut backoff = Backoff::new(cluster.config());
    loop {
        let response = match cluster.request_up_to(coordinator, request, cap).await {
            // A broker can stall for longer than the connection timeout. All of these requests are safe to retry.
            Err(ClientError::TimedOut { .. }) if backoff.pause().await => continue,
            response => response?,
        };
        let is_busy = ErrorCode::from_code(code(&response)) == ErrorCode::ConcurrentTransactions;
        if !is_busy || !backoff.pause().await {
            return Ok(response);
        }
    }
}
