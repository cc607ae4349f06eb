//! Log divergence tests: the scenarios of KIP-101 and KIP-279, and random histories.

use proptest::prelude::*;

use super::*;

const NOW: TimestampMs = TimestampMs(1_000);
const BACKOFF: i64 = 1_000;

/// Model of a log: the epoch and an ID of every record from `start` on.
#[derive(Clone, Debug, Default, PartialEq)]
struct MemLog {
    start: i64,
    records: Vec<(i32, u32)>,
    /// Start offsets of the leader epochs, including empty ones.
    epochs: Vec<(i32, i64)>,
}

impl MemLog {
    fn end_offset(&self) -> i64 {
        self.start + self.records.len() as i64
    }

    /// Mirrors `LeaderEpochFileCache.assign`.
    fn assign_epoch(&mut self, epoch: i32, start: i64) {
        if self.epochs.last().is_none_or(|(latest, _)| *latest != epoch) {
            self.epochs.retain(|(e, s)| *e < epoch && *s < start);
            self.epochs.push((epoch, start));
        }
    }

    fn append(&mut self, epoch: i32, name: u32) {
        self.assign_epoch(epoch, self.end_offset());
        self.records.push((epoch, name));
    }

    fn from_records(records: &[(i32, u32)]) -> MemLog {
        let mut log = MemLog::default();
        records.iter().for_each(|&(epoch, name)| log.append(epoch, name));
        log
    }

    fn truncate(&mut self, to: i64) {
        if to < self.start {
            return self.start_over(to);
        }
        self.records.truncate((to - self.start) as usize);
        let end = self.end_offset();
        self.epochs.retain(|(_, start)| *start < end);
    }

    fn start_over(&mut self, at: i64) {
        *self = MemLog { start: at, ..MemLog::default() };
    }

    fn delete_below(&mut self, start: i64) {
        self.records.drain(..(start - self.start) as usize);
        self.start = start;
        let holder = self.epochs.iter().rposition(|(_, s)| *s <= start).unwrap_or(0);
        self.epochs.drain(..holder);
        self.epochs.iter_mut().for_each(|(_, s)| *s = (*s).max(start));
    }

    /// Serves a fetch as a leader, returning records, an error or a diverging epoch.
    fn serve(&self, position: &Position) -> (FetchOutcome, &[(i32, u32)]) {
        let response = |error, diverging| FetchOutcome { error, diverging };
        if position.last_epoch != LeaderEpoch::NONE {
            let (epoch, end) = self.end_offset_for_epoch(position.last_epoch);
            if epoch == LeaderEpoch::NONE {
                return (response(ErrorCode::OffsetOutOfRange, None), &[]);
            }
            if epoch < position.last_epoch || end < position.offset {
                return (response(ErrorCode::None, Some((epoch, end))), &[]);
            }
        }
        if position.offset.0 < self.start || position.offset.0 > self.end_offset() {
            return (response(ErrorCode::OffsetOutOfRange, None), &[]);
        }
        (response(ErrorCode::None, None), &self.records[(position.offset.0 - self.start) as usize..])
    }
}

impl ReplicaLog for MemLog {
    fn end(&self) -> Offset {
        Offset(self.end_offset())
    }

    fn latest_epoch(&self) -> LeaderEpoch {
        self.epochs.last().map_or(LeaderEpoch::NONE, |(epoch, _)| LeaderEpoch(*epoch))
    }

    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        if self.epochs.last().is_some_and(|(latest, _)| *latest == epoch.0) {
            return (epoch, self.end());
        }
        let floor = self.epochs.iter().rfind(|(e, _)| *e <= epoch.0);
        match (floor, self.epochs.iter().find(|(e, _)| *e > epoch.0)) {
            (_, None) => (LeaderEpoch::NONE, Offset::NONE),
            (None, Some((_, start))) => (epoch, Offset(*start)),
            (Some((e, _)), Some((_, start))) => (LeaderEpoch(*e), Offset(*start)),
        }
    }
}

/// A follower with its log.
struct TestFollower {
    log: MemLog,
    state: FollowerState,
    truncations: Vec<i64>,
}

impl TestFollower {
    fn new(epoch: i32, log: MemLog) -> TestFollower {
        let state = FollowerState::new(LeaderEpoch(epoch), &log);
        TestFollower { log, state, truncations: Vec::new() }
    }

    fn apply(&mut self, action: Action, records: &[(i32, u32)]) {
        match action {
            Action::Nothing => return,
            Action::Append => {
                records.iter().for_each(|&(epoch, name)| self.log.append(epoch, name));
                return self.state.appended(&self.log);
            }
            Action::Truncate(to) => {
                self.truncations.push(to.0);
                self.log.truncate(to.0);
            }
            Action::StartOver(at) => {
                self.truncations.push(at.0);
                self.log.start_over(at.0);
            }
        }
        self.state.truncated(&self.log);
    }

    /// Sends one request to the leader. Returns `false` if none was due.
    fn poll(&mut self, leader: &MemLog, now: TimestampMs) -> bool {
        let (action, records) = match self.state.wants(now) {
            None => return false,
            Some(Want::Records(position)) => {
                let (response, records) = leader.serve(&position);
                (self.state.on_response(&position, &response, &self.log, now, BACKOFF), records)
            }
            Some(Want::LeaderEnd(epoch)) => {
                (self.state.located(epoch, Ok(leader.end()), &self.log, now, BACKOFF), &[][..])
            }
            Some(Want::LeaderStart(epoch)) => {
                (self.state.located(epoch, Ok(Offset(leader.start)), &self.log, now, BACKOFF), &[][..])
            }
        };
        self.apply(action, records);
        true
    }

    /// Fetches until the follower has caught up.
    fn catch_up(&mut self, leader: &MemLog) {
        for round in 0.. {
            self.poll(leader, NOW + round * BACKOFF);
            if self.log.end() == leader.end() && self.log.latest_epoch() == leader.latest_epoch() {
                return;
            }
            assert!(round < 100, "{:?} does not converge to {leader:?}", self.log);
        }
    }

    fn position(&self) -> (i32, i64, i32) {
        let Position { leader_epoch, offset, last_epoch } = self.state.position();
        (leader_epoch.0, offset.0, last_epoch.0)
    }
}

/// KIP-101, scenario 1: truncating to the high watermark would lose a record that the next leader has acknowledged.
#[test]
fn restarted_follower_does_not_truncate_to_high_watermark() {
    let mut b = TestFollower::new(0, MemLog::from_records(&[(0, 1), (0, 2)]));
    assert_eq!(b.position(), (0, 2, 0));
    b.catch_up(&MemLog::from_records(&[(0, 1), (0, 2)]));
    assert!(b.truncations.is_empty());
}

/// KIP-101, scenario 2: two brokers lost power, and each wrote a different record as leader.
#[test]
fn reconciles_equal_length_logs_with_different_epochs() {
    let leader = MemLog::from_records(&[(0, 1), (1, 3)]);
    let mut a = TestFollower::new(1, MemLog::from_records(&[(0, 1), (0, 2)]));
    a.catch_up(&leader);
    assert_eq!((&a.log, a.truncations), (&leader, vec![1]));
}

/// KIP-279: the leader returns an epoch that the follower never had.
#[test]
fn each_unknown_epoch_takes_another_fetch() {
    let leader = MemLog::from_records(&[(0, 0), (0, 1), (2, 2), (2, 3), (4, 4)]);
    let mut follower = TestFollower::new(4, MemLog::from_records(&[(0, 0), (1, 11), (1, 12), (3, 13)]));
    follower.catch_up(&leader);
    assert_eq!(follower.log, leader);
    assert_eq!(follower.truncations, [3, 1], "truncates epoch 3, then epoch 1");
}

#[test]
fn drops_an_empty_leader_epoch() {
    let mut log = MemLog::from_records(&[(0, 1), (0, 2)]);
    log.assign_epoch(1, 2);
    let leader = MemLog::from_records(&[(0, 1), (0, 2), (2, 3)]);
    let mut follower = TestFollower::new(2, log);
    assert_eq!(follower.position(), (2, 2, 1));
    follower.catch_up(&leader);
    assert_eq!((&follower.log, follower.truncations), (&leader, vec![2]), "no record was truncated");
}

#[test]
fn follower_behind_the_log_start_restarts_there() {
    let mut leader = MemLog::from_records(&[(0, 0), (0, 1), (1, 2), (1, 3)]);
    leader.delete_below(3);
    for records in [&[][..], &[(0, 0)]] {
        let mut follower = TestFollower::new(1, MemLog::from_records(records));
        follower.catch_up(&leader);
        assert_eq!(follower.log, leader);
    }
}

#[test]
fn follower_ahead_after_unclean_election_truncates() {
    let mut leader = MemLog::from_records(&[(0, 0), (0, 1)]);
    let mut follower = TestFollower::new(3, MemLog::from_records(&[(0, 0), (0, 1), (0, 2), (0, 3)]));
    follower.poll(&leader, NOW);
    assert_eq!(follower.log.records.len(), 2);
    leader.append(3, 9);
    follower.catch_up(&leader);
    assert_eq!(follower.log, leader);
}

#[test]
fn lists_offsets_if_the_leader_knows_no_epoch() {
    let mut follower = TestFollower::new(5, MemLog::from_records(&[(4, 0), (4, 1)]));
    let leader = MemLog::from_records(&[(1, 7)]);
    follower.poll(&leader, NOW);
    assert_eq!(follower.state.wants(NOW), Some(Want::LeaderEnd(LeaderEpoch(5))));
    follower.poll(&leader, NOW);
    assert_eq!(follower.truncations, [1]);
}

#[test]
fn ignores_response_for_a_stale_position() {
    let log = MemLog::from_records(&[(0, 0)]);
    let mut state = FollowerState::new(LeaderEpoch(2), &log);
    let good = FetchOutcome { error: ErrorCode::None, diverging: None };
    let here = state.position();
    for sent in [
        Position { leader_epoch: LeaderEpoch(1), ..here },
        Position { offset: Offset(0), ..here },
        Position { last_epoch: LeaderEpoch(1), ..here },
    ] {
        assert_eq!(state.on_response(&sent, &good, &log, NOW, BACKOFF), Action::Nothing, "{sent:?}");
    }
    assert_eq!(state.on_response(&here, &good, &log, NOW, BACKOFF), Action::Append);
    state.delay(NOW, BACKOFF);
    assert_eq!(
        state.on_response(&here, &good, &log, NOW, BACKOFF),
        Action::Nothing,
        "the response arrived after the timeout"
    );
}

fn respond_with_error(state: &mut FollowerState, error: ErrorCode, now: TimestampMs) {
    let here = state.position();
    let response = FetchOutcome { error, diverging: None };
    assert_eq!(state.on_response(&here, &response, &MemLog::default(), now, BACKOFF), Action::Nothing);
}

#[test]
fn backs_off_on_errors_and_stops_when_fenced() {
    for error in [ErrorCode::KafkaStorageError, ErrorCode::UnknownServerError, ErrorCode::InconsistentTopicId] {
        let mut state = FollowerState::new(LeaderEpoch(2), &MemLog::default());
        respond_with_error(&mut state, error, NOW);
        assert_eq!((state.wants(NOW), state.next_deadline()), (None, Some(NOW + BACKOFF)), "{error:?}");
        assert!(state.wants(NOW + BACKOFF).is_some());
    }
    let mut state = FollowerState::new(LeaderEpoch(2), &MemLog::default());
    respond_with_error(&mut state, ErrorCode::FencedLeaderEpoch, NOW);
    assert_eq!((state.wants(NOW + BACKOFF), state.next_deadline()), (None, None));
}

#[test]
fn backs_off_exponentially_until_the_leader_is_ready() {
    for error in [ErrorCode::UnknownLeaderEpoch, ErrorCode::NotLeaderOrFollower, ErrorCode::UnknownTopicId] {
        let mut state = FollowerState::new(LeaderEpoch(2), &MemLog::default());
        let mut now = NOW;
        let mut pauses = Vec::new();
        for _ in 0..9 {
            respond_with_error(&mut state, error, now);
            let next = state.next_deadline().unwrap();
            pauses.push(next - now);
            now = next;
        }
        assert_eq!(pauses, [15, 31, 62, 125, 250, 500, 1000, 1000, 1000]);
        state.appended(&MemLog::default());
        respond_with_error(&mut state, error, now);
        assert_eq!(state.next_deadline(), Some(now + 15));
    }
}

#[test]
fn refetches_corrupt_records_and_stops_on_storage_error() {
    let log = MemLog::default();
    let mut state = FollowerState::new(LeaderEpoch(2), &log);
    state.append_failed(AppendFailure::Records, NOW, BACKOFF);
    assert_eq!((state.wants(NOW), state.wants(NOW + BACKOFF).is_some()), (None, true));
    state.append_failed(AppendFailure::Storage, NOW, BACKOFF);
    assert!(state.is_stopped());
}

/// KAFKA-18723: broker a lost leadership of epoch 1 while responding to b, and replicated what c wrote in epoch 2.
#[test]
fn batches_from_a_later_epoch_do_not_hide_divergence() {
    let mut b = TestFollower::new(1, MemLog::from_records(&[(0, 0), (1, 1)]));
    let c = MemLog::from_records(&[(0, 0), (2, 12), (2, 13), (2, 14)]);
    let Some(Want::Records(position)) = b.state.wants(NOW) else { panic!("expected a fetch") };
    let good = FetchOutcome { error: ErrorCode::None, diverging: None };
    let action = b.state.on_response(&position, &good, &b.log, NOW, BACKOFF);
    let read_late = &c.records[2..];
    let taken = b.state.appendable_batches(read_late.iter().map(|(epoch, _)| LeaderEpoch(*epoch)));
    b.apply(action, &read_late[..taken]);
    assert_eq!(b.log.end(), Offset(2), "nothing was appended");
    let taken = |epochs: &[i32]| b.state.appendable_batches(epochs.iter().map(|epoch| LeaderEpoch(*epoch)));
    assert_eq!((taken(&[1, 1, 2]), taken(&[0, 1]), taken(&[1, 0])), (2, 0, 1), "c may have had older records, too");
    let mut b = TestFollower::new(2, b.log);
    b.catch_up(&c);
    assert_eq!(b.log, c);
}

/// Generates two logs of one partition from a random sequence of elections and appends.
fn history() -> impl Strategy<Value = (MemLog, MemLog)> {
    let turn = (0..2usize, 0..4usize, any::<bool>());
    (proptest::collection::vec(turn, 1..12), 0..3usize).prop_map(|(turns, common)| {
        let mut logs = [MemLog::default(), MemLog::default()];
        let mut name = 0;
        for (epoch, (leader, records, silent)) in turns.into_iter().enumerate() {
            let epoch = epoch as i32;
            let log = &mut logs[leader];
            if silent {
                log.assign_epoch(epoch, log.end_offset());
            }
            for _ in 0..records {
                name += 1;
                log.append(epoch, name);
            }
            if epoch < common as i32 {
                logs[1 - leader] = logs[leader].clone();
            }
        }
        let [a, b] = logs;
        // The new leader starts its epoch.
        let mut leader = a;
        leader.assign_epoch(100, leader.end_offset());
        leader.append(100, 1_000);
        (leader, b)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// However two logs diverged, the follower converges to the leader's log and never truncates their common prefix.
    #[test]
    fn a_follower_always_ends_with_its_leaders_log((leader, log) in history()) {
        let common = leader.records.iter().zip(&log.records).take_while(|(a, b)| a == b).count();
        let mut follower = TestFollower::new(100, log);
        follower.catch_up(&leader);
        prop_assert_eq!(&follower.log.records, &leader.records);
        prop_assert!(follower.truncations.iter().all(|to| *to >= common as i64), "truncated to {:?}, but the common prefix has length {}", follower.truncations, common);
    }
}
