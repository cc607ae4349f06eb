//! The parts that a screen is made of. Each is asked for by itself, in its own rhythm and with its own limit, so that one
//! that does not answer holds up no other; and each is known to be as old as its last answer.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::samples::{BrokerStatus, GroupSample, Since, TopicSample, Waiting};
use logbus_ops::quorum::Quorum;
use logbus_ops::reassign::progress::Progress;
use logbus_ops::transactions::Described;

/// What is asked for by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Who serves, and whether a controller is active.
    Brokers,
    /// Topics, leaders, replicas.
    Partitions,
    /// Where logs end.
    Ends,
    /// Groups and where they stand.
    Groups,
    /// When the next records of groups were written: reading them may take a fetch.
    Waiting,
    /// Sizes, disks and first offsets: they move with segments, not with records.
    Sizes,
    /// `min.insync.replicas`: changed by hand.
    Settings,
    /// Replicas on their way to other brokers.
    Moves,
    /// The quorum of the metadata log.
    Quorum,
    /// Open transactions.
    Transactions,
}

impl Part {
    /// What every picture is made of.
    pub const ALL: [Part; 7] =
        [Part::Brokers, Part::Partitions, Part::Ends, Part::Groups, Part::Waiting, Part::Sizes, Part::Settings];
    /// What is asked for only while somebody looks at it.
    pub const ON_DEMAND: [Part; 3] = [Part::Moves, Part::Quorum, Part::Transactions];

    /// How often it is asked for, where a person wants to see something new at each `interval`.
    pub fn every(self, interval: Duration) -> Duration {
        match self {
            // Who is gone is to be told within two seconds.
            Part::Brokers => interval / 2,
            Part::Partitions | Part::Ends | Part::Groups | Part::Moves | Part::Quorum => interval,
            Part::Waiting | Part::Sizes | Part::Settings | Part::Transactions => interval.max(Duration::from_secs(5)),
        }
    }

    /// How long an answer is waited for: slow brokers have their time, and the screen says meanwhile how old it is.
    pub const fn limit(self) -> Duration {
        Duration::from_secs(match self {
            Part::Brokers => 10,
            Part::Partitions | Part::Ends | Part::Moves | Part::Quorum => 15,
            Part::Groups | Part::Waiting | Part::Sizes | Part::Settings | Part::Transactions => 30,
        })
    }

    /// What it is called where it is missing.
    pub const fn name(self) -> &'static str {
        match self {
            Part::Brokers => "brokers",
            Part::Partitions => "partitions",
            Part::Ends => "end offsets",
            Part::Groups => "groups",
            Part::Waiting => "lag times",
            Part::Sizes => "sizes",
            Part::Settings => "settings",
            Part::Moves => "moves",
            Part::Quorum => "quorum",
            Part::Transactions => "transactions",
        }
    }

    /// After how many milliseconds without an answer what is shown of it is old.
    fn keeps_ms(self, interval: Duration) -> i64 {
        (self.every(interval).as_millis() as i64 * 3).max(5_000)
    }
}

/// Something of each partition, by topic and index.
pub type ByPartition<T> = HashMap<String, HashMap<i32, T>>;

/// What came of asking for a part.
#[derive(Clone, Debug)]
pub struct Looked {
    /// What was asked for.
    pub part: Part,
    /// When it was asked for, in milliseconds since the epoch.
    pub begun: i64,
    /// When the answer was there.
    pub at: i64,
    /// The answer, or in one line why there is none.
    pub answer: Result<Look, String>,
}

impl Looked {
    /// Whether it says that a broker or the controller does not answer.
    pub fn tells_of_silence(&self) -> bool {
        match &self.answer {
            Ok(Look::Brokers(told)) => {
                told.leaderless.is_some() || told.nodes.iter().any(|node| node.standing == BrokerStatus::Silent)
            }
            Ok(_) => false,
            Err(_) => self.part == Part::Brokers,
        }
    }
}

/// The answer to a part.
#[derive(Clone, Debug)]
pub enum Look {
    /// To [`Part::Brokers`].
    Brokers(Brokers),
    /// To [`Part::Partitions`]: by name, without what other parts tell.
    Partitions(Vec<TopicSample>),
    /// To [`Part::Ends`]: the high watermarks that could be had.
    Ends(ByPartition<i64>),
    /// To [`Part::Groups`].
    Groups(Groups),
    /// To [`Part::Waiting`], by group.
    Waiting(HashMap<String, ByPartition<Waiting>>),
    /// To [`Part::Sizes`].
    Sizes(Sizes),
    /// To [`Part::Settings`]: `min.insync.replicas` by topic, where it may be read.
    Settings(HashMap<String, usize>),
    /// To [`Part::Moves`].
    Moves(Progress),
    /// To [`Part::Quorum`].
    Quorum(Quorum),
    /// To [`Part::Transactions`].
    Transactions(Transactions),
}

/// Transactions that are open.
#[derive(Clone, Debug, Default)]
pub struct Transactions {
    /// By transactional id.
    pub open: Vec<Described>,
    /// What is missing.
    pub gaps: Vec<Gap>,
}

/// Who serves.
#[derive(Clone, Debug, Default)]
pub struct Brokers {
    /// The cluster's id, or empty where it has none.
    pub cluster_id: String,
    /// The active controller, where the cluster says which it is.
    pub controller: Option<i32>,
    /// Why no controller is taken to be active.
    pub leaderless: Option<String>,
    /// Every registered broker, by id.
    pub nodes: Vec<Node>,
}

/// A broker as the cluster lists it, and whether it answers.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// `host:port` as advertised.
    pub endpoint: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether it serves.
    pub standing: BrokerStatus,
    /// What came instead of an answer.
    pub why: String,
}

/// Groups that were told of.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    /// By id; with [`GroupSample::untold`] where there is no more than the name.
    pub groups: Vec<GroupSample>,
    /// Brokers that told which groups they coordinate: a group of another one is not gone because nobody names it.
    pub told_by: Vec<i32>,
    /// What is missing.
    pub gaps: Vec<Gap>,
}

/// What disks and logs look like.
#[derive(Clone, Debug, Default)]
pub struct Sizes {
    /// Bytes of each replica, by broker.
    pub replicas: ByPartition<Vec<(i32, u64)>>,
    /// First offsets.
    pub starts: ByPartition<i64>,
    /// Disks by broker.
    pub disks: HashMap<i32, Disk>,
    /// What is missing.
    pub gaps: Vec<Gap>,
}

/// The disks under a broker's log directories.
#[derive(Clone, Copy, Debug, Default)]
pub struct Disk {
    /// Bytes of its logs.
    pub logs: u64,
    /// Total bytes, where it says so.
    pub total: Option<u64>,
    /// Usable bytes, where it says so.
    pub free: Option<u64>,
    /// The fullest of them in percent, where it is full.
    pub full: Option<u8>,
    /// Log directories that went offline.
    pub failed_dirs: usize,
}

/// What could not be had, and why: shown, so that a missing number is not taken for a zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The broker that did not tell, where it was one.
    pub broker: Option<i32>,
    /// In one line.
    pub text: String,
}

/// When each part was answered last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Seen(BTreeMap<Part, Answers>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Answers {
    last: Option<i64>,
    /// Since when it is asked for in vain.
    failing: Option<Since>,
    gaps: Vec<Gap>,
}

impl Seen {
    /// Notes what came of a look.
    pub fn note(&mut self, looked: &Looked) {
        let known = self.0.entry(looked.part).or_default();
        match &looked.answer {
            Ok(look) => {
                let gaps = match look {
                    Look::Groups(groups) => groups.gaps.clone(),
                    Look::Sizes(sizes) => sizes.gaps.clone(),
                    Look::Transactions(transactions) => transactions.gaps.clone(),
                    _ => Vec::new(),
                };
                *known = Answers { last: Some(looked.at), failing: None, gaps };
            }
            Err(why) => {
                let or_before = known.last.is_none();
                let since = Since { at: looked.begun, or_before, why: why.clone() };
                known.failing.get_or_insert(since).why.clone_from(why);
            }
        }
    }

    /// When a part was answered last.
    pub fn last(&self, part: Part) -> Option<i64> {
        self.0.get(&part)?.last
    }

    /// Whether what is shown of a part is of now.
    pub fn is_fresh(&self, part: Part, now: i64, interval: Duration) -> bool {
        self.last(part).is_some_and(|at| now - at <= part.keeps_ms(interval))
    }

    /// Since when a part is asked for in vain, and why.
    pub fn failing(&self, part: Part) -> Option<&Since> {
        self.0.get(&part)?.failing.as_ref()
    }

    /// Since when nobody answers: who serves is asked for in vain, and so is what any broker could tell. Other parts may
    /// have nobody to ask, and are answered then.
    pub fn deaf(&self) -> Option<&Since> {
        let since = self.failing(Part::Brokers)?;
        let is_told = |part| self.last(part).is_some_and(|last| last >= since.at);
        (!is_told(Part::Partitions) && !is_told(Part::Groups)).then_some(since)
    }

    /// What the last answers lacked that every picture is made of.
    pub fn gaps(&self) -> impl Iterator<Item = &Gap> {
        Part::ALL.into_iter().flat_map(|part| self.gaps_of(part))
    }

    /// What the last answer to a part lacked.
    pub fn gaps_of(&self, part: Part) -> &[Gap] {
        self.0.get(&part).map_or(&[], |known| &known.gaps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn looked(at: i64, answer: Result<Look, String>) -> Looked {
        Looked { part: Part::Ends, begun: at - 10, at, answer }
    }

    #[test]
    fn a_part_is_as_old_as_its_last_answer_whoever_else_answers() {
        let mut seen = Seen::default();
        assert!(!seen.is_fresh(Part::Ends, 0, SECOND), "never answered is not fresh");
        seen.note(&looked(1_000, Ok(Look::Ends(HashMap::new()))));
        assert!(seen.is_fresh(Part::Ends, 3_000, SECOND));
        assert!(!seen.is_fresh(Part::Ends, 9_000, SECOND));
        assert!(seen.is_fresh(Part::Ends, 9_000, SECOND * 10), "nobody asked for more");
        assert!(!seen.is_fresh(Part::Groups, 3_000, SECOND));
    }

    #[test]
    fn a_part_fails_since_the_first_look_in_vain_for_the_latest_reason() {
        let mut seen = Seen::default();
        seen.note(&looked(1_010, Err("refused".into())));
        seen.note(&looked(2_010, Err("no answer".into())));
        assert_eq!(seen.failing(Part::Ends), Some(&Since { at: 1_000, or_before: true, why: "no answer".into() }));
        seen.note(&looked(3_010, Ok(Look::Ends(HashMap::new()))));
        assert_eq!(seen.failing(Part::Ends), None);
    }

    #[test]
    fn nobody_answers_only_while_no_part_is_answered() {
        let mut seen = Seen::default();
        let partitions = |at| Looked { part: Part::Partitions, ..looked(at, Ok(Look::Partitions(Vec::new()))) };
        seen.note(&partitions(1_010));
        seen.note(&Looked { part: Part::Brokers, begun: 2_000, at: 12_000, answer: Err("late".into()) });
        assert!(seen.deaf().is_some());
        seen.note(&partitions(3_010));
        assert_eq!(seen.deaf(), None, "one look took too long, and others are answered");
    }
}
