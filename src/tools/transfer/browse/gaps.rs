//! Reports what a page lacks.

use std::collections::BTreeMap;
use std::time::Duration;

use super::cursor::{Cursor, Skipped};
use crate::bounded::{Extent, Extents, Leaders, Omission, Outage};
use logbus_client::Cluster;

/// Time that a page gives open transactions to end. It is shorter than a command's, because a user is paging.
const TRANSACTION_WAIT: Duration = Duration::from_secs(1);

/// The gaps that reading a page has found.
pub(super) struct PageOmissions {
    held: Extents,
    unreachable: Vec<Omission>,
    skipped: Skipped,
    is_backward: bool,
}

impl PageOmissions {
    pub(super) fn new(
        topic: &str,
        held: BTreeMap<i32, Extent>,
        failed: BTreeMap<i32, Outage>,
        skipped: Skipped,
        is_backward: bool,
    ) -> PageOmissions {
        let at = |index| (topic.to_owned(), index);
        let held = held.into_iter().map(|(index, extent)| (at(index), extent)).collect();
        let unreachable = Omission::unreachable(failed.into_iter().map(|(index, outage)| (at(index), outage)));
        PageOmissions { held, unreachable, skipped, is_backward }
    }

    /// Gives the transactions that cut the page short a moment to end. Returns whether more can be read now.
    pub(super) async fn wait_for_transactions(&mut self, cluster: &Cluster) -> bool {
        self.held.wait_for_transactions(Leaders::All(cluster), TRANSACTION_WAIT).await
    }

    pub(super) fn keep_held_back_of(&mut self, earlier: PageOmissions) {
        self.held = earlier.held;
    }

    /// Returns one line for each gap, and stores in the cursor what later pages must repeat.
    pub(super) fn report(self, topic: &str, cursor: Option<&mut Cursor>) -> Vec<String> {
        let Skipped { mut held_back, deleted, has_uncompared } = self.skipped;
        self.held.held_back().for_each(|(at, offsets)| held_back.add(at.1, offsets.end.abs_diff(offsets.start)));
        if let Some(cursor) = cursor.filter(|_| self.is_backward) {
            cursor.skipped.held_back = held_back;
        }
        let others = [
            (held_back.offsets > 0).then(|| Omission::HeldBack(topic.to_owned(), held_back)),
            (deleted.offsets > 0).then(|| Omission::Deleted(topic.to_owned(), deleted)),
            has_uncompared.then(|| Omission::Uncompared(topic.to_owned(), None)),
        ];
        self.unreachable.into_iter().chain(others.into_iter().flatten()).map(|gap| gap.to_string()).collect()
    }
}
