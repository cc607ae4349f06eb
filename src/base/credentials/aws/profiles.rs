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
        let mut profile = None;
        for line in text.lines() {
            let is_nested = line.starts_with(char::is_whitespace);
            let line = line.trim();
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                profile = name(section.trim()).map(str::to_owned);
                continue;
            }
            // An indented line is a nested setting, and none of those are used here.
            if let (Some(profile), Some((key, value)), false) = (&profile, line.split_once('='), is_nested) {
                let value = value.split(" #").next().unwrap_or(value).trim();
                let entry = self.0.entry(profile.clone()).or_default();
                entry.0.insert(key.trim().to_ascii_lowercase(), value.to_owned());
            }
        }
    }

    /// Returns a profile by name.
    pub fn get(&self, name: &str) -> Option<&Profile> {
        self.0.get(name)
    }
}

impl Profile {
    /// Returns a setting, unless it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the profile's static credentials.
    pub fn key(&self) -> Option<AwsKey> {
        Some(AwsKey {
            id: self.get("aws_access_key_id")?.to_owned(),
            secret: self.get("aws_secret_access_key")?.to_owned(),
            session: self.get("aws_session_token").map(str::to_owned),
        })
    }

    /// Returns the setting, if any, that requires a call to AWS to get credentials.
    pub fn asks_aws(&self) -> Option<&'static str> {
        ["role_arn", "web_identity_token_file", "sso_session", "sso_start_url", "sso_account_id", "login_session"]
            .into_iter()
            .find(|name| self.get(name).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
