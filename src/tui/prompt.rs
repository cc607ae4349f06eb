//! The questions that `top` asks, and what follows from each answer. This module is pure.

use super::dialog::Next;
use super::operations::{DeclareGroup, NewTopic, Operation, ResetTo, TopicConfig};
use super::update::Effect;
use logbus_lag::DeclaredRole;
use logbus_watch::details::{DetailsRequest, Reading};

/// A question that the user answers with one line of text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Prompt {
    /// The time to reset this group to.
    ResetTime(String),
    /// The limit of a group that is being declared.
    Limit(String, DeclaredRole),
    /// The offset or the time to read records from.
    Position(Reading),
    /// The time to seek to in a recording.
    SeekTime,
    /// The name of a new topic.
    TopicName,
    /// The number of partitions of a new topic.
    Partitions(NewTopic),
    /// The replication factor of a new topic.
    ReplicationFactor(NewTopic),
    /// The value of a config.
    ConfigValue {
        /// The topic.
        topic: String,
        /// The name of the config.
        name: String,
    },
}

/// The texts of a prompt.
pub(super) struct Wording {
    pub(super) title: String,
    pub(super) help: &'static str,
    pub(super) label: &'static str,
    pub(super) keys: &'static str,
}

const PREVIEW_KEYS: &str = "Enter preview  Esc close";
const NEXT_KEYS: &str = "Enter next  Esc close";
const NUMBER_HELP: &str = "1 or more; leave it empty for the cluster's default";

impl Prompt {
    /// Returns what follows from an answer, or `None` if the question is still open.
    pub(super) fn answer(&self, text: &str) -> Option<Next> {
        let text = text.trim();
        let typed = (!text.is_empty()).then(|| text.to_owned());

        Some(match self.clone() {
            Prompt::ResetTime(group) => Next::Preview(Operation::ResetOffsets(group, ResetTo::Time(typed?))),
            Prompt::Limit(group, role) => {
                Next::Preview(Operation::DeclareGroup(DeclareGroup { group, role: Some(role), limit: typed }))
            }
            Prompt::Position(reading) => match text.parse() {
                Ok(from @ 0..) => {
                    Next::Close(Effect::LoadDetails(DetailsRequest::Records(Reading { from: Some(from), ..reading })))
                }
                _ => Next::Close(Effect::GoToTime(typed?)),
            },
            Prompt::SeekTime => Next::Close(Effect::GoToTime(typed?)),
            Prompt::TopicName => {
                let topic = NewTopic { name: typed?, partitions: None, replication_factor: None };
                match logbus_model::TopicName::new(&topic.name) {
                    Ok(_) => Next::Ask(Prompt::Partitions(topic)),
                    // The preview says what is wrong with the name.
                    Err(_) => Next::Preview(Operation::CreateTopic(topic)),
                }
            }
            Prompt::Partitions(topic) => {
                let partitions = typed.map(|text| positive(&text)).transpose().ok()?;
                Next::Ask(Prompt::ReplicationFactor(NewTopic { partitions, ..topic }))
            }
            Prompt::ReplicationFactor(topic) => {
                let replication_factor = typed.map(|text| positive(&text)).transpose().ok()?;
                Next::Preview(Operation::CreateTopic(NewTopic { replication_factor, ..topic }))
            }
            Prompt::ConfigValue { topic, name } => {
                Next::Preview(Operation::SetTopicConfig(TopicConfig { topic, name, value: typed }))
            }
        })
    }

    pub(super) fn wording(&self) -> Wording {
        let (title, help, label, keys) = match self {
            Prompt::ResetTime(group) => (
                format!("Reset group {group} to a time"),
                "examples: 2026-11-22 14:00Z, yesterday 14:00Z, -2h",
                "time",
                PREVIEW_KEYS,
            ),
            Prompt::Limit(group, _) => (
                format!("Limit of group {group}"),
                "how long a record may wait, such as 2h; leave it empty for the default",
                "limit",
                PREVIEW_KEYS,
            ),
            Prompt::Position(reading) => (
                format!("Read {} from an offset or a time", reading.topic),
                "examples: 81422, 2026-11-22 14:00Z, yesterday 14:00Z, -2h",
                "from",
                "Enter read  Esc close",
            ),
            Prompt::SeekTime => (
                "Jump to a time in the recording".to_owned(),
                "02:14, 02:14:07, 2026-11-22 02:14Z, -10m, +30s, …",
                "time",
                "Enter jump  Esc close",
            ),
            Prompt::TopicName => {
                ("New topic".to_owned(), "letters, digits, dots, underscores and hyphens", "name", NEXT_KEYS)
            }
            Prompt::Partitions(topic) => (format!("New topic {}", topic.name), NUMBER_HELP, "partitions", NEXT_KEYS),
            Prompt::ReplicationFactor(topic) => {
                (format!("New topic {}", topic.name), NUMBER_HELP, "replication factor", PREVIEW_KEYS)
            }
            Prompt::ConfigValue { topic, name } => (
                format!("Set {name} of topic {topic}"),
                "times and sizes take units, as in 7d or 1GiB; leave it empty for the default",
                "value",
                PREVIEW_KEYS,
            ),
        };
        Wording { title, help, label, keys }
    }

    /// Returns its line in a menu.
    pub(super) fn text(&self) -> String {
        match self {
            Prompt::ResetTime(group) => Operation::ResetOffsets(group.clone(), ResetTo::Time(String::new())).text(),
            Prompt::Limit(group, role) => {
                Operation::DeclareGroup(DeclareGroup { group: group.clone(), role: Some(*role), limit: None }).text()
            }
            Prompt::TopicName => "create a topic".to_owned(),
            other => other.wording().title,
        }
    }
}

/// Parses a number that is at least 1.
fn positive<T: TryFrom<u32>>(text: &str) -> Result<T, ()> {
    let number = text.parse::<std::num::NonZeroU32>().map_err(drop)?;
    T::try_from(number.get()).map_err(drop)
}
