//! Follower side of a fetch session (KIP-227, `FetchSessionHandler`). Requests omit the partitions that the leader has
//! cached unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::ReplicaKey;
use crate::fetch_session::PartitionFetchParams;
use logbus_model::ErrorCode;

/// The session fields and partitions of one fetch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionFetch {
    /// `session_id`.
    pub id: i32,
    /// `session_epoch`.
    pub epoch: i32,
    /// Partitions that are new or have changed parameters.
    pub wants: Vec<(ReplicaKey, PartitionFetchParams)>,
    /// Partitions to remove from the session.
    pub forgotten: Vec<ReplicaKey>,
}

/// One session with one leader.
#[derive(Debug, Default)]
pub struct FetcherSession {
    id: i32,
    /// Epoch of the next request. 0 requests a new session.
    epoch: i32,
    /// Sorted by key, so that a topic's partitions are adjacent.
    partitions: BTreeMap<ReplicaKey, SessionPartition>,
    /// Number of partitions to fetch.
    wanted: usize,
    /// Partitions that the next request may have to include.
    changed: BTreeSet<ReplicaKey>,
}

/// A partition's desired and last sent fetch parameters. `None` means that it is not fetched.
#[derive(Clone, Copy, Debug, Default)]
struct SessionPartition {
    want: Option<PartitionFetchParams>,
    sent: Option<PartitionFetchParams>,
}

impl FetcherSession {
    /// Sets a partition's fetch parameters for the next request. `None` stops fetching it.
    pub fn want(&mut self, key: ReplicaKey, want: Option<PartitionFetchParams>) {
        let entry = match want {
            Some(_) => self.partitions.entry(key).or_default(),
            None => match self.partitions.get_mut(&key) {
                Some(entry) => entry,
                None => return,
            },
        };
        self.wanted = self.wanted + usize::from(want.is_some()) - usize::from(entry.want.is_some());
        entry.want = want;
        match *entry {
            SessionPartition { want: None, sent: None } => {
                self.changed.remove(&key);
                self.partitions.remove(&key);
            }
            SessionPartition { want, sent } if want == sent => drop(self.changed.remove(&key)),
            SessionPartition { .. } => drop(self.changed.insert(key)),
        }
    }

    /// Returns whether there are no partitions to fetch.
    pub const fn wants_nothing(&self) -> bool {
        self.wanted == 0
    }

    /// Builds the next request. Call [`FetcherSession::answered`] or [`FetcherSession::failed`] before building
    /// another. A full request starts after partition `last`, because a leader without a session reads in request
    /// order.
    pub fn next(&mut self, last: Option<ReplicaKey>) -> SessionFetch {
        if self.epoch == 0 {
            self.changed.clear();
            self.partitions.retain(|_, entry| {
                entry.sent = entry.want;
                entry.want.is_some()
            });
            let wants = |(key, entry): (&ReplicaKey, &SessionPartition)| Some((*key, entry.want?));
            let wants = match last {
                Some(last) => {
                    let after = self.partitions.range((Bound::Excluded(last), Bound::Unbounded));
                    after.chain(self.partitions.range(..=last)).filter_map(wants).collect()
                }
                None => self.partitions.iter().filter_map(wants).collect(),
            };
            return SessionFetch { id: self.id, epoch: 0, wants, forgotten: Vec::new() };
        }
        let mut wants = Vec::new();
        let mut forgotten = Vec::new();
        for key in std::mem::take(&mut self.changed) {
            let Some(entry) = self.partitions.get_mut(&key) else { continue };
            entry.sent = entry.want;
            match entry.want {
                Some(want) => wants.push((key, want)),
                None => {
                    self.partitions.remove(&key);
                    forgotten.push(key);
                }
            }
        }
        SessionFetch { id: self.id, epoch: self.epoch, wants, forgotten }
    }

    /// Returns the parameters last sent for a partition.
    pub fn sent(&self, key: &ReplicaKey) -> Option<&PartitionFetchParams> {
        self.partitions.get(key)?.sent.as_ref()
    }

    /// Handles a successful response. `id` is the session ID, or 0 if the leader created no session.
    pub fn on_response(&mut self, id: i32) {
        self.epoch = match (id, self.epoch) {
            (0, _) => 0,
            (_, i32::MAX) => 1,
            (_, epoch) => epoch + 1,
        };
        self.id = id;
    }

    /// Handles a top-level error, or `None` if no response arrived. The next request creates a new session, and closes
    /// the old one if the leader still has it.
    pub fn failed(&mut self, error: Option<ErrorCode>) {
        if error == Some(ErrorCode::FetchSessionIdNotFound) {
            self.id = 0;
        }
        self.epoch = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fetch_session::{FetchKey, FetchMode, FetchSessions, SessionRequest};
    use logbus_model::{TimestampMs, Uuid};

    const NOW: TimestampMs = TimestampMs(1000);

    fn want(fetch_offset: i64) -> PartitionFetchParams {
        PartitionFetchParams {
            current_leader_epoch: 3,
            fetch_offset,
            synced_offset: -1,
            last_fetched_epoch: 2,
            log_start_offset: 0,
            max_bytes: 9,
        }
    }

    fn wants(list: &[(i32, i64)]) -> Vec<(ReplicaKey, PartitionFetchParams)> {
        list.iter().map(|&(partition, offset)| ((Uuid(7), partition), want(offset))).collect()
    }

    /// Builds the request for exactly these partitions.
    fn next(session: &mut FetcherSession, list: &[(i32, i64)]) -> SessionFetch {
        (0..10).for_each(|partition| {
            let wanted = list.iter().find(|(wanted, _)| *wanted == partition);
            session.want((Uuid(7), partition), wanted.map(|(_, offset)| want(*offset)));
        });
        assert_eq!(session.wants_nothing(), list.is_empty());
        session.next(None)
    }

    #[test]
    fn sends_only_changes() {
        let mut session = FetcherSession::default();
        let first = next(&mut session, &[(0, 5), (1, 6)]);
        assert_eq!((first.id, first.epoch, first.wants.len()), (0, 0, 2));
        session.on_response(42);
        let second = next(&mut session, &[(1, 7), (2, 0)]);
        assert_eq!((second.id, second.epoch), (42, 1));
        assert_eq!((second.wants, second.forgotten), (wants(&[(1, 7), (2, 0)]), vec![(Uuid(7), 0)]));
        session.on_response(42);
        let third = next(&mut session, &[(1, 7), (2, 0)]);
        assert_eq!((third.epoch, third.wants.len(), third.forgotten.len()), (2, 0, 0));
    }

    #[test]
    fn failure_closes_the_session_and_sends_a_full_request() {
        let mut session = FetcherSession::default();
        next(&mut session, &[(0, 5)]);
        session.on_response(42);
        next(&mut session, &[(0, 5)]);
        session.failed(None);
        let full = next(&mut session, &[(0, 5)]);
        assert_eq!((full.id, full.epoch, full.wants.len()), (42, 0, 1));
        session.failed(Some(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(next(&mut session, &[(0, 5)]).id, 0, "there is no session to close");
        session.on_response(0);
        assert_eq!(next(&mut session, &[(0, 5)]).wants.len(), 1, "the leader keeps no session");
    }

    #[test]
    fn omits_changes_that_were_reverted() {
        let mut session = FetcherSession::default();
        next(&mut session, &[(0, 5), (1, 5)]);
        session.on_response(42);
        session.want((Uuid(7), 0), Some(want(6)));
        session.want((Uuid(7), 0), None);
        session.want((Uuid(7), 0), Some(want(5)));
        session.want((Uuid(7), 1), None);
        session.want((Uuid(7), 2), Some(want(1)));
        session.want((Uuid(7), 2), None);
        let request = session.next(None);
        assert_eq!((request.wants, request.forgotten), (vec![], vec![(Uuid(7), 1)]));
        assert_eq!(session.sent(&(Uuid(7), 0)), Some(&want(5)));
        assert_eq!(session.sent(&(Uuid(7), 1)), None);
    }

    #[test]
    fn full_request_starts_after_the_last_served_partition() {
        let mut session = FetcherSession::default();
        (0..4).for_each(|partition| session.want((Uuid(7), partition), Some(want(0))));
        let order = |fetch: SessionFetch| fetch.wants.iter().map(|((_, partition), _)| *partition).collect::<Vec<_>>();
        assert_eq!(order(session.next(Some((Uuid(7), 1)))), [2, 3, 0, 1]);
        session.on_response(0);
        assert_eq!(order(session.next(None)), [0, 1, 2, 3], "the leader keeps no session");
    }

    /// The leader's session reads exactly the partitions that the follower wants.
    #[test]
    fn leader_and_follower_sessions_agree() {
        let mut follower = FetcherSession::default();
        let mut leader = FetchSessions::<()>::new(10, 1000, 500);
        let rounds: [&[(i32, i64)]; 6] =
            [&[(0, 1), (1, 1)], &[(0, 2), (1, 1), (2, 0)], &[(2, 5)], &[], &[(0, 2)], &[(0, 3), (1, 8)]];
        for (n, round) in rounds.into_iter().enumerate() {
            let request = next(&mut follower, round);
            let key = |&(id, partition): &ReplicaKey| FetchKey { topic_id: id, topic: "".into(), partition };
            let named: Vec<_> = request.wants.iter().map(|(k, want)| (key(k), *want)).collect();
            let forgotten: Vec<_> = request.forgotten.iter().map(key).collect();
            let session_request = SessionRequest {
                id: request.id,
                epoch: request.epoch,
                wants: &named,
                forgotten: &forgotten,
                by_id: true,
                privileged: false,
                changed: &[],
            };
            let (mode, mut plan) = leader.plan(&session_request, 42, NOW).unwrap();
            plan.sort_by_key(|planned| planned.key.partition);
            let planned: Vec<_> = plan.into_iter().map(|p| ((p.key.topic_id, p.key.partition), p.want)).collect();
            assert_eq!(planned, wants(round), "round {n}");
            assert_eq!(mode == FetchMode::Full(42), n == 0);
            follower.on_response(mode.session_id());
        }
    }
}
