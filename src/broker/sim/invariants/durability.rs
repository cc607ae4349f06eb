//! A record acknowledged with acks=all is committed at the acknowledged offset. It survives as long as fewer than
//! `min.insync.replicas` replicas are lost, which the injected faults never exceed.

use super::super::message::PartIndex;
use super::agreement::Agreement;
use super::{Violation, Violations};
use logbus_model::Offset;

/// Checks acknowledged records.
#[derive(Debug, Default)]
pub struct Durability {
    acknowledged: u64,
    pub(super) found: Violations,
}

impl Durability {
    pub(super) fn acknowledged(&mut self, part: PartIndex, offset: Offset, value: u64, ledger: &Agreement) {
        self.acknowledged += 1;
        let committed = ledger.value(part, offset.get());
        if committed != Some(value) {
            let there = committed.map_or_else(|| "nothing".to_owned(), |other| format!("value {other}"));
            let what = format!(
                "value {value} is acknowledged at offset {offset} of partition {part}, where {there} is committed"
            );
            self.found.push(Violation { rule: "what is acknowledged is committed", what });
        }
    }

    /// Returns the number of acknowledged records.
    pub(crate) const fn count(&self) -> u64 {
        self.acknowledged
    }

    /// Checks at the end of a run that a replica has every committed record.
    pub(crate) fn survives(&mut self, part: PartIndex, broker: usize, end: Offset, ledger: &Agreement) {
        let committed = ledger.len(part) as i64;
        if end.get() < committed {
            let what = format!(
                "replica {broker} of partition {part} ends at {end}, but the committed end offset is {committed}"
            );
            self.found.push(Violation { rule: "what is committed survives", what });
        }
    }
}
