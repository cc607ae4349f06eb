//! Authentication with AWS credentials: `AWS_MSK_IAM`, and the same signature as an OAUTHBEARER token.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use crate::security::aws::{Config, Host, Location, Pending, Provider, Request};
use crate::security::cache::{Cache, Lease, Shared, Source};
use crate::security::jaas::LoginModule;
use crate::security::oauth::Http;
use crate::security::shell;
use crate::{BoxFuture, Properties, read_text};
use logbus_config::system_property;
use logbus_credentials::aws::{AwsKey, CredentialSource, Identity, Profiles, Sources, bearer_token, payload};
use logbus_credentials::oauth::Renewal;
use logbus_model::{CollectRows, TimestampMs};

/// The user agent, sent where Amazon's library sends its own.
const USER_AGENT: &str = concat!("logbus/", env!("CARGO_PKG_VERSION"));

static KEYS: Shared<Config, AwsKey> = Shared::new();

/// The options of a login module.
pub(crate) struct AwsAuthenticator {
    options: BTreeMap<String, String>,
    /// The host of the first bootstrap server. A token is the same for all brokers.
    host: Option<String>,
}

impl AwsAuthenticator {
    /// Takes the options of `IAMLoginModule`, or of the module that is used with Amazon's token handler.
    pub fn from_module(module: &LoginModule) -> AwsAuthenticator {
        AwsAuthenticator { options: module.options.clone(), host: None }
    }

    /// Takes the region of tokens from the name of the first bootstrap server, if it has one.
    pub fn for_servers(self, properties: &Properties) -> AwsAuthenticator {
        let first = properties.get("bootstrap.servers").and_then(|list| list.split(',').next()?.rsplit_once(':'));
        AwsAuthenticator { host: first.map(|(host, _)| host.to_owned()), ..self }
    }

    /// Describes the identity and its source, without secrets.
    pub fn describe(&self) -> String {
        let describe = |profiles: Profiles| {
            let sources = Sources { variable: &variable, property: &system_property, profiles: &profiles };
            sources.describe(&|name| self.options.get(name).cloned())
        };
        profiles().and_then(describe).unwrap_or_else(|_| "no usable AWS identity".to_owned())
    }

    /// Builds the `AWS_MSK_IAM` message for the broker with this host name. Waits at most `timeout` for credentials.
    pub async fn payload(&self, host: &str, timeout: Duration) -> Result<Vec<u8>, String> {
        let (config, region) = self.select(Some(host), None)?;
        payload(&key(config, timeout).await?, &region, host, USER_AGENT, TimestampMs::now())
    }

    /// Builds a token as `IAMOAuthBearerLoginCallbackHandler` does.
    pub async fn token(&self, timeout: Duration) -> Result<String, String> {
        let (config, region) = self.select(self.host.as_deref(), None)?;
        bearer_token(&key(config, timeout).await?, &region, USER_AGENT, TimestampMs::now())
    }

    /// Returns the identity and the cluster's region. The files in `~/.aws` are read each time, so that a daemon
    /// follows rotated keys.
    fn select(&self, host: Option<&str>, default_region: Option<&str>) -> Result<(Config, String), String> {
        let profiles = profiles()?;
        let sources = Sources { variable: &variable, property: &system_property, profiles: &profiles };
        let option = |name: &str| self.options.get(name).cloned();
        let identity = sources.identity(&option)?;
        let named = self.options.get("awsProfileName").map(String::as_str);
        let region = host.map_or_else(|| sources.region(named), |host| sources.region_for(host, named));
        let region = region.or(default_region.map(str::to_owned)).ok_or_else(|| {
            let host = host.map_or_else(String::new, |host| format!("the host name {host} contains no region: "));
            format!("{host}set AWS_REGION to the cluster's region")
        })?;
        let profile = named.map_or_else(|| sources.default_profile(), str::to_owned);
        let config = Config {
            identity,
            sts_region: option("awsStsRegion").unwrap_or_else(|| region.clone()),
            sso_endpoint: sources.endpoint("SSO", &profile),
            sso_oidc_endpoint: sources.endpoint("SSO_OIDC", &profile),
            profile,
        };
        Ok((config, region))
    }
}

/// Returns the key of the default credential chain. `region` selects the STS endpoint if no region is configured.
pub async fn aws_default_key(region: &str, timeout: Duration) -> Result<AwsKey, String> {
    let (config, _) = AwsAuthenticator { options: BTreeMap::new(), host: None }.select(None, Some(region))?;
    key(config, timeout).await
}

/// Returns the region and the endpoint that the environment or the default profile sets for a service, such as `S3`.
pub fn aws_service_defaults(service: &str) -> Result<(Option<String>, Option<String>), String> {
    let profiles = profiles()?;
    let sources = Sources { variable: &variable, property: &system_property, profiles: &profiles };
    Ok((sources.region(None), sources.endpoint(service, &sources.default_profile())))
}

async fn key(config: Config, timeout: Duration) -> Result<AwsKey, String> {
    if let Identity::Local(CredentialSource::Key(key)) = config.identity {
        return Ok(key);
    }
    let create = || Ok::<_, Infallible>(Cache::new(Provider::new(config.clone(), Arc::new(ThisMachine))));
    let Ok(cache) = KEYS.get_or_create(&config, create);
    cache.get(timeout).await
}

impl Source<AwsKey> for Provider {
    fn fetch<'a>(&'a self, _: &'a mut Option<String>) -> BoxFuture<'a, Result<Lease<AwsKey>, String>> {
        Box::pin(async move {
            let (key, expires) = Provider::fetch(self).await?;
            Ok(Lease::new(key, None, expires.unwrap_or(TimestampMs(i64::MAX)), &Renewal::default()))
        })
    }

    fn failure_prefix(&self) -> String {
        "cannot get AWS credentials".to_owned()
    }
}

struct ThisMachine;

impl Host for ThisMachine {
    fn send(&self, request: Request, location: Location) -> Pending<'_, (u16, Vec<u8>)> {
        Box::pin(async move {
            let request = reqwest::Request::try_from(request).map_err(|_| "the endpoint is not a valid URL")?;
            let trust = variable("AWS_CA_BUNDLE").filter(|path| !path.is_empty()).into_iter().flat_map(|path| {
                [("ssl.truststore.type".to_owned(), "PEM".to_owned()), ("ssl.truststore.location".to_owned(), path)]
            });
            let origin = request.url().origin().ascii_serialization();
            let http = Http::new("endpoint", &origin, &|_| None, &trust.to_map()).map_err(|e| e.to_string())?;
            let http = if location == Location::Local { http.local() } else { http };
            let response = http.execute(request).await.map_err(|error| format!("{origin}: {}", error.message))?;
            Ok((response.status, response.body))
        })
    }

    fn run<'a>(&'a self, command: &'a str) -> Pending<'a, Vec<u8>> {
        Box::pin(shell::output(command))
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn profiles() -> Result<Profiles, String> {
    let read = |name: &str, file: &str| {
        let home = || variable("HOME").map(|home| format!("{home}/.aws/{file}"));
        let Some(path) = variable(name).filter(|path| !path.is_empty()).or_else(home) else { return Ok(String::new()) };
        let in_home = path.strip_prefix("~/").zip(variable("HOME")).map(|(rest, home)| format!("{home}/{rest}"));
        let path = in_home.unwrap_or(path);
        match read_text(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
            read => read.map_err(|error| format!("cannot read {path}: {error}")),
        }
    };
    Ok(Profiles::parse(&read("AWS_SHARED_CREDENTIALS_FILE", "credentials")?, &read("AWS_CONFIG_FILE", "config")?))
}
