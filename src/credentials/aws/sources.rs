//! Credential lookup in the order of Amazon's provider chain, without the providers that use the network.

use logbus_model::TimestampMs;
use serde_json::Value;

use super::msk::{is_aws_host, region_of};
use super::profiles::{Profile, Profiles};
use super::signing::AwsKey;

/// The local sources of AWS credentials.
pub struct Sources<'a> {
    /// Looks up an environment variable.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// Looks up a Java system property, as set in `KAFKA_OPTS`.
    pub property: &'a dyn Fn(&str) -> Option<String>,
    /// The profiles in `~/.aws`.
    pub profiles: &'a Profiles,
}

/// The result of a credential lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CredentialSource {
    /// Static credentials.
    Key(AwsKey),
    /// A command that prints the credentials (`credential_process`).
    Command(String),
}

/// The hint for credentials that could only be obtained from AWS.
const ADVICE: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (`aws configure export-credentials --format env` prints them \
     for any profile or role), or set awsProfileName to a profile that has them";

impl Sources<'_> {
    /// Finds the credentials that a login module's options select.
    ///
    /// # Errors
    /// A message if no credentials are available without using the network.
    pub fn find(&self, option: impl Fn(&str) -> Option<String>) -> Result<CredentialSource, String> {
        let unusable = |why: String| {
            format!("no AWS credentials found: {why}. Container and instance credentials are not supported: {ADVICE}")
        };
        if let Some(name) = option("awsProfileName") {
            // Falling back to other keys would authenticate as a different identity than the configured one.
            return self
                .profile_credentials(&name)
                .map_err(|why| format!("cannot use awsProfileName={name}: {why}; {ADVICE}"));
        }
        if option("awsRoleArn").is_some() {
            // Any other key would authenticate as a different identity.
            return Err(format!("awsRoleArn requires a call to AWS STS, which is not supported: {ADVICE}"));
        }
        if option("awsAddDefaultProviders").is_some_and(|text| text != "true") {
            return Err(unusable("awsAddDefaultProviders is off and awsProfileName is not set".into()));
        }
        if let (Some(id), Some(secret)) = (self.env("AWS_ACCESS_KEY_ID"), self.env("AWS_SECRET_ACCESS_KEY")) {
            return Ok(CredentialSource::Key(AwsKey { id, secret, session: self.env("AWS_SESSION_TOKEN") }));
        }
        let secret = self.system_property("aws.secretAccessKey").or_else(|| self.system_property("aws.secretKey"));
        if let (Some(id), Some(secret)) = (self.system_property("aws.accessKeyId"), secret) {
            return Ok(CredentialSource::Key(AwsKey { id, secret, session: self.system_property("aws.sessionToken") }));
        }
        let web_identity = [
            ("AWS_WEB_IDENTITY_TOKEN_FILE", self.env("AWS_WEB_IDENTITY_TOKEN_FILE")),
            ("aws.webIdentityTokenFile", self.system_property("aws.webIdentityTokenFile")),
        ];
        if let Some((name, _)) = web_identity.iter().find(|(_, file)| file.is_some()) {
            return Err(format!("{name} requires a call to AWS STS, which is not supported: {ADVICE}"));
        }
        self.profile_credentials(&self.default_profile()).map_err(unusable)
    }

    fn env(&self, name: &str) -> Option<String> {
        (self.variable)(name).map(trimmed).filter(|text| !text.is_empty())
    }

    fn system_property(&self, name: &str) -> Option<String> {
        (self.property)(name).map(trimmed).filter(|text| !text.is_empty())
    }

    fn default_profile(&self) -> String {
        self.system_property("aws.profile").or_else(|| self.env("AWS_PROFILE")).unwrap_or_else(|| "default".into())
    }

    fn profile_credentials(&self, name: &str) -> Result<CredentialSource, String> {
        let profile = self.profiles.get(name).ok_or_else(|| format!("there is no profile {name} in ~/.aws"))?;
        // The profile's key is only used to assume the role, and is a different identity.
        let role = profile.asks_aws();
        match (role, profile.key(), profile.get("credential_process")) {
            (None, Some(key), _) => Ok(CredentialSource::Key(key)),
            (None, None, Some(command)) => Ok(CredentialSource::Command(command.to_owned())),
            (None, None, None) => Err(format!("profile {name} has no credentials")),
            (Some(setting), ..) => Err(format!("{setting} in profile {name} requires a call to AWS")),
        }
    }

    /// Returns the configured region, for brokers whose host name contains none.
    pub fn region(&self, profile: Option<&str>) -> Option<String> {
        let named = |name: &str| self.profiles.get(name).and_then(|profile: &Profile| profile.get("region"));
        self.system_property("aws.region")
            .or_else(|| self.env("AWS_REGION"))
            .or_else(|| profile.and_then(named).map(str::to_owned))
            .or_else(|| named(&self.default_profile()).map(str::to_owned))
    }

    /// Returns the region to sign for when connecting to `host`. An AWS host name is authoritative. In any other domain,
    /// a label that looks like a region is used only if none is configured.
    pub fn region_for(&self, host: &str, profile: Option<&str>) -> Option<String> {
        let in_name = region_of(host).map(str::to_owned);
        if is_aws_host(host) { in_name.or_else(|| self.region(profile)) } else { self.region(profile).or(in_name) }
    }
}

fn trimmed(text: String) -> String {
    text.trim().to_owned()
}

/// Parses the output of a `credential_process` into a key and its expiry time, if any.
///
/// # Errors
/// A message if the output is invalid. The message does not include the output.
pub fn parse_process_output(output: &[u8]) -> Result<(AwsKey, Option<TimestampMs>), String> {
    let output: Value = serde_json::from_slice(output).map_err(|_| "its output is not JSON".to_owned())?;
    let text = |name: &str| output.get(name).and_then(Value::as_str).map(str::to_owned);
    match (text("AccessKeyId"), text("SecretAccessKey")) {
        (Some(id), Some(secret)) => {
            let end = text("Expiration").and_then(|end| end.parse::<jiff::Timestamp>().ok());
            let end = end.map(|end| TimestampMs(end.as_millisecond()));
            Ok((AwsKey { id, secret, session: text("SessionToken") }, end))
        }
        _ => Err("its output lacks AccessKeyId or SecretAccessKey".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(variables: &[(&str, &str)], options: &[(&str, &str)]) -> Result<CredentialSource, String> {
        let get = |pairs: &[(&str, &str)], name: &str| {
            pairs.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
        };
        let profiles = Profiles::parse(
            "[ci]\naws_access_key_id=C\naws_secret_access_key=s\n[empty]\nregion=x\n[default]\naws_access_key_id=D\n\
             aws_secret_access_key=s\n",
            "[profile made]\ncredential_process = make --key\n[profile role]\nrole_arn=arn\nsource_profile=ci\n\
             [profile sso]\nsso_session=corp\n[profile account]\nsso_account_id=1\naws_access_key_id=A\n\
             aws_secret_access_key=s\n",
        );
        let variable = |name: &str| get(variables, name);
        let property = |name: &str| get(variables, name);
        Sources { variable: &variable, property: &property, profiles: &profiles }.find(|name| get(options, name))
    }

    fn id(found: Result<CredentialSource, String>) -> String {
        match found {
            Ok(CredentialSource::Key(key)) => key.id,
            Ok(CredentialSource::Command(command)) => format!("$ {command}"),
            Err(why) => why,
        }
    }

    #[test]
    fn follows_the_order_of_amazons_provider_chain() {
        let own = [("AWS_ACCESS_KEY_ID", " E "), ("AWS_SECRET_ACCESS_KEY", "s")];
        assert_eq!(id(find(&own, &[("awsProfileName", "ci")])), "C");
        assert_eq!(id(find(&own, &[])), "E");
        assert_eq!(id(find(&[("aws.accessKeyId", "P"), ("aws.secretKey", "s")], &[])), "P");
        assert_eq!(id(find(&[("AWS_PROFILE", "ci")], &[])), "C");
        assert_eq!(id(find(&[], &[])), "D");
        assert_eq!(id(find(&own, &[("awsProfileName", "made")])), "$ make --key");
    }

    #[test]
    fn reports_unsupported_sources_with_a_hint() {
        for (variables, options, expected) in [
            (&[][..], &[("awsRoleArn", "arn")][..], "awsRoleArn requires a call to AWS STS"),
            (&[("AWS_WEB_IDENTITY_TOKEN_FILE", "f")], &[], "AWS_WEB_IDENTITY_TOKEN_FILE requires a call to AWS STS"),
            (&[("AWS_PROFILE", "role")], &[], "role_arn in profile role requires a call to AWS"),
            (&[("AWS_PROFILE", "empty")], &[], "profile empty has no credentials"),
            (&[("AWS_PROFILE", "gone")], &[], "found: there is no profile gone in ~/.aws. C"),
            (&[], &[("awsProfileName", "gone"), ("awsAddDefaultProviders", "false")], "there is no profile gone"),
        ] {
            let why = find(variables, options).unwrap_err();
            assert!(why.contains(expected) && why.contains("set AWS_ACCESS_KEY_ID"), "{why}");
        }
    }

    #[test]
    fn a_named_profile_never_falls_back_to_other_keys() {
        let own = [("AWS_ACCESS_KEY_ID", "E"), ("AWS_SECRET_ACCESS_KEY", "s")];
        for variables in [&own[..], &[]] {
            for profile in ["role", "sso", "account", "empty", "gone"] {
                let error = find(variables, &[("awsProfileName", profile)]).unwrap_err();
                assert!(error.starts_with(&format!("cannot use awsProfileName={profile}: ")), "{error}");
            }
        }
    }

    #[test]
    fn system_properties_that_select_an_identity_are_not_ignored() {
        assert_eq!(id(find(&[("aws.profile", "ci"), ("AWS_PROFILE", "default")], &[])), "C");
        assert!(find(&[("aws.profile", "role")], &[]).is_err());
        assert!(find(&[("aws.webIdentityTokenFile", "f")], &[]).is_err());
    }

    #[test]
    fn only_an_aws_host_name_overrides_the_configured_region() {
        let region = |host: &str, configured: &str| {
            let variable = |name: &str| (name == "AWS_REGION").then(|| configured.to_owned());
            Sources { variable: &variable, property: &|_| None, profiles: &Profiles::default() }.region_for(host, None)
        };
        for (host, configured, expected) in [
            ("kafka-east-1.corp.example", "eu-west-1", Some("eu-west-1")),
            ("kafka-east-1.corp.example", "", None),
            ("kafka.us-east-1.corp.example", "eu-west-1", Some("eu-west-1")),
            ("kafka.us-east-1.corp.example", "", Some("us-east-1")),
            ("kafka.us-east-1.notamazonaws.com", "eu-west-1", Some("eu-west-1")),
            ("b-1.demo.abc.c2.kafka.us-east-1.amazonaws.com", "eu-west-1", Some("us-east-1")),
            ("b-1.us-west-2.abc.c2.kafka.us-east-1.amazonaws.com.", "eu-west-1", Some("us-east-1")),
        ] {
            assert_eq!(region(host, configured).as_deref(), expected, "{host}");
        }
    }

    #[test]
    fn parses_credential_process_output() {
        let output = br#"{"Version":1,"AccessKeyId":"A","SecretAccessKey":"s","SessionToken":"t",
            "Expiration":"1970-01-01T00:00:07Z"}"#;
        let (key, end) = parse_process_output(output).unwrap();
        assert_eq!((key.session.as_deref(), end), (Some("t"), Some(TimestampMs(7000))));
        assert!(parse_process_output(b"A s").is_err() && parse_process_output(br#"{"Version":1}"#).is_err());
    }
}
