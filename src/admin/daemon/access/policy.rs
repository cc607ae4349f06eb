//! The authenticator of `logbus admin`, which combines the configured methods.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::login::{Login, Source, Via};
use super::password_file::FileUser;
use super::{Attempt, Authenticator, ClusterGrant, Credentials, GrantTable, Identity, KafkaLogin, Oidc, PasswordFile};
use super::{LdapLogin, SignInMethod, UserOrigin, unauthorized};
use super::{McpTokenFile, mcp_tokens};
use crate::{ApiResult, Problem};
use logbus_client::BoxFuture;
use logbus_grants::{Grant, Role};

/// The minimum time that a failed password check takes. It slows down guessing, and hides which method knows the user.
const FAILURE_DELAY: Duration = Duration::from_millis(500);
/// Maximum length of a user name or a password, in bytes.
const MAX_LEN: usize = 1024;

/// The authentication methods of a daemon, and the grants of its users.
#[derive(Default)]
pub struct AccessPolicy {
    /// The grants.
    pub grants: GrantTable,
    /// Users with a password of the daemon's own. Their passwords are never sent to a cluster or a directory.
    pub password_file: Option<PasswordFile>,
    /// Users who sign in with their Kafka credentials.
    pub kafka: Option<KafkaLogin>,
    /// Users of an LDAP directory.
    pub ldap: Option<LdapLogin>,
    /// Users of an OpenID Connect provider.
    pub oidc: Option<Oidc>,
    /// The read-only tokens of assistants.
    pub mcp_tokens: Option<McpTokenFile>,
    /// Whether `/metrics` needs no credentials.
    pub has_public_metrics: bool,
}

impl AccessPolicy {
    async fn identify(&self, Attempt { credentials, path, .. }: Attempt<'_>, via: Via) -> ApiResult<Identity> {
        // Without any method, an Authorization header can only be meant for a proxy in front of the daemon.
        match (credentials.filter(|_| !self.methods().is_empty()), &self.oidc) {
            (None, _) => {
                let is_public = self.has_public_metrics && path == "/metrics";
                let for_metrics = is_public.then(|| ClusterGrant::everywhere(Grant::of(Role::Viewer)));
                let identity = Identity::new(None, self.grants.anonymous.iter().cloned().chain(for_metrics));
                if identity.grants.is_empty() {
                    Err(self.not_accepted("authentication required"))
                } else {
                    Ok(identity)
                }
            }
            (Some(Credentials::Password { user, password }), _) if self.accepts_passwords() => {
                if let Some(cause) = invalid_input(user, password) {
                    if self.ldap.is_some() {
                        LdapLogin::log_invalid_input(cause);
                    }
                    return Err(wrong_password());
                }

                let earliest_failure = Instant::now() + FAILURE_DELAY;
                let checked = self.check_password(user, password, via).await;
                if checked.is_err() {
                    sleep_until(earliest_failure).await;
                }
                checked
            }
            (Some(Credentials::Token(token)), Some(oidc)) => oidc.check_bearer(token).await,
            (Some(_), _) => Err(self.not_accepted("authentication failed")),
        }
    }

    async fn check_password(&self, user: &str, password: &str, via: Via) -> ApiResult<Identity> {
        let has_other_method = self.kafka.is_some() || self.ldap.is_some();
        if let Some(file) = &self.password_file
            && (!has_other_method || file.has_user(user)?)
        {
            return self.file_identity(file.verify(user, password).await?.ok_or_else(wrong_password)?);
        }
        if let Some(ldap) = &self.ldap {
            return self.check_ldap_name(ldap.verify(user, password, via, &self.grants, Instant::now()).await?);
        }

        let kafka = self.kafka.as_ref().ok_or_else(wrong_password)?;
        let kafka_user = kafka.verify(user, password).await?.ok_or_else(wrong_password)?;
        Ok(Identity { kafka_user: Some(kafka_user), ..self.grants.identity(user, UserOrigin::Named, &[])? })
    }

    async fn check_login(&self, Login(source): &Login) -> ApiResult<Identity> {
        match (source, &self.password_file, &self.ldap) {
            (Source::PasswordFile(user), Some(file), _) if file.still_has(user)? => {
                self.file_identity(Arc::clone(user))
            }
            (Source::Ldap(bind), _, Some(ldap)) => {
                self.check_ldap_name(ldap.resume(bind, &self.grants, Instant::now()).await?)
            }
            _ => Err(login_ended()),
        }
    }

    fn file_identity(&self, user: Arc<FileUser>) -> ApiResult<Identity> {
        let identity = self.grants.identity(&user.name, UserOrigin::Named, &[])?;
        Ok(Identity { login: Some(Login(Source::PasswordFile(user))), ..identity })
    }

    fn check_ldap_name(&self, identity: Identity) -> ApiResult<Identity> {
        // The directory also finds `ann` as `Ann`, which must not give it a name that the password file owns.
        if let (Some(file), Some(name)) = (&self.password_file, &identity.user)
            && file.has_user(name)?
        {
            LdapLogin::log_name_conflict(name);
            return Err(wrong_password());
        }
        Ok(identity)
    }

    /// Returns whether users can sign in with a password.
    pub const fn accepts_passwords(&self) -> bool {
        self.password_file.is_some() || self.kafka.is_some() || self.ldap.is_some()
    }

    fn not_accepted(&self, what: &str) -> Problem {
        let accepted = match (self.accepts_passwords(), self.oidc.is_some()) {
            (true, true) => "a user name and password (HTTP Basic), or a Bearer token from the identity provider",
            (true, false) => "a user name and password (HTTP Basic)",
            (false, _) => "a Bearer token from the identity provider",
        };
        unauthorized(format!("{what}: sign in to the console, or send {accepted}"))
    }
}

/// Returns why no method may be given these credentials.
fn invalid_input(user: &str, password: &str) -> Option<&'static str> {
    if user.is_empty() || password.is_empty() {
        Some("the user name or password is empty")
    } else if user.len() > MAX_LEN || password.len() > MAX_LEN {
        Some("the user name or password is too long")
    } else if user.contains('\0') || password.contains('\0') {
        // NUL separates the fields of SASL/PLAIN, and ends a password in other bcrypt implementations.
        Some("the user name or password contains a NUL character")
    } else {
        None
    }
}

pub(super) fn login_ended() -> Problem {
    unauthorized("the sign-in has ended, because the user's password or account has changed; sign in again")
}

pub(super) fn wrong_password() -> Problem {
    unauthorized("authentication failed: the user name or password is wrong")
}

impl Authenticator for AccessPolicy {
    fn authenticate<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>> {
        Box::pin(self.identify(attempt, Via::Header))
    }

    fn sign_in<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, ApiResult<Identity>> {
        Box::pin(self.identify(attempt, Via::Form))
    }

    fn resume<'a>(&'a self, login: &'a Login) -> BoxFuture<'a, ApiResult<Identity>> {
        Box::pin(self.check_login(login))
    }

    fn check_mcp_token(&self, token: &str) -> ApiResult<Identity> {
        mcp_tokens::check(self, token)
    }

    fn requires_credentials(&self) -> bool {
        self.grants.anonymous.is_empty()
    }

    fn methods(&self) -> Vec<SignInMethod> {
        let password = self.accepts_passwords().then_some(SignInMethod::Password);
        password.into_iter().chain(self.oidc.as_ref().map(|_| SignInMethod::Oidc)).collect()
    }

    fn oidc(&self) -> Option<&Oidc> {
        self.oidc.as_ref()
    }

    fn grant_table(&self) -> Option<&GrantTable> {
        Some(&self.grants)
    }
}
