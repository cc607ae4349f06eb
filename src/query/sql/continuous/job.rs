//! Writes the rows of a named query and its checkpoint in one transaction.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::FollowOptions;
use super::checkpoint::{Checkpoint, Identity, RECREATED_TARGET};
use super::definition::Definition;
use super::group::Group;
use super::record::{OutputRecord, RecordMapper};
use super::target::TargetEncoding;
use crate::bounds::Bounds;
use crate::execution::Execution;
use crate::scan::Scan;
use crate::snapshot::{Snapshot, find_topic};
use crate::table::TopicTable;
use crate::{Result, ResultColumn, SqlError, Value};
use logbus_client::{Metadata, Producer, ProducerConfig, ProducerRecord, Topic};
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs};
use logbus_ops::OpsError;
use logbus_records::Part;
use logbus_schema::DataType;
use logbus_transfer::transfer::TopicIdentity;

/// Time between commits while the query catches up.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// Time between commits without progress. They keep the offsets from expiring, and detect fencing.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Time between checks that the target was not recreated.
const TARGET_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum time to spend on aborting at the end.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of records that are passed to the producer at once.
const SEND_RECORDS: usize = 500;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The producer has no transactional state yet.
    New,
    /// An error has left the outcome of the last transaction unknown.
    Failed,
    Ready,
    InTransaction,
    /// The coordinator has not confirmed the commit.
    Committing,
}

pub(crate) struct Job<'a> {
    table: &'a TopicTable,
    group: Group,
    identity: Identity,
    definition: Definition,
    /// The definition in the group, as of the last read or commit.
    stored: Definition,
    /// Whether it may start without offsets although the target has records.
    appends: bool,
    has_restored: bool,
    is_outdated: bool,
    mapper: RecordMapper,
    has_rounded_time: bool,
    producer: Producer,
    phase: Phase,
    unsent: Vec<OutputRecord>,
    uncommitted_rows: u64,
    committed_rows: u64,
    committed: Checkpoint,
    committed_at: Instant,
    target_checked_at: Instant,
}

/// Returns whether a new epoch can fix an error. If another instance caused it, getting that epoch fails.
pub(crate) fn is_recoverable(error: &OpsError) -> bool {
    use ErrorCode::{
        BrokerNotAvailable, InvalidProducerEpoch, InvalidProducerIdMapping, InvalidTxnState, OutOfOrderSequenceNumber,
        ProducerFenced, TransactionAbortable, UnknownProducerId,
    };
    let OpsError::Client(error) = error else { return false };
    matches!(
        error.code(),
        Some(
            BrokerNotAvailable
                | InvalidProducerEpoch
                | InvalidProducerIdMapping
                | InvalidTxnState
                | OutOfOrderSequenceNumber
                | ProducerFenced
                | TransactionAbortable
                | UnknownProducerId
        )
    )
}

/// Returns the topic for the results, which must exist.
pub(crate) fn require_target(execution: &Execution, target: &str) -> Result<Topic> {
    let missing =
        || SqlError::invalid(format!("topic {target} does not exist"), format!("logbus topics create {target}"));
    find_topic(execution, target)?.ok_or_else(missing)
}

/// Returns whether a topic has committed records, or has deleted some. A crash before the first commit leaves only aborted ones.
fn has_records(execution: &Execution, topic: &Topic) -> Result<bool> {
    let ranges = Snapshot::take(execution, topic)?.ranges(execution, &Bounds::ALL)?;
    if ranges.iter().any(|(_, offsets)| offsets.start > 0) {
        return Ok(true);
    }

    let mut scan = Scan::sample(execution, ranges);
    while let Some(chunks) = scan.next_chunks()? {
        if chunks.iter().any(|chunk| !chunk.batches.is_empty()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn topic_id(topic: &Topic) -> Option<String> {
    TopicIdentity::of(&Metadata::default(), topic).id
}

impl<'a> Job<'a> {
    /// Creates the job of a statement that was prepared with the definition `stored`.
    pub fn new(
        table: &'a TopicTable,
        group: &Group,
        target: &str,
        columns: &[ResultColumn],
        [stored, definition]: [Definition; 2],
        options: &FollowOptions,
    ) -> Result<Job<'a>> {
        let execution = &*table.execution;
        if target == table.snapshot.topic {
            return Err(SqlError::invalid(
                format!("the query would read its own output in {target}"),
                "insert into another topic",
            ));
        }
        let find = |part| TargetEncoding::find(table, target, part);
        let key = find(Part::Key)?;
        let mut value = find(Part::Value)?;
        if columns.iter().any(|column| column.name.eq_ignore_ascii_case("key")) {
            key.check(table, target, Part::Key)?;
        }
        value.check(table, target, Part::Value)?;
        let value_type = value.data_type.take();
        let mut mapper = RecordMapper::new(columns, &table.columns, [key, value])?;
        if let Some(DataType::Record(fields)) = value_type {
            mapper.adapt_to(&fields);
        }
        let config = ProducerConfig {
            transactional_id: Some(group.id.clone()),
            idempotent: true,
            acks: -1,
            goes_on: false,
            ..options.producer.clone()
        };
        Ok(Job {
            table,
            group: group.clone(),
            definition,
            stored,
            appends: options.appends,
            has_restored: false,
            is_outdated: false,
            identity: Identity {
                topic_id: table.snapshot.topic_id.to_string(),
                target: target.to_owned(),
                target_id: topic_id(&require_target(execution, target)?),
                window_ms: table.tumble().map(|tumble| tumble.size_ms),
            },
            mapper,
            has_rounded_time: false,
            producer: Producer::new(execution.engine.cluster.clone(), config),
            phase: Phase::New,
            unsent: Vec::new(),
            uncommitted_rows: 0,
            committed_rows: 0,
            committed: Checkpoint::default(),
            committed_at: Instant::now(),
            target_checked_at: Instant::now(),
        })
    }

    pub fn committed_rows(&self) -> u64 {
        self.committed_rows
    }

    /// Returns whether [`Job::restore`] has found a definition that the statement was not prepared with.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    pub fn is_restored(&self) -> bool {
        !matches!(self.phase, Phase::New | Phase::Failed)
    }

    /// Returns whether the coordinator failed during a commit, as Kafka's can after a restart. The stored checkpoint
    /// then shows the outcome. In a read or a write, the same code is permanent.
    pub fn is_commit_in_doubt(&self, error: &OpsError) -> bool {
        self.phase == Phase::Committing
            && matches!(error, OpsError::Client(error) if error.code() == Some(ErrorCode::UnknownServerError))
    }

    /// Gives up the open transaction after an error. The query must continue with [`Job::restore`].
    pub fn rewind(&mut self) {
        if self.phase != Phase::New {
            self.phase = Phase::Failed;
        }
        self.unsent.clear();
        self.uncommitted_rows = 0;
    }

    /// Ends any open transaction of this name, and returns the last committed checkpoint.
    pub fn restore(&mut self) -> Result<Checkpoint> {
        let execution = &*self.table.execution;
        let topic = &self.table.snapshot.topic;
        let target = require_target(execution, &self.identity.target)?;
        self.check_target(&target)?;
        if self.phase == Phase::New {
            // A statement that cannot resume must not fence the instance that is running.
            self.group.read_checkpoint(execution, topic, &self.identity, false)?;
            execution.wait(self.producer.init_transactions())??;
            self.phase = Phase::Failed;
        } else {
            execution.wait(self.producer.recover_transactions())?.map_err(|error| match error.code() {
                Some(ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch) => SqlError::failed(
                    format!("another instance has taken over {}", self.group.id),
                    "one instance runs for each name; if there is no other, start this one again",
                ),
                _ => error.into(),
            })?;
        }
        let (checkpoint, stored) = self.group.read_checkpoint(execution, topic, &self.identity, true)?;
        if !self.has_restored && checkpoint.positions.is_empty() && !self.appends && has_records(execution, &target)? {
            return Err(SqlError::failed(
                format!("group {} has no offsets, but records were already written to {}", self.group.id, target.name),
                format!(
                    "if an earlier run wrote them, its offsets have expired or were deleted: set them with `{}`; \
                     --append starts at the oldest record anyway",
                    SuggestedCommand::new("groups reset-offsets")
                        .arg(&self.group.id)
                        .option("--topic", topic)
                        .flag("--create")
                ),
            ));
        }

        self.is_outdated = !self.has_restored && stored != self.stored;
        (self.committed, self.stored, self.has_restored, self.phase) = (checkpoint, stored, true, Phase::Ready);
        Ok(self.committed.clone())
    }

    /// Fails if the topic is not the one that has the earlier results.
    fn check_target(&self, target: &Topic) -> Result<()> {
        if self.identity.has_other_target(topic_id(target).as_ref()) {
            return Err(self.group.changed(RECREATED_TARGET));
        }
        Ok(())
    }

    /// Adds a row to the transaction.
    pub fn write(&mut self, row: &[Value<'_>]) -> Result<()> {
        let record = self.mapper.map(row, self.table.is_at_tombstone.load(Relaxed)).map_err(|reason| {
            let hint = "change the statement, and start it again with the same name";
            SqlError::failed(format!("cannot write a row to {}: {reason}", self.identity.target), hint)
        })?;
        if record.has_rounded_time && !std::mem::replace(&mut self.has_rounded_time, true) {
            let hint = format!("give {} a schema with a finer timestamp type", self.identity.target);
            self.table.execution.report_doubt("a time was cut to milliseconds".to_owned(), hint);
        }
        self.unsent.push(record);
        self.uncommitted_rows += 1;
        if self.unsent.len() < SEND_RECORDS { Ok(()) } else { self.send() }
    }

    fn send(&mut self) -> Result<()> {
        if self.phase == Phase::Ready {
            self.producer.begin_transaction()?;
            self.phase = Phase::InTransaction;
        }
        self.table.execution.wait(async {
            for record in self.unsent.drain(..) {
                let headers: Vec<_> =
                    record.headers.iter().map(|(name, value)| (&name[..], value.as_deref())).collect();
                let record = ProducerRecord {
                    topic: &self.identity.target,
                    partition: None,
                    timestamp: record.timestamp.map(TimestampMs),
                    key: record.key.as_deref(),
                    value: record.value.as_deref(),
                    headers: &headers,
                };
                self.producer.send(&record).await?;
            }
            Ok(())
        })?
    }

    /// Commits the rows so far with their checkpoint, if the query has caught up or enough time has passed.
    pub fn commit_if_due(&mut self, checkpoint: impl FnOnce() -> Checkpoint, has_caught_up: bool) -> Result<()> {
        let elapsed = self.committed_at.elapsed();
        if !has_caught_up && elapsed < COMMIT_INTERVAL {
            return Ok(());
        }
        let checkpoint = checkpoint();
        let interval = if checkpoint == self.committed { KEEPALIVE_INTERVAL } else { COMMIT_INTERVAL };
        if self.uncommitted_rows == 0 && elapsed < interval && self.stored == self.definition {
            return Ok(());
        }
        if self.target_checked_at.elapsed() >= TARGET_INTERVAL {
            // A broker that has just started may not know the topic yet.
            find_topic(&self.table.execution, &self.identity.target)?
                .map_or(Ok(()), |topic| self.check_target(&topic))?;
            self.target_checked_at = Instant::now();
        }
        self.send()?;
        let topic = &self.table.snapshot.topic;
        let offsets = checkpoint.to_offsets(&self.identity, &self.definition);
        let committed = self.table.execution.wait(async {
            self.producer.flush().await?;
            self.producer.send_offsets_to_transaction(&self.group.id, topic, &offsets).await?;
            self.phase = Phase::Committing;
            self.producer.commit_transaction().await
        })?;
        committed.map_err(|error| match error.code() {
            Some(ErrorCode::OffsetMetadataTooLarge) => SqlError::failed(
                format!("group {} cannot store the query's columns with its offsets", self.group.id),
                "raise the brokers' offset.metadata.max.bytes to its default of 4096",
            ),
            _ => error.into(),
        })?;
        self.stored.clone_from(&self.definition);
        self.committed_rows += std::mem::take(&mut self.uncommitted_rows);
        (self.phase, self.committed, self.committed_at) = (Phase::Ready, checkpoint, Instant::now());
        Ok(())
    }

    /// Aborts the open transaction, so that consumers of the target need not wait for its timeout.
    pub fn abort(&mut self) {
        if matches!(self.phase, Phase::InTransaction | Phase::Committing) {
            // If this fails, the coordinator or the next instance aborts the transaction.
            let abort = async { tokio::time::timeout(ABORT_TIMEOUT, self.producer.recover_transactions()).await };
            let _ = self.table.execution.engine.runtime.block_on(abort);
        }
    }
}
