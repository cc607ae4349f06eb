//! Appends batches from producers and from the broker itself to a partition's log.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::batched_append::{QueuedBatch, to_append};
use super::combine::{Combiner, CombinerGuard};
use super::lock::AppendGuard;
use super::{Appended, Inner, Partition, Produced, run_blocking};
use crate::runtime::storage::appender::DirectAppend;
use crate::runtime::storage::page_cache::REPORT_BYTES;
use crate::runtime::storage::write_times::WriteKind;
use logbus_client::PLAN_TOPIC;
use logbus_log::producers::{AppendOrigin, ProducerRefusal};
use logbus_log::{AppendError, Log};
use logbus_model::{ErrorCode, LeaderEpoch, TimestampMs};
use logbus_state::partition::Acks;
use logbus_state::produce::{AcceptedBatch, ProduceRefusal, TransactionTerms, validate_record_set};
use logbus_tiering::METADATA_TOPIC;
use logbus_wire::batch::BatchHeader;

impl Partition {
    /// Appends a producer's batch, or queues it if another task is appending or the disk is slow. No worker blocks while
    /// another writes, and queued batches are written together. Batches are appended in call order.
    ///
    /// # Errors
    /// Returns the error for this partition in the produce response.
    pub(crate) fn produce(
        self: &Arc<Self>,
        records: Bytes,
        acks: Acks,
        api_version: i16,
        now: TimestampMs,
    ) -> Result<Produced, ProduceRefusal> {
        self.produce_under(records, TransactionTerms::default(), acks, api_version, now)
    }

    /// Like [`Partition::produce`], for a batch that may be transactional.
    ///
    /// # Errors
    /// See [`Partition::produce`].
    fn produce_under(
        self: &Arc<Self>,
        records: Bytes,
        terms: TransactionTerms,
        acks: Acks,
        api_version: i16,
        now: TimestampMs,
    ) -> Result<Produced, ProduceRefusal> {
        self.produce_with_record_limit(records, terms, None, acks, api_version, now)
    }

    /// Like [`Partition::produce_under`], with the topic's `max.decompressed.message.bytes`.
    pub(crate) fn produce_with_record_limit(
        self: &Arc<Self>,
        records: Bytes,
        terms: TransactionTerms,
        max_record_bytes: Option<usize>,
        acks: Acks,
        api_version: i16,
        now: TimestampMs,
    ) -> Result<Produced, ProduceRefusal> {
        self.check_online().map_err(|code| ProduceRefusal::new(code, ""))?;

        // Validation reads the whole batch, so it happens before any lock is taken.
        let batch = {
            let config = self.config.load();
            let mut batch = validate_record_set(records, &config.produce, max_record_bytes, api_version, now)?;
            batch.terms = terms;
            self.timestamp_trust.correct(&mut batch, config.produce.decompressed_limit);
            batch
        };

        let Some(guard) = self.combiner.try_acquire() else { return self.enqueue(batch, acks, now) };
        match self.begin_direct_append() {
            Some(direct) => self.append_as_combiner(direct, guard, &batch, acks, now).map(Produced::Now),
            None => Ok(self.enqueue_in_background(guard, batch, acks, now)),
        }
    }

    /// Returns the permission to append on the calling worker. Without it, another thread must wait for the disk.
    #[inline]
    pub(crate) fn begin_direct_append(&self) -> Option<DirectAppend> {
        self.home.load().flusher.appender().begin_direct()
    }

    /// Returns whether an append is in progress, which [`Partition::lock`] would wait for.
    pub(crate) fn is_appending(&self) -> bool {
        self.inner.is_appending()
    }

    /// Runs an append on a thread of the partition's log directory.
    pub(crate) fn submit_append(self: &Arc<Self>, append: impl FnOnce() + Send + 'static) {
        let partition = Arc::clone(self);
        self.home.load().flusher.appender().submit(move || partition.append_off_worker(append));
    }

    /// Runs an append that no worker may make. Unless it was slow, the directory may then count as fast again.
    fn append_off_worker<T>(&self, append: impl FnOnce() -> T) -> T {
        let appended = append();

        let home = self.home.load();
        home.flusher.appender().times().record(WriteKind::Append, &home.log_dir, Duration::ZERO);
        appended
    }

    /// Writes to the log, and records the time for its directory.
    #[inline]
    pub(super) fn timed<T>(&self, write: impl FnOnce() -> T) -> T {
        let home = self.home.load();
        home.flusher.appender().times().append(&home.log_dir, write)
    }

    /// Appends a batch, and then the batches that other tasks queued in the meantime.
    pub(super) fn append_as_combiner(
        self: &Arc<Self>,
        direct: DirectAppend,
        guard: CombinerGuard<QueuedBatch, &Combiner<QueuedBatch>>,
        batch: &AcceptedBatch,
        acks: Acks,
        now: TimestampMs,
    ) -> Result<Appended, ProduceRefusal> {
        let mut inner = self.inner.lock_for_append();
        let outcome = self.validate_and_append(&mut inner, batch, acks, now);
        self.notify_flusher(inner);
        drop(direct);

        if let Some(guard) = guard.release() {
            self.append_queued(guard);
        }
        outcome
    }

    /// Checks the leadership, the ISR size, the free space and the transaction, and then appends a producer's batch.
    pub(super) fn validate_and_append(
        &self,
        inner: &mut AppendGuard<'_>,
        batch: &AcceptedBatch,
        acks: Acks,
        now: TimestampMs,
    ) -> Result<Appended, ProduceRefusal> {
        let reject = |code: ErrorCode| ProduceRefusal::new(code, "");
        self.check_online().map_err(reject)?;

        let validated = inner.state.validate_append(acks, inner.config.min_insync).map_err(|code| inner.refusal(code));
        let epoch = match validated.and_then(|epoch| self.check_free_space().map(|()| epoch)) {
            Ok(epoch) => epoch,
            Err(refusal) => {
                inner.record_rejected(&batch.header, refusal.code);
                return Err(refusal);
            }
        };
        inner.check_txn_verified(batch).map_err(reject)?;

        self.append(inner, batch, epoch, acks, AppendOrigin::Client, now).inspect_err(|refusal| {
            // This append lacked free space or file descriptors, and the producer will retry it.
            if refusal.code == ErrorCode::KafkaStorageError && !self.is_offline() {
                inner.record_rejected(&batch.header, refusal.code);
            }
        })
    }

    /// Rejects records while the disk is full. The remaining space is kept for metadata and for operations that free
    /// space.
    pub(super) fn check_free_space(&self) -> Result<(), ProduceRefusal> {
        if self.is_disk_full() { Err(self.disk_full_error()) } else { Ok(()) }
    }

    /// Returns whether the disk has no space for the records of this partition.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.home.load().room.is_full() && !self.may_use_reserve()
    }

    /// Returns whether this topic must be written before space can be freed, by an upload or by a reassignment.
    pub(crate) fn may_use_reserve(&self) -> bool {
        [METADATA_TOPIC, PLAN_TOPIC].contains(&self.name().topic.as_str())
    }

    #[cold]
    pub(super) fn disk_full_error(&self) -> ProduceRefusal {
        let home = self.home.load();
        home.room.mark_full(&home.log_dir);
        home.room.turned_away(self.key());
        self.background.maintenance.append_rejected();

        let message = format!(
            "The disk of {} is full. To resume producing, delete topics or old records, or grow the disk.",
            home.log_dir.display()
        );
        ProduceRefusal::new(ErrorCode::KafkaStorageError, message)
    }

    /// Submits the partition to the flusher if its appends need a sync and it is not queued yet, or wakes the flusher
    /// that is waiting for these appends.
    pub(super) fn notify_flusher(self: &Arc<Self>, mut inner: AppendGuard<'_>) {
        let announcement = inner.announce();
        drop(inner);
        self.submit_to_flusher(announcement);
    }

    /// Submits a new leader to the flusher if it has not synced what it appended as a follower.
    pub(crate) fn sync_inherited_records(self: &Arc<Self>) {
        let announcement = self.inner.lock_for_read().announce();
        self.submit_to_flusher(announcement);
    }

    /// Writes one validated batch to the log, and returns what its response must wait for.
    pub(super) fn append(
        &self,
        inner: &mut AppendGuard<'_>,
        batch: &AcceptedBatch,
        epoch: LeaderEpoch,
        acks: Acks,
        origin: AppendOrigin,
        now: TimestampMs,
    ) -> Result<Appended, ProduceRefusal> {
        self.ensure_topic_id(inner).map_err(|failure| self.to_produce_error(inner, AppendError::Log(failure)))?;

        let (log_batch, options) = to_append(batch, origin);
        let written = self.timed(|| Log::append_shared(inner, &[log_batch], epoch, now, &options));
        let info = written.map_err(|error| self.to_produce_error(inner, error))?;

        inner.record_accepted(&batch.header);
        if origin == AppendOrigin::Client && !info.duplicate {
            inner.clients.get_or_insert_default().traffic.record_write(batch.bytes.len(), batch.header.record_count);
        }
        let must_wait = inner.register_append(&info, batch.bytes.len());
        self.after_append(inner, batch.bytes.len())?;

        Ok(inner.appended(&info, batch.header.record_count, acks, must_wait))
    }

    /// Notifies everything that depends on an append. `bytes` is the number of bytes that became visible to readers.
    pub(super) fn after_append(&self, inner: &mut Inner, bytes: usize) -> Result<(), ProduceRefusal> {
        // The partition may have failed or lost its leadership during the write. Nothing would complete a new waiter.
        self.check_online().map_err(|code| ProduceRefusal::new(code, ""))?;
        if !inner.state.is_leader() {
            return Err(ProduceRefusal::new(ErrorCode::NotLeaderOrFollower, ""));
        }

        self.mark_active(inner);
        self.report_appended_locked(inner, REPORT_BYTES)
            .map_err(|error| self.to_produce_error(inner, AppendError::Log(error)))?;
        if !inner.commits.hold_back_followers() {
            inner.waiters.log_grew();
        }

        // The time is only needed for follower lag, so skip reading the clock if there are no followers.
        let now = if inner.state.followers().is_empty() { TimestampMs::NONE } else { TimestampMs::steady() };
        inner.maybe_advance_high_watermark(bytes, now);
        Ok(())
    }

    /// Appends a batch from the broker itself: a coordinator's records or a transaction marker. Control batches are
    /// allowed.
    ///
    /// # Errors
    /// Returns the error code for the response.
    #[cfg(test)]
    pub(crate) fn append_internal(self: &Arc<Self>, batch: Bytes, now: TimestampMs) -> Result<Appended, ErrorCode> {
        self.append_under(batch, TransactionTerms::default(), now)
    }

    /// Like [`Partition::append_internal`], for a batch that may belong to a producer's transaction or end one.
    ///
    /// # Errors
    /// Returns the error code for the response.
    pub(crate) fn append_under(
        self: &Arc<Self>,
        batch: Bytes,
        terms: TransactionTerms,
        now: TimestampMs,
    ) -> Result<Appended, ErrorCode> {
        self.check_online()?;
        let header = BatchHeader::parse(&batch).map_err(|_| ErrorCode::CorruptMessage)?;
        let batch = AcceptedBatch { header, bytes: batch, log_append_time: None, terms };

        match self.begin_direct_append() {
            Some(_direct) => self.append_own_batch(&batch, now),
            None => run_blocking(|| self.append_off_worker(|| self.append_own_batch(&batch, now))),
        }
    }

    fn append_own_batch(self: &Arc<Self>, batch: &AcceptedBatch, now: TimestampMs) -> Result<Appended, ErrorCode> {
        let mut inner = self.inner.lock_for_append();
        self.check_online()?;
        let min_insync = inner.config.min_insync;
        let epoch = inner.state.validate_append(Acks::All, min_insync)?;

        // Offset commits continue on a full disk, but must not use up its reserve. A marker may let uploads continue.
        if self.home.load().room.is_reserve_low() && !batch.header.is_control() {
            return Err(self.disk_full_error().code);
        }

        inner.check_txn_verified(batch)?;
        let appended = self
            .append(&mut inner, batch, epoch, Acks::All, AppendOrigin::Coordinator, now)
            .map_err(|refusal| refusal.code)?;
        self.notify_flusher(inner);
        Ok(appended)
    }

    pub(super) fn to_produce_error(&self, inner: &mut Inner, error: AppendError) -> ProduceRefusal {
        let code = match &error {
            AppendError::Producer(refusal) => match refusal {
                ProducerRefusal::OutOfOrderSequence { producer_id, expected, got } => {
                    // If the missing batch was rejected, this one gets the same error, so that both are retried.
                    let earlier_error = inner.clients.as_deref_mut().and_then(|clients| {
                        clients.rejected.explains(*producer_id, *expected, *got, TimestampMs::steady())
                    });
                    earlier_error.unwrap_or(ErrorCode::OutOfOrderSequenceNumber)
                }
                ProducerRefusal::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
                ProducerRefusal::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
                ProducerRefusal::InvalidTxnState { .. } => ErrorCode::InvalidTxnState,
            },
            AppendError::TooLarge { .. } => ErrorCode::RecordListTooLarge,
            AppendError::Invalid(_) | AppendError::OutOfOrderOffset { .. } => ErrorCode::InvalidRecord,
            AppendError::Batch(_) => ErrorCode::CorruptMessage,
            AppendError::Log(failure) if failure.is_full() => return self.disk_full_error(),
            AppendError::Log(failure) if self.is_short_of_files(inner, failure) => ErrorCode::KafkaStorageError,
            AppendError::Log(failure) => self.on_storage_error_locked(inner, failure),
        };
        ProduceRefusal::new(code, error.to_string())
    }
}

impl Inner {
    /// Records a rejected batch that an idempotent producer will retry.
    #[cold]
    pub(super) fn record_rejected(&mut self, header: &BatchHeader, code: ErrorCode) {
        if header.has_producer_id() {
            let rejected = &mut self.clients.get_or_insert_default().rejected;
            rejected.note(header.producer_id, header.base_sequence, code, TimestampMs::steady());
        }
    }

    /// Records an appended batch. It may be the retry of a rejected batch, and it may open or end a transaction.
    #[inline]
    pub(super) fn record_accepted(&mut self, header: &BatchHeader) {
        if let Some(clients) = self.clients.as_deref_mut() {
            clients.rejected.back(header.producer_id, header.base_sequence);
            clients.verifications.end(header.producer_id);
        }
    }
}
