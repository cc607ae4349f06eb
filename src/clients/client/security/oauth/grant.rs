//! Client authentication at a token endpoint, with a client secret or with an assertion that is signed locally or read
//! from a file.

use crate::security::jaas::LoginModule;
use crate::text_file::reason;
use crate::{ClientError, Result, read_text};
use logbus_credentials::oauth::request::{self, Form};
use logbus_credentials::oauth::{Assertion, Jwt, Object, Signing, object};
use logbus_model::TimestampMs;

use super::settings::Settings;
use super::strimzi;

/// The credentials and scope of a token request.
pub(crate) enum Grant {
    /// A request that never changes, such as client credentials with a secret.
    Fixed(Form),
    /// Client credentials, with an assertion instead of the secret.
    Client { id: Option<String>, assertion: AssertionSource, scope: Option<String> },
    /// An assertion alone (RFC 7523, 2.1).
    Assertion { assertion: AssertionSource, scope: Option<String> },
    /// A grant of Strimzi's handler.
    Strimzi(strimzi::Request),
}

pub(crate) enum AssertionSource {
    /// An assertion that is read from a file.
    File(String),
    /// An assertion that is signed for each request with the key in a file. The template can add headers and claims.
    Key { file: String, passphrase: Option<String>, template: Option<String>, assertion: Box<Assertion> },
}

const FILE: &str = "sasl.oauthbearer.assertion.file";

impl Grant {
    /// Creates a client credentials grant. It uses an assertion if one is configured, and the secret otherwise.
    pub fn client_credentials(settings: Settings<'_>, module: &LoginModule) -> Result<Grant> {
        let either = |name: &str, option: &str| {
            let option = module.option(option).map(str::trim).filter(|text| !text.is_empty());
            settings.get(name).or(option).map(str::to_owned)
        };
        let scope = either("sasl.oauthbearer.scope", "scope");
        let id = "sasl.oauthbearer.client.credentials.client.id";
        let client = either(id, "clientId");
        let is_asserted =
            [FILE, "sasl.oauthbearer.assertion.claim.iss"].into_iter().any(|name| settings.get(name).is_some());
        if is_asserted {
            return Ok(Grant::Client { id: client, assertion: AssertionSource::from_settings(settings)?, scope });
        }
        let missing = |name: &str, option: &str| {
            ClientError::Security(format!("{name} is not set, and the login module has no {option}"))
        };
        let secret = "sasl.oauthbearer.client.credentials.client.secret";
        let id = client.ok_or_else(|| missing(id, "clientId"))?;
        let secret = either(secret, "clientSecret").ok_or_else(|| missing(secret, "clientSecret"))?;
        let encode = settings.get("sasl.oauthbearer.header.urlencode").is_some_and(|v| v.eq_ignore_ascii_case("true"));
        Ok(Grant::Fixed(request::by_secret(&id, &secret, scope.as_deref(), encode)))
    }

    /// Creates a JWT bearer grant, as `JwtBearerJwtRetriever` does.
    pub fn jwt_bearer(settings: Settings<'_>) -> Result<Grant> {
        let scope = settings.get("sasl.oauthbearer.scope").map(str::to_owned);
        Ok(Grant::Assertion { assertion: AssertionSource::from_settings(settings)?, scope })
    }

    /// Builds the form for a token request.
    ///
    /// # Errors
    /// A message if the assertion cannot be read or signed.
    pub fn form(&self, now: TimestampMs) -> std::result::Result<Form, String> {
        Ok(match self {
            Grant::Fixed(form) => form.clone(),
            Grant::Client { id, assertion, scope } => {
                request::by_client_assertion(id.as_deref(), &assertion.get(now)?, scope.as_deref())
            }
            Grant::Assertion { assertion, scope } => request::by_assertion(&assertion.get(now)?, scope.as_deref()),
            Grant::Strimzi(request) => request.form()?,
        })
    }
}

impl AssertionSource {
    fn from_settings(settings: Settings<'_>) -> Result<AssertionSource> {
        if settings.get(FILE).is_some() {
            return Ok(AssertionSource::File(settings.file(FILE)?.to_owned()));
        }
        let algorithm = settings.get("sasl.oauthbearer.assertion.algorithm").unwrap_or("RS256");
        let signing = Signing::named(algorithm).ok_or_else(|| {
            ClientError::Config(format!(
                "invalid sasl.oauthbearer.assertion.algorithm={algorithm}: expected RS256 or ES256"
            ))
        })?;
        let mut claims = Object::new();
        for name in ["aud", "iss", "sub"] {
            if let Some(value) = settings.get(&format!("sasl.oauthbearer.assertion.claim.{name}")) {
                claims.insert(name.into(), value.into());
            }
        }
        let template = "sasl.oauthbearer.assertion.template.file";
        let template = settings.get(template).map(|_| settings.file(template)).transpose()?;
        Ok(AssertionSource::Key {
            file: settings.file("sasl.oauthbearer.assertion.private.key.file")?.to_owned(),
            passphrase: settings.get("sasl.oauthbearer.assertion.private.key.passphrase").map(str::to_owned),
            template: template.map(str::to_owned),
            assertion: Box::new(Assertion {
                signing,
                header: Object::new(),
                claims,
                valid_seconds: settings.number("sasl.oauthbearer.assertion.claim.exp.seconds", 300)?,
                since_seconds: settings.number("sasl.oauthbearer.assertion.claim.nbf.seconds", 60)?,
                has_id: settings
                    .get("sasl.oauthbearer.assertion.claim.jti.include")
                    .is_some_and(|text| text.eq_ignore_ascii_case("true")),
            }),
        })
    }

    fn get(&self, now: TimestampMs) -> std::result::Result<String, String> {
        let read = |path: &str| read_text(path).map_err(|error| format!("cannot read {path}: {}", reason(&error)));
        match self {
            AssertionSource::File(path) => {
                let text = read(path)?;
                Jwt::parse(&text).map_err(|error| format!("{path} does not contain a valid assertion: {error}"))?;
                Ok(text.trim().to_owned())
            }
            AssertionSource::Key { file, passphrase, template, assertion } => {
                let mut assertion = Assertion::clone(assertion);
                if let Some(path) = template {
                    let invalid = |error: String| format!("cannot read the template {path}: {error}");
                    let mut parts = object(read(path)?.as_bytes()).map_err(invalid)?;
                    for (name, into) in [("header", &mut assertion.header), ("payload", &mut assertion.claims)] {
                        match parts.remove(name) {
                            None => {}
                            Some(serde_json::Value::Object(members)) => into.extend(members),
                            Some(_) => return Err(invalid(format!("{name} is not a JSON object"))),
                        }
                    }
                }
                assertion
                    .sign(&read(file)?, passphrase.as_deref(), now)
                    .map_err(|error| format!("cannot sign an assertion with the key in {file}: {error}"))
            }
        }
    }
}
