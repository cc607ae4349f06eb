//! Acknowledgements: their validation, and the states that they lead to.

use std::ops::Range;

use super::window::{RecordState, Storage};
use super::{DeadLetterCause, DeliveryRules, ShareError, SharePartition};
use logbus_model::{ErrorCode, TimestampMs};

/// The outcome of a delivery, as a consumer reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap,
    /// The record was processed.
    Accept,
    /// The record should be delivered again.
    Release,
    /// The record cannot be processed.
    Reject,
    /// The record is still being processed, so its lock starts again (KIP-1222).
    Renew,
}

impl AcknowledgeType {
    /// All types, indexed by their id in the protocol.
    pub const ALL: [AcknowledgeType; 5] = [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew];

    /// Returns the name in Kafka's metrics.
    pub const fn name(self) -> &'static str {
        ["Gap", "Accept", "Release", "Reject", "Renew"][self as usize]
    }
}

/// The acknowledgements of a request for one partition, in ascending order and without overlaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgements(Vec<(Range<i64>, AcknowledgeType)>);

impl Acknowledgements {
    /// Validates acknowledgement batches, given as first offset, last offset and types. `is_renew_ack` is the
    /// request's flag that permits renewals.
    ///
    /// # Errors
    /// INVALID_REQUEST.
    pub fn parse<'a>(
        batches: impl IntoIterator<Item = (i64, i64, &'a [i8])>,
        is_renew_ack: bool,
    ) -> Result<Acknowledgements, ShareError> {
        let invalid = |message| ShareError::new(ErrorCode::InvalidRequest, message);
        let mut runs = Vec::new();
        let mut previous_end = 0;
        for (first, last, types) in batches {
            if first < previous_end || last < first || last == i64::MAX {
                return Err(invalid("Acknowledgement batches must have ascending offsets and must not overlap."));
            }
            previous_end = last + 1;
            if types.len() != 1 && i64::try_from(types.len()) != Ok(previous_end - first) {
                return Err(invalid("An acknowledgement batch must have one type, or one for each offset."));
            }
            let mut start = first;
            for run in types.chunk_by(|a, b| a == b) {
                let kind = usize::try_from(run[0]).ok().and_then(|id| AcknowledgeType::ALL.get(id));
                let kind = *kind.ok_or(invalid("Invalid acknowledge type."))?;
                if kind == AcknowledgeType::Renew && !is_renew_ack {
                    return Err(invalid("A request that renews locks must set isRenewAck."));
                }
                let end = if types.len() == 1 { previous_end } else { start + run.len() as i64 };
                runs.push((start..end, kind));
                start = end;
            }
        }
        Ok(Acknowledgements(runs))
    }

    /// Returns whether they may be confirmed only after a write. Locks are not stored, so renewals need none.
    pub fn must_be_stored(&self) -> bool {
        self.0.iter().any(|(_, kind)| *kind != AcknowledgeType::Renew)
    }

    /// Returns the runs of offsets that have the same type.
    pub fn runs(&self) -> impl Iterator<Item = (Range<i64>, AcknowledgeType)> {
        self.0.iter().cloned()
    }
}

impl SharePartition {
    /// Accepts all of a member's acknowledgements, or none. Offsets below the start offset are ignored.
    ///
    /// If they [must be stored](Acknowledgements::must_be_stored), the caller confirms them when the next
    /// [`SharePartition::begin_write`] either returns nothing or returns a write that succeeds.
    ///
    /// # Errors
    /// INVALID_RECORD_STATE unless the member has locked all the records, and INVALID_REQUEST for offsets that were
    /// never delivered.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &Acknowledgements,
        rules: &DeliveryRules,
        now: TimestampMs,
    ) -> Result<(), ShareError> {
        acknowledgements.runs().try_for_each(|(offsets, kind)| self.validate(member, offsets, kind, rules))?;
        for (offsets, kind) in acknowledgements.runs() {
            self.window.update(offsets, |delivery| {
                let state = match kind {
                    AcknowledgeType::Gap => RecordState::Archived,
                    AcknowledgeType::Accept => RecordState::Acknowledged,
                    AcknowledgeType::Release => rules.released(delivery.count),
                    AcknowledgeType::Reject => rules.discarded(DeadLetterCause::Rejected),
                    AcknowledgeType::Renew => {
                        if let RecordState::Acquired { deadline, .. } = &mut delivery.state {
                            *deadline = rules.lock_deadline(now);
                        }
                        return;
                    }
                };
                (delivery.pending, delivery.storage) = (Some(state), Storage::Queued);
            });
        }
        self.window.compact();
        Ok(())
    }

    fn validate(
        &self,
        member: &str,
        offsets: Range<i64>,
        kind: AcknowledgeType,
        rules: &DeliveryRules,
    ) -> Result<(), ShareError> {
        let invalid = |message| Err(ShareError::new(ErrorCode::InvalidRecordState, message));
        if offsets.end > self.window.end() {
            if self.in_flight_count() == 0 {
                return invalid("Batch record not found. The request batch offsets are not found in the cache.");
            }
            let message = "Batch record not found. The last offset in request is past acquired records.";
            return Err(ShareError::new(ErrorCode::InvalidRequest, message));
        }
        for (_, delivery) in self.window.spans_in(offsets.start.max(self.window.start())..offsets.end) {
            match delivery.lock() {
                None if delivery.pending.is_some() => return Err(ErrorCode::InvalidRecordState.into()),
                None => return invalid("The offset cannot be acknowledged. The offset is not acquired."),
                Some((owner, _)) if **owner != *member => return invalid("Member is not the owner of offset"),
                Some(_) if kind == AcknowledgeType::Renew && !rules.allows_renewal => {
                    return invalid("Renewing acquisition locks is not enabled for the group.");
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}
