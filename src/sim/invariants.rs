//! What must hold at every moment of a simulated run, a file each. The checker of histories judges what clients saw; this
//! looks inside, and so names the moment at which something went wrong. `convergence` is about the end of a run, when
//! everything has healed.

mod agreement;
mod convergence;
mod dense;
mod durability;
mod electable;
mod elections;
mod leaders;
mod metadata;
mod order;
mod restarts;
mod watermark;

pub use agreement::Agreement;
pub(super) use convergence::{converges, recovers, what_lacks};
pub use dense::check_log;
pub use durability::Durability;
pub use electable::Electable;
pub use elections::Elections;
pub use leaders::Leaders;
pub use metadata::Metadata;
pub use order::Order;
pub use restarts::Restarts;
pub use watermark::Watermarks;

use super::message::PartIndex;
use logbus_model::{LeaderEpoch, Offset};

/// A rule that does not hold.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Broken {
    /// The rule.
    pub rule: &'static str,
    /// How it is broken.
    pub what: String,
}

/// Where rules report that they are broken.
pub type Found = Vec<Broken>;

/// All rules, and what they have seen.
#[derive(Debug, Default)]
pub struct Oracle {
    /// One leader of a partition in each term.
    pub leaders: Leaders<(PartIndex, LeaderEpoch)>,
    /// One active controller in each term.
    pub controllers: Leaders<u32>,
    /// High watermarks do not go back.
    pub watermarks: Watermarks,
    /// Replicas agree below the high watermark.
    pub ledger: Agreement,
    /// The metadata log has one history.
    pub metadata: Metadata,
    /// What is acknowledged is committed.
    pub durability: Durability,
    /// Consumers see committed records in order.
    pub order: Order,
    /// Whoever may be elected has what is committed.
    pub electable: Electable,
    /// Offsets do not go back over restarts.
    pub restarts: Restarts,
    /// Unclean elections happen only where they are allowed.
    pub elections: Elections,
    other: Found,
}

impl Oracle {
    /// Reports what no rule of its own looks at.
    pub fn broken(&mut self, rule: &'static str, what: String) {
        self.other.push(Broken { rule, what });
    }

    /// A producer was told that its record stands at an offset.
    pub fn acknowledged(&mut self, part: PartIndex, offset: Offset, value: u64) {
        self.durability.acknowledged(part, offset, value, &self.ledger);
    }

    /// A consumer was given a record.
    pub fn consumed(&mut self, part: PartIndex, offset: i64, value: u64) {
        self.order.consumed(part, offset, value, &self.ledger);
    }

    /// A replica is in sync by the metadata, and its broker could lead.
    pub fn is_in_sync(&mut self, part: PartIndex, place: usize, end: Offset) {
        self.electable.is_in_sync(part, place, end, &self.ledger);
    }

    /// Returns the findings of all rules. After an unclean election, those about committed records no longer count.
    fn lists(&mut self) -> impl Iterator<Item = &mut Found> {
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
            &mut self.other,
        ];
        of_records.into_iter().filter(move |_| keeps_records).chain(others)
    }

    /// Whether a rule is broken.
    pub fn is_broken(&mut self) -> bool {
        self.lists().any(|list| !list.is_empty())
    }

    /// What is broken, since this was asked last.
    pub fn take(&mut self) -> Found {
        self.lists().flat_map(std::mem::take).collect()
    }
}
