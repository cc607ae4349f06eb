//! Configures the client of a cloud: from the settings, then the environment, then the cloud's own credential chain.

use std::sync::Arc;
use std::time::Duration;

use logbus_client::security::{aws_default_key, aws_service_defaults};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{BackoffConfig, ClientConfigKey, CredentialProvider, ObjectStore, RetryConfig};
use reqwest::Url;

use crate::diagnosis::innermost;
use crate::error::{BucketErrorKind, Failure};
use crate::transport::Transport;
use crate::url::Scheme;
use crate::{BucketOptions, BucketUrl};

type Result<T> = std::result::Result<T, Failure>;
type Pairs = Vec<(String, String)>;

const CA_BUNDLE: &str = "ca_bundle";
/// Parts of the names of the settings and variables that hold credentials or select them.
const CREDENTIAL_WORDS: [&str; 9] = [
    "access_key",
    "account_key",
    "master_key",
    "sas_key",
    "secret",
    "token",
    "service_account",
    "credential",
    "use_azure_cli",
];

pub(crate) fn build(url: &BucketUrl, options: &BucketOptions) -> Result<Arc<dyn ObjectStore>> {
    let mut settings: Pairs = options.settings.iter().map(|(key, value)| (key.clone(), value.trim().into())).collect();
    let ca_bundle = settings.extract_if(.., |(key, _)| key == CA_BUNDLE).last().map(|(_, path)| path);
    // An endpoint that starts with http:// is explicit enough.
    settings.retain(|(key, value)| key != "allow_http" || value != "true");
    if let Some((key, _)) = settings.iter().find(|(key, _)| key.parse::<ClientConfigKey>().is_ok()) {
        return Err(unsupported(key));
    }
    let is_disabled = variable("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let ca_bundle = ca_bundle.or_else(|| variable("AWS_CA_BUNDLE").filter(|_| url.scheme == Scheme::S3));
    let retry = retry_config(options);
    let setup = Setup { bucket: &url.bucket, settings, transport: Transport::new(ca_bundle, !is_disabled), retry };
    match url.scheme {
        Scheme::S3 => setup.s3(options.request_timeout / 2),
        Scheme::Gcs => setup.gcs(),
        Scheme::Azure => setup.azure(),
        Scheme::File => Err(Failure::invalid("a directory is not in a cloud")),
    }
}

/// Like [`build`], for a client that sends a checksum with each upload. Only S3 has one.
pub(crate) fn build_with_checksums(url: &BucketUrl, options: &BucketOptions) -> Result<Option<Arc<dyn ObjectStore>>> {
    let mut options = options.clone();
    options.settings.push(("checksum_algorithm".to_owned(), "sha256".to_owned()));
    (url.scheme == Scheme::S3).then(|| build(url, &options)).transpose()
}

/// Ends the retries before the deadline, so that an error reports its cause and not a timeout.
fn retry_config(options: &BucketOptions) -> RetryConfig {
    const MIN_BACKOFF: Duration = Duration::from_millis(100);
    const MAX_BACKOFF: Duration = Duration::from_secs(2);
    /// A retry repeats the first attempt's signature, which S3 and Azure accept for 15 minutes.
    const MAX_RETRY_TIME: Duration = Duration::from_secs(14 * 60);
    let timeout = options.request_timeout;
    let backoff = |max_backoff| BackoffConfig { init_backoff: MIN_BACKOFF, max_backoff, base: 3. };
    if !options.retries_until_deadline {
        return RetryConfig { backoff: backoff(MAX_BACKOFF), max_retries: 5, retry_timeout: timeout / 4 };
    }
    let max_backoff = (timeout / 10).clamp(MIN_BACKOFF, MAX_BACKOFF);
    // This leaves time for the last pause and the last attempt.
    let retry_timeout = timeout.saturating_sub(2 * max_backoff).min(MAX_RETRY_TIME);
    RetryConfig { backoff: backoff(max_backoff), max_retries: usize::MAX, retry_timeout }
}

struct Setup<'a> {
    bucket: &'a str,
    settings: Pairs,
    transport: Transport,
    retry: RetryConfig,
}

impl Setup<'_> {
    fn s3(self, credentials_timeout: Duration) -> Result<Arc<dyn ObjectStore>> {
        use AmazonS3ConfigKey as Key;
        // Not every compatible store has bulk deletion.
        let mut builder = AmazonS3Builder::from_env().with_config(Key::DisableBulkDelete, "true");
        let mut region = None;
        let mut endpoint = None;
        let mut key_id = None;
        let mut secret_key = None;
        let mut token = None;
        for (name, value) in self.settings.iter().cloned() {
            check_text(&name, &value)?;
            match name.parse().map_err(|_| unsupported(&name))? {
                Key::Region | Key::DefaultRegion => region = Some(value),
                Key::Endpoint | Key::S3Endpoint => endpoint = Some(value),
                Key::AccessKeyId => key_id = Some(value),
                Key::SecretAccessKey => secret_key = Some(value),
                Key::Token => token = Some(value),
                // These configure the credential chain of `object_store`, which is not used.
                _ if ["role_", "web_identity", "container_", "metadata", "imds", "_sts"]
                    .iter()
                    .any(|w| name.contains(w)) =>
                {
                    return Err(unsupported(&name));
                }
                key => builder = builder.with_config(key, value),
            }
        }
        if region.is_none() || endpoint.is_none() {
            let defaults = aws_service_defaults("S3").map_err(Failure::invalid)?;
            (region, endpoint) = (region.or(defaults.0), endpoint.or(defaults.1));
        }
        let region = region.or_else(|| variable("AWS_DEFAULT_REGION")).unwrap_or_else(|| "us-east-1".to_owned());
        if !region.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
            return Err(Failure::invalid("the region has an invalid character"));
        }
        if let Some(endpoint) = endpoint.or_else(|| variable("AWS_ENDPOINT")) {
            builder = builder.with_config(Key::S3Endpoint, checked_endpoint(&endpoint)?);
        }
        let fixed = match (key_id, secret_key, token) {
            (Some(key_id), Some(secret_key), token) => Some(Arc::new(AwsCredential { key_id, secret_key, token })),
            (None, None, None) => None,
            _ => return Err(Failure::invalid("set both access_key_id and secret_access_key, or no credentials")),
        };
        let credentials = AwsCredentials { fixed, region: region.clone(), timeout: credentials_timeout };
        let builder = builder.with_bucket_name(self.bucket).with_region(region).with_credentials(Arc::new(credentials));
        let store = builder.with_http_connector(self.transport).with_retry(self.retry).build();
        Ok(Arc::new(store.map_err(|error| rejected(&error, &self.settings))?))
    }

    fn gcs(self) -> Result<Arc<dyn ObjectStore>> {
        let mut builder = GoogleCloudStorageBuilder::new().with_config(GoogleConfigKey::DisableBulkDelete, "true");
        let pairs = self.after_environment("GOOGLE_", &|name| name.parse::<GoogleConfigKey>().is_ok());
        for (name, value) in &pairs {
            let key = if name == "endpoint" { Ok(GoogleConfigKey::BaseUrl) } else { name.parse() };
            builder = match key.map_err(|_| unsupported(name))? {
                GoogleConfigKey::BaseUrl => builder.with_config(GoogleConfigKey::BaseUrl, checked_endpoint(value)?),
                GoogleConfigKey::BearerToken => {
                    builder.with_config(GoogleConfigKey::BearerToken, check_text(name, value)?)
                }
                key => builder.with_config(key, value),
            };
        }
        let store = builder.with_bucket_name(self.bucket).with_http_connector(self.transport).with_retry(self.retry);
        Ok(Arc::new(store.build().map_err(|error| rejected(&error, &pairs))?))
    }

    fn azure(self) -> Result<Arc<dyn ObjectStore>> {
        let mut builder = MicrosoftAzureBuilder::new();
        if let Some(endpoint) = variable("IDENTITY_ENDPOINT") {
            builder = builder.with_msi_endpoint(endpoint);
        }
        let pairs = self.after_environment("AZURE_", &|name| name.parse::<AzureConfigKey>().is_ok());
        for (name, value) in &pairs {
            builder = match name.parse().map_err(|_| unsupported(name))? {
                AzureConfigKey::Endpoint => builder.with_config(AzureConfigKey::Endpoint, checked_endpoint(value)?),
                key => builder.with_config(key, check_text(name, value)?),
            };
        }
        let store = builder.with_container_name(self.bucket).with_http_connector(self.transport).with_retry(self.retry);
        Ok(Arc::new(store.build().map_err(|error| rejected(&error, &pairs))?))
    }

    /// Returns the cloud's variables, followed by the settings. Credentials come from only one of the two.
    fn after_environment(&self, prefix: &str, is_known: &dyn Fn(&str) -> bool) -> Pairs {
        let has_credentials = self.settings.iter().any(|(name, _)| is_credential(name));
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        names
            .filter(|name| name.starts_with(prefix))
            .filter_map(|name| Some((name.to_ascii_lowercase(), variable(&name)?)))
            .filter(|(name, _)| is_known(name) && !(has_credentials && is_credential(name)))
            .chain(self.settings.iter().cloned())
            .collect()
    }
}

fn is_credential(name: &str) -> bool {
    CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn unsupported(name: &str) -> Failure {
    Failure::invalid(format!("the setting {name} is not supported for this store"))
}

/// Reports why `object_store` rejected a configuration, unless that would quote a secret.
fn rejected(error: &object_store::Error, pairs: &Pairs) -> Failure {
    let cause = innermost(error);
    let is_quoted = |value: &str| cause.contains(&value[..value.floor_char_boundary(8)]);
    match pairs.iter().find(|(name, value)| (is_credential(name) || name.contains("key")) && is_quoted(value)) {
        Some((name, _)) => Failure::invalid(format!("the value of {name} is invalid")),
        None => Failure::invalid(format!("the store's configuration is invalid: {cause}")),
    }
}

/// `object_store` panics if a value does not fit into a header.
fn check_text<'a>(name: &str, value: &'a str) -> Result<&'a str> {
    if value.contains(char::is_control) {
        Err(Failure::invalid(format!("{name} has a control character")))
    } else {
        Ok(value)
    }
}

fn checked_endpoint(text: &str) -> Result<String> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.filter(|url| url.as_str().parse::<http::Uri>().is_ok());
    let url = url.ok_or_else(|| Failure::invalid("the endpoint must be a URL that starts with https:// or http://"))?;
    if !url.username().is_empty() || url.password().is_some() || url.query().is_some() || url.fragment().is_some() {
        return Err(Failure::invalid("the endpoint must not contain credentials, a query or a fragment"));
    }
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

/// The key from the settings, or else from the chain that also authenticates with Amazon MSK.
struct AwsCredentials {
    fixed: Option<Arc<AwsCredential>>,
    region: String,
    timeout: Duration,
}

impl std::fmt::Debug for AwsCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AwsCredentials")
    }
}

#[async_trait::async_trait]
impl CredentialProvider for AwsCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        if let Some(fixed) = &self.fixed {
            return Ok(Arc::clone(fixed));
        }
        let failed = |failure: Failure| object_store::Error::Generic { store: "S3", source: Box::new(failure) };
        let key = aws_default_key(&self.region, self.timeout).await;
        let key = key.map_err(|why| failed(Failure::new(BucketErrorKind::Denied, why)))?;
        check_text("the AWS access key", &key.id).map_err(failed)?;
        check_text("the AWS session token", key.session.as_deref().unwrap_or_default()).map_err(failed)?;
        Ok(Arc::new(AwsCredential { key_id: key.id, secret_key: key.secret, token: key.session }))
    }
}
