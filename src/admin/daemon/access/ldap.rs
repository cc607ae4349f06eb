//! Signing in with the password of an LDAP directory.
//!
//! Directories count failed binds, and a one-time password is valid only once, so the user's own bind is never used
//! as a poll. `passwords` decides when a password is sent, `bind` rechecks the account with the service account, and
//! `directory` makes the requests. This module maps the account to grants.

mod bind;
mod config;
mod directory;
mod dn;
mod entry;
mod failure;
mod filter;
mod password_policy;
mod passwords;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use tokio::time::Instant;

use self::bind::Account;
pub(super) use self::bind::LdapBind;
pub use self::config::LdapConfig;
use self::directory::Directory;
use self::dn::Dn;
use self::failure::{Failure, Step};
use self::passwords::Passwords;
use super::login::{Login, Source, Via};
use super::{GrantTable, Identity, UserOrigin};
use crate::ApiResult;

/// Maximum number of groups that a log line names.
const MAX_LOGGED_GROUPS: usize = 10;

/// Verifies passwords with an LDAP directory.
pub struct LdapLogin {
    directory: Arc<Directory>,
    /// The keys of `access.groups` that are DNs, each with its parsed form.
    granted_groups: Vec<(String, Dn)>,
    passwords: Arc<Passwords>,
}

impl LdapLogin {
    /// Validates the config. The directory is first contacted when a user signs in.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting.
    pub fn new(config: LdapConfig, grants: &GrantTable) -> Result<LdapLogin, String> {
        let granted_groups = grants.groups.keys().filter_map(|key| Some((key.clone(), Dn::parse(key)?))).collect();
        let directory = Arc::new(Directory::new(config)?);
        let passwords = Arc::new(Passwords::new(Arc::clone(&directory))?);
        Ok(LdapLogin { directory, granted_groups, passwords })
    }

    /// Checks that the directory can report every group that has a grant.
    ///
    /// # Errors
    /// Returns a message that names the first group that it cannot report.
    pub fn check_groups(&self, grants: &GrantTable) -> Result<(), String> {
        grants.groups.keys().try_for_each(|key| config::check_group(key, self.directory.group_base()))
    }

    /// Returns the user who has this password.
    pub(super) async fn verify(
        &self,
        user: &str,
        password: &str,
        via: Via,
        grants: &GrantTable,
        now: Instant,
    ) -> ApiResult<Identity> {
        let bind = self.passwords.verify(user, password, via, now).await?;
        self.resume(&bind, grants, now).await
    }

    /// Returns the user of an earlier bind, unless their account has changed since.
    pub(super) async fn resume(&self, bind: &Arc<LdapBind>, grants: &GrantTable, now: Instant) -> ApiResult<Identity> {
        let account = bind.account(&self.directory, now).await?;

        let memberships = self.granted_groups.iter().filter(|(_, dn)| account.groups.contains_key(dn));
        let groups: Vec<String> = memberships.map(|(key, _)| key.clone()).collect();
        let identity = grants.identity(&account.name, UserOrigin::Provider, &groups);
        let identity = identity.inspect_err(|_| log_missing_role(&account))?;
        Ok(Identity { login: Some(Login(Source::Ldap(Arc::clone(bind)))), ..identity })
    }

    /// Logs why credentials were refused without a request to the directory.
    pub(super) fn log_invalid_input(cause: &str) {
        Failure::rejected(Step::Input, cause).log();
    }

    /// Logs that a user of the directory was refused, because the password file has the same name.
    pub(super) fn log_name_conflict(user: &str) {
        Failure::rejected(Step::RoleMapping, format!("the name {user} belongs to a user in the password file")).log();
    }
}

fn log_missing_role(account: &Account) {
    let groups: Vec<&String> = account.groups.values().take(MAX_LOGGED_GROUPS).collect();
    let cause = format!(
        "user {} has no role; add the user to access.users, or one of their groups to access.groups (groups found: \
         {}) {groups:?}",
        account.name,
        account.groups.len()
    );
    Failure::rejected(Step::RoleMapping, cause).log();
}
