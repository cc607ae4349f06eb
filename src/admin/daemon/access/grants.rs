//! The mapping from users and their groups to grants.

use std::collections::BTreeMap;

use super::Identity;
use crate::{ApiResult, Problem};
use logbus_grants::{Grant, glob_matches};

/// A grant, and the clusters that it applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterGrant {
    /// Globs of cluster names, or `None` for all clusters.
    pub clusters: Option<Vec<String>>,
    /// The grant in each of them.
    pub grant: Grant,
}

impl ClusterGrant {
    /// Applies a grant to all clusters.
    pub const fn everywhere(grant: Grant) -> ClusterGrant {
        ClusterGrant { clusters: None, grant }
    }

    /// Returns whether the grant applies to a cluster.
    pub fn applies_to(&self, cluster: &str) -> bool {
        self.clusters.as_ref().is_none_or(|globs| globs.iter().any(|glob| glob_matches(glob, cluster)))
    }

    /// Returns whether the grant names clusters or resources.
    pub const fn is_scoped(&self) -> bool {
        self.clusters.is_some() || self.grant.resources.is_some()
    }
}

/// How a user's account came to exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserOrigin {
    /// An operator added it by name, to the password file or to Kafka.
    Named,
    /// An identity provider or an LDAP directory has it, usually along with everyone else in the company.
    Provider,
}

/// The grants of all callers.
#[derive(Clone, Debug, Default)]
pub struct GrantTable {
    /// The grants of callers without credentials. Signing in never gives less.
    pub anonymous: Vec<ClusterGrant>,
    /// The grants of authenticated users who match no entry of `users` or `groups`.
    pub default: Vec<ClusterGrant>,
    /// Whether `default` is built in and not configured. It then applies only to [`UserOrigin::Named`].
    pub is_default_built_in: bool,
    /// The grants by user name.
    pub users: BTreeMap<String, Vec<ClusterGrant>>,
    /// The grants by the name of a group at the identity provider, or by its DN in the LDAP directory.
    pub groups: BTreeMap<String, Vec<ClusterGrant>>,
}

impl GrantTable {
    /// Returns the entries that apply to a user, or to an anonymous caller, each with its key below `access`.
    pub fn entries_of(
        &self,
        user: Option<&str>,
        origin: UserOrigin,
        groups: &[String],
    ) -> Vec<(String, &[ClusterGrant])> {
        let of_user = user.and_then(|name| Some((format!("users.{name}"), self.users.get(name)?)));
        let of_groups = groups.iter().filter_map(|name| Some((format!("groups.{name}"), self.groups.get(name)?)));
        let mut entries: Vec<_> = of_user.into_iter().chain(of_groups).collect();

        let has_default = user.is_some() && (origin == UserOrigin::Named || !self.is_default_built_in);
        if entries.is_empty() && has_default {
            entries.push(("default".to_owned(), &self.default));
        }
        entries.push(("anonymous".to_owned(), &self.anonymous));
        entries.into_iter().filter(|(_, grants)| !grants.is_empty()).map(|(key, grants)| (key, &grants[..])).collect()
    }

    /// Returns the grants of each entry.
    pub fn entries(&self) -> impl Iterator<Item = &Vec<ClusterGrant>> {
        [&self.anonymous, &self.default].into_iter().chain(self.users.values()).chain(self.groups.values())
    }

    /// Returns the identity of an authenticated user, who gets everything that their name and their groups grant.
    pub(super) fn identity(&self, user: &str, origin: UserOrigin, groups: &[String]) -> ApiResult<Identity> {
        let entries = self.entries_of(Some(user), origin, groups);
        if entries.is_empty() {
            let advice = origin.how_to_grant(user);
            return Err(Problem::forbidden(format!(
                "user {user} has no role; in the config file of logbus admin, an operator can {advice}"
            )));
        }
        Ok(Identity::new(Some(user.to_owned()), entries.into_iter().flat_map(|(_, grants)| grants).cloned()))
    }
}

impl UserOrigin {
    /// Describes the change to the config file that gives a user a role.
    pub fn how_to_grant(self, user: &str) -> String {
        // A JSON string is also a valid YAML key, whatever the name contains.
        let by_name = format!("add `{}: {{role: viewer}}` to access.users", serde_json::Value::from(user));
        match self {
            UserOrigin::Named => by_name,
            UserOrigin::Provider => format!("{by_name}, or one of the user's groups to access.groups"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_grants::{Privilege, Role};

    #[test]
    fn entries_add_up_and_replace_the_default() {
        let grant =
            |role, can_read_records| vec![ClusterGrant::everywhere(Grant { can_read_records, ..Grant::of(role) })];
        let mut table = GrantTable {
            anonymous: Vec::new(),
            default: grant(Role::Operator, false),
            is_default_built_in: false,
            users: [("ann".to_owned(), grant(Role::Viewer, true))].into(),
            groups: [("sre".to_owned(), grant(Role::Admin, false))].into(),
        };
        let of = |table: &GrantTable, user, group: &str| {
            let grants = table.identity(user, UserOrigin::Provider, &[group.to_owned()]).ok()?.grants_in("prod");
            Some((grants.highest_role(), grants.allow_somewhere(Privilege::ReadRecords)))
        };
        assert_eq!(of(&table, "ann", "dev"), Some((Role::Viewer, true)));
        assert_eq!(of(&table, "ann", "sre"), Some((Role::Admin, true)));
        assert_eq!(of(&table, "sre", "ann"), Some((Role::Operator, false)));
        table.default.clear();
        assert_eq!(of(&table, "bob", "dev"), None);
        table.anonymous = grant(Role::Operator, false);
        assert_eq!(of(&table, "ann", "dev"), Some((Role::Operator, true)));
    }

    #[test]
    fn a_role_in_one_cluster_does_not_apply_in_another() {
        let grant = |glob: &str, role| ClusterGrant { clusters: Some(vec![glob.to_owned()]), grant: Grant::of(role) };
        let identity = Identity::new(None, [grant("staging-*", Role::Admin), grant("prod", Role::Viewer)]);
        assert_eq!(
            ["staging-1", "prod"].map(|name| identity.grants_in(name).highest_role()),
            [Role::Admin, Role::Viewer]
        );
        assert!(identity.grants_in("prod-2").is_empty());
    }
}
