//! The part of a plan that changes while it runs. This is a stored format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Job;
use crate::lease::Lease;
use logbus_client::At;
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::requests::Moving;

/// A plan as it is stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The moves.
    pub job: Arc<Job>,
    /// How far they are.
    pub state: State,
}

/// Who runs a plan, at what rate, and what is still to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The lease of the process that starts the moves.
    pub(crate) runner: Option<Lease>,
    /// The lease of the process that is sending changes to the cluster for this plan right now.
    pub(crate) lock: Option<Lease>,
    /// The positions of the moves that have not started. No other move is ever started.
    #[serde(with = "ranges")]
    pub(crate) pending: BTreeSet<usize>,
    /// The positions of the moves that a user has cancelled or replaced while the others go on.
    #[serde(with = "ranges")]
    pub(crate) cancelled: BTreeSet<usize>,
    /// How many moves run at a time.
    pub pace: Pace,
    /// The throttle, if there is one.
    pub throttle: Option<Throttle>,
}

/// How many moves run at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pace {
    /// All of them, so that nothing has to wait for them.
    AllAtOnce,
    /// Each broker sends or receives this many replicas.
    PerBroker(u32),
}

/// The throttle of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Throttle {
    /// The bytes per second that a broker may copy.
    pub rate: u64,
    /// The same at the moment. It is lower while other replicas fall behind.
    pub allowance: u64,
    /// The throttles to restore afterwards.
    pub prior: PriorThrottles,
}

impl Throttle {
    /// Creates a throttle that allows its full rate.
    pub const fn new(rate: u64, prior: PriorThrottles) -> Throttle {
        Throttle { rate, allowance: rate, prior }
    }
}

impl State {
    /// Returns the runner, unless its process has ended.
    pub fn live_runner(&self) -> Option<&str> {
        self.runner.as_ref().filter(|lease| lease.is_live()).map(|lease| &*lease.holder)
    }
}

impl Record {
    /// Creates the record of a job of which nothing has started.
    pub fn new(job: Job, pace: Pace) -> Record {
        let pending = (0..job.moves.len()).collect();
        let cancelled = BTreeSet::new();
        Record {
            job: Arc::new(job),
            state: State { runner: None, lock: None, pending, cancelled, pace, throttle: None },
        }
    }

    /// Returns the positions of the moves that are running or have not started.
    pub fn unfinished(&self, moving: &BTreeMap<At, Moving>) -> BTreeSet<usize> {
        let is_unfinished = |position: &usize| {
            self.state.pending.contains(position) || moving.contains_key(&self.job.change(*position).at())
        };
        (0..self.job.moves.len()).filter(is_unfinished).collect()
    }

    /// Returns the partitions whose move has not started.
    pub fn not_started(&self) -> impl Iterator<Item = At> {
        self.state.pending.iter().map(|position| self.job.change(*position).at())
    }

    /// Checks what the code relies on, because any client with access may have written the record.
    pub(crate) fn validate(self) -> Result<Record, String> {
        let Record { job, state } = &self;
        let leases = state.runner.iter().chain(&state.lock);
        let texts = [&job.title, &job.command, &job.started_by].into_iter().chain(leases.map(|lease| &lease.holder));
        let has_control_characters = texts.flat_map(|text| text.chars()).any(char::is_control);
        if state.pending.union(&state.cancelled).any(|position| *position >= job.moves.len()) {
            Err("it names a move that the plan does not have".to_owned())
        } else if has_control_characters {
            Err("it has control characters".to_owned())
        } else if matches!(state.pace, Pace::PerBroker(0)) || state.throttle.as_ref().is_some_and(|t| t.rate == 0) {
            Err("its pace or its throttle is 0".to_owned())
        } else {
            Ok(self)
        }
    }
}

/// Stores positions as `[first, last]` pairs. Moves start roughly in order, so there are few.
mod ranges {
    use std::collections::BTreeSet;

    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    const MAX_POSITION: usize = 10_000_000;

    pub(super) fn serialize<S: Serializer>(positions: &BTreeSet<usize>, out: S) -> Result<S::Ok, S::Error> {
        let mut ranges: Vec<[usize; 2]> = Vec::new();
        for &position in positions {
            match ranges.last_mut() {
                Some([_, last]) if *last + 1 == position => *last = position,
                _ => ranges.push([position; 2]),
            }
        }
        ranges.serialize(out)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeSet<usize>, D::Error> {
        let ranges = Vec::<[usize; 2]>::deserialize(input)?;
        if !ranges.as_flattened().is_sorted() || ranges.last().is_some_and(|[_, last]| *last > MAX_POSITION) {
            return Err(D::Error::custom("the positions are out of order or too large"));
        }
        Ok(ranges.into_iter().flat_map(|[first, last]| first..=last).collect())
    }
}
