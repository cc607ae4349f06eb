//! Metadata transactions (KIP-868), whose records take effect only when the transaction ends.

use logbus_wire::records::metadata::MetadataRecord;

/// Holds back the records of an open transaction. `P` is a record's position, for callers that need one.
#[derive(Debug, Default)]
pub(crate) struct TransactionBuffer<P>(Option<Vec<(P, MetadataRecord)>>);

impl<P> TransactionBuffer<P> {
    /// Takes the next record of the log, and returns the records that take effect with it.
    pub(crate) fn push(&mut self, position: P, record: MetadataRecord) -> Vec<(P, MetadataRecord)> {
        match (record, &mut self.0) {
            (MetadataRecord::BeginTransactionRecord(_), open) => *open = Some(Vec::new()),
            (MetadataRecord::EndTransactionRecord(_), open) => return open.take().unwrap_or_default(),
            (MetadataRecord::AbortTransactionRecord(_), open) => *open = None,
            (record, Some(pending)) => pending.push((position, record)),
            (record, None) => return vec![(position, record)],
        }
        Vec::new()
    }
}
