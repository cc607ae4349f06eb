//! Selects an identity in the order of Amazon's provider chain.
//!
//! The first source that is configured decides. If it is incomplete, that is an error: a later source would
//! authenticate as a different identity.

use super::profiles::Profile;
use super::signing::AwsKey;
use super::sources::{CredentialSource, Sources};

/// The name of a role session. It never changes, because it is a part of the principal.
const DEFAULT_SESSION_NAME: &str = "logbus";

/// The credentials endpoint of ECS.
const ECS_ENDPOINT: &str = "http://169.254.170.2";

/// A way to get credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// A static key or a `credential_process`.
    Local(CredentialSource),
    /// A role that another identity assumes.
    Role(Role, Box<Identity>),
    /// A role that is assumed with the OIDC token in a file.
    WebIdentity(Role, String),
    /// The IAM Identity Center (SSO) session of the profile with this name.
    Sso(String),
    /// The credentials endpoint of ECS or EKS Pod Identity.
    Container {
        /// The endpoint.
        url: String,
        /// The file with the authorization token.
        token_file: Option<String>,
    },
    /// The role of an EC2 instance, with the endpoint of the metadata service unless that is the default one.
    Instance(Option<String>),
}

/// An IAM role to assume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// The role's ARN.
    pub arn: String,
    /// The session name.
    pub session_name: String,
    /// The external ID that the role's trust policy requires.
    pub external_id: Option<String>,
    /// The lifetime of a session, in seconds.
    pub duration_seconds: Option<u32>,
}

impl Role {
    fn new(arn: String, session_name: Option<String>) -> Role {
        let session_name = session_name.unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned());
        Role { arn, session_name, external_id: None, duration_seconds: None }
    }
}

fn static_key(key: AwsKey) -> Identity {
    Identity::Local(CredentialSource::Key(key))
}

impl Sources<'_> {
    /// Returns the identity that a login module's options select.
    ///
    /// # Errors
    /// A message if no source is configured, or if the first one is incomplete.
    pub fn identity(&self, option: &dyn Fn(&str) -> Option<String>) -> Result<Identity, String> {
        if let Some(name) = option("awsProfileName") {
            return self.named_profile(&name, &[]).map_err(|why| format!("cannot use awsProfileName={name}: {why}"));
        }
        if let Some(arn) = option("awsRoleArn") {
            let source = match (option("awsRoleAccessKeyId"), option("awsRoleSecretAccessKey")) {
                (Some(id), Some(secret)) => static_key(AwsKey { id, secret, session: option("awsRoleSessionToken") }),
                (None, None) => self.default_chain().map_err(|why| format!("cannot use awsRoleArn={arn}: {why}"))?,
                _ => return Err("set both awsRoleAccessKeyId and awsRoleSecretAccessKey, or neither".into()),
            };
            let role =
                Role { external_id: option("awsRoleExternalId"), ..Role::new(arn, option("awsRoleSessionName")) };
            return Ok(Identity::Role(role, Box::new(source)));
        }
        if option("awsAddDefaultProviders").is_some_and(|text| text != "true") {
            return Err("awsAddDefaultProviders is off: set awsProfileName or awsRoleArn".into());
        }
        self.default_chain()
    }

    /// Describes the identity that a login module's options select, and its source. It has no secrets.
    ///
    /// # Errors
    /// As for [`Sources::identity`].
    pub fn describe(&self, option: &dyn Fn(&str) -> Option<String>) -> Result<String, String> {
        let profile = option("awsProfileName").unwrap_or_else(|| self.default_profile());
        Ok(self.describe_identity(&self.identity(option)?, &format!("AWS profile {profile}")))
    }

    fn describe_identity(&self, identity: &Identity, profile: &str) -> String {
        match identity {
            Identity::Local(CredentialSource::Key(key)) => {
                let is_exported = self.environment_key().or_else(|| self.system_property_key()).as_ref() == Some(key);
                format!("AWS key {} of {}", key.id, if is_exported { "the environment" } else { profile })
            }
            Identity::Local(_) => format!("the credential_process of {profile}"),
            Identity::Role(role, source) => {
                format!("role {}, assumed with {}", role.arn, self.describe_identity(source, "its source"))
            }
            Identity::WebIdentity(role, file) => format!("role {}, assumed with the token in {file}", role.arn),
            Identity::Sso(name) => format!("the SSO session of AWS profile {name}"),
            Identity::Container { .. } => "the container's role".to_owned(),
            Identity::Instance(_) => "the EC2 instance's role".to_owned(),
        }
    }

    fn default_chain(&self) -> Result<Identity, String> {
        if let Some(key) = self.environment_key().or_else(|| self.system_property_key()) {
            return Ok(static_key(key));
        }
        if self.env("AWS_ACCESS_KEY_ID").or_else(|| self.env("AWS_SECRET_ACCESS_KEY")).is_some() {
            return Err("set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither".into());
        }
        if let Some(file) = self.setting("aws.webIdentityTokenFile", "AWS_WEB_IDENTITY_TOKEN_FILE") {
            let arn = self.setting("aws.roleArn", "AWS_ROLE_ARN");
            let arn = arn.ok_or("a web identity token file is configured, but AWS_ROLE_ARN is not set")?;
            let session_name = self.setting("aws.roleSessionName", "AWS_ROLE_SESSION_NAME");
            return Ok(Identity::WebIdentity(Role::new(arn, session_name), file));
        }
        if let Some(name) = self.selected_profile() {
            return self.named_profile(&name, &[]).map_err(|why| format!("cannot use the AWS profile {name}: {why}"));
        }
        if let Some(profile) = self.profiles.get("default")
            && let Some(identity) = self.profile_identity("default", profile, &[])?
        {
            return Ok(identity);
        }
        self.container().map_or_else(|| self.instance(), Ok).map_err(|why| {
            format!(
                "no AWS credentials found in the environment, the default profile or a container endpoint, and {why}: \
                 set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            )
        })
    }

    fn environment_key(&self) -> Option<AwsKey> {
        let id = self.env("AWS_ACCESS_KEY_ID")?;
        let secret = self.env("AWS_SECRET_ACCESS_KEY")?;
        Some(AwsKey { id, secret, session: self.env("AWS_SESSION_TOKEN") })
    }

    fn system_property_key(&self) -> Option<AwsKey> {
        let id = self.system_property("aws.accessKeyId")?;
        let secret = self.system_property("aws.secretAccessKey").or_else(|| self.system_property("aws.secretKey"))?;
        Some(AwsKey { id, secret, session: self.system_property("aws.sessionToken") })
    }

    fn container(&self) -> Option<Identity> {
        let relative = self.env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(|path| {
            let base = self.setting("aws.containerServiceEndpoint", "AWS_CONTAINER_SERVICE_ENDPOINT");
            format!(
                "{}/{}",
                base.as_deref().unwrap_or(ECS_ENDPOINT).trim_end_matches('/'),
                path.trim_start_matches('/')
            )
        });
        let url = relative.or_else(|| self.env("AWS_CONTAINER_CREDENTIALS_FULL_URI"))?;
        Some(Identity::Container { url, token_file: self.env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") })
    }

    fn instance(&self) -> Result<Identity, String> {
        let is_true = |value: Option<String>| value.is_some_and(|text| text.eq_ignore_ascii_case("true"));
        if is_true(self.env("AWS_EC2_METADATA_DISABLED")) {
            return Err("AWS_EC2_METADATA_DISABLED is true".into());
        }
        if is_true(self.system_property("aws.disableEc2Metadata")) {
            return Err("aws.disableEc2Metadata is true".into());
        }
        let profile = self.profiles.get(&self.default_profile());
        let endpoint = self.setting("aws.ec2MetadataServiceEndpoint", "AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let endpoint = endpoint.as_deref().or_else(|| profile?.get("ec2_metadata_service_endpoint"));
        Ok(Identity::Instance(endpoint.map(|url| url.trim_end_matches('/').to_owned())))
    }

    /// `dependents` are the role profiles whose `source_profile` led to this one.
    fn named_profile(&self, name: &str, dependents: &[&str]) -> Result<Identity, String> {
        let profile = self.profiles.get(name).ok_or_else(|| {
            let config = self.env("AWS_CONFIG_FILE").unwrap_or_else(|| "~/.aws/config".into());
            let credentials = self.env("AWS_SHARED_CREDENTIALS_FILE").unwrap_or_else(|| "~/.aws/credentials".into());
            format!("there is no profile {name} in {config} or {credentials}")
        })?;
        self.profile_identity(name, profile, dependents)?.ok_or_else(|| format!("profile {name} has no credentials"))
    }

    /// Returns `None` for a profile that says nothing about credentials.
    fn profile_identity(&self, name: &str, profile: &Profile, dependents: &[&str]) -> Result<Option<Identity>, String> {
        // As in the AWS CLI, a source profile supplies its key even if it also has a role.
        if let Some(key) = profile.key().filter(|_| !dependents.is_empty()) {
            return Ok(Some(static_key(key)));
        }
        if dependents.contains(&name) {
            return Err(format!("source_profile forms a cycle: {}, {name}", dependents.join(", ")));
        }
        match (profile.asks_aws(), profile.key(), profile.get("credential_process")) {
            (Some("role_arn"), ..) => self.profile_role(name, profile, dependents).map(Some),
            (Some("web_identity_token_file"), ..) => Err(format!("profile {name} has a token file, but no role_arn")),
            (Some("sso_session" | "sso_start_url" | "sso_account_id"), ..) => Ok(Some(Identity::Sso(name.to_owned()))),
            (Some(setting), ..) => Err(unsupported(setting, name)),
            (None, Some(key), _) => Ok(Some(static_key(key))),
            (None, None, Some(command)) => Ok(Some(Identity::Local(CredentialSource::Command(command.to_owned())))),
            (None, None, None) => match profile.get("aws_access_key_id").or(profile.get("aws_secret_access_key")) {
                Some(_) => Err(format!("profile {name} needs both aws_access_key_id and aws_secret_access_key")),
                None => Ok(None),
            },
        }
    }

    fn profile_role(&self, name: &str, profile: &Profile, dependents: &[&str]) -> Result<Identity, String> {
        let get = |setting: &str| profile.get(setting).map(str::to_owned);
        if get("mfa_serial").is_some() {
            return Err(unsupported("mfa_serial", name));
        }
        let duration = profile.get("duration_seconds").map(str::parse::<u32>).transpose();
        let role = Role {
            external_id: get("external_id"),
            duration_seconds: duration.map_err(|_| format!("duration_seconds in profile {name} is not a number"))?,
            ..Role::new(get("role_arn").unwrap_or_default(), get("role_session_name"))
        };
        let source = match (get("web_identity_token_file"), get("source_profile"), get("credential_source")) {
            (Some(file), None, None) => return Ok(Identity::WebIdentity(role, file)),
            (None, Some(source), None) => self.named_profile(&source, &[dependents, &[name]].concat())?,
            (None, None, Some(source)) => self
                .credential_source(&source)
                .map_err(|why| format!("profile {name} has credential_source={source}, but {why}"))?,
            _ => {
                return Err(format!(
                    "profile {name} has role_arn, so it needs exactly one of source_profile, credential_source and \
                     web_identity_token_file"
                ));
            }
        };
        Ok(Identity::Role(role, Box::new(source)))
    }

    fn credential_source(&self, name: &str) -> Result<Identity, String> {
        match name.to_ascii_lowercase().as_str() {
            "environment" => self.environment_key().map(static_key).ok_or("the environment has no access key".into()),
            "ecscontainer" => self.container().ok_or("no AWS_CONTAINER_CREDENTIALS_* URI is set".into()),
            "ec2instancemetadata" => self.instance(),
            _ => Err("only Environment, EcsContainer and Ec2InstanceMetadata are valid".into()),
        }
    }
}

fn unsupported(setting: &str, profile: &str) -> String {
    format!(
        "{setting} in profile {profile} is not supported: use another profile with `credential_process = aws configure \
         export-credentials --profile {profile}`"
    )
}

#[cfg(test)]
mod tests;
