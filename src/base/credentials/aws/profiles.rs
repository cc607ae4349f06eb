//! Profiles in `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;

use super::signing::AwsKey;

/// All profiles of both files.
#[derive(Clone, Default)]
pub struct Profiles(BTreeMap<String, Profile>);

/// The settings of one profile.
#[derive(Clone, Default)]
pub struct Profile(BTreeMap<String, String>);

impl Profiles {
    /// Parses both files. The credentials file takes precedence.
    pub fn parse(credentials: &str, config: &str) -> Profiles {
        let mut profiles = Profiles::default();
        profiles.add(config, |section| match section {
            "default" => Some(section),
            // The config file also has sections that are not profiles.
            _ => section.strip_prefix("profile").filter(|rest| rest.starts_with(char::is_whitespace)).map(str::trim),
        });
        profiles.add(credentials, |section| Some(section));
        profiles
    }

    fn add(&mut self, text: &str, name: impl Fn(&str) -> Option<&str>) {
        // A key without a value, such as `s3 =`, starts nested settings, which are indented further.
        let mut profile = None;
        let mut parent_indent = None;
        for line in text.lines() {
            let indent = line.len() - line.trim_start().len();
            let line = line.trim();
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                profile = name(section.trim()).map(|name| name.trim_matches(['"', '\'']).to_owned());
                parent_indent = None;
                continue;
            }
            let is_nested = parent_indent.is_some_and(|parent| indent > parent);
            if let (Some(profile), Some((key, value)), false) = (&profile, line.split_once(['=', ':']), is_nested) {
                let key = key.trim().to_ascii_lowercase();
                // A command has its own syntax for comments and quotes.
                let comment = value.find(" #").filter(|_| key != "credential_process");
                let value = value[..comment.unwrap_or(value.len())].trim();
                parent_indent = value.is_empty().then_some(indent);
                self.0.entry(profile.clone()).or_default().0.insert(key, value.to_owned());
            }
        }
    }

    /// Returns a profile by name.
    pub(crate) fn get(&self, name: &str) -> Option<&Profile> {
        self.0.get(name)
    }
}

impl Profile {
    /// Returns a setting, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the profile's static credentials.
    pub(crate) fn key(&self) -> Option<AwsKey> {
        Some(AwsKey {
            id: self.get("aws_access_key_id")?.to_owned(),
            secret: self.get("aws_secret_access_key")?.to_owned(),
            session: self.get("aws_session_token").map(str::to_owned),
        })
    }

    /// Returns the setting, if any, that requires a call to AWS to get credentials.
    pub(crate) fn asks_aws(&self) -> Option<&'static str> {
        ["role_arn", "web_identity_token_file", "sso_session", "sso_start_url", "sso_account_id", "login_session"]
            .into_iter()
            .find(|name| self.get(name).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indented_keys_colons_and_quoted_names_are_read_as_in_the_aws_cli() {
        let config = "[profile \"a b\"]\n  role_arn: arn:aws:iam::1:role/r\n\tcredential_process = x 'a #b'\n";
        let profiles = Profiles::parse("[default]\n  aws_access_key_id = A\n  aws_secret_access_key: s\n", config);
        assert_eq!(profiles.get("default").unwrap().key().unwrap().id, "A");
        let values = ["role_arn", "credential_process"].map(|name| profiles.get("a b").unwrap().get(name));
        assert_eq!(values, [Some("arn:aws:iam::1:role/r"), Some("x 'a #b'")]);
    }

    #[test]
    fn merges_profiles_from_both_files() {
        let credentials = "# mine\n[default]\naws_access_key_id = A\naws_secret_access_key=s=1/+\n\n[ci]\nAWS_ACCESS_KEY_ID=B\n\
                           aws_secret_access_key = t # old\naws_session_token = u\n";
        let config = "[default]\nregion = eu-west-1\naws_access_key_id = other\n[profile ci]\nregion=us-east-1\ns3 =\n  \
                      region = none\n[sso-session x]\nsso_region = a\n[profile role]\nrole_arn = arn\n";
        let profiles = Profiles::parse(credentials, config);
        let default = profiles.get("default").unwrap();
        assert_eq!(default.key(), Some(AwsKey { id: "A".into(), secret: "s=1/+".into(), session: None }));
        assert_eq!(default.get("region"), Some("eu-west-1"));
        let ci = profiles.get("ci").unwrap();
        assert_eq!(ci.key(), Some(AwsKey { id: "B".into(), secret: "t".into(), session: Some("u".into()) }));
        assert_eq!((ci.get("region"), ci.asks_aws()), (Some("us-east-1"), None));
        let role = profiles.get("role").unwrap();
        assert_eq!((role.key(), role.asks_aws()), (None, Some("role_arn")));
        assert!(profiles.get("sso-session x").is_none() && profiles.get("x").is_none());
    }
}
