//! Read-only tokens with which an assistant calls the MCP tools.
//!
//! The token file has one line for each token: `sha256:DIGEST USER`, with the digest in hexadecimal. A token has 256
//! random bits, so a fast hash is enough. Deleting a line revokes its token.

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use axum::extract::MatchedPath;
use axum::http::request::Parts;
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};

use super::credentials::random_token;
use super::grants::UserOrigin;
use super::permissions::MCP_ROUTE;
use super::{AccessPolicy, Authenticator, ClusterGrant, Credentials, GrantTable, Identity, unauthorized, unavailable};
use crate::file_version::FileVersion;
use crate::{ApiResult, Daemon, McpTools, Problem};
use logbus_client::text_file::{decoded, read_text, reason};
use logbus_grants::{Grant, Role};

/// The start of every token. It keeps a token away from the other methods, and lets secret scanners find one.
const PREFIX: &str = "logbus_mcp_";
const ALGORITHM: &str = "sha256:";
const DIGEST_DIGITS: usize = 64;
/// The number of digits at the start of a digest that identify its token in the audit log.
const ID_DIGITS: usize = 8;

/// Marks a request that an MCP tool sends inside the daemon. A client cannot set an extension.
#[derive(Clone, Copy)]
pub(crate) struct ToolRequest;

/// The user of each token, by its digest.
type Users = HashMap<String, String>;

/// A token file, which is reloaded when it changes.
pub struct McpTokenFile {
    path: PathBuf,
    /// The users, or `None` while the file is unusable.
    loaded: Mutex<(FileVersion, Option<Users>)>,
}

impl McpTokenFile {
    /// Reads a token file, which may be empty.
    ///
    /// # Errors
    /// Returns a message if the file cannot be read, or has an invalid line.
    pub fn open(path: &Path) -> Result<McpTokenFile, String> {
        let loaded = Mutex::new((FileVersion::of(path), Some(load(path)?)));
        Ok(McpTokenFile { path: path.to_owned(), loaded })
    }

    fn user_of(&self, digest: &str) -> ApiResult<Option<String>> {
        let mut loaded = self.loaded.lock();
        let version = FileVersion::of(&self.path);
        if loaded.0 != version {
            // The previous tokens are not kept, because the edit may have been meant to revoke one.
            let users = load(&self.path)
                .inspect(|_| tracing::info!("reloaded the MCP token file {}", self.path.display()))
                .inspect_err(|error| tracing::error!("{error}; no MCP token is accepted until this is fixed"));
            *loaded = (version, users.ok());
        }

        let users = loaded.1.as_ref();
        let users = users.ok_or_else(|| unavailable("the MCP token file is unusable; see the log of logbus admin"))?;
        Ok(users.get(digest).cloned())
    }
}

/// A token that was just generated. Only its digest is stored.
#[derive(serde::Serialize)]
pub struct NewMcpToken {
    /// The user whose grants limit it.
    pub user: String,
    /// The start of its digest, which the audit log shows.
    pub id: String,
    /// The secret.
    pub token: String,
}

impl NewMcpToken {
    /// Generates a token.
    ///
    /// # Errors
    /// Returns a message if a line of the file cannot hold the user's name.
    pub fn generate(user: &str) -> Result<NewMcpToken, String> {
        if user.is_empty() || user.trim() != user || user.contains(char::is_control) {
            return Err("a user name must not be empty, start or end with a space, or have control characters".into());
        }

        let token = format!("{PREFIX}{}", random_token().map_err(Problem::into_message)?);
        Ok(NewMcpToken { user: user.to_owned(), id: hex_digest(&token)[..ID_DIGITS].to_owned(), token })
    }

    /// Adds the token to a token file, which is created if it does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be written, or is not a token file.
    pub fn append_to(&self, path: &Path) -> io::Result<()> {
        // Appending keeps the file's owner and mode, and cannot undo a concurrent revocation.
        let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let text = decoded(bytes)?;
        parse(&text).map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, cause))?;

        let line_break = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        let line = format!("{line_break}{ALGORITHM}{} {}\n", hex_digest(&self.token), self.user);
        file.write_all(line.as_bytes())?;
        file.sync_all()
    }
}

/// Returns the MCP token, if the credentials are one.
pub(super) fn find(credentials: Option<&Credentials>) -> Option<&str> {
    match credentials {
        Some(Credentials::Token(token)) if token.starts_with(PREFIX) => Some(token),
        _ => None,
    }
}

/// Returns the caller of a request that has an MCP token.
pub(super) fn authenticate(
    daemon: &Daemon,
    authenticator: &dyn Authenticator,
    request: &Parts,
    token: &str,
) -> ApiResult<Identity> {
    let is_endpoint = request.extensions.get::<MatchedPath>().is_some_and(|route| route.as_str() == MCP_ROUTE);
    if !is_endpoint && request.extensions.get::<ToolRequest>().is_none() {
        return Err(unauthorized("authentication failed: an MCP token is valid only for /mcp"));
    }

    let identity = authenticator.check_mcp_token(token)?;
    let offers_records = daemon.config().mcp == Some(McpTools::WithRecords);
    Ok(Identity::new(identity.user, identity.grants.iter().map(|grant| read_only(grant, offers_records))))
}

/// Returns the error of a daemon without a token file.
pub(super) fn not_configured() -> Problem {
    unauthorized("authentication failed: this daemon has no MCP token file")
        .with_hint("run `logbus admin` with --mcp-token-file FILE")
}

/// Returns the name under which a token is audited, with all the grants of its user.
pub(super) fn check(policy: &AccessPolicy, token: &str) -> ApiResult<Identity> {
    let file = policy.mcp_tokens.as_ref().ok_or_else(not_configured)?;
    let digest = hex_digest(token);
    let user = file.user_of(&digest)?;
    let user = user.ok_or_else(|| unauthorized("authentication failed: the MCP token is unknown or was revoked"))?;

    let is_in_password_file = || policy.password_file.as_ref().map_or(Ok(false), |file| file.has_user(&user));
    // A token has no Kafka credentials, so it acts with the daemon's principal, as the password file's users do.
    if policy.kafka.is_some() && !is_in_password_file()? {
        return Err(Problem::forbidden(format!(
            "an MCP token would bypass the Kafka ACLs of user {user}; with access.kafka, only users of the password \
             file can have tokens"
        )));
    }
    if policy.ldap.is_none() && policy.oidc.is_none() && !is_in_password_file()? {
        return Err(Problem::forbidden(format!("this MCP token belongs to {user}, who is not in the password file")));
    }

    let origin = if is_in_password_file()? { UserOrigin::Named } else { UserOrigin::Provider };
    let grants = identity_without_groups(&policy.grants, &user, origin)?.grants;
    Ok(Identity::new(Some(format!("{user} (MCP token {})", &digest[..ID_DIGITS])), grants.iter().cloned()))
}

/// Returns the identity of a user whose groups are unknown.
fn identity_without_groups(table: &GrantTable, user: &str, origin: UserOrigin) -> ApiResult<Identity> {
    // The entry of a group replaces `default`, and may grant less.
    if !table.groups.is_empty() && !table.users.contains_key(user) {
        return Err(Problem::forbidden(format!(
            "an MCP token has no groups; add user {user} to access.users in the configuration of logbus admin"
        )));
    }
    table.identity(user, origin, &[])
}

/// Returns the part of a grant that a token gets.
fn read_only(ClusterGrant { clusters, grant }: &ClusterGrant, offers_records: bool) -> ClusterGrant {
    let grant = Grant {
        can_read_records: offers_records && grant.can_read_records,
        can_read_traces: offers_records && grant.can_read_traces,
        resources: grant.resources.clone(),
        ..Grant::of(Role::Viewer)
    };
    ClusterGrant { clusters: clusters.clone(), grant }
}

fn hex_digest(token: &str) -> String {
    let bytes = digest(&SHA256, token.as_bytes());
    Vec::from_iter(bytes.as_ref().iter().map(|byte| format!("{byte:02x}"))).concat()
}

fn load(path: &Path) -> Result<Users, String> {
    let file = path.display();
    let text = read_text(path).map_err(|error| format!("cannot read the MCP token file {file}: {}", reason(&error)))?;
    parse(&text).map_err(|error| format!("MCP token file {file}: {error}"))
}

/// Parses the lines of the file. Errors quote none of them, because a line may hold a token in plain text.
fn parse(text: &str) -> Result<Users, String> {
    let is_digest = |text: &str| text.len() == DIGEST_DIGITS && text.bytes().all(|digit| digit.is_ascii_hexdigit());

    let mut users = Users::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }

        let fields = line.strip_prefix(ALGORITHM).and_then(|rest| rest.split_once(char::is_whitespace));
        let Some((digest, user)) = fields.filter(|(digest, _)| is_digest(digest)) else {
            return Err(format!("line {number} is not `{ALGORITHM}DIGEST USER`"));
        };
        // Otherwise, deleting one of the lines would not revoke the token.
        if users.insert(digest.to_ascii_lowercase(), user.trim().to_owned()).is_some() {
            return Err(format!("line {number} repeats the digest of an earlier line"));
        }
    }
    Ok(users)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use logbus_grants::Patterns;

    #[test]
    fn a_stored_file_still_opens() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/mcp-tokens/version-1.txt");
        let file = McpTokenFile::open(&path).unwrap();

        let user = |token: &str| file.user_of(&hex_digest(token)).unwrap();
        assert_eq!(user("logbus_mcp_first-sample").as_deref(), Some("ann"));
        assert_eq!(user("logbus_mcp_second-sample").as_deref(), Some("urn:example:Bob Lee"));
        assert_eq!(user("logbus_mcp_revoked-sample"), None);
    }

    #[test]
    fn a_token_is_appended_on_a_line_of_its_own_and_never_to_another_kind_of_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let new = NewMcpToken::generate("ann").unwrap();

        fs::write(&file, "# no line break").unwrap();
        new.append_to(file.path()).unwrap();
        assert_eq!(load(file.path()), Ok([(hex_digest(&new.token), "ann".to_owned())].into()));

        fs::write(&file, "ann:hunter2\n").unwrap();
        assert_eq!(new.append_to(file.path()).unwrap_err().to_string(), "line 1 is not `sha256:DIGEST USER`");
        assert_eq!(fs::read_to_string(&file).unwrap(), "ann:hunter2\n");
    }

    #[test]
    fn invalid_lines_and_names_are_rejected() {
        let line = format!("sha256:{}", hex_digest("token"));
        for text in [line.clone(), "sha256:abc ann".to_owned(), format!("{line} ann\n{line} bob")] {
            assert!(parse(&text).is_err(), "{text}");
        }
        for user in ["", " ann", "ann\nbob"] {
            assert!(NewMcpToken::generate(user).is_err(), "{user:?}");
        }
    }

    #[test]
    fn a_token_keeps_the_scope_of_a_grant_and_loses_its_changes() {
        let resources = Some(Patterns { topics: vec!["orders".to_owned()], ..Patterns::default() });
        let in_prod = |role, can_read| ClusterGrant {
            clusters: Some(vec!["prod".to_owned()]),
            grant: Grant {
                can_read_records: can_read,
                can_read_traces: can_read,
                resources: resources.clone(),
                ..Grant::of(role)
            },
        };

        assert_eq!(read_only(&in_prod(Role::Admin, true), true), in_prod(Role::Viewer, true));
        assert_eq!(read_only(&in_prod(Role::Admin, true), false), in_prod(Role::Viewer, false));
        assert_eq!(read_only(&in_prod(Role::Operator, false), true), in_prod(Role::Viewer, false));
    }

    #[test]
    fn the_default_grant_applies_only_if_no_group_could_replace_it() {
        let viewer = vec![ClusterGrant::everywhere(Grant::of(Role::Viewer))];
        let mut table = GrantTable { default: viewer.clone(), ..GrantTable::default() };
        assert!(identity_without_groups(&table, "ann", UserOrigin::Provider).is_ok());

        table.groups.insert("payments".to_owned(), viewer.clone());
        assert!(identity_without_groups(&table, "ann", UserOrigin::Provider).is_err());

        table.users.insert("ann".to_owned(), viewer);
        assert!(identity_without_groups(&table, "ann", UserOrigin::Provider).is_ok());
    }
}
