//! The requests to the directory's servers: searches with the service account, and the bind as a user.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ldap3::controls::{Control, ControlType, PagedResults};
use ldap3::{Ldap, LdapConnAsync, LdapError, LdapResult};
use ldap3::{Scope, SearchEntry, SearchOptions, SearchResult};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::config::{GroupSearch, LdapConfig, Server, UserSearch};
use super::dn::Dn;
use super::entry::UserEntry;
use super::failure::{Failure, Refusal, Step, describe};
use super::password_policy::{self, Notice};
use crate::file_version::FileVersion;
use logbus_client::Secret;
use logbus_model::TimestampMs;

/// Result codes (RFC 4511, appendix A).
const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const INVALID_CREDENTIALS: u32 = 49;
/// The result codes with which directories refuse a locked or disabled account: `constraintViolation`,
/// `inappropriateAuthentication`, `insufficientAccessRights` and `unwillingToPerform`.
const ACCOUNT_REJECTIONS: [u32; 4] = [19, 48, 50, 53];
/// Requests entries without their attributes (RFC 4511, section 4.5.1.8).
const NO_ATTRIBUTES: &str = "1.1";

/// Maximum number of groups of one user.
const MAX_GROUPS: u16 = 2_000;
/// The number of groups in one page (RFC 2696). It is below the default limits of OpenLDAP and Active Directory.
const PAGE_SIZE: i32 = 250;
/// Maximum number of members whose groups are found with one search.
const MEMBERS_PER_SEARCH: usize = 50;

/// A directory with a valid config.
pub(super) struct Directory {
    servers: Vec<Server>,
    /// The index of the server to try first. It moves on when that server fails.
    preferred: AtomicUsize,
    bind_dn: String,
    bind_password: Secret,
    /// For each server, the version of that password which it has rejected. Every request needs this bind, so repeating a
    /// rejected one would lock the account within seconds. The lock keeps concurrent binds from all being rejected.
    service_rejections: Vec<Mutex<Option<PasswordVersion>>>,
    users: UserSearch,
    groups: Option<GroupSearch>,
    timeout: Duration,
}

/// Identifies the service account's password without holding it.
#[derive(PartialEq, Eq)]
enum PasswordVersion {
    Fixed,
    File(FileVersion),
}

/// The outcome of a bind as a user.
pub(super) enum Verdict {
    Accepted {
        is_grace_login: bool,
    },
    /// The password is wrong, or cannot be used any more.
    Rejected(Failure),
    /// The bind failed, but the password may be right: the account is locked, or the response was lost.
    Undecided(Failure),
}

impl Directory {
    pub(super) fn new(config: LdapConfig) -> Result<Directory, String> {
        config.check_service_account()?;
        let servers = config.servers()?;

        Ok(Directory {
            service_rejections: servers.iter().map(|_| Mutex::default()).collect(),
            servers,
            preferred: AtomicUsize::new(0),
            users: config.user_search()?,
            groups: config.group_search()?,
            timeout: config.checked_timeout()?,
            bind_dn: config.bind_dn,
            bind_password: config.bind_password,
        })
    }

    pub(super) fn group_base(&self) -> Option<&str> {
        self.groups.as_ref().map(|search| search.base.as_str())
    }

    /// Returns a user's entry, and the connection on which their password can be verified.
    pub(super) async fn find_user(&self, user: &str) -> Result<(Connection<'_>, UserEntry), Failure> {
        let (connection, entry, _) = self.read(user, None).await?;
        Ok((connection, entry))
    }

    /// Returns a user's entry and groups.
    pub(super) async fn read_account(&self, user: &str) -> Result<(UserEntry, BTreeMap<Dn, String>), Failure> {
        let (connection, entry, groups) = self.read(user, self.groups.as_ref()).await?;
        connection.close().await;
        Ok((entry, groups))
    }

    /// Reads from the first server that responds. No user's password is sent here, so any step can be repeated.
    async fn read(
        &self,
        user: &str,
        groups: Option<&GroupSearch>,
    ) -> Result<(Connection<'_>, UserEntry, BTreeMap<Dn, String>), Failure> {
        let first = self.preferred.load(Ordering::Relaxed);
        let mut index = first;
        loop {
            let next = self.after(index);
            match self.read_from(index, user, groups).await {
                Err(failure) if failure.is_connection_failure() && next != first => {
                    failure.log_failover(&self.servers[next].url);
                    index = next;
                }
                result => return result,
            }
        }
    }

    async fn read_from(
        &self,
        index: usize,
        user: &str,
        groups: Option<&GroupSearch>,
    ) -> Result<(Connection<'_>, UserEntry, BTreeMap<Dn, String>), Failure> {
        let server = &self.servers[index];
        let target = Target { directory: self, index, deadline: Instant::now() + self.timeout };
        let connect = LdapConnAsync::with_settings(server.settings.clone(), &server.url);
        let (driver, ldap) = target.run(Step::Connect, connect).await?;
        // The task ends with the connection. An error in it also fails the pending request, which reports it.
        let deadline = target.deadline;
        logbus_tasks::spawn(async move { drop(timeout_at(deadline, driver.drive()).await) });

        let mut connection = Connection { target, ldap };
        match connection.read(user, groups).await {
            Ok((entry, groups)) => Ok((connection, entry, groups)),
            Err(failure) => {
                connection.close().await;
                Err(failure)
            }
        }
    }

    fn after(&self, index: usize) -> usize {
        (index + 1) % self.servers.len()
    }
}

/// The server of one connection, and the time by which it must have responded to all requests.
#[derive(Clone, Copy)]
struct Target<'a> {
    directory: &'a Directory,
    index: usize,
    deadline: Instant,
}

impl Target<'_> {
    fn url(&self) -> &str {
        &self.directory.servers[self.index].url
    }

    /// Waits for the response to a request. Without one, later connections start with the next server.
    async fn run<T>(&self, step: Step, request: impl Future<Output = Result<T, LdapError>>) -> Result<T, Failure> {
        let cause = match timeout_at(self.deadline, request).await {
            Ok(Ok(response)) => return Ok(response),
            // At the deadline, the connection's task may end first and so cause an error.
            Ok(Err(error)) if Instant::now() < self.deadline => describe(&error),
            _ => format!("no response within {:?}", self.directory.timeout),
        };

        self.directory.preferred.store(self.directory.after(self.index), Ordering::Relaxed);
        Err(Failure::of_connection(step, format!("{}: {cause}", self.url())))
    }

    fn error(&self, step: Step, result: &LdapResult) -> Failure {
        Failure::unavailable(step, format!("{}: the directory returned {result}", self.url()))
    }

    fn check_success(&self, step: Step, result: &LdapResult) -> Result<(), Failure> {
        if result.rc == SUCCESS { Ok(()) } else { Err(self.error(step, result)) }
    }
}

/// A connection to one server.
pub(super) struct Connection<'a> {
    target: Target<'a>,
    ldap: Ldap,
}

impl Connection<'_> {
    /// Sends a user's password, and closes the connection. No other server is tried, because the directory may have
    /// counted a failure or used up a one-time password even if its response is lost.
    pub(super) async fn bind_user(mut self, dn: &str, password: &str) -> Verdict {
        // A bind without a password is anonymous, and can succeed for any DN (RFC 4513, section 5.1.2).
        if password.is_empty() {
            return Verdict::Rejected(Failure::rejected(Step::Input, "the password is empty"));
        }

        let target = self.target;
        let bind = self.ldap.with_controls(password_policy::request()).simple_bind(dn, password);
        let response = target.run(Step::UserBind, bind).await;
        self.close().await;
        let result = match response {
            Ok(result) => result,
            Err(failure) => return Verdict::Undecided(failure),
        };

        let must_change = |reason: &str| {
            let cause = format!("the password of {dn} {reason}, and must be changed");
            Verdict::Rejected(Failure::new(Step::UserBind, cause, Refusal::PasswordMustChange))
        };
        let rejected = || Failure::rejected(Step::UserBind, format!("the directory rejected {dn} with {result}"));
        match (result.rc, password_policy::notice(&result.ctrls)) {
            (_, Some(Notice::Expired)) => must_change("has expired"),
            (_, Some(Notice::ChangeAfterReset)) => must_change("was reset"),
            (_, Some(Notice::Locked)) => {
                Verdict::Undecided(Failure::rejected(Step::UserBind, format!("{dn} is locked")))
            }
            (SUCCESS, notice) => Verdict::Accepted { is_grace_login: notice == Some(Notice::GraceLogin) },
            (INVALID_CREDENTIALS, _) => Verdict::Rejected(rejected()),
            (code, _) if ACCOUNT_REJECTIONS.contains(&code) => Verdict::Undecided(rejected()),
            _ => Verdict::Undecided(target.error(Step::UserBind, &result)),
        }
    }

    pub(super) async fn close(mut self) {
        // A failure to close the connection changes no result.
        drop(timeout_at(self.target.deadline, self.ldap.unbind()).await);
    }

    async fn read(
        &mut self,
        user: &str,
        search: Option<&GroupSearch>,
    ) -> Result<(UserEntry, BTreeMap<Dn, String>), Failure> {
        self.bind_service_account().await?;
        let entry = self.find_user(user).await?;
        let groups = match search {
            Some(search) => self.find_groups(search, &entry).await?,
            None => BTreeMap::new(),
        };
        Ok((entry, groups))
    }

    async fn bind_service_account(&mut self) -> Result<(), Failure> {
        let Target { directory, index, .. } = self.target;
        let lock = async { Ok(directory.service_rejections[index].lock().await) };
        let mut last_rejection = self.target.run(Step::ServiceBind, lock).await?;

        let version = match &directory.bind_password {
            Secret::Text(_) => PasswordVersion::Fixed,
            Secret::File(path) => PasswordVersion::File(FileVersion::of(path)),
        };
        if last_rejection.as_ref() == Some(&version) {
            let cause = format!(
                "{} has rejected access.ldap.bind_password with invalidCredentials; it is sent again when its file \
                 changes, or after a restart",
                self.target.url()
            );
            return Err(Failure::unavailable(Step::ServiceBind, cause));
        }

        let password = directory.bind_password.read("access.ldap.bind_password");
        let password = password.map_err(|cause| Failure::unavailable(Step::ServiceBind, cause))?;

        let result = self.target.run(Step::ServiceBind, self.ldap.simple_bind(&directory.bind_dn, &password)).await?;
        *last_rejection = (result.rc == INVALID_CREDENTIALS).then_some(version);
        self.target.check_success(Step::ServiceBind, &result)
    }

    async fn find_user(&mut self, user: &str) -> Result<UserEntry, Failure> {
        let UserSearch { base, filter, attribute } = &self.target.directory.users;
        let attributes = UserEntry::attributes(attribute);
        // A second entry is enough to know that the name is ambiguous.
        let (entries, result) = self.search(Step::UserSearch, base, &filter.render(user, ""), &attributes, 2).await?;

        if entries.len() > 1 || result.rc == SIZE_LIMIT_EXCEEDED {
            let names: Vec<&str> = entries.iter().map(|entry| entry.dn.as_str()).collect();
            let cause = format!("more than one entry matches user_filter: {}", names.join("; "));
            return Err(Failure::rejected(Step::UserSearch, cause));
        }
        self.target.check_success(Step::UserSearch, &result)?;

        // A bind with an empty DN could be anonymous.
        match entries.first().filter(|entry| !entry.dn.is_empty()) {
            Some(entry) => UserEntry::parse(entry, attribute, TimestampMs::now()),
            None => Err(Failure::rejected(Step::UserSearch, format!("no entry below {base} matches user_filter"))),
        }
    }

    /// Reads the groups level by level. Each group is visited once, so a cycle ends the search.
    async fn find_groups(&mut self, search: &GroupSearch, user: &UserEntry) -> Result<BTreeMap<Dn, String>, Failure> {
        let mut groups = BTreeMap::new();
        let mut members = vec![user.dn.clone()];

        for _ in 0..search.depth {
            let mut new_groups = Vec::new();
            for chunk in members.chunks(MEMBERS_PER_SEARCH) {
                for text in self.find_direct_groups(search, &user.name, chunk).await? {
                    let Some(dn) = Dn::parse(&text) else {
                        return Err(Failure::unavailable(Step::GroupSearch, format!("`{text}` is not a valid DN")));
                    };
                    if groups.insert(dn, text.clone()).is_none() {
                        new_groups.push(text);
                    }
                }
                check_group_count(&user.name, groups.len())?;
            }
            members = new_groups;
        }
        Ok(groups)
    }

    /// Returns the DNs of the groups that contain any of these DNs.
    async fn find_direct_groups(
        &mut self,
        search: &GroupSearch,
        user: &str,
        members: &[String],
    ) -> Result<Vec<String>, Failure> {
        let filters: Vec<String> = members.iter().map(|member| search.filter.render(user, member)).collect();
        let filter = format!("(|{})", filters.concat());

        let mut groups = Vec::new();
        let mut cookie = Vec::new();
        loop {
            self.ldap.with_controls(PagedResults { size: PAGE_SIZE, cookie });
            let (entries, result) =
                self.search(Step::GroupSearch, &search.base, &filter, &[NO_ATTRIBUTES], MAX_GROUPS + 1).await?;
            groups.extend(entries.into_iter().map(|entry| entry.dn));
            check_group_count(user, groups.len())?;

            // A partial list is not safe: a user without a listed group gets the default grants, which may be wider.
            if result.rc == SIZE_LIMIT_EXCEEDED {
                let cause = format!(
                    "{} returns at most {} entries to the service account, and user {user} is in more groups; raise \
                     that limit (size.prtotal in OpenLDAP), or narrow group_base or group_filter",
                    self.target.url(),
                    groups.len()
                );
                return Err(Failure::unavailable(Step::GroupSearch, cause));
            }
            self.target.check_success(Step::GroupSearch, &result)?;

            cookie = next_page(&result);
            if cookie.is_empty() {
                return Ok(groups);
            }
        }
    }

    /// Searches a subtree. Referrals are not followed, because that would send passwords to other servers.
    async fn search(
        &mut self,
        step: Step,
        base: &str,
        filter: &str,
        attributes: &[&str],
        max_entries: u16,
    ) -> Result<(Vec<SearchEntry>, LdapResult), Failure> {
        let options = SearchOptions::new().sizelimit(i32::from(max_entries));
        let attributes: Vec<String> = attributes.iter().map(|&attribute| attribute.to_owned()).collect();
        let search = self.ldap.with_search_options(options).search(base, Scope::Subtree, filter, attributes);
        let SearchResult(entries, result) = self.target.run(step, search).await?;
        Ok((entries.into_iter().map(SearchEntry::construct).collect(), result))
    }
}

fn check_group_count(user: &str, count: usize) -> Result<(), Failure> {
    if count > usize::from(MAX_GROUPS) {
        let cause = format!("user {user} is in more than {MAX_GROUPS} groups; narrow group_filter");
        return Err(Failure::unavailable(Step::GroupSearch, cause));
    }
    Ok(())
}

/// Returns the cookie for the next page. It is empty after the last page, and if the server does not page.
fn next_page(result: &LdapResult) -> Vec<u8> {
    let cookie = result.ctrls.iter().find_map(|control| match control {
        Control(Some(ControlType::PagedResults), raw) if raw.val.is_some() => Some(raw.parse::<PagedResults>().cookie),
        _ => None,
    });
    cookie.unwrap_or_default()
}
