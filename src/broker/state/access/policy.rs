//! Authorizer configuration.

use std::collections::BTreeSet;

use logbus_model::Principal;

/// Class name of the only supported authorizer.
pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// Config that lists the super users.
pub const SUPER_USERS: &str = "super.users";
/// Config that allows access to resources without ACLs.
pub const OPEN_WITHOUT_ENTRIES: &str = "allow.everyone.if.no.acl.found";

/// The super users, and the default for resources without ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessPolicy {
    super_users: BTreeSet<String>,
    /// Whether resources without ACLs are open to every principal.
    pub is_open: bool,
}

impl AccessPolicy {
    /// Parses `super.users` and `allow.everyone.if.no.acl.found`. Pass `None` for an unset config.
    ///
    /// # Errors
    /// Returns a message that names the invalid principal.
    pub fn parse(super_users: Option<&str>, is_open: Option<&str>) -> Result<AccessPolicy, String> {
        let mut policy = AccessPolicy {
            is_open: is_open.is_some_and(|text| text.trim().eq_ignore_ascii_case("true")),
            ..Self::default()
        };
        for user in super_users.unwrap_or_default().split(';').map(str::trim).filter(|user| !user.is_empty()) {
            if !user.contains(':') {
                return Err(format!(
                    "{SUPER_USERS}: invalid principal `{user}`: use TYPE:NAME, such as User:admin, and separate \
                     principals with semicolons"
                ));
            }
            policy.super_users.insert(user.to_owned());
        }
        Ok(policy)
    }

    /// Returns whether a principal is a super user.
    pub fn is_super_user(&self, principal: &Principal) -> bool {
        let is_match = |user: &String| user.split_once(':') == Some((&principal.kind, &principal.name));
        self.super_users.iter().any(is_match)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn super_users_are_split_on_semicolons_not_commas() {
        let policy = AccessPolicy::parse(Some("User:CN=a,O=b; User:admin ;"), Some(" TRUE ")).unwrap();
        let is_super = |name: &str| policy.is_super_user(&Principal { kind: "User".into(), name: name.into() });
        assert!(is_super("CN=a,O=b") && is_super("admin") && !is_super("a"));
        assert!(policy.is_open);
        assert_eq!(AccessPolicy::parse(None, None), Ok(AccessPolicy::default()));
        assert!(AccessPolicy::parse(Some("admin"), None).unwrap_err().contains("`admin`"));
    }
}
