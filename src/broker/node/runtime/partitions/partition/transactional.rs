//! Transaction verification: a partition accepts the first batch of a transaction only after the coordinator has
//! verified it.

use super::{Inner, Partition};
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs};
use logbus_state::partition::VerificationGuard;
use logbus_state::produce::AcceptedBatch;

impl Partition {
    /// Returns `None` if the producer's transaction is open on this partition. Otherwise starts a verification and
    /// returns its ticket, which admits the first batch once the coordinator has verified the transaction.
    ///
    /// # Errors
    /// INVALID_PRODUCER_EPOCH if the producer was fenced, and the errors of [`Partition::check_online`].
    pub(crate) fn start_txn_verification(
        &self,
        producer: ProducerId,
        epoch: ProducerEpoch,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        self.check_online()?;
        let mut inner = self.lock_for_read();
        if inner.known_epoch(producer).is_some_and(|known| epoch < known) {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if inner.is_open(producer, epoch) {
            return Ok(None);
        }
        Ok(Some(inner.clients.get_or_insert_default().verifications.begin(producer, TimestampMs::steady())))
    }

    /// Returns whether the first batch of a transaction would be accepted with `ticket`.
    pub(crate) fn admits(&self, producer: ProducerId, epoch: ProducerEpoch, ticket: VerificationGuard) -> bool {
        let inner = self.inspect();
        inner.is_open(producer, epoch) || inner.is_admitted(producer, Some(ticket))
    }
}

impl Inner {
    fn known_epoch(&self, producer: ProducerId) -> Option<ProducerEpoch> {
        self.log.made()?.producer_states().get(producer).map(|entry| entry.epoch)
    }

    fn is_open(&self, producer: ProducerId, epoch: ProducerEpoch) -> bool {
        let entry = self.log.made().and_then(|log| log.producer_states().get(producer));
        entry.is_some_and(|entry| entry.txn_first_offset.is_some() && entry.epoch == epoch)
    }

    /// Rejects the first batch of a transaction that its coordinator has not verified.
    #[inline]
    pub(super) fn check_txn_verified(&self, batch: &AcceptedBatch) -> Result<(), ErrorCode> {
        let header = &batch.header;
        if !header.is_transactional() || header.is_control() || self.is_open(header.producer_id, header.producer_epoch)
        {
            return Ok(());
        }
        let is_admitted = self.is_admitted(header.producer_id, batch.terms.ticket);
        if is_admitted { Ok(()) } else { Err(ErrorCode::InvalidTxnState) }
    }

    fn is_admitted(&self, producer: ProducerId, ticket: Option<VerificationGuard>) -> bool {
        self.clients.as_deref().is_some_and(|clients| clients.verifications.admits(producer, ticket))
    }
}
