//! The role and the limit that apply to a group, which show an operator whether it would page.

use serde::Serialize;

use crate::{Assessment, Expectation, Role};

/// How a group got its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleSource {
    /// The operator's config names the group.
    Declared,
    /// The group's runs have shown it.
    Learned,
}

/// A group's effective role and time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Supervision {
    /// The role, or `None` if the group has none yet.
    pub role: Option<Role>,
    /// How it got the role.
    pub role_source: Option<RoleSource>,
    /// How long a record may wait.
    pub limit_ms: i64,
}

impl Supervision {
    /// Combines the operator's config with what the verdicts on a group's partitions show.
    pub fn of<'a>(expectation: Expectation, partitions: impl IntoIterator<Item = &'a Assessment>) -> Supervision {
        let (role, role_source) = match expectation.role {
            Some(role) => (Some(role), Some(RoleSource::Declared)),
            None if partitions.into_iter().any(|verdict| verdict.is_learned_service) => {
                (Some(Role::Service), Some(RoleSource::Learned))
            }
            None => (None, None),
        };
        Supervision { role, role_source, limit_ms: expectation.limit_ms }
    }

    /// Returns the role's name as in JSON, for a column.
    pub const fn role_name(self) -> Option<&'static str> {
        match self.role {
            Some(Role::Service) => Some("service"),
            Some(Role::Job) => Some("job"),
            None => None,
        }
    }

    /// Describes the role in a few words.
    pub const fn role_text(self) -> &'static str {
        match (self.role, self.role_source) {
            (Some(Role::Service), Some(RoleSource::Learned)) => "service (learned)",
            (Some(Role::Service), _) => "service",
            (Some(Role::Job), _) => "job",
            (None, _) => "none yet",
        }
    }
}
