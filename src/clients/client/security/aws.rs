//! Temporary AWS credentials from STS, IAM Identity Center (SSO), a container endpoint or instance metadata.
//!
//! `logbus_credentials::aws` selects an [`Identity`], and a [`Provider`] gets its credentials with the providers of
//! Apache `reqsign`. Their default chain is not used, because it continues with another identity after some errors.
//! The caller supplies HTTP and commands as a [`Host`], and caches the result.

mod context;

use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use logbus_credentials::aws::{AwsKey, CredentialSource, Identity, Role, parse_process_output};
use logbus_model::TimestampMs;
use reqsign_aws_v4::{
    AssumeRoleCredentialProvider, AssumeRoleWithWebIdentityCredentialProvider, Credential, ECSCredentialProvider,
    IMDSv2CredentialProvider, RequestSigner, SSOCredentialProvider, StaticCredentialProvider,
};
use reqsign_core::{Context, ProvideCredentialDyn, Signer};

use context::Transport;

/// The pauses between the attempts after a transient error.
const BACKOFF: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// The value of `awsStsRegion` for the global endpoint, and the region that its requests are signed for.
const GLOBAL: &str = "aws-global";
const GLOBAL_SIGNING_REGION: &str = "us-east-1";

/// The addresses of the ECS agent and the EKS Pod Identity agent.
const AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"];

/// A boxed future that fails with a message.
pub(crate) type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 'a>>;

/// A request to AWS.
pub(crate) type Request = http::Request<Bytes>;

/// A key and its expiry time, if it has one.
pub(crate) type Expiring = (AwsKey, Option<TimestampMs>);

/// The place where a service runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    /// On the network, possibly behind a proxy.
    Remote,
    /// On this machine or its hypervisor. A proxy would return the credentials of another machine.
    Local,
}

/// Access to the network and to processes.
pub(crate) trait Host: Send + Sync {
    /// Sends a request without following redirects, and returns the status and the body.
    fn send(&self, request: Request, location: Location) -> Pending<'_, (u16, Vec<u8>)>;
    /// Runs a shell command and returns its output.
    fn run<'a>(&'a self, command: &'a str) -> Pending<'a, Vec<u8>>;
}

/// An identity, and the settings that select the endpoints for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Config {
    /// The identity.
    pub identity: Identity,
    /// The profile whose `endpoint_url` and `services` apply.
    pub profile: String,
    /// The region of the STS endpoint.
    pub sts_region: String,
    /// The endpoint that replaces the SSO portal.
    pub sso_endpoint: Option<String>,
    /// The endpoint that replaces SSO's OIDC service.
    pub sso_oidc_endpoint: Option<String>,
}

/// Gets the credentials of one identity.
pub(crate) struct Provider {
    config: Config,
    host: Arc<dyn Host>,
    /// Holds the SSO token after a refresh, which is not written back to the cache of the AWS CLI.
    sso: SSOCredentialProvider,
}

impl Provider {
    /// Creates a provider. Nothing is sent yet.
    pub fn new(config: Config, host: Arc<dyn Host>) -> Provider {
        Provider { config, host, sso: SSOCredentialProvider::new() }
    }

    /// Gets new credentials. Token files are read again, because they are rotated.
    pub fn fetch(&self) -> Pending<'_, Expiring> {
        self.credentials_of(&self.config.identity)
    }

    fn credentials_of<'a>(&'a self, identity: &'a Identity) -> Pending<'a, Expiring> {
        Box::pin(async move {
            match identity {
                Identity::Local(CredentialSource::Key(key)) => Ok((key.clone(), None)),
                Identity::Local(CredentialSource::Command(command)) => {
                    let parsed = self.host.run(command).await.and_then(|output| parse_process_output(&output));
                    parsed.map_err(|why| format!("credential_process failed: {why}"))
                }
                Identity::Role(role, source) => {
                    let (key, _) = self.credentials_of(source).await?;
                    self.assume_role(role, &key).await.map_err(|why| format!("cannot assume {}: {why}", role.arn))
                }
                Identity::WebIdentity(role, file) => {
                    let assumed = self.web_identity(role, file).await;
                    assumed.map_err(|why| format!("cannot assume {} with a web identity token: {why}", role.arn))
                }
                Identity::Sso(profile) => {
                    let provider = self.sso.clone().with_profile(profile);
                    self.call(&provider, &self.transport(Location::Remote)).await.map_err(|why| {
                        let why = why.split(". Please run").next().unwrap_or_default();
                        format!("SSO failed: {why}; to sign in, run `aws sso login --profile {profile}`")
                    })
                }
                Identity::Container { url, token_file } => {
                    let fetched = self.container(url, token_file.as_deref()).await;
                    fetched.map_err(|why| format!("the container credentials endpoint failed: {why}"))
                }
                Identity::Instance(endpoint) => {
                    let provider = endpoint.iter().fold(IMDSv2CredentialProvider::new(), |p, url| p.with_endpoint(url));
                    self.call(&provider, &self.transport(Location::Local)).await.map_err(|why| {
                        format!(
                            "the instance metadata service failed: {why}; outside EC2, set AWS_PROFILE, or \
                             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                        )
                    })
                }
            }
        })
    }

    fn transport(&self, location: Location) -> Transport {
        Transport::new(Arc::clone(&self.host), location, self.config.clone())
    }

    /// Returns the region to sign for, and whether to use its own endpoint.
    fn sts_region(&self) -> (&str, bool) {
        match self.config.sts_region.as_str() {
            GLOBAL => (GLOBAL_SIGNING_REGION, false),
            region => (region, true),
        }
    }

    async fn assume_role(&self, role: &Role, key: &AwsKey) -> Result<Expiring, String> {
        let (transport, (region, is_regional)) = (self.transport(Location::Remote), self.sts_region());
        let mut source = StaticCredentialProvider::new(&key.id, &key.secret);
        if let Some(token) = &key.session {
            source = source.with_session_token(token);
        }
        let signer = Signer::new(transport.context(), source, RequestSigner::new("sts", region));
        let mut provider = AssumeRoleCredentialProvider::new(role.arn.clone(), signer)
            .with_role_session_name(role.session_name.clone())
            .with_region(region.to_owned());
        if is_regional {
            provider = provider.with_regional_sts_endpoint();
        }
        if let Some(id) = &role.external_id {
            provider = provider.with_external_id(id.clone());
        }
        if let Some(seconds) = role.duration_seconds {
            provider = provider.with_duration_seconds(seconds);
        }
        self.call(&provider, &transport).await
    }

    async fn web_identity(&self, role: &Role, file: &str) -> Result<Expiring, String> {
        let (region, is_regional) = self.sts_region();
        let mut provider = AssumeRoleWithWebIdentityCredentialProvider::new()
            .with_role_arn(&role.arn)
            .with_role_session_name(role.session_name.clone())
            .with_subject_token(read_token(file)?)
            .with_region(region.to_owned());
        if is_regional {
            provider = provider.with_regional_sts_endpoint();
        }
        if let Some(seconds) = role.duration_seconds {
            provider = provider.with_duration_seconds(seconds);
        }
        self.call(&provider, &self.transport(Location::Remote)).await
    }

    async fn container(&self, url: &str, token_file: Option<&str>) -> Result<Expiring, String> {
        let location = container_location(url)?;
        let mut provider = ECSCredentialProvider::new().with_endpoint(url);
        if let Some(file) = token_file {
            provider = provider.with_auth_token(read_token(file)?);
        }
        self.call(&provider, &self.transport(location)).await
    }

    /// Calls a provider, and repeats the call after a transient error.
    async fn call(
        &self,
        provider: &dyn ProvideCredentialDyn<Credential = Credential>,
        transport: &Transport,
    ) -> Result<Expiring, String> {
        let context: Context = transport.context();
        let mut pauses = BACKOFF.into_iter();
        loop {
            let error = match provider.provide_credential_dyn(&context).await {
                Ok(credential) => return credential.and_then(expiring).ok_or_else(|| "it returned no key".to_owned()),
                Err(error) => error,
            };
            // `reqsign` drops the cause of a failed request.
            let cause = transport.take_failure();
            // Outside AWS nothing listens at a local endpoint, and the user should learn that at once.
            let is_absent = cause.is_some() && transport.location() == Location::Local;
            match pauses.next().filter(|_| error.is_retryable() && !is_absent) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Err(cause.unwrap_or_else(|| first_line(&error.to_string()))),
            }
        }
    }
}

fn expiring(credential: Credential) -> Option<Expiring> {
    let Credential { access_key_id: id, secret_access_key: secret, session_token: session, expires_in } = credential;
    let expires = expires_in.map(|at| TimestampMs(at.as_second() * 1000));
    (!id.is_empty() && !secret.is_empty()).then_some((AwsKey { id, secret, session }, expires))
}

fn read_token(path: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("cannot read {path}: {error}"))?;
    Ok(text.trim().to_owned())
}

/// Shortens a service's message. After a signature error, the further lines repeat the request with its session token.
fn first_line(message: &str) -> String {
    const MAX_LEN: usize = 500;
    let line = message.lines().next().unwrap_or_default();
    logbus_model::visible_line(&line[..line.floor_char_boundary(MAX_LEN)]).into_owned()
}

/// Accepts plain HTTP only for a local agent, as the AWS SDKs do, because the request carries a token.
fn container_location(url: &str) -> Result<Location, String> {
    let invalid = || "its URL must be https, or http to a loopback address or to the agent of ECS or EKS".to_owned();
    let uri: http::Uri = url.parse().map_err(|_| invalid())?;
    let authority = uri.authority().filter(|authority| !authority.as_str().contains('@')).ok_or_else(invalid)?;
    let host = authority.host().trim_matches(['[', ']']);
    let is_local =
        host == "localhost" || AGENTS.contains(&host) || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    match uri.scheme_str() {
        Some("http" | "https") if is_local => Ok(Location::Local),
        Some("https") => Ok(Location::Remote),
        _ => Err(invalid()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_token_is_sent_in_the_clear_only_to_a_local_agent() {
        for url in ["http://127.0.0.1:8/a", "http://localhost/a", "http://[::1]:8/"] {
            assert_eq!(container_location(url), Ok(Location::Local), "{url}");
        }
        assert_eq!(container_location("https://agent.invalid/"), Ok(Location::Remote));
        for url in ["http://agent.invalid/", "http://a@127.0.0.1/", "ftp://127.0.0.1/", "/a", "no URL", ""] {
            assert!(container_location(url).is_err(), "{url}");
        }
    }

    #[test]
    fn an_error_omits_the_request_that_sts_repeats() {
        assert_eq!(first_line("SignatureDoesNotMatch: no\n\nx-amz-security-token:t"), "SignatureDoesNotMatch: no");
        assert_eq!(first_line(&"é".repeat(400)).len(), 500);
    }
}
