//! The open transactions, as a survey keeps them.

use serde::{Deserialize, Serialize};

use logbus_client::ErrorKind;
use logbus_model::plural;
use logbus_ops::health::{Absence, Fact, Inspection};
use logbus_ops::transactions::HeldBack;

/// A transaction that blocks one partition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OpenTransaction {
    /// A hanging transaction has none.
    pub(crate) transactional_id: Option<String>,
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) producer_id: i64,
    pub(crate) open_ms: i64,
    /// The offset of its first record. Recordings of 0.7.0 lack it.
    pub(crate) start_offset: Option<i64>,
    #[serde(skip)]
    pub(crate) began_ms: Option<i64>,
}

impl OpenTransaction {
    pub(crate) fn of(held: &HeldBack, now_ms: i64) -> Option<OpenTransaction> {
        Some(OpenTransaction {
            transactional_id: held.transaction.as_ref().map(|transaction| transaction.transactional_id.clone()),
            topic: held.topic.clone(),
            partition: held.partition,
            producer_id: held.producer.as_ref()?.producer_id,
            open_ms: now_ms - held.began_ms()?,
            start_offset: held.producer.as_ref()?.transaction_start,
            began_ms: held.began_ms(),
        })
    }
}

/// Returns why a sample may lack some transactions, if it does.
pub(crate) fn gap(inspection: &Inspection) -> Option<Absence> {
    let Some(report) = &inspection.facts.held_back else {
        let unexplained = || Absence::Failed("no broker reports its transactions".to_owned());
        return Some(inspection.absences.of(Fact::Transactions).cloned().unwrap_or_else(unexplained));
    };

    // Old brokers and principals without Read cannot describe a transaction, and a deleted topic has none.
    let shortfalls = report.shortfalls();
    if shortfalls.iter().any(|each| matches!(each.kind(), ErrorKind::Unreachable | ErrorKind::Other)) {
        return Some(Absence::Failed(format!("status unknown for {}", plural(shortfalls.len(), "partition"))));
    }
    (!shortfalls.is_empty()).then_some(Absence::NotOffered)
}
