//! What a result lacks, and why. No I/O.
//!
//! A read that can be incomplete returns a [`Partial`], whose value is only available to a caller that takes its
//! [`Shortfall`]s too. A command derives its message, its exit code, its JSON and what it stores from that one list.
//! What the user has excluded on purpose is no shortfall.
//!
//! A read that its caller can do without names the error kinds that it ignores, with [`OptionalRead`]. Any other error
//! fails the caller or becomes a shortfall.

mod optional;

use serde::{Deserialize, Serialize};

pub use optional::{NOT_OFFERED, OptionalRead, RequestError};

/// The part of a result that is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// What a broker or the controller knows.
    Nodes,
    /// The list of topics.
    Topics,
    /// The records of a topic.
    Records,
    /// The offsets or the producers of a partition.
    Partitions,
    /// The configs of a topic, or of another resource.
    Configs,
    /// Groups, or their offsets.
    Groups,
    /// ACLs.
    Acls,
    /// The subjects of a Schema Registry.
    Schemas,
    /// Transactions.
    Transactions,
    /// SCRAM users.
    Users,
    /// The plan of a reassignment.
    Reassignments,
    /// The connectors of a Connect cluster.
    Connectors,
}

/// Something that should be in a result, but is not. Backups store it, so this is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
pub struct Shortfall {
    /// The part that is incomplete.
    pub part: Part,
    /// The topics that it affects, or the patterns of those that are hidden. Without any, it may affect all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
    /// What is missing, and why.
    pub fact: String,
    /// What to do about it. It is empty if the fact is all there is to say.
    pub hint: String,
}

impl Shortfall {
    /// Creates a shortfall that may affect any topic.
    pub fn new(part: Part, fact: impl Into<String>, hint: impl Into<String>) -> Shortfall {
        Shortfall { part, topics: Vec::new(), fact: fact.into(), hint: hint.into() }
    }

    /// Limits it to these topics.
    pub fn in_topics(self, topics: &[String]) -> Shortfall {
        Shortfall { topics: topics.to_vec(), ..self }
    }

    /// Limits it to one topic.
    pub fn in_topic(self, topic: &str) -> Shortfall {
        Shortfall { topics: vec![topic.to_owned()], ..self }
    }

    /// Returns whether it may affect one of the selected topics.
    pub fn affects(&self, is_selected: &dyn Fn(&str) -> bool) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|topic| is_selected(topic))
    }
}

/// Returns the fact of each shortfall.
pub fn facts(shortfalls: &[Shortfall]) -> Vec<String> {
    shortfalls.iter().map(|shortfall| shortfall.fact.clone()).collect()
}

/// The result of a read, with what it lacks.
#[derive(Debug)]
#[must_use]
pub struct Partial<T> {
    value: T,
    shortfalls: Vec<Shortfall>,
}

impl<T> Partial<T> {
    /// Creates a result, which is complete if there are no shortfalls.
    pub const fn new(value: T, shortfalls: Vec<Shortfall>) -> Partial<T> {
        Partial { value, shortfalls }
    }

    /// Returns whether nothing is missing.
    pub const fn is_complete(&self) -> bool {
        self.shortfalls.is_empty()
    }

    /// Returns the value, and adds what it lacks to the caller's own shortfalls.
    pub fn report_to(self, shortfalls: &mut Vec<Shortfall>) -> T {
        shortfalls.extend(self.shortfalls);
        self.value
    }
}
