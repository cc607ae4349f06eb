//! Plans as JSON, in the format of Kafka's own tool (`kafka-reassign-partitions`, version 1).

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;

use serde::Deserialize;

use super::prior_throttles::PriorThrottles;
pub use super::requests::LogDirs;
use logbus_client::At;
use logbus_model::CollectRows;

/// The log directory name that lets the broker choose.
const ANY_LOG_DIR: &str = "any";

/// One partition of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Entry {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Its replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The log directory of each replica, or `any`.
    #[serde(default)]
    pub log_dirs: Option<Vec<String>>,
}

impl Entry {
    /// Returns the topic and partition.
    pub fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }
}

#[derive(Deserialize)]
struct Document {
    #[serde(default = "first_version")]
    version: i32,
    #[serde(default)]
    partitions: Vec<Entry>,
}

/// The extra fields of an undo file, which Kafka's tool ignores.
#[derive(Deserialize)]
struct UndoExtras {
    throttles: Option<PriorThrottles>,
    /// The IDs of the topics, by name.
    #[serde(default)]
    topic_ids: BTreeMap<String, String>,
}

const fn first_version() -> i32 {
    1
}

/// An error in a plan file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanFileError {
    /// Invalid JSON, or an unexpected structure.
    #[error("{0}")]
    Json(String),
    /// A version other than 1.
    #[error("Not supported version field value {0}")]
    Version(i32),
    /// The lists of log directories and replicas differ in length.
    #[error(
        "Size of replicas list {replicas:?} is different from size of log dirs list [{}] for partition {partition}",
        .log_dirs.join(", ")
    )]
    LogDirs {
        /// The brokers.
        replicas: Vec<i32>,
        /// The directories.
        log_dirs: Vec<String>,
        /// `topic-partition`.
        partition: String,
    },
    /// The plan has no partitions.
    #[error("Partition reassignment list cannot be empty")]
    Empty,
    /// A partition without replicas.
    #[error("Partition replica list cannot be empty")]
    NoReplicas,
    /// Duplicate partitions.
    #[error("Partition reassignment contains duplicate topic partitions: {0}")]
    Twice(String),
    /// Duplicate brokers in a replica list.
    #[error("Partition replica lists may not contain duplicate entries: {0}")]
    TwiceInList(String),
}

/// Parses a plan without checking that it can be applied, because `--verify` and `--cancel` accept any plan.
///
/// # Errors
/// [`PlanFileError`], with the message of Kafka's tool if it has one.
pub fn parse(text: &str) -> Result<Vec<Entry>, PlanFileError> {
    let document: Document = serde_json::from_str(text).map_err(|e| PlanFileError::Json(e.to_string()))?;
    if document.version != 1 {
        return Err(PlanFileError::Version(document.version));
    }
    for entry in &document.partitions {
        if let Some(log_dirs) = entry.log_dirs.as_ref().filter(|dirs| dirs.len() != entry.replicas.len()) {
            return Err(PlanFileError::LogDirs {
                replicas: entry.replicas.clone(),
                log_dirs: log_dirs.clone(),
                partition: super::name(&entry.at()),
            });
        }
    }
    Ok(document.partitions)
}

/// Returns the earlier throttles that an undo file records, if its reassignment was throttled.
pub fn prior_throttles(text: &str) -> Option<PriorThrottles> {
    serde_json::from_str(text).ok().and_then(|extras: UndoExtras| extras.throttles)
}

/// Returns the IDs that the topics had when an undo file was written. Other plans have none.
pub fn topic_ids(text: &str) -> BTreeMap<String, String> {
    serde_json::from_str(text).map(|extras: UndoExtras| extras.topic_ids).unwrap_or_default()
}

/// Checks that a plan can be applied (`parseExecuteAssignmentArgs`).
pub fn check(entries: &[Entry]) -> Result<(), PlanFileError> {
    if entries.is_empty() {
        return Err(PlanFileError::Empty);
    }
    if entries.iter().any(|entry| entry.replicas.is_empty()) {
        return Err(PlanFileError::NoReplicas);
    }
    let names: Vec<String> = entries.iter().map(|entry| super::name(&entry.at())).collect();
    let duplicates = repeated(&names);
    if !duplicates.is_empty() {
        return Err(PlanFileError::Twice(duplicates.join(",")));
    }
    let in_lists = entries.iter().filter_map(|entry| {
        let ids: Vec<String> = entry.replicas.iter().map(i32::to_string).collect();
        let duplicates = repeated(&ids);
        (!duplicates.is_empty())
            .then(|| format!("{} contains multiple entries for {}", super::name(&entry.at()), duplicates.join(",")))
    });
    let in_lists: Vec<String> = in_lists.collect();
    if in_lists.is_empty() { Ok(()) } else { Err(PlanFileError::TwiceInList(in_lists.join(". "))) }
}

/// Returns the names that occur more than once, each listed once.
pub fn repeated<'a>(names: &'a [String]) -> Vec<String> {
    let mut counts: HashMap<&str, usize> = HashMap::with_capacity(names.len());
    let is_second = |name: &&'a String| {
        let count = counts.entry(name.as_str()).or_default();
        *count += 1;
        *count == 2
    };
    names.iter().filter(is_second).cloned().collect()
}

/// Returns the log directories that a plan specifies.
pub fn log_dirs(entries: &[Entry]) -> LogDirs {
    let mut wanted = LogDirs::new();
    for entry in entries {
        let dirs = entry.log_dirs.iter().flatten();
        for (id, dir) in entry.replicas.iter().zip(dirs).filter(|(_, dir)| *dir != ANY_LOG_DIR) {
            wanted.insert((entry.at(), *id), dir.clone());
        }
    }
    wanted
}

/// Returns the replica assignment that a plan specifies.
pub fn replicas(entries: &[Entry]) -> BTreeMap<At, Vec<i32>> {
    entries.iter().map(|entry| (entry.at(), entry.replicas.clone())).to_map()
}

/// Formats an assignment as a one-line plan, byte for byte as Kafka's tool does.
pub fn format(replicas: &BTreeMap<At, Vec<i32>>, log_dirs: &LogDirs) -> String {
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let mut text = String::from("{\"version\":1,\"partitions\":[");
    for (i, (at, ids)) in replicas.iter().enumerate() {
        let list = ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        let dir = |id: &i32| quoted(log_dirs.get(&(at.clone(), *id)).map_or(ANY_LOG_DIR, String::as_str));
        let dirs = ids.iter().map(dir).collect::<Vec<_>>().join(",");
        let comma = if i == 0 { "" } else { "," };
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "{comma}{{\"topic\":{},\"partition\":{},\"replicas\":[{list}],\"log_dirs\":[{dirs}]}}",
            quoted(&at.0),
            at.1
        );
    }
    text.push_str("]}");
    text
}

/// Writes and syncs the undo file, including the throttles from before a throttled reassignment. Never overwrites a
/// file, because it may be the only undo file of an earlier reassignment.
pub fn save(
    path: &Path,
    replicas: &BTreeMap<At, Vec<i32>>,
    prior: Option<&PriorThrottles>,
    topic_ids: &BTreeMap<String, String>,
) -> std::io::Result<()> {
    let mut text = format(replicas, &LogDirs::new());
    if !topic_ids.is_empty() {
        text.truncate(text.len() - 1);
        text = format!("{text},\"topic_ids\":{}}}", serde_json::to_string(topic_ids)?);
    }
    if let Some(prior) = prior {
        text.truncate(text.len() - 1);
        text = format!("{text},\"throttles\":{}}}", serde_json::to_string(prior)?);
    }
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).open(path)?;
    writeln!(file, "{text}")?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: &str = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["any","/d/1"]},{"topic":"t","partition":10,"replicas":[3],"log_dirs":["any"]}]}"#;

    #[test]
    fn a_plan_round_trips() {
        let entries = parse(PLAN).unwrap();
        check(&entries).unwrap();
        assert_eq!(format(&replicas(&entries), &log_dirs(&entries)), PLAN);
    }

    #[test]
    fn version_and_directories_may_be_left_out() {
        let entries = parse(r#"{"partitions":[{"topic":"t","partition":0,"replicas":[1,2]}]}"#).unwrap();
        assert_eq!(entries[0].log_dirs, None);
        assert_eq!(parse(r#"{"version":2}"#), Err(PlanFileError::Version(2)));
        assert!(matches!(parse("nonsense"), Err(PlanFileError::Json(_))));
    }

    #[test]
    fn invalid_plans_get_the_messages_of_kafkas_tool() {
        let error = |partitions: &str| {
            let entries = parse(&format!("{{\"partitions\":[{partitions}]}}"));
            entries.and_then(|entries| check(&entries)).unwrap_err().to_string()
        };
        let entry =
            |partition: i32, rest: &str| format!(r#"{{"topic":"t","partition":{partition},"replicas":{rest}}}"#);
        assert_eq!(error(""), "Partition reassignment list cannot be empty");
        assert_eq!(error(&entry(0, "[]")), "Partition replica list cannot be empty");
        assert_eq!(
            error(&[entry(0, "[1]"), entry(0, "[2]")].join(",")),
            "Partition reassignment contains duplicate topic partitions: t-0"
        );
        assert_eq!(
            error(&entry(0, "[1,1,2]")),
            "Partition replica lists may not contain duplicate entries: t-0 contains multiple entries for 1"
        );
        assert_eq!(
            error(&entry(0, r#"[1,2],"log_dirs":["any"]"#)),
            "Size of replicas list [1, 2] is different from size of log dirs list [any] for partition t-0"
        );
    }

    #[test]
    fn an_existing_undo_file_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("undo.json");
        let replicas = replicas(&parse(PLAN).unwrap());
        let prior = PriorThrottles { brokers: [(1, BTreeMap::new())].into(), topics: BTreeMap::new() };
        save(&path, &replicas, Some(&prior), &BTreeMap::new()).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(parse(&text).unwrap().len(), 2);
        assert_eq!((super::prior_throttles(&text), super::prior_throttles(PLAN)), (Some(prior), None));
        assert_eq!(
            save(&path, &replicas, None, &BTreeMap::new()).unwrap_err().kind(),
            std::io::ErrorKind::AlreadyExists
        );
    }
}
