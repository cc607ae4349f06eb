//! One grant, and the resources that it covers.

use crate::{Privilege, Resource, Role, glob_matches};

/// Privileges on some resources of a cluster, or on all of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Grant {
    /// The changes that it allows.
    pub role: Role,
    /// Whether it allows reading the content of records.
    pub can_read_records: bool,
    /// Whether it allows reading the stack traces of its connectors, which can quote records of any topic.
    pub can_read_traces: bool,
    /// Whether it allows producing.
    pub can_produce: bool,
    /// The resources, or `None` for the whole cluster.
    pub resources: Option<Patterns>,
}

/// Globs of names. A resource that none of them matches is not covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Patterns {
    /// The topics.
    pub topics: Vec<String>,
    /// The groups.
    pub groups: Vec<String>,
    /// The subjects, or `None` for `TOPIC-key` and `TOPIC-value` of the topics.
    pub subjects: Option<Vec<String>>,
    /// The connectors. `CLUSTER/NAME` selects among several Connect clusters.
    pub connectors: Vec<String>,
}

impl Grant {
    /// Returns the grant of a role on the whole cluster, without reading records.
    pub const fn of(role: Role) -> Grant {
        Grant {
            role,
            can_read_records: false,
            can_read_traces: false,
            can_produce: !matches!(role, Role::Viewer),
            resources: None,
        }
    }

    /// Returns whether the grant has a privilege on the resources that it covers.
    pub fn has(&self, privilege: Privilege) -> bool {
        match privilege {
            Privilege::See => true,
            Privilege::ReadRecords => self.can_read_records,
            Privilege::Produce => self.can_produce,
            Privilege::Change(required) => self.role >= required,
        }
    }

    /// Returns whether the grant applies to a resource.
    pub(crate) fn covers(&self, resource: Resource<'_>) -> bool {
        self.resources.as_ref().is_none_or(|patterns| patterns.find(resource).is_some())
    }
}

impl Patterns {
    /// Returns the first pattern that covers a resource.
    pub fn find(&self, resource: Resource<'_>) -> Option<&str> {
        match (resource, &self.subjects) {
            (Resource::Cluster, _) => None,
            // Internal topics hold the names and the data of other resources, so `*` alone must not reveal them.
            (Resource::Topic(name), _) => {
                let is_explicit = |pattern: &&String| !name.starts_with('_') || pattern.starts_with('_');
                first_match(self.topics.iter().filter(is_explicit), name)
            }
            (Resource::Group(name), _) => first_match(&self.groups, name),
            (Resource::Connector(cluster, name), _) => {
                let matches = |pattern: &&str| match cluster.zip(pattern.split_once('/')) {
                    Some((cluster, (first, rest))) => glob_matches(first, cluster) && glob_matches(rest, name),
                    None => glob_matches(pattern, name),
                };
                self.connectors.iter().map(String::as_str).find(matches)
            }
            (Resource::Subject(name), Some(subjects)) => first_match(subjects, name),
            (Resource::Subject(name), None) => {
                let topic = name.strip_suffix("-value").or(name.strip_suffix("-key"));
                // No topic has a colon, so that is a subject of another context.
                self.find(Resource::Topic(topic.filter(|topic| !topic.contains(':'))?))
            }
        }
    }
}

fn first_match<'a>(patterns: impl IntoIterator<Item = &'a String>, name: &str) -> Option<&'a str> {
    patterns.into_iter().map(String::as_str).find(|pattern| glob_matches(pattern, name))
}
