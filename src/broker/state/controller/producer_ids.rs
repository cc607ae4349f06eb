//! Producer ID block allocation.

use super::decision::{Context, Decision, Refusal};
use logbus_model::{BrokerId, ErrorCode};
use logbus_wire::records::metadata::{MetadataRecord, ProducerIdsRecord};

/// Number of IDs in a block (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub(crate) const PRODUCER_ID_BLOCK: i32 = 1000;

/// A range of producer IDs reserved for one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdBlock {
    /// First ID.
    pub first: i64,
    /// Number of IDs.
    pub count: i32,
}

/// Allocates the next block to a broker.
///
/// # Errors
/// `STALE_BROKER_EPOCH` if the broker is not registered with this epoch, and `UNKNOWN_SERVER_ERROR` if the IDs are
/// exhausted.
pub fn allocate_producer_ids(
    ctx: &Context<'_>,
    broker: BrokerId,
    broker_epoch: i64,
) -> Result<Decision<ProducerIdBlock>, Refusal> {
    super::broker_epoch::check_epoch(ctx.image, broker, broker_epoch)?;
    let first = ctx.image.next_producer_id();
    let next = first
        .checked_add(i64::from(PRODUCER_ID_BLOCK))
        .ok_or_else(|| Refusal::new(ErrorCode::UnknownServerError, "Exhausted all producerIds"))?;
    let record = ProducerIdsRecord { broker_id: broker.get(), broker_epoch, next_producer_id: next };
    Ok(Decision {
        records: vec![MetadataRecord::ProducerIdsRecord(record)],
        answer: ProducerIdBlock { first, count: PRODUCER_ID_BLOCK },
    })
}
