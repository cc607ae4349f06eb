//! What a result lacks, and why. No I/O.
//!
//! A read that can be incomplete returns a [`Partial`], and builds each [`Shortfall`] where its cause is known.
//! Callers pass them on. A command derives its message, its exit code, its JSON and what it stores from that one list.
//! What the user has excluded on purpose is no shortfall.
//!
//! A read that its caller can do without names the error kinds that it ignores, with [`OptionalRead`]. Any other error
//! fails the caller or becomes a shortfall.

mod optional;

use serde::{Deserialize, Serialize};

use crate::{At, ClientError, ErrorKind};
use logbus_model::ErrorCode;

pub use optional::{NOT_OFFERED, OptionalRead, RequestError};

/// The hint for a shortfall whose cause is in the cluster.
pub const HEALTH_HINT: &str = "`logbus health` shows what is wrong with the cluster";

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
#[derive(Clone, Debug, Serialize, Deserialize)]
#[must_use]
pub struct Shortfall {
    /// The part that is incomplete.
    pub part: Part,
    /// The topics that it affects, or the patterns of those that are hidden. Without any, it may affect all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
    /// The broker whose failure causes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker: Option<i32>,
    /// The one partition that it is about.
    #[serde(skip)]
    pub partition: Option<At>,
    /// The error of the request that has failed, if that is the cause.
    #[serde(skip)]
    pub cause: Option<Box<ClientError>>,
    /// What is missing, and why.
    pub fact: String,
    /// What to do about it. It is empty if the fact is all there is to say.
    pub hint: String,
}

/// Compares what is stored, so that a shortfall equals its copy in a file.
impl PartialEq for Shortfall {
    fn eq(&self, other: &Shortfall) -> bool {
        (self.part, &self.topics, &self.fact, &self.hint, self.broker)
            == (other.part, &other.topics, &other.fact, &other.hint, other.broker)
    }
}

impl Eq for Shortfall {}

impl Shortfall {
    /// Creates a shortfall that may affect any topic.
    pub fn new(part: Part, fact: impl Into<String>, hint: impl Into<String>) -> Shortfall {
        Shortfall {
            part,
            topics: Vec::new(),
            broker: None,
            partition: None,
            cause: None,
            fact: fact.into(),
            hint: hint.into(),
        }
    }

    /// Creates the shortfall of a failed request, with the error's message and hint.
    pub fn of_error(part: Part, error: ClientError) -> Shortfall {
        Shortfall::new(part, error.to_string(), error.hint().unwrap_or_default()).caused_by(error)
    }

    /// Sets the error of the request that has failed.
    pub fn caused_by(self, error: ClientError) -> Shortfall {
        Shortfall { cause: Some(Box::new(error)), ..self }
    }

    /// Prefixes the fact with `subject`, unless it already contains it.
    pub fn about(self, subject: &str) -> Shortfall {
        if self.fact.contains(subject) { self } else { Shortfall { fact: format!("{subject}: {}", self.fact), ..self } }
    }

    /// Sets the hint, unless it has one.
    pub fn or_hint(self, hint: impl Into<String>) -> Shortfall {
        if self.hint.is_empty() { Shortfall { hint: hint.into(), ..self } } else { self }
    }

    /// Classifies its cause.
    pub fn kind(&self) -> ErrorKind {
        self.cause.as_deref().map_or(ErrorKind::Other, ClientError::kind)
    }

    /// Returns the error for a caller that cannot do without the missing part.
    pub fn into_error(self) -> ClientError {
        match self.cause {
            Some(cause) => *cause,
            None => ClientError::refused("the result is incomplete", ErrorCode::UnknownServerError, Some(self.fact)),
        }
    }

    /// Limits it to these topics.
    pub fn in_topics(self, topics: &[String]) -> Shortfall {
        Shortfall { topics: topics.to_vec(), ..self }
    }

    /// Names the broker whose failure causes it.
    pub fn of_broker(self, broker: i32) -> Shortfall {
        Shortfall { broker: Some(broker), ..self }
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
#[derive(Clone, Debug, Default, Serialize)]
#[must_use]
pub struct Partial<T> {
    #[serde(flatten)]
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

    /// Returns the value, for a caller that shows the shortfalls elsewhere.
    pub const fn value(&self) -> &T {
        &self.value
    }

    /// Returns what the value lacks.
    pub fn shortfalls(&self) -> &[Shortfall] {
        &self.shortfalls
    }

    /// Returns whether a shortfall is about this partition.
    pub fn lacks_partition(&self, topic: &str, index: i32) -> bool {
        let mut partitions = self.shortfalls.iter().filter_map(|shortfall| shortfall.partition.as_ref());
        partitions.any(|(name, partition)| name == topic && *partition == index)
    }

    /// Returns the value and what it lacks.
    pub fn into_parts(self) -> (T, Vec<Shortfall>) {
        (self.value, self.shortfalls)
    }

    /// Returns the value if nothing is missing.
    ///
    /// # Errors
    /// The cause of the first shortfall.
    pub fn whole(self) -> Result<T, ClientError> {
        match self.shortfalls.into_iter().next() {
            Some(shortfall) => Err(shortfall.into_error()),
            None => Ok(self.value),
        }
    }

    /// Returns the value, for a caller that draws no conclusion from what is absent.
    pub fn best_effort(self) -> T {
        self.value
    }

    /// Returns the value, and adds what it lacks to the caller's own shortfalls.
    pub fn report_to(self, shortfalls: &mut Vec<Shortfall>) -> T {
        shortfalls.extend(self.shortfalls);
        self.value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denied() -> Shortfall {
        let error = ClientError::refused("group g", ErrorCode::GroupAuthorizationFailed, None);
        Shortfall::of_error(Part::Groups, error)
    }

    #[test]
    fn an_incomplete_result_is_never_whole() {
        assert_eq!(Partial::new(7, Vec::new()).whole().unwrap(), 7);
        assert_eq!(Partial::new(7, vec![denied()]).whole().unwrap_err().kind(), ErrorKind::Denied);
        assert!(Partial::new(7, vec![Shortfall::new(Part::Topics, "some are hidden", "")]).whole().is_err());
    }

    #[test]
    fn a_fact_names_its_subject_once() {
        assert_eq!(denied().about("group g").fact.matches("group g").count(), 1);
        assert!(denied().about("lag").fact.starts_with("lag: group g"));
    }
}
