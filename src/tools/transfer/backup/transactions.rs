//! Distinguishes a transaction that keeps a backup from advancing from one that merely happens to be open.

use std::ops::Range;

use super::manifest::Manifest;
use crate::bounded::{HeldSince, held_since};
use logbus_client::{At, Cluster};
use logbus_model::TimestampMs;

/// Kafka's default `transaction.max.timeout.ms`.
const MAX_TRANSACTION_MS: i64 = 15 * 60 * 1_000;

/// Returns whether the transaction at the start of `held` seems to hang. Call it before the run is added to `manifest`.
pub(super) async fn is_stuck(cluster: &Cluster, at: &At, held: &Range<i64>, manifest: &Manifest) -> bool {
    let stopped_here = manifest.partition(at).is_some_and(|stored| stored.next_offset == held.start);
    let previous_run_ms = manifest.runs.last().filter(|_| stopped_here).map(|run| run.started_ms);
    let since = held_since(cluster, at, held).await;
    since.is_none_or(|since| is_overdue(since, previous_run_ms, TimestampMs::now().0))
}

/// `previous_run_ms` is the start of the previous run, if the backup ends at the transaction's first offset. A first
/// run and a stream have only its age to go by.
fn is_overdue(since: HeldSince, previous_run_ms: Option<i64>, now_ms: i64) -> bool {
    let held_back_previous_run = previous_run_ms.is_some_and(|run_ms| !(run_ms..=now_ms).contains(&since.opened_ms));
    held_back_previous_run || now_ms.saturating_sub(since.hiding_ms) > MAX_TRANSACTION_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_is_overdue_if_it_held_back_the_previous_run_or_is_too_old() {
        let minute = |number: i64| number * 60_000;
        for (opened, hiding, previous_run, expected) in [
            (99, 99, None, false),
            (99, 99, Some(50), false),
            (98, 99, Some(99), true),
            (80, 80, None, true),
            (80, 80, Some(50), true),
            // A job that writes old event times, and one whose timestamps lie in the future.
            (1, 99, None, false),
            (500, 500, Some(50), true),
        ] {
            let since = HeldSince { opened_ms: minute(opened), hiding_ms: minute(hiding) };
            assert_eq!(
                is_overdue(since, previous_run.map(minute), minute(100)),
                expected,
                "{since:?} {previous_run:?}"
            );
        }
    }
}
