//! Scenario and property tests for replica moves. After a swap the future log must equal the current log.

use proptest::prelude::*;

use super::*;
use logbus_model::ErrorCode;
use logbus_model::Uuid;

const TO: Uuid = Uuid(7);
const NOW: TimestampMs = TimestampMs(1_000_000);

fn status(current: (i64, i64), copy: (i64, i64)) -> MoveStatus {
    let span = |(start, end)| Span { start: Offset(start), end: Offset(end) };
    let current = span(current);
    let copy = span(copy);
    let near = copy.end == current.end;
    MoveStatus { current, copy, parted: None, near, told: DirAssignmentState::No, throttled_ms: 0 }
}

#[test]
fn copies_missing_records() {
    assert_eq!(Move::default().next(&status((0, 10), (0, 4)), NOW), Step::Copy);
}

#[test]
fn throttle_wait_is_capped() {
    let mut moving = Move::default();
    let throttled = MoveStatus { throttled_ms: 90_000, ..status((0, 10), (0, 4)) };
    assert_eq!(moving.next(&throttled, NOW), Step::Wait(MAX_THROTTLE_WAIT_MS));
    assert_eq!(moving.next(&MoveStatus { throttled_ms: 7, ..throttled }, NOW), Step::Wait(7));
}

#[test]
fn assigns_the_directory_before_the_swap() {
    let mut moving = Move::default();
    let ready = status((0, 10), (0, 10));
    assert_eq!(moving.next(&ready, NOW), Step::Tell);
    assert_eq!(moving.next(&ready, NOW), Step::Wait(IDLE_MS));
    assert_eq!(moving.next(&status((0, 12), (0, 10)), NOW), Step::Copy, "new records are copied while waiting");
    assert_eq!(moving.next(&MoveStatus { told: DirAssignmentState::Yes, ..ready }, NOW), Step::Swap);
}

#[test]
fn retries_the_directory_assignment() {
    let mut moving = Move::default();
    let ready = status((0, 10), (0, 10));
    assert_eq!(moving.next(&ready, NOW), Step::Tell);
    assert_eq!(moving.next(&ready, NOW + (ASSIGNMENT_RETRY_MS - 1)), Step::Wait(IDLE_MS));
    assert_eq!(moving.next(&ready, NOW + ASSIGNMENT_RETRY_MS), Step::Tell);
}

#[test]
fn skips_assignment_if_metadata_version_lacks_it() {
    let ready = MoveStatus { told: DirAssignmentState::NeedNot, ..status((0, 10), (0, 10)) };
    assert_eq!(Move::default().next(&ready, NOW), Step::Swap);
}

#[test]
fn swaps_when_nearly_caught_up() {
    let near = MoveStatus { near: true, told: DirAssignmentState::Yes, ..status((0, 12), (0, 10)) };
    assert_eq!(Move::default().next(&near, NOW), Step::Swap);
    assert_eq!(Move::default().next(&MoveStatus { near: false, ..near }, NOW), Step::Copy);
}

#[test]
fn future_log_follows_the_log_start_offset() {
    let mut moving = Move::default();
    assert_eq!(moving.next(&status((50, 90), (0, 0)), NOW), Step::StartOver(Offset(50)));
    assert_eq!(moving.next(&status((50, 90), (60, 90)), NOW), Step::StartOver(Offset(50)));
    assert_eq!(moving.next(&status((50, 90), (40, 70)), NOW), Step::RaiseStart(Offset(50)));
}

#[test]
fn truncates_a_diverged_future_log_first() {
    let parted = MoveStatus { parted: Some(Offset(8)), told: DirAssignmentState::Yes, ..status((0, 10), (0, 10)) };
    assert_eq!(Move::default().next(&parted, NOW), Step::Cut(Offset(8)));
}

#[test]
fn future_log_starts_over_if_it_cannot_be_compared_with_the_current_log() {
    assert_eq!(Move::default().next(&status((50, 90), (40, 50)), NOW), Step::StartOver(Offset(50)));
    let parted = MoveStatus { parted: Some(Offset(50)), ..status((50, 90), (40, 70)) };
    assert_eq!(Move::default().next(&parted, NOW), Step::StartOver(Offset(50)));
}

#[test]
fn cancelled_move_reverts_a_possible_assignment() {
    let mut moving = Move::default();
    assert!(!moving.may_be_assigned(DirAssignmentState::No));
    assert!(moving.may_be_assigned(DirAssignmentState::Yes), "assigned before a restart");
    moving.next(&status((0, 10), (0, 10)), NOW);
    assert!(moving.may_be_assigned(DirAssignmentState::No));
}

#[test]
fn validates_requests_like_kafka() {
    let here = |moving_to| Hosted::At { dir: Uuid(1), moving_to };
    let verdict = |destination, hosted| {
        let v = validate_move(true, destination, hosted);
        (v.code, v.cancel, v.prefer, v.begin)
    };
    let to = Destination::Online(TO);
    assert_eq!(verdict(Destination::NotFound, here(None)), (ErrorCode::LogDirNotFound, false, false, false));
    assert_eq!(verdict(Destination::Offline, here(None)), (ErrorCode::KafkaStorageError, false, false, false));
    assert_eq!(verdict(to, Hosted::Offline), (ErrorCode::KafkaStorageError, false, false, false));
    assert_eq!(verdict(to, Hosted::Elsewhere), (ErrorCode::ReplicaNotAvailable, false, true, false));
    assert_eq!(verdict(to, Hosted::Unknown), (ErrorCode::UnknownTopicOrPartition, false, true, false));
    assert_eq!(verdict(to, here(None)), (ErrorCode::None, false, false, true));
    assert_eq!(verdict(to, here(Some(TO))), (ErrorCode::None, false, false, false), "the move continues");
    assert_eq!(verdict(to, here(Some(Uuid(3)))), (ErrorCode::None, true, false, true), "the move restarts");
    let back = Destination::Online(Uuid(1));
    assert_eq!(verdict(back, here(None)), (ErrorCode::None, false, false, false), "already in the destination");
    assert_eq!(verdict(back, here(Some(TO))), (ErrorCode::None, true, false, false), "the move is cancelled");
    let cordoned = Destination::Cordoned(TO);
    assert_eq!(verdict(cordoned, here(None)), (ErrorCode::InvalidReplicaAssignment, false, false, false));
    assert_eq!(verdict(cordoned, here(Some(TO))), (ErrorCode::None, false, false, false));
    assert_eq!(validate_move(false, to, here(None)).code, ErrorCode::InvalidTopicException);
}

/// Model of a log: the leader epoch of each record from `start` on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Model {
    start: i64,
    epochs: Vec<i32>,
}

impl Model {
    fn span(&self) -> Span {
        Span { start: Offset(self.start), end: self.end() }
    }

    /// Returns each leader epoch with its start offset.
    fn epoch_starts(&self) -> Vec<(i32, i64)> {
        let mut terms: Vec<(i32, i64)> = Vec::new();
        for (epoch, offset) in self.epochs.iter().zip(self.start..) {
            if terms.last().is_none_or(|(latest, _)| latest != epoch) {
                terms.push((*epoch, offset));
            }
        }
        terms
    }

    fn truncate(&mut self, at: i64) {
        if at < self.start {
            *self = Model { start: at, epochs: vec![] };
        }
        self.epochs.truncate(usize::try_from(at - self.start).unwrap());
    }

    fn advance_start(&mut self, start: i64) {
        self.epochs.drain(..usize::try_from(start - self.start).unwrap());
        self.start = start;
    }
}

impl ReplicaLog for Model {
    fn end(&self) -> Offset {
        Offset(self.start + i64::try_from(self.epochs.len()).unwrap())
    }

    fn latest_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.epochs.last().copied().unwrap_or(-1))
    }

    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let terms = self.epoch_starts();
        if self.latest_epoch() == epoch && epoch != LeaderEpoch::NONE {
            return (epoch, self.end());
        }
        let next = terms.iter().position(|(known, _)| *known > epoch.get());
        match next {
            None => (LeaderEpoch::NONE, Offset::NONE),
            Some(0) => (epoch, Offset(terms[0].1)),
            Some(at) => (LeaderEpoch(terms[at - 1].0), Offset(terms[at].1)),
        }
    }
}

/// An event that affects the current log or the move.
#[derive(Clone, Debug)]
enum Event {
    /// The leader appends records.
    Append(usize),
    /// A new leader with a shorter log: the current log is truncated, and a new epoch starts.
    Diverge(usize),
    /// Retention or DeleteRecords.
    Expire(usize),
    /// The log is emptied and restarts at a higher offset.
    Jump(i64),
    /// The move runs some steps.
    Steps(usize),
    /// The controller applies the directory assignment.
    ConfirmAssignment,
    /// The broker is killed. The future log may lose its tail, and the move loses its state.
    Restart(usize),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (1..6usize).prop_map(Event::Append),
        1 => (0..8usize).prop_map(Event::Diverge),
        1 => (0..6usize).prop_map(Event::Expire),
        1 => (1..9i64).prop_map(Event::Jump),
        6 => (1..8usize).prop_map(Event::Steps),
        1 => Just(Event::ConfirmAssignment),
        1 => (0..5usize).prop_map(Event::Restart),
    ]
}

/// Number of records per copy step.
const COPY_CHUNK: usize = 3;

struct Simulation {
    current: Model,
    copy: Model,
    moving: Move,
    epoch: i32,
    assignment_sent: bool,
    assignment: DirAssignmentState,
    now: TimestampMs,
    swapped: bool,
}

impl Simulation {
    fn new() -> Simulation {
        Simulation {
            current: Model::default(),
            copy: Model::default(),
            moving: Move::default(),
            epoch: 0,
            assignment_sent: false,
            assignment: DirAssignmentState::No,
            now: NOW,
            swapped: false,
        }
    }

    fn apply(&mut self, event: &Event) {
        let len = self.current.epochs.len();
        match *event {
            Event::Append(n) => self.current.epochs.extend(std::iter::repeat_n(self.epoch, n)),
            Event::Diverge(n) => {
                self.epoch += 1;
                self.current.epochs.truncate(len.saturating_sub(n));
                self.current.epochs.push(self.epoch);
            }
            Event::Expire(n) => self.current.advance_start(self.current.start + i64::try_from(n.min(len)).unwrap()),
            Event::Jump(n) => {
                self.epoch += 1;
                self.current = Model { start: self.current.end().get() + n, epochs: vec![] };
            }
            Event::Steps(n) => (0..n).for_each(|_| self.step()),
            Event::ConfirmAssignment if self.assignment_sent => self.assignment = DirAssignmentState::Yes,
            Event::ConfirmAssignment => {}
            Event::Restart(n) => {
                let kept = self.copy.epochs.len().saturating_sub(n);
                self.copy.epochs.truncate(kept);
                self.moving = Move::default();
            }
        }
    }

    fn step(&mut self) {
        if self.swapped {
            return;
        }
        self.now = self.now + 1;
        let current = self.current.span();
        let copy = self.copy.span();
        let near = current.end - copy.end <= i64::try_from(COPY_CHUNK).unwrap();
        let parted = divergence_offset(&self.copy, &self.current);
        let seen = MoveStatus { current, copy, parted, near, told: self.assignment, throttled_ms: 0 };
        match self.moving.next(&seen, self.now) {
            Step::Cut(at) => self.copy.truncate(at.get()),
            Step::StartOver(at) => self.copy = Model { start: at.get(), epochs: vec![] },
            Step::RaiseStart(at) => self.copy.advance_start(at.get()),
            Step::Copy => self.copy_chunk(),
            Step::Tell => self.assignment_sent = true,
            Step::Swap => {
                assert_eq!(self.assignment, DirAssignmentState::Yes);
                self.copy_chunk();
                assert_eq!(self.copy, self.current);
                self.swapped = true;
            }
            Step::Wait(ms) => self.now = self.now + ms,
        }
    }

    fn copy_chunk(&mut self) {
        let from = usize::try_from(self.copy.end() - Offset(self.current.start)).unwrap();
        self.copy.epochs.extend(self.current.epochs[from..].iter().take(COPY_CHUNK));
    }
}

proptest! {
    #[test]
    fn swapped_log_equals_the_current_log(events in prop::collection::vec(event(), 1..80)) {
        let mut rig = Simulation::new();
        events.iter().for_each(|event| rig.apply(event));
        // Without further events the move completes.
        rig.apply(&Event::Steps(400));
        rig.apply(&Event::ConfirmAssignment);
        rig.apply(&Event::Steps(400));
        prop_assert!(rig.swapped);
    }
}
