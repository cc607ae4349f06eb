//! The places that configure AWS, and the regions and endpoints in them.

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

/// Credentials that need no request to AWS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CredentialSource {
    /// Static credentials.
    Key(AwsKey),
    /// A command that prints the credentials (`credential_process`).
    Command(String),
}

impl Sources<'_> {
    pub(super) fn env(&self, name: &str) -> Option<String> {
        (self.variable)(name).map(trimmed).filter(|text| !text.is_empty())
    }

    pub(super) fn system_property(&self, name: &str) -> Option<String> {
        (self.property)(name).map(trimmed).filter(|text| !text.is_empty())
    }

    /// Returns a system property, or else the environment variable with the same meaning.
    pub(super) fn setting(&self, property: &str, variable: &str) -> Option<String> {
        self.system_property(property).or_else(|| self.env(variable))
    }

    /// Returns the name of the profile that applies unless the login module names one.
    pub fn default_profile(&self) -> String {
        self.selected_profile().unwrap_or_else(|| "default".into())
    }

    pub(super) fn selected_profile(&self) -> Option<String> {
        self.setting("aws.profile", "AWS_PROFILE").or_else(|| self.env("AWS_DEFAULT_PROFILE"))
    }

    /// Returns the configured endpoint of a service, which is named as in `AWS_ENDPOINT_URL_SSO_OIDC`.
    pub fn endpoint(&self, service: &str, profile: &str) -> Option<String> {
        let in_profile = |name: &str| self.profiles.get(profile)?.get(name).map(str::to_owned);
        let ignore = self.env("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
        let ignore = ignore.or_else(|| in_profile("ignore_configured_endpoint_urls"));
        let url = self.env(&format!("AWS_ENDPOINT_URL_{service}")).or_else(|| self.env("AWS_ENDPOINT_URL"));
        url.or_else(|| in_profile("endpoint_url")).filter(|_| ignore.is_none_or(|v| !v.eq_ignore_ascii_case("true")))
    }

    /// Returns the configured region, for brokers whose host name contains none.
    pub fn region(&self, profile: Option<&str>) -> Option<String> {
        let named = |name: &str| self.profiles.get(name).and_then(|profile: &Profile| profile.get("region"));
        self.setting("aws.region", "AWS_REGION")
            .or_else(|| self.env("AWS_DEFAULT_REGION"))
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
            let end = text("Expiration").filter(|end| !end.is_empty()).map(|end| expiry(&end)).transpose()?;
            Ok((AwsKey { id, secret, session: text("SessionToken") }, end))
        }
        _ => Err("its output lacks AccessKeyId or SecretAccessKey".into()),
    }
}

/// Parses an expiry time, which is in UTC unless it has an offset. Ignoring an invalid one would keep the key forever.
fn expiry(text: &str) -> Result<TimestampMs, String> {
    let time = text.parse::<jiff::Timestamp>().or_else(|_| format!("{text}Z").parse());
    let time = time.map_err(|_| "Expiration in its output is not a time such as 2026-11-22T00:00:00Z".to_owned())?;
    Ok(TimestampMs(time.as_millisecond()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_specific_endpoint_applies() {
        let profiles = Profiles::parse("", "[profile p]\nendpoint_url=profile");
        let order = [
            ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"),
            ("AWS_ENDPOINT_URL_SSO", "own"),
            ("AWS_ENDPOINT_URL", "all"),
        ];
        for (first, expected) in [None, Some("own"), Some("all"), Some("profile")].into_iter().enumerate() {
            let variable = |name: &str| order[first..].iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
            let sources = Sources { variable: &variable, property: &|_| None, profiles: &profiles };
            assert_eq!(sources.endpoint("SSO", "p").as_deref(), expected);
        }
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
    fn an_expiry_time_is_never_ignored() {
        let end = |time: &str| {
            let output = format!(r#"{{"AccessKeyId":"A","SecretAccessKey":"s","Expiration":"{time}"}}"#);
            parse_process_output(output.as_bytes()).map(|(_, end)| end)
        };
        assert_eq!(end("1970-01-01T00:00:07"), Ok(Some(TimestampMs(7000))));
        assert!(end("in an hour").unwrap_err().contains("Expiration"));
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
