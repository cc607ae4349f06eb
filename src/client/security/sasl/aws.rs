//! Logins with keys of AWS: `AWS_MSK_IAM`, and the same signature as a bearer's token.

use std::collections::BTreeMap;

use crate::read_text;
use crate::security::jaas::LoginModule;
use logbus_credentials::aws::{AwsKey, Found, Profiles, Sources, bearer_token, of_process, payload};
use logbus_model::TimestampMs;

use super::java_property;

/// What Amazon's own library calls itself, with this client behind it.
const USER_AGENT: &str = concat!("logbus/", env!("CARGO_PKG_VERSION"));

/// How long before its end a printed key is asked for anew, in milliseconds.
const EARLY: i64 = 60_000;

/// The options of a login module, and the key that a command printed for them.
pub struct AwsLogin {
    options: BTreeMap<String, String>,
    printed: tokio::sync::Mutex<Option<(AwsKey, TimestampMs)>>,
}

impl AwsLogin {
    /// Of `IAMLoginModule`, or the module beside Amazon's token handler.
    pub fn of(module: &LoginModule) -> AwsLogin {
        AwsLogin { options: module.options.clone(), printed: tokio::sync::Mutex::default() }
    }

    /// The message of `AWS_MSK_IAM` for the broker that is called `host`.
    pub async fn payload(&self, host: &str) -> Result<Vec<u8>, String> {
        let (key, region) = self.key_and_region(Some(host)).await?;
        Ok(payload(&key, &region, host, USER_AGENT, TimestampMs::now()))
    }

    /// The token of `IAMOAuthBearerLoginCallbackHandler`.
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
            let host = host.map_or_else(String::new, |host| format!("{host} has no region in its name: "));
            format!("{host}set AWS_REGION to that of the cluster")
        })?;
        match found {
            Found::Key(key) => Ok((key, region)),
            Found::Command(command) => Ok((self.printed(command).await?, region)),
        }
    }

    /// The key that the `credential_process` of a profile prints, for as long as it holds.
    async fn printed(&self, command: String) -> Result<AwsKey, String> {
        let mut printed = self.printed.lock().await;
        if let Some((key, end)) = &*printed
            && TimestampMs::now() + EARLY < *end
        {
            return Ok(key.clone());
        }
        let run = {
            let command = command.clone();
            move || std::process::Command::new("sh").arg("-c").arg(command).stdin(std::process::Stdio::null()).output()
        };
        let output = tokio::task::spawn_blocking(run).await.map_err(|error| error.to_string())?;
        let failed = |why: String| format!("credential_process={command} gave no AWS key: {why}");
        let output = output.map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(failed(format!("{}: {}", output.status, said.lines().next().unwrap_or_default())));
        }
        let (key, end) = of_process(&output.stdout).map_err(failed)?;
        *printed = Some((key.clone(), end.unwrap_or(TimestampMs(i64::MAX))));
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
