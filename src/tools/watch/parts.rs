//! The parts of the cluster state. Each is polled separately, with its own interval and timeout, so that a slow part
//! delays no other. The age of a part is the age of its last response.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::caveat::Caveat;
use super::group_details::GroupDetails;
use super::redaction;
use super::samples::{BrokerStatus, GroupSample, OutageCause, Since, TopicSample, Waiting};
use logbus_client::shortfall::Shortfall;
use logbus_client::{ClientError, error_text};
use logbus_model::CollectRows;
use logbus_ops::quorum::Quorum;
use logbus_ops::reassign::progress::Progress;
use logbus_ops::transactions::Described;

/// A part of the cluster state that is polled separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Broker status, and whether a controller is active.
    Brokers,
    /// Topics, leaders, replicas.
    Partitions,
    /// End offsets.
    Ends,
    /// Groups and their committed offsets.
    Groups,
    /// Timestamps of the next unconsumed records, which may need a fetch.
    Waiting,
    /// Sizes, disks and start offsets. These change with segments, not with records.
    Sizes,
    /// `min.insync.replicas`, which only an operator changes.
    Settings,
    /// Reassignments in progress.
    Moves,
    /// The quorum of the metadata log.
    Quorum,
    /// Open transactions.
    Transactions,
}

impl Part {
    /// The parts that are always polled.
    pub const ALL: [Part; 7] =
        [Part::Brokers, Part::Partitions, Part::Ends, Part::Groups, Part::Waiting, Part::Sizes, Part::Settings];
    /// The parts that are polled only while they are on screen.
    pub(crate) const ON_DEMAND: [Part; 3] = [Part::Moves, Part::Quorum, Part::Transactions];

    /// Returns the poll interval of this part, given the refresh `interval` that the user chose.
    pub fn every(self, interval: Duration) -> Duration {
        match self {
            // A lost broker must be reported within two seconds.
            Part::Brokers => interval / 2,
            Part::Partitions | Part::Ends | Part::Groups | Part::Moves | Part::Quorum => interval,
            Part::Waiting | Part::Sizes | Part::Settings | Part::Transactions => interval.max(Duration::from_secs(5)),
        }
    }

    /// Returns the poll timeout. It is generous to slow brokers, and the screen shows the age of the data meanwhile.
    pub(crate) const fn limit(self) -> Duration {
        Duration::from_secs(match self {
            Part::Brokers => 10,
            Part::Partitions | Part::Ends | Part::Moves | Part::Quorum => 15,
            Part::Groups | Part::Waiting | Part::Sizes | Part::Settings | Part::Transactions => 30,
        })
    }

    /// Returns the name used in warnings about missing data.
    pub const fn name(self) -> &'static str {
        match self {
            Part::Brokers => "brokers",
            Part::Partitions => "partitions",
            Part::Ends => "end offsets",
            Part::Groups => "groups",
            Part::Waiting => "lag times",
            Part::Sizes => "sizes",
            Part::Settings => "configs",
            Part::Moves => "reassignments",
            Part::Quorum => "quorum",
            Part::Transactions => "transactions",
        }
    }

    /// Returns the age at which this part's data is stale.
    fn max_age_ms(self, interval: Duration) -> i64 {
        (self.every(interval).as_millis() as i64 * 3).max(5_000)
    }
}

/// A value per partition, by topic and index.
pub type ByPartition<T> = HashMap<String, HashMap<i32, T>>;

/// Rewords the shortfall of a broker to follow the word "missing", as views show it and recordings store it.
pub(crate) fn missing_from_broker(what: &str, shortfall: Shortfall) -> Shortfall {
    let Some(id) = shortfall.broker else { return shortfall };
    let part = shortfall.part;
    let reason = match shortfall.into_error() {
        ClientError::Refused { code, message, .. } => error_text(code, message.as_deref()).to_owned(),
        error => error.to_string(),
    };
    Shortfall::new(part, format!("{what} of broker {id}: {reason}"), "").of_broker(id)
}

/// The result of polling one part.
#[derive(Clone, Debug)]
pub struct Poll {
    /// The part that was polled.
    pub part: Part,
    /// Start of the poll, in milliseconds since the epoch.
    pub begun: i64,
    /// End of the poll.
    pub at: i64,
    /// The data, or a one-line error.
    pub answer: Result<PartData, String>,
    /// What the data lacks. It is shown so that a missing number is not mistaken for zero.
    pub shortfalls: Vec<Shortfall>,
    /// The policy that a poll of the groups has read.
    pub lag_policy: Option<logbus_lag::Policy>,
    /// What explains the lag of the groups, if this part has fetched some of it.
    pub group_details: Option<GroupDetails>,
}

impl Poll {
    /// Creates a poll whose data lacks nothing.
    pub const fn new(part: Part, begun: i64, at: i64, answer: Result<PartData, String>) -> Poll {
        Poll { part, begun, at, answer, shortfalls: Vec::new(), lag_policy: None, group_details: None }
    }

    /// Returns whether the result shows an unreachable broker or controller.
    pub(crate) fn reports_unreachable(&self) -> bool {
        match &self.answer {
            Ok(PartData::Brokers(response)) => {
                response.leaderless.is_some() || response.nodes.iter().any(|node| node.standing == BrokerStatus::Silent)
            }
            Ok(_) => false,
            Err(_) => self.part == Part::Brokers,
        }
    }
}

/// The data of one part.
#[derive(Clone, Debug)]
pub enum PartData {
    /// Data of [`Part::Brokers`].
    Brokers(Brokers),
    /// Data of [`Part::Partitions`], sorted by name and without the fields that other parts fill in.
    Partitions(Vec<TopicSample>),
    /// Data of [`Part::Ends`]: the available high watermarks.
    Ends(ByPartition<i64>),
    /// Data of [`Part::Groups`].
    Groups(Groups),
    /// Data of [`Part::Waiting`], by group.
    Waiting(HashMap<String, ByPartition<Waiting>>),
    /// Data of [`Part::Sizes`].
    Sizes(Sizes),
    /// Data of [`Part::Settings`]: `min.insync.replicas` of each topic whose configs may be read.
    Settings(HashMap<String, usize>),
    /// Data of [`Part::Moves`].
    Moves(Progress),
    /// Data of [`Part::Quorum`].
    Quorum(Quorum),
    /// Data of [`Part::Transactions`], sorted by transactional ID.
    Transactions(Vec<Described>),
}

/// The status of the brokers and the controller.
#[derive(Clone, Debug, Default)]
pub struct Brokers {
    /// The cluster ID, or empty if there is none.
    pub cluster_id: String,
    /// The active controller, if the cluster reports it.
    pub controller: Option<i32>,
    /// The reason why no controller is considered active.
    pub leaderless: Option<String>,
    /// Whether that reason is that ZooKeeper is down.
    pub lacks_zookeeper: bool,
    /// Every registered broker, by id.
    pub nodes: Vec<Node>,
}

/// A registered broker and its status.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// `host:port` as advertised.
    pub endpoint: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The status.
    pub standing: BrokerStatus,
    /// The error, if the broker is unreachable.
    pub why: String,
    /// What is known beyond that error.
    pub cause: Option<OutageCause>,
}

/// The groups that the brokers listed.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    /// The groups, sorted by ID. [`GroupSample::untold`] is set if only the name is known.
    pub groups: Vec<GroupSample>,
    /// Brokers that listed their groups. An unlisted group counts as deleted only if its coordinator is among them.
    pub told_by: Vec<i32>,
    /// What limits the meaning of the whole snapshot.
    pub caveats: Vec<Caveat>,
}

/// Log sizes and disk usage.
#[derive(Clone, Debug, Default)]
pub struct Sizes {
    /// Bytes of each replica, by broker.
    pub replicas: ByPartition<Vec<(i32, u64)>>,
    /// Log start offsets.
    pub starts: ByPartition<i64>,
    /// Disks by broker.
    pub disks: HashMap<i32, Disk>,
}

/// The disks under a broker's log directories.
#[derive(Clone, Copy, Debug, Default)]
pub struct Disk {
    /// Total size of the broker's logs.
    pub logs: u64,
    /// Total bytes, if reported.
    pub total: Option<u64>,
    /// Usable bytes, if reported.
    pub free: Option<u64>,
    /// Usage of the fullest disk in percent, if it counts as full.
    pub full: Option<u8>,
    /// Number of offline log directories.
    pub failed_dirs: usize,
}

/// The last success and the current failure of each part.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PollStatus(BTreeMap<Part, PartStatus>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct PartStatus {
    last: Option<i64>,
    /// Start and reason of the current run of failed polls.
    failing: Option<Since>,
    #[serde(rename = "gaps", with = "crate::recording::shortfalls")]
    shortfalls: Vec<Shortfall>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caveats: Vec<Caveat>,
}

impl PollStatus {
    /// Returns the status for a caller from whom a part of the cluster is hidden.
    pub(crate) fn redacted(&self) -> PollStatus {
        let mut parts = self.0.clone().into_iter().filter(|(part, _)| *part != Part::Transactions).to_map();
        for (part, status) in &mut parts {
            status.failing.iter_mut().for_each(|since| since.why = redaction::failure(*part, &since.why));
        }
        parts.entry(Part::Groups).or_default().caveats.push(Caveat::PartialView);
        PollStatus(parts)
    }

    pub(crate) fn has(&self, caveat: Caveat) -> bool {
        self.0.values().any(|known| known.caveats.contains(&caveat))
    }

    /// Adds a caveat until the next poll of a part.
    pub(crate) fn add(&mut self, part: Part, caveat: Caveat) {
        self.0.entry(part).or_default().caveats.push(caveat);
    }

    pub(crate) fn record(&mut self, polled: &Poll) {
        let known = self.0.entry(polled.part).or_default();
        match &polled.answer {
            Ok(data) => {
                let caveats = if let PartData::Groups(groups) = data { groups.caveats.clone() } else { Vec::new() };
                let shortfalls = polled.shortfalls.clone();
                *known = PartStatus { last: Some(polled.at), failing: None, shortfalls, caveats };
            }
            Err(why) => {
                let or_before = known.last.is_none();
                let since = Since { at: polled.begun, or_before, ..Since::default() };
                known.failing.get_or_insert(since).why.clone_from(why);
            }
        }
    }

    /// Returns the time of a part's last successful poll.
    pub fn last(&self, part: Part) -> Option<i64> {
        self.0.get(&part)?.last
    }

    /// Returns whether a part's data is fresh.
    pub fn is_fresh(&self, part: Part, now: i64, interval: Duration) -> bool {
        self.last(part).is_some_and(|at| now - at <= part.max_age_ms(interval))
    }

    /// Returns since when and why the polls of a part have failed.
    pub fn failing(&self, part: Part) -> Option<&Since> {
        self.0.get(&part)?.failing.as_ref()
    }

    /// Returns since when the whole cluster has been unreachable: the broker poll fails, and neither partitions nor
    /// groups are still being fetched. Other parts do not count, because they succeed if they have no broker to query.
    pub fn unreachable_since(&self) -> Option<&Since> {
        let since = self.failing(Part::Brokers)?;
        let has_succeeded = |part| self.failing(part).is_none() && self.last(part).is_some_and(|last| last >= since.at);
        (!has_succeeded(Part::Partitions) && !has_succeeded(Part::Groups)).then_some(since)
    }

    /// Returns what the last response of a part lacks.
    pub fn shortfalls_of(&self, part: Part) -> &[Shortfall] {
        self.0.get(&part).map_or(&[], |known| &known.shortfalls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn polled(at: i64, response: Result<PartData, String>) -> Poll {
        Poll::new(Part::Ends, at - 10, at, response)
    }

    #[test]
    fn freshness_is_tracked_per_part() {
        let mut seen = PollStatus::default();
        assert!(!seen.is_fresh(Part::Ends, 0, SECOND), "a part without a response is not fresh");
        seen.record(&polled(1_000, Ok(PartData::Ends(HashMap::new()))));
        assert!(seen.is_fresh(Part::Ends, 3_000, SECOND));
        assert!(!seen.is_fresh(Part::Ends, 9_000, SECOND));
        assert!(seen.is_fresh(Part::Ends, 9_000, SECOND * 10), "a longer interval keeps data fresh for longer");
        assert!(!seen.is_fresh(Part::Groups, 3_000, SECOND));
    }

    #[test]
    fn failure_keeps_the_first_time_and_the_latest_reason() {
        let mut seen = PollStatus::default();
        seen.record(&polled(1_010, Err("refused".into())));
        seen.record(&polled(2_010, Err("no response".into())));
        assert_eq!(
            seen.failing(Part::Ends),
            Some(&Since { at: 1_000, or_before: true, why: "no response".into(), cause: None })
        );
        seen.record(&polled(3_010, Ok(PartData::Ends(HashMap::new()))));
        assert_eq!(seen.failing(Part::Ends), None);
    }

    #[test]
    fn cluster_is_unreachable_only_while_no_part_succeeds() {
        let mut seen = PollStatus::default();
        let partitions = |at| Poll { part: Part::Partitions, ..polled(at, Ok(PartData::Partitions(Vec::new()))) };
        seen.record(&partitions(1_010));
        seen.record(&Poll::new(Part::Brokers, 2_000, 12_000, Err("late".into())));
        assert!(seen.unreachable_since().is_some());
        seen.record(&partitions(3_010));
        assert_eq!(seen.unreachable_since(), None, "one poll timed out, but others succeed");
        seen.record(&Poll { part: Part::Partitions, ..polled(4_010, Err("refused".into())) });
        assert!(seen.unreachable_since().is_some(), "now they fail too");
    }
}
