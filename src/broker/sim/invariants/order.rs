//! Consumers see only committed records, each at its committed offset. The history checker verifies that they see all
//! of them in order (A6, A7).

use super::super::message::PartIndex;
use super::agreement::Agreement;
use super::{Violation, Violations};

/// Checks consumed records.
#[derive(Debug, Default)]
pub struct Order {
    consumed: u64,
    pub(super) found: Violations,
}

impl Order {
    pub(super) fn consumed(&mut self, part: PartIndex, offset: i64, value: u64, ledger: &Agreement) {
        self.consumed += 1;
        let committed = ledger.value(part, offset);
        if committed != Some(value) {
            let there = committed.map_or_else(|| "nothing".to_owned(), |other| format!("value {other}"));
            let what =
                format!("value {value} is read at offset {offset} of partition {part}, where {there} is committed");
            self.found.push(Violation { rule: "consumers see committed records only", what });
        }
    }

    /// Returns the number of consumed records.
    pub(crate) const fn count(&self) -> u64 {
        self.consumed
    }
}
