//! The mapping from users and their groups to roles.

use std::collections::BTreeMap;

use super::{Identity, Role};
use crate::{ApiResult, Problem};

/// A role, and the separate right to read records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The role.
    pub role: Role,
    /// Whether the daemon returns the content of records.
    pub can_read_records: bool,
}

impl Grant {
    /// Read-only access without records.
    pub const VIEWER: Grant = Grant { role: Role::Viewer, can_read_records: false };

    fn union(self, other: Grant) -> Grant {
        Grant { role: self.role.max(other.role), can_read_records: self.can_read_records || other.can_read_records }
    }

    pub(super) fn identity(self, user: Option<String>) -> Identity {
        Identity { user, role: self.role, can_read_records: self.can_read_records, expires_at: None, kafka_user: None }
    }
}

/// The grants of all callers.
#[derive(Clone, Debug, Default)]
pub struct Grants {
    /// The grant of callers without credentials. Signing in never gives less.
    pub anonymous: Option<Grant>,
    /// The grant of authenticated users who match no entry of `users` or `groups`.
    pub default: Option<Grant>,
    /// The grants by user name.
    pub users: BTreeMap<String, Grant>,
    /// The grants by the name of a group at the identity provider.
    pub groups: BTreeMap<String, Grant>,
}

impl Grants {
    /// Returns the identity of an authenticated user, who gets everything that their name and their groups grant.
    pub(super) fn identity(&self, user: &str, groups: &[String]) -> ApiResult<Identity> {
        let listed = self.users.get(user).into_iter().chain(groups.iter().filter_map(|group| self.groups.get(group)));
        let own = listed.copied().reduce(Grant::union).or(self.default);
        let grant = own.into_iter().chain(self.anonymous).reduce(Grant::union).ok_or_else(|| {
            Problem::forbidden(format!(
                "user {user} has no role; add the user or one of their groups to `access` in the configuration of \
                 logbus admin"
            ))
        })?;
        Ok(grant.identity(Some(user.to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_add_up_and_replace_the_default() {
        let grant = |role, can_read_records| Grant { role, can_read_records };
        let mut grants = Grants {
            anonymous: None,
            default: Some(grant(Role::Operator, false)),
            users: [("ann".to_owned(), grant(Role::Viewer, true))].into(),
            groups: [("sre".to_owned(), grant(Role::Admin, false))].into(),
        };
        let of = |grants: &Grants, user, group: &str| {
            grants.identity(user, &[group.to_owned()]).ok().map(|identity| (identity.role, identity.can_read_records))
        };
        assert_eq!(of(&grants, "ann", "dev"), Some((Role::Viewer, true)));
        assert_eq!(of(&grants, "ann", "sre"), Some((Role::Admin, true)));
        assert_eq!(of(&grants, "sre", "ann"), Some((Role::Operator, false)));
        grants.default = None;
        assert_eq!(of(&grants, "bob", "dev"), None);
        grants.anonymous = Some(grant(Role::Operator, false));
        assert_eq!(of(&grants, "ann", "dev"), Some((Role::Operator, true)));
    }
}
