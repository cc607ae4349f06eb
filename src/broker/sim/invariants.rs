//! Invariants that must hold throughout a simulated run, with one file per invariant.
//!
//! The history checker only sees what clients saw. These checks inspect internal state, so they report the moment at
//! which a violation happens. `convergence` checks the end of a run, after all faults have ended.

mod agreement;
mod convergence;
mod demotions;
mod dense;
mod directories;
mod durability;
mod electable;
mod elections;
mod leaders;
mod losses;
mod metadata;
mod order;
mod progress;
mod restarts;
mod tiers;
mod watermark;

pub use agreement::Agreement;
pub(super) use convergence::{converges, heal_all_but_disks, recovers, unhealthy_reason};
pub use demotions::Demotions;
pub(crate) use dense::check_log;
pub use durability::Durability;
pub use electable::Electable;
pub use elections::Elections;
pub use leaders::Leaders;
pub use losses::Losses;
pub use metadata::Metadata;
pub use order::Order;
pub(super) use progress::serves_healthy_partitions;
pub use restarts::Restarts;
pub use tiers::Expired;
pub(super) use tiers::check_copies;
pub use watermark::Watermarks;

use super::message::PartIndex;
use logbus_model::{LeaderEpoch, Offset};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Violation {
    /// The name of the invariant.
    pub rule: &'static str,
    /// A description of the violation.
    pub what: String,
}

/// A list of violations.
pub(crate) type Violations = Vec<Violation>;

/// All invariant checks and their state.
#[derive(Debug, Default)]
pub struct Oracle {
    /// A partition has one leader per leader epoch.
    pub leaders: Leaders<(PartIndex, LeaderEpoch)>,
    /// One active controller in each term.
    pub controllers: Leaders<u32>,
    /// High watermarks do not go back.
    pub watermarks: Watermarks,
    /// Replicas agree below the high watermark.
    pub ledger: Agreement,
    /// The metadata log has one history.
    pub metadata: Metadata,
    /// Acknowledged records are committed.
    pub durability: Durability,
    /// Consumers see committed records in order.
    pub order: Order,
    /// Every electable replica has all committed records.
    pub electable: Electable,
    /// Offsets do not go back over restarts.
    pub restarts: Restarts,
    /// Unclean elections happen only where they are allowed.
    pub elections: Elections,
    /// The records of a tiered topic that leaders have deleted.
    pub expired: Expired,
    /// Only a destroyed log counts as lost.
    pub losses: Losses,
    /// Demotions stay within their limits.
    pub demotions: Demotions,
    other: Violations,
}

impl Oracle {
    /// Reports a violation that has no dedicated check.
    pub(crate) fn report_violation(&mut self, rule: &'static str, what: String) {
        self.other.push(Violation { rule, what });
    }

    /// Checks that an acknowledged record is committed at its offset.
    pub(crate) fn acknowledged(&mut self, part: PartIndex, offset: Offset, value: u64) {
        self.durability.acknowledged(part, offset, value, &self.ledger);
    }

    /// Checks that a consumed record is committed at its offset.
    pub(crate) fn consumed(&mut self, part: PartIndex, offset: i64, value: u64) {
        self.order.consumed(part, offset, value, &self.ledger);
    }

    /// Checks that retention explains an OFFSET_OUT_OF_RANGE error. `start` is the log start offset of the leader that
    /// returned it. Only an unclean election can leave a consumer beyond the log end offset.
    pub(crate) fn check_out_of_range(&mut self, part: PartIndex, offset: Offset, start: Offset) {
        if offset >= start && self.elections.unclean == 0 {
            let what =
                format!("consumer position {offset} is out of range in partition {part}, which starts at {start}");
            self.report_violation("what consumers read stays there", what);
        }
    }

    /// Checks a replica that is in sync according to the metadata and could become leader.
    pub(crate) fn check_electable(&mut self, part: PartIndex, index: usize, end: Offset) {
        self.electable.check(part, index, end, &self.ledger);
    }

    /// Returns the findings of all rules. After an unclean election, those about committed records no longer count.
    fn lists(&mut self) -> impl Iterator<Item = &mut Violations> {
        let keeps_records = self.elections.unclean == 0;
        let of_records = [
            &mut self.watermarks.found,
            &mut self.ledger.found,
            &mut self.durability.found,
            &mut self.order.found,
            &mut self.electable.found,
        ];
        let others = [
            &mut self.leaders.found,
            &mut self.controllers.found,
            &mut self.metadata.found,
            &mut self.restarts.found,
            &mut self.elections.found,
            &mut self.demotions.found,
            &mut self.other,
        ];
        of_records.into_iter().filter(move |_| keeps_records).chain(others)
    }

    /// Returns whether any invariant is violated.
    pub(crate) fn has_violations(&mut self) -> bool {
        self.lists().any(|list| !list.is_empty())
    }

    /// Returns the violations since the last call.
    pub(crate) fn take(&mut self) -> Violations {
        self.lists().flat_map(std::mem::take).collect()
    }
}
