//! This broker's transaction coordinator, which converts requests to state machine commands.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::coordinators::coordinator::{CoordinatorLog, Engine, EngineSettings};
use logbus_config::BrokerConfig;
use logbus_model::ErrorCode;
use logbus_state::transactions::{
    AddPartitions, Command, End, Init, Level, Producer, Shard, Transaction, TransactionConfig, TxnResponse, Verify,
};

/// The transaction coordinator. Cheap to clone.
#[derive(Clone)]
pub struct TransactionCoordinator(Engine<Shard>);

impl std::fmt::Debug for TransactionCoordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TransactionCoordinator").finish_non_exhaustive()
    }
}

fn transaction_config(config: &BrokerConfig, level: Level) -> TransactionConfig {
    TransactionConfig {
        level,
        max_timeout_ms: config.transaction_max_timeout_ms(),
        id_expiration_ms: i64::from(config.transactional_id_expiration_ms()),
        abort_interval_ms: i64::from(config.transaction_abort_interval_ms()),
        expiry_interval_ms: i64::from(config.transaction_expiry_interval_ms()),
    }
}

impl TransactionCoordinator {
    /// Creates a coordinator that does not lead any partition yet.
    pub(crate) fn new(log: Arc<dyn CoordinatorLog>, config: &BrokerConfig) -> TransactionCoordinator {
        let settings = EngineSettings {
            write_timeout: Duration::from_millis(u64::try_from(config.request_timeout_ms()).unwrap_or(0)),
            max_batch_bytes: usize::try_from(config.message_max_bytes()).unwrap_or(0),
            partitions: config.transaction_topic_num_partitions(),
        };
        TransactionCoordinator(Engine::new(log, transaction_config(config, Level(0)), settings))
    }

    /// Returns the engine that runs the transaction state machines.
    pub(crate) const fn engine(&self) -> &Engine<Shard> {
        &self.0
    }

    /// Applies the cluster's `transaction.version`.
    pub(crate) fn set_level(&self, config: &BrokerConfig, level: i16) {
        if self.0.config().level != Level(level) {
            self.0.configure(transaction_config(config, Level(level)));
        }
    }

    /// Handles InitProducerId. `None` means that the caller must retry with a newly allocated producer id.
    ///
    /// # Errors
    /// The error code for the producer.
    pub(crate) async fn init(&self, init: Init) -> Result<Option<Producer>, ErrorCode> {
        let id = Arc::clone(&init.id);
        producer(self.0.write(&id, Command::Init(init)).await?)
    }

    /// Handles EndTxn, and returns the producer id and epoch to use from then on. `None` has the same meaning as in
    /// [`TransactionCoordinator::init`].
    ///
    /// # Errors
    /// The error code for the producer.
    pub(crate) async fn end(&self, end: End) -> Result<Option<Producer>, ErrorCode> {
        let id = Arc::clone(&end.id);
        producer(self.0.write(&id, Command::End(end)).await?)
    }

    /// Adds partitions to a transaction.
    pub(crate) async fn add_partitions(&self, add: AddPartitions) -> ErrorCode {
        let id = Arc::clone(&add.id);
        match self.0.write(&id, Command::AddPartitions(add)).await {
            Ok(TxnResponse::Done(code)) | Err(code) => code,
            Ok(_) => ErrorCode::UnknownServerError,
        }
    }

    /// Verifies that partitions belong to a transaction, and returns one error code per partition, in order.
    pub(crate) async fn verify(&self, verify: Verify) -> Vec<ErrorCode> {
        let id = Arc::clone(&verify.id);
        let count = verify.partitions.len();
        match self.0.submit(&id, Command::Verify(verify)).await {
            Ok(TxnResponse::Verified(codes)) => codes,
            Ok(_) => vec![ErrorCode::UnknownServerError; count],
            Err(code) => vec![code; count],
        }
    }

    /// Returns the state of a transactional id.
    ///
    /// # Errors
    /// TRANSACTIONAL_ID_NOT_FOUND, or an error if this broker is not its coordinator or is still loading.
    pub(crate) fn describe(&self, id: &str) -> Result<Transaction, ErrorCode> {
        let known = self.0.shard(id)?.read(|machine| machine.transaction(id).cloned())?;
        known.ok_or(ErrorCode::TransactionalIdNotFound)
    }

    /// Returns every transaction that this broker coordinates.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS while any partition is loading, or COORDINATOR_NOT_AVAILABLE if one failed to load.
    pub fn list(&self) -> Result<Vec<(Arc<str>, Transaction)>, ErrorCode> {
        let mut all = Vec::new();
        for shard in self.0.all_shards()? {
            // A shard that has just stopped has no transactions on this broker.
            let _ = shard.read(|machine| {
                all.extend(machine.transactions().map(|(id, transaction)| (Arc::clone(id), transaction.clone())));
            });
        }
        Ok(all)
    }
}

fn producer(response: TxnResponse) -> Result<Option<Producer>, ErrorCode> {
    match response {
        TxnResponse::Producer(response) => response.map(Some),
        TxnResponse::NeedsProducerId => Ok(None),
        TxnResponse::Verified(_) | TxnResponse::Done(_) => Err(ErrorCode::UnknownServerError),
    }
}
