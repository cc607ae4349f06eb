//! The fetch of a ShareFetch request: acquires records from the session's partitions, or waits for some.

use std::sync::Arc;

use tokio::time::{Instant, timeout_at};

use super::read::Seen;
use super::{Delivered, DeliveryConfig, LiveSharePartition, ShareLeader};
use crate::runtime::partitions::waiters::WaitingFetch;
use logbus_state::share_partition::{AcquireRequest, SessionId, ShareError, SharePartitionKey};

/// How many passes a fetch makes after its deadline while it finds records but cannot acquire them.
const MAX_LATE_PASSES: u32 = 8;

/// The result for a partition that has records or an error.
type FetchOutcome = (SharePartitionKey, Result<Delivered, ShareError>);

/// A fetch for one member.
#[derive(Debug)]
pub(crate) struct ShareFetch<'a> {
    pub(crate) group: &'a str,
    pub(crate) session: SessionId,
    pub(crate) partitions: Vec<Arc<LiveSharePartition>>,
    /// The limits for all partitions together.
    pub(crate) request: AcquireRequest,
    pub(crate) min_bytes: usize,
    pub(crate) max_bytes: usize,
    pub(crate) deadline: Instant,
}

/// The result of looking at each partition once.
#[derive(Default)]
struct Pass<'a> {
    outcomes: Vec<FetchOutcome>,
    has_records: bool,
    /// Whether a partition had candidates of which none was acquired. It may have more after them.
    may_have_more: bool,
    missing_bytes: usize,
    watched: Vec<(&'a LiveSharePartition, Seen)>,
}

impl ShareFetch<'_> {
    /// Resolves when there are records, a partition fails, or the deadline passes.
    pub(crate) async fn run(&self, leader: &ShareLeader) -> Vec<FetchOutcome> {
        let mut initial_errors = None;
        let mut late_passes = 0;
        loop {
            let config = leader.config(self.group);
            let is_late = Instant::now() >= self.deadline;
            let too_few_bytes = (self.min_bytes > 1 && !is_late).then(|| self.measure(&config));
            let pass = too_few_bytes.filter(|pass| pass.missing_bytes > 0).unwrap_or_else(|| self.acquire(&config));
            if let Some((first, _)) = pass.outcomes.iter().find(|(_, outcome)| outcome.is_ok()) {
                leader.with_sessions(|sessions| sessions.end_turn(self.group, &self.request.member, *first));
            }
            // A partition that keeps failing must not end long polling for the others.
            let errors = pass.outcomes.len();
            if pass.has_records || pass.watched.is_empty() || errors > *initial_errors.get_or_insert(errors) {
                return pass.outcomes;
            }
            late_passes += u32::from(is_late);
            if is_late && (!pass.may_have_more || late_passes > MAX_LATE_PASSES) {
                return pass.outcomes;
            }
            if pass.may_have_more {
                tokio::task::yield_now().await;
            } else {
                let waiter = WaitingFetch::new(i64::try_from(pass.missing_bytes).unwrap_or(i64::MAX));
                pass.watched.iter().for_each(|(share, seen)| share.watch(&waiter, *seen, config.isolation()));
                // After a timeout, the next pass is the last.
                let _ = timeout_at(self.deadline, waiter.wait()).await;
            }
            // Nobody would receive the records of a session that was closed or replaced in the meantime.
            if leader.with_sessions(|sessions| sessions.id(self.group, &self.request.member)) != Some(self.session) {
                return Vec::new();
            }
        }
    }

    /// Finds out how many bytes are missing for `min_bytes`, without acquiring anything.
    fn measure(&self, config: &DeliveryConfig) -> Pass<'_> {
        let mut pass = Pass { missing_bytes: self.min_bytes, ..Pass::default() };
        for share in &self.partitions {
            match share.find(self.request.max_records, self.max_bytes, true, config) {
                Ok((candidates, seen)) => {
                    let bytes = candidates.map_or(0, |candidates| candidates.readable_bytes());
                    pass.missing_bytes = pass.missing_bytes.saturating_sub(bytes);
                    pass.watched.push((share, seen));
                }
                Err(error) => pass.outcomes.push((share.partition.key(), Err(error))),
            }
        }
        pass
    }

    fn acquire(&self, config: &DeliveryConfig) -> Pass<'_> {
        let mut pass = Pass::default();
        let mut request = self.request.clone();
        let mut max_bytes = self.max_bytes;
        for share in &self.partitions {
            if request.max_records <= 0 || max_bytes == 0 {
                break;
            }
            let found = share.find(request.max_records, max_bytes, !pass.has_records, config);
            let acquired = found.and_then(|(candidates, seen)| {
                pass.watched.push((share, seen));
                candidates.map(|candidates| share.acquire(&candidates, &request, !pass.has_records, config)).transpose()
            });
            match acquired {
                Ok(None) => {}
                Ok(Some(delivered)) if delivered.acquired.is_empty() => pass.may_have_more = true,
                Ok(Some(delivered)) => {
                    request.max_records -= delivered.records();
                    max_bytes = max_bytes.saturating_sub(delivered.bytes());
                    pass.has_records = true;
                    let is_last = config.rules.ends_fetch(&delivered.acquired);
                    pass.outcomes.push((share.partition.key(), Ok(delivered)));
                    if is_last {
                        break;
                    }
                }
                Err(error) => {
                    pass.watched.retain(|(watched, _)| !std::ptr::eq(*watched, &**share));
                    pass.outcomes.push((share.partition.key(), Err(error)));
                }
            }
        }
        pass
    }
}
