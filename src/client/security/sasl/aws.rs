//! Authentication with AWS credentials: `AWS_MSK_IAM`, and the same signature as an OAUTHBEARER token.

use std::collections::BTreeMap;

use crate::read_text;
use crate::security::jaas::LoginModule;
use logbus_credentials::aws::{
    AwsKey, CredentialSource, Profiles, Sources, bearer_token, parse_process_output, payload,
};
use logbus_model::TimestampMs;

use super::java_property;

/// The user agent, sent where Amazon's library sends its own.
const USER_AGENT: &str = concat!("logbus/", env!("CARGO_PKG_VERSION"));

/// How long before expiry the key from `credential_process` is refreshed, in milliseconds.
const REFRESH_MARGIN_MS: i64 = 60_000;

/// The options of a login module, and the cached key from `credential_process`.
pub struct AwsAuthenticator {
    options: BTreeMap<String, String>,
    cached_key: tokio::sync::Mutex<Option<(AwsKey, TimestampMs)>>,
}

impl AwsAuthenticator {
    /// Takes the options of `IAMLoginModule`, or of the module that is used with Amazon's token handler.
    pub fn from_module(module: &LoginModule) -> AwsAuthenticator {
        AwsAuthenticator { options: module.options.clone(), cached_key: tokio::sync::Mutex::default() }
    }

    /// Builds the `AWS_MSK_IAM` message for the broker with this host name.
    pub async fn payload(&self, host: &str) -> Result<Vec<u8>, String> {
        let (key, region) = self.key_and_region(Some(host)).await?;
        Ok(payload(&key, &region, host, USER_AGENT, TimestampMs::now()))
    }

    /// Builds a token as `IAMOAuthBearerLoginCallbackHandler` does.
    pub async fn token(&self) -> Result<String, String> {
        let (key, region) = self.key_and_region(None).await?;
        Ok(bearer_token(&key, &region, USER_AGENT, TimestampMs::now()))
    }

    async fn key_and_region(&self, host: Option<&str>) -> Result<(AwsKey, String), String> {
        let (found, region) = {
            let variable = |name: &str| std::env::var(name).ok();
            let profiles = profiles(&variable)?;
            let sources = Sources { variable: &variable, property: &java_property, profiles: &profiles };
            let option = |name: &str| self.options.get(name).cloned();
            let profile = self.options.get("awsProfileName").map(String::as_str);
            let region = host.map_or_else(|| sources.region(profile), |host| sources.region_for(host, profile));
            (sources.find(option)?, region)
        };
        let region = region.ok_or_else(|| {
            let host = host.map_or_else(String::new, |host| format!("the host name {host} contains no region: "));
            format!("{host}set AWS_REGION to the cluster's region")
        })?;
        match found {
            CredentialSource::Key(key) => Ok((key, region)),
            CredentialSource::Command(command) => Ok((self.key_from_process(command).await?, region)),
        }
    }

    /// Runs a profile's `credential_process`, and caches its key until shortly before it expires.
    async fn key_from_process(&self, command: String) -> Result<AwsKey, String> {
        let mut cached = self.cached_key.lock().await;
        if let Some((key, end)) = &*cached
            && TimestampMs::now() + REFRESH_MARGIN_MS < *end
        {
            return Ok(key.clone());
        }
        let run = {
            let command = command.clone();
            move || std::process::Command::new("sh").arg("-c").arg(command).stdin(std::process::Stdio::null()).output()
        };
        let output = tokio::task::spawn_blocking(run).await.map_err(|error| error.to_string())?;
        let failed = |why: String| format!("credential_process={command} returned no AWS credentials: {why}");
        let output = output.map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(failed(format!("{}: {}", output.status, stderr.lines().next().unwrap_or_default())));
        }
        let (key, end) = parse_process_output(&output.stdout).map_err(failed)?;
        *cached = Some((key.clone(), end.unwrap_or(TimestampMs(i64::MAX))));
        Ok(key)
    }
}

fn profiles(variable: &dyn Fn(&str) -> Option<String>) -> Result<Profiles, String> {
    let read = |name: &str, file: &str| {
        let home = || variable("HOME").map(|home| format!("{home}/.aws/{file}"));
        let Some(path) = variable(name).or_else(home) else { return Ok(String::new()) };
        match read_text(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
            read => read.map_err(|error| format!("cannot read {path}: {error}")),
        }
    };
    Ok(Profiles::parse(&read("AWS_SHARED_CREDENTIALS_FILE", "credentials")?, &read("AWS_CONFIG_FILE", "config")?))
}
