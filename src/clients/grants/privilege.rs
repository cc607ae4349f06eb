//! The things that can be allowed, and the resources that they apply to.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What a caller may change. Each role includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// May change nothing.
    Viewer,
    /// May run the cluster from day to day.
    Operator,
    /// May also delete data and change security settings.
    Admin,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Viewer => "viewer",
            Role::Operator => "operator",
            Role::Admin => "admin",
        })
    }
}

/// Something that a caller may do with a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Privilege {
    /// See everything about it except the content of records.
    See,
    /// Read the content of its records.
    ReadRecords,
    /// Write records to it.
    Produce,
    /// Make the changes that need this role.
    Change(Role),
}

/// The object of a privilege.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The cluster with everything in it. Broker configs, ACLs, users, quotas and transactions belong only to this.
    Cluster,
    /// A topic.
    Topic(&'a str),
    /// A group of any type.
    Group(&'a str),
    /// A subject of the Schema Registry, with its context unless that is the default one.
    Subject(&'a str),
    /// A connector, after its Connect cluster if there are several.
    Connector(Option<&'a str>, &'a str),
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => f.write_str("the whole cluster"),
            Resource::Topic(name) => write!(f, "topic {name}"),
            Resource::Group(name) => write!(f, "group {name}"),
            Resource::Subject(name) => write!(f, "subject {name}"),
            Resource::Connector(None, name) => write!(f, "connector {name}"),
            Resource::Connector(Some(cluster), name) => write!(f, "connector {cluster}/{name}"),
        }
    }
}
