//! The `oauth.*` options of Strimzi's `JaasClientOauthLoginCallbackHandler`.

use std::collections::BTreeMap;

use logbus_config::system_property;
use logbus_credentials::oauth::request::{self, Form};
use logbus_model::CollectRows;

use super::endpoint::{Endpoint, TokenFormat, login_configs};
use super::grant::Grant;
use super::http::Http;
use super::settings::{Settings, check_url_if_restricted};
use super::token::Token;
use super::{Secret, Source};
use crate::security::cache::{Cache, Shared};
use crate::security::jaas::LoginModule;
use crate::{ClientError, Properties, Result};

/// The class name of the handler.
pub(crate) const HANDLER: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";

/// The options that affect a client, without their prefix `oauth.`.
#[rustfmt::skip] // as long as they fit
const OPTIONS: &[&str] = &[
    "access.token", "access.token.location", "audience", "client.assertion", "client.assertion.location",
    "client.assertion.type", "client.credentials.grant.type", "client.id", "client.secret", "connect.timeout.seconds",
    "max.token.expiry.seconds", "password.grant.password", "password.grant.username", "read.timeout.seconds",
    "refresh.token", "refresh.token.location", "scope", "ssl.truststore.certificates", "ssl.truststore.location",
    "ssl.truststore.password", "ssl.truststore.type", "token.endpoint.uri",
];

const TOKEN_URI: &str = "oauth.token.endpoint.uri";

static ENDPOINTS: Shared<(Properties, Options), Token> = Shared::new();

/// The options that are set.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Options(BTreeMap<&'static str, String>);

/// Returns the token source that the options select.
pub(super) fn source(properties: &Properties, module: &LoginModule) -> Result<Source> {
    let options = Options::read(module, &system_property, &|name| std::env::var(name).ok());
    if let Some(token) = options.secret("access.token") {
        return Ok(Source::Given(token));
    }
    let config = (login_configs(properties), options);
    ENDPOINTS.get_or_create(&config, || config.1.endpoint(Settings(&config.0)).map(Cache::new)).map(Source::Cached)
}

impl Options {
    /// As in Strimzi, a system property overrides an environment variable, which overrides the login module.
    fn read(
        module: &LoginModule,
        property: &dyn Fn(&str) -> Option<String>,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Options {
        let value = |option: &str| {
            let name = format!("oauth.{option}");
            let outside = property(&name).or_else(|| variable(&name.to_ascii_uppercase().replace('.', "_")));
            outside.or_else(|| variable(&name)).or_else(|| module.option(&name).map(str::to_owned))
        };
        Options(OPTIONS.iter().filter_map(|name| Some((*name, value(name).filter(|text| !text.is_empty())?))).to_map())
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the file in `NAME.location`, or else the value of `NAME`.
    fn secret(&self, name: &str) -> Option<Secret> {
        let file = self.get(&format!("{name}.location")).map(|path| Secret::File(path.to_owned()));
        file.or_else(|| self.get(name).map(|text| Secret::Text(text.to_owned())))
    }

    /// Returns a number of seconds. Strimzi ignores values below 1.
    fn seconds(&self, name: &str) -> Result<Option<i64>> {
        let invalid = |text: &str| ClientError::Config(format!("oauth.{name}={text} is not a number"));
        let seconds = self.get(name).map(|text| text.trim().parse::<i32>().map_err(|_| invalid(text))).transpose()?;
        Ok(seconds.filter(|seconds| *seconds > 0).map(i64::from))
    }

    fn endpoint(&self, settings: Settings<'_>) -> Result<Endpoint> {
        let missing = |what: &str| ClientError::Security(format!("Strimzi's login handler needs {what}"));
        let url = self.get("token.endpoint.uri");
        let url = url.ok_or_else(|| missing("oauth.token.endpoint.uri, oauth.access.token or its location"))?;
        check_url_if_restricted(TOKEN_URI, url)?;
        let connect = self.seconds("connect.timeout.seconds")?;
        let read = self.seconds("read.timeout.seconds")?;
        let get = |name: &str| {
            let seconds = match name {
                "sasl.login.connect.timeout.ms" => connect,
                "sasl.login.read.timeout.ms" => read,
                _ => None,
            };
            seconds.map(|seconds| (seconds * 1000).to_string()).or_else(|| settings.get(name).map(str::to_owned))
        };
        let trust = self.0.iter().filter(|(name, _)| name.starts_with("ssl."));
        let trust = trust.map(|(name, value)| ((*name).to_owned(), value.clone())).to_map();
        let http = Http::new(TOKEN_URI, url, &get, &trust)?;
        let grant = Grant::Strimzi(self.request().map_err(missing)?);
        Endpoint::new(
            http,
            grant,
            TokenFormat::Any { max_seconds: self.seconds("max.token.expiry.seconds")? },
            settings,
        )
    }

    /// Selects the grant in Strimzi's order. An error names the missing option.
    fn request(&self) -> std::result::Result<Request, &'static str> {
        let id = self.get("client.id").ok_or("oauth.client.id")?;
        let secret = self.get("client.secret");
        let given = |text: &str| Secret::Text(text.to_owned());
        let client_credentials = self.get("client.credentials.grant.type").unwrap_or("client_credentials");
        let mut fields = if let Some(token) = self.secret("refresh.token") {
            vec![("grant_type", given("refresh_token")), ("refresh_token", token)]
        } else if let Some(user) = self.get("password.grant.username") {
            let password = self.get("password.grant.password").ok_or("oauth.password.grant.password")?;
            vec![("grant_type", given("password")), ("username", given(user)), ("password", given(password))]
        } else if secret.is_some() {
            vec![("grant_type", given(client_credentials))]
        } else {
            let others = "oauth.client.secret, oauth.client.assertion, oauth.refresh.token or a username and password";
            let jwt = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
            vec![
                ("grant_type", given(client_credentials)),
                ("client_assertion", self.secret("client.assertion").ok_or(others)?),
                ("client_assertion_type", given(self.get("client.assertion.type").unwrap_or(jwt))),
            ]
        };
        // A client without a secret has no Authorization header to name it.
        fields.extend(secret.is_none().then(|| ("client_id", given(id))));
        fields.extend(["scope", "audience"].into_iter().filter_map(|name| Some((name, given(self.get(name)?)))));
        let authorization = secret.and_then(|secret| request::by_secret(id, secret, None, true).authorization);
        Ok(Request { authorization, fields })
    }
}

/// A token request whose values may come from files.
pub(crate) struct Request {
    authorization: Option<String>,
    fields: Vec<(&'static str, Secret)>,
}

impl Request {
    /// Reads the files and builds the form.
    pub fn form(&self) -> std::result::Result<Form, String> {
        let values = self.fields.iter().map(|(_, value)| value.read()).collect::<std::result::Result<Vec<_>, _>>()?;
        let pairs: Vec<_> = self.fields.iter().zip(&values).map(|((name, _), text)| (*name, Some(&**text))).collect();
        Ok(Form { authorization: self.authorization.clone(), body: request::form(&pairs) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::jaas::parse_setting;

    fn module(options: &str) -> LoginModule {
        parse_setting(&format!("M required {options};")).unwrap().remove(0)
    }

    fn options(text: &str) -> Options {
        Options::read(&module(text), &|_| None, &|_| None)
    }

    #[test]
    fn selects_the_grant_in_strimzis_order() {
        let order = [
            ("oauth.refresh.token=r", "grant_type=refresh_token&refresh_token=r", true),
            (
                "oauth.password.grant.username=u oauth.password.grant.password=\"p&\"",
                "grant_type=password&username=u&password=p%26",
                true,
            ),
            ("oauth.client.secret=s", "grant_type=client_credentials", true),
            (
                "oauth.client.assertion=a oauth.client.assertion.type=t",
                "grant_type=client_credentials&client_assertion=a&client_assertion_type=t&client_id=c",
                false,
            ),
        ];
        for (first, (_, body, has_header)) in order.iter().enumerate() {
            let set: Vec<_> = order[first..].iter().map(|(option, ..)| *option).collect();
            let text = format!("oauth.client.id=c oauth.scope=\"a b\" oauth.audience=k {}", set.join(" "));
            let form = options(&text).request().unwrap().form().unwrap();
            assert_eq!(form.body, format!("{body}&scope=a+b&audience=k"));
            assert_eq!(form.authorization.as_deref(), has_header.then_some("Basic Yzpz"));
        }
    }

    #[test]
    fn a_file_is_read_for_each_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = format!("oauth.client.id=c oauth.refresh.token.location=\"{}\"", file.path().display());
        let request = options(&text).request().unwrap();
        for token in ["old", "new"] {
            std::fs::write(file.path(), format!("{token}\n")).unwrap();
            let body = request.form().unwrap().body;
            assert_eq!(body, format!("grant_type=refresh_token&refresh_token={token}&client_id=c"));
        }
    }

    #[test]
    fn the_environment_overrides_the_login_module() {
        let module = module("oauth.client.id=m oauth.scope=m oauth.audience=m");
        let property = |name: &str| (name == "oauth.scope").then(|| "p".to_owned());
        let variable = |name: &str| matches!(name, "OAUTH_SCOPE" | "OAUTH_CLIENT_ID").then(|| "e".to_owned());
        let options = Options::read(&module, &property, &variable);
        assert_eq!(["scope", "client.id", "audience"].map(|name| options.get(name).unwrap()), ["p", "e", "m"]);
    }

    #[test]
    fn names_the_missing_or_invalid_option() {
        let url = "oauth.token.endpoint.uri=\"http://127.0.0.1/\"";
        for (text, expected) in [
            ("oauth.client.id=c".to_owned(), "needs oauth.token.endpoint.uri"),
            (url.to_owned(), "needs oauth.client.id"),
            (format!("{url} oauth.client.id=c"), "needs oauth.client.secret,"),
            (format!("{url} oauth.client.id=c oauth.password.grant.username=u"), "needs oauth.password.grant.password"),
            (format!("{url} oauth.read.timeout.seconds=x"), "oauth.read.timeout.seconds=x is not a number"),
        ] {
            let error = options(&text).endpoint(Settings(&Properties::default())).err().unwrap().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
