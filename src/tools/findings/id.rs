//! The stable IDs of findings.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

use crate::Kind;

/// The resource that a finding is about. Alerts, mutes and recordings store it in its serialized form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The whole cluster.
    Cluster,
    /// A broker.
    Broker(i32),
    /// A consumer, share or streams group.
    Group(String),
    /// A topic.
    Topic(String),
    /// A client ID.
    Client(String),
    /// A topic and a partition index.
    Partition(String, i32),
    /// A transactional ID.
    Transaction(String),
    /// A connector: its name, or `CLUSTER/NAME` if there are several Connect clusters.
    Connector(String),
    /// One of several Connect clusters.
    ConnectCluster(String),
}

impl Subject {
    /// Returns whether this is the Connect cluster of a connector.
    pub(crate) fn owns(&self, other: &Subject) -> bool {
        let (Subject::ConnectCluster(name), Subject::Connector(id)) = (self, other) else { return false };
        id.starts_with(&logbus_connect::connector_id(Some(name), ""))
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Cluster => Ok(()),
            Subject::Broker(id) => write!(f, "{id}"),
            Subject::Partition(topic, partition) => write!(f, "{topic}-{partition}"),
            Subject::Group(name)
            | Subject::Topic(name)
            | Subject::Client(name)
            | Subject::Transaction(name)
            | Subject::Connector(name)
            | Subject::ConnectCluster(name) => f.write_str(name),
        }
    }
}

/// The identity of a finding, such as `broker-down:3`. It stays the same while the problem lasts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FindingId {
    /// The kind of problem.
    pub kind: Kind,
    /// The affected resource.
    pub subject: Subject,
}

impl fmt::Display for FindingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Subject::Cluster => f.write_str(self.kind.name()),
            subject => write!(f, "{}:{subject}", self.kind.name()),
        }
    }
}

impl Serialize for FindingId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_documented() {
        let page = include_str!("../../../docs/reference/findings.md");
        for name in Kind::ALL.iter().map(|kind| kind.name()) {
            assert!(page.contains(&format!("`{name}`")) || page.contains(&format!("`{name}:")), "{name}");
        }
    }
}
