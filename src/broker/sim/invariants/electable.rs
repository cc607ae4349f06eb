//! Every electable replica has all committed records. Leaders rely on this to advance the high watermark, and the
//! controller relies on it in elections.
//!
//! A replica that is wrongly listed as in sync does no harm until its leader fails, so only an internal check detects
//! it immediately.

use super::super::message::PartIndex;
use super::agreement::Agreement;
use super::{Violation, Violations};
use logbus_model::Offset;

/// Checks the replicas that can be elected.
#[derive(Debug, Default)]
pub struct Electable {
    pub(super) found: Violations,
}

impl Electable {
    /// Checks an in-sync replica whose log ends at `end` and whose broker is running and unfenced.
    pub(super) fn check(&mut self, part: PartIndex, broker: usize, end: Offset, ledger: &Agreement) {
        let committed = ledger.len(part) as i64;
        if end.get() < committed {
            let what = format!(
                "replica {broker} of partition {part} is listed as in sync and ends at {end}, but the committed end \
                 offset is {committed}"
            );
            self.found.push(Violation { rule: "whoever may lead has what is committed", what });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::log::SimLog;
    use super::super::super::log::tests::batch;
    use super::*;
    use logbus_model::LeaderEpoch;

    #[test]
    fn detects_in_sync_replica_that_lacks_a_committed_record() {
        let mut log = SimLog::default();
        for at in 0..3 {
            log.append(batch(at, 1, at as u64), LeaderEpoch(1));
        }
        let mut ledger = Agreement::default();
        ledger.committed(0, 0, LeaderEpoch(1), Offset(0), Offset(2), &log);
        let mut electable = Electable::default();
        electable.check(0, 1, Offset(2), &ledger);
        electable.check(0, 2, Offset(3), &ledger);
        electable.check(1, 1, Offset(0), &ledger);
        assert!(electable.found.is_empty());
        electable.check(0, 1, Offset(1), &ledger);
        assert_eq!(electable.found.len(), 1);
    }
}
