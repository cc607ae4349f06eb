//! Transactions that block `read_committed` consumers for too long.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::count;
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::format;
use logbus_ops::health::Limits;
use logbus_ops::transactions::HeldBack;

/// A transaction that blocks one partition.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct OpenTransaction {
    /// A hanging transaction has none.
    transactional_id: Option<String>,
    topic: String,
    partition: i32,
    producer_id: i64,
    open_ms: i64,
}

impl OpenTransaction {
    pub(super) fn of(held: &HeldBack, now_ms: i64) -> Option<OpenTransaction> {
        Some(OpenTransaction {
            transactional_id: held.transaction.as_ref().map(|transaction| transaction.transactional_id.clone()),
            topic: held.topic.clone(),
            partition: held.partition,
            producer_id: held.producer.as_ref()?.producer_id,
            open_ms: now_ms - held.began_ms()?,
        })
    }

    /// A hanging transaction has no ID, and is aborted in each partition separately.
    fn subject(&self) -> Subject {
        match &self.transactional_id {
            Some(id) => Subject::Transaction(id.clone()),
            None => Subject::Partition(self.topic.clone(), self.partition),
        }
    }
}

pub(super) fn evaluate(all: &[OpenTransaction], limits: &Limits) -> Vec<Finding> {
    let max_open_ms = limits.transaction.as_millis() as i64;
    let mut overdue: BTreeMap<Subject, Vec<&OpenTransaction>> = BTreeMap::new();
    for open in all.iter().filter(|open| open.open_ms > max_open_ms) {
        overdue.entry(open.subject()).or_default().push(open);
    }
    overdue.into_iter().map(|(subject, blocked)| finding(subject, blocked[0], blocked.len())).collect()
}

fn finding(subject: Subject, transaction: &OpenTransaction, partitions: usize) -> Finding {
    let OpenTransaction { producer_id, open_ms, .. } = *transaction;
    let (kind, cause) = if transaction.transactional_id.is_some() {
        (Kind::LongTransaction, format!("transaction {subject} is still open"))
    } else {
        (Kind::HangingTransaction, format!("{subject} has a hanging transaction of producer {producer_id}"))
    };
    Finding {
        effects: vec![format!("{} held back for {}", count(partitions, "partition"), format::millis(open_ms))],
        evidence: Evidence::Transaction { producer_id, open_ms, partitions },
        ..Finding::new(kind, subject, Severity::Warn, cause, "logbus explain lso")
    }
}
