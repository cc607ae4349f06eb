//! Validation of OAUTHBEARER tokens.

use std::sync::Arc;

use serde_json::{Map, Value};

use logbus_credentials::jaas::LoginModule;
use logbus_credentials::oauth::TokenChecker;
use logbus_model::{TimestampMs, base64_decode};

/// The identity in a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The principal name.
    pub name: String,
    /// The token's expiry time.
    pub ends: TimestampMs,
}

/// The reason that a token was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BearerRefusal {
    /// The reason, for the log only. The client learns only that the token is invalid or which scope it lacks.
    pub why: String,
    /// The required scope, if the token lacks it.
    pub scope: Option<String>,
}

impl BearerRefusal {
    /// Creates an `invalid_token` error.
    fn new(why: impl Into<String>) -> BearerRefusal {
        BearerRefusal { why: why.into(), scope: None }
    }

    /// Returns the error sent to the client (RFC 7628, section 3.2.2), exactly as `OAuthBearerSaslServer` writes it.
    pub(crate) fn to_json(&self) -> String {
        match &self.scope {
            Some(scope) => format!("{{\"status\":\"insufficient_scope\", \"scope\":\"{scope}\"}}"),
            None => "{\"status\":\"invalid_token\"}".to_owned(),
        }
    }
}

/// The method of validating tokens.
pub enum BearerRules {
    /// Trust the claims of unsigned tokens, which anyone can forge (`OAuthBearerUnsecuredValidatorCallbackHandler`).
    Unsecured(Unsecured),
    /// Verify signatures with the provider's keys (`OAuthBearerValidatorCallbackHandler`).
    Signed(Arc<TokenChecker>),
}

impl BearerRules {
    /// Reads the `unsecuredValidator…` options of a login module.
    ///
    /// # Errors
    /// Returns a message that names the invalid option.
    pub(crate) fn unsecured(module: &LoginModule) -> Result<BearerRules, String> {
        let option = |name: &str| module.option(name).map(str::trim).filter(|text| !text.is_empty());
        let skew_ms = match option("unsecuredValidatorAllowableClockSkewMs") {
            None => 0,
            Some(text) => text.parse::<u32>().map_err(|_| {
                format!("unsecuredValidatorAllowableClockSkewMs={text} is not a valid number of milliseconds")
            })?,
        };
        Ok(BearerRules::Unsecured(Unsecured {
            principal_claim: option("unsecuredValidatorPrincipalClaimName").unwrap_or("sub").to_owned(),
            scope_claim: option("unsecuredValidatorScopeClaimName").unwrap_or("scope").to_owned(),
            scope: option("unsecuredValidatorRequiredScope")
                .map(|text| text.split_whitespace().map(str::to_owned).collect())
                .unwrap_or_default(),
            skew_ms: f64::from(skew_ms),
        }))
    }

    /// Validates a token at time `now` and returns its identity.
    pub fn validate(&self, token: &str, now: TimestampMs) -> Result<Bearer, BearerRefusal> {
        match self {
            BearerRules::Unsecured(rules) => rules.validate(token, now),
            BearerRules::Signed(checker) => match checker.check(token, now) {
                Ok(bearer) => Ok(Bearer { name: bearer.principal, ends: bearer.expires }),
                Err(refusal) => Err(BearerRefusal::new(refusal.text)),
            },
        }
    }
}

/// The login module options for validating unsigned tokens.
pub struct Unsecured {
    principal_claim: String,
    scope_claim: String,
    scope: Vec<String>,
    skew_ms: f64,
}

impl Unsecured {
    fn validate(&self, token: &str, now: TimestampMs) -> Result<Bearer, BearerRefusal> {
        let refused = |why: &str| BearerRefusal::new(why);
        let parts: Vec<&str> = token.splitn(4, '.').collect();
        let [header, claims, signature] = parts[..] else {
            return Err(refused("the token does not have three parts"));
        };
        let header = decode_part(header)?;
        let claims = decode_part(claims)?;
        if header.get("alg").and_then(Value::as_str) != Some("none") || !signature.is_empty() {
            return Err(refused("the token is signed, but no keys are configured to verify it"));
        }
        let number = |name: &str| match claims.get(name) {
            None => Ok(None),
            Some(value) => value
                .as_f64()
                .map(Some)
                .ok_or_else(|| BearerRefusal::new(format!("the token's {name} claim is not a number"))),
        };
        let name = claims.get(&self.principal_claim).and_then(Value::as_str).filter(|name| !name.trim().is_empty());
        let name =
            name.ok_or_else(|| BearerRefusal::new(format!("the token has no {} claim", self.principal_claim)))?;
        let ends = number("exp")?.ok_or_else(|| refused("the token has no exp claim"))?;
        let issued = number("iat")?;
        let now = now.0 as f64;
        if issued.is_some_and(|issued| issued * 1000.0 > now + self.skew_ms) {
            return Err(refused("the token was issued in the future"));
        }
        if now - self.skew_ms >= ends * 1000.0 {
            return Err(refused("the token has expired"));
        }
        if issued.is_some_and(|issued| ends <= issued) {
            return Err(refused("the token's exp claim is not after its iat claim"));
        }
        let token_scopes = match claims.get(&self.scope_claim) {
            None => Vec::new(),
            Some(Value::Array(scopes)) => scopes.iter().filter_map(Value::as_str).map(str::trim).collect(),
            // As in Kafka, a string is not split into scopes.
            Some(Value::String(scope)) => vec![scope.trim()],
            Some(_) => return Err(refused("the token's scope is not a string or a list")),
        };
        if self.scope.iter().any(|scope| !token_scopes.contains(&scope.as_str())) {
            let scope = Some(format!("[{}]", self.scope.join(", ")));
            return Err(BearerRefusal { why: "the token lacks a required scope".to_owned(), scope });
        }
        Ok(Bearer { name: name.to_owned(), ends: TimestampMs((ends * 1000.0).round() as i64) })
    }
}

/// Decodes one part of a token as a JSON object.
fn decode_part(part: &str) -> Result<Map<String, Value>, BearerRefusal> {
    let bytes = if part.contains(['+', '/']) { None } else { base64_decode(&part.replace('-', "+").replace('_', "/")) };
    let bytes = bytes.ok_or_else(|| BearerRefusal::new("the token's header or payload is not valid base64url"))?;
    serde_json::from_slice(&bytes).map_err(|_| BearerRefusal::new("the token's header or payload is not a JSON object"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_credentials::jaas::parse_setting;
    use logbus_model::base64_encode;

    fn token(header: &str, claims: &str, signature: &str) -> String {
        let part =
            |text: &str| base64_encode(text.as_bytes()).trim_end_matches('=').replace('+', "-").replace('/', "_");
        format!("{}.{}.{signature}", part(header), part(claims))
    }

    fn validate(options: &str, claims: &str) -> Result<Bearer, BearerRefusal> {
        let module = parse_setting(&format!("O required {options};")).unwrap().remove(0);
        let token = token(r#"{"alg":"none"}"#, claims, "");
        BearerRules::unsecured(&module).unwrap().validate(&token, TimestampMs(10_000))
    }

    #[test]
    fn token_authenticates_its_subject_until_it_expires() {
        let good = validate("", r#"{"sub":"ä?>alice","exp":12.5,"iat":9}"#).unwrap();
        assert_eq!(good, Bearer { name: "ä?>alice".to_owned(), ends: TimestampMs(12_500) });
        let own = validate("unsecuredValidatorPrincipalClaimName=who", r#"{"sub":"a","who":"b","exp":11}"#);
        assert_eq!(own.unwrap().name, "b");
        let skewed = "unsecuredValidatorAllowableClockSkewMs=2000";
        assert!(validate(skewed, r#"{"sub":"a","exp":9,"iat":8}"#).is_ok());
        assert!(validate(skewed, r#"{"sub":"a","exp":13,"iat":12}"#).is_ok());
    }

    #[test]
    fn rejection_reason_is_logged_but_not_sent_to_the_client() {
        for (claims, why) in [
            (r#"{"exp":11}"#, "the token has no sub claim"),
            (r#"{"sub":" ","exp":11}"#, "the token has no sub claim"),
            (r#"{"sub":5,"exp":11}"#, "the token has no sub claim"),
            (r#"{"sub":"a"}"#, "the token has no exp claim"),
            (r#"{"sub":"a","exp":"11"}"#, "the token's exp claim is not a number"),
            (r#"{"sub":"a","exp":10}"#, "the token has expired"),
            (r#"{"sub":"a","exp":12,"iat":11}"#, "the token was issued in the future"),
            (r#"{"sub":"a","exp":11,"iat":{}}"#, "the token's iat claim is not a number"),
            (r#"{"sub":"a","exp":11,"scope":1}"#, "the token's scope is not a string or a list"),
            ("[1]", "the token's header or payload is not a JSON object"),
            ("", "the token's header or payload is not a JSON object"),
        ] {
            let refusal = validate("", claims).unwrap_err();
            assert_eq!((refusal.why.as_str(), refusal.to_json().as_str()), (why, r#"{"status":"invalid_token"}"#));
        }
        let rules = BearerRules::unsecured(&parse_setting("O required;").unwrap().remove(0)).unwrap();
        let claims = r#"{"sub":"a","exp":11}"#;
        for bad in [
            token(r#"{"alg":"RS256"}"#, claims, "c2ln"),
            token(r#"{"alg":"none"}"#, claims, "c2ln"),
            token("{}", claims, ""),
            "a.b".to_owned(),
            "....".to_owned(),
            "+.b.".to_owned(),
            String::new(),
        ] {
            assert!(rules.validate(&bad, TimestampMs(10_000)).is_err(), "{bad}");
        }
    }

    #[test]
    fn reports_the_missing_scope() {
        let wanted = "unsecuredValidatorRequiredScope=\"read write\"";
        assert!(validate(wanted, r#"{"sub":"a","exp":11,"scope":["write","read"]}"#).is_ok());
        let refusal = validate(wanted, r#"{"sub":"a","exp":11,"scope":"read write"}"#).unwrap_err();
        assert_eq!(refusal.to_json(), r#"{"status":"insufficient_scope", "scope":"[read, write]"}"#);
        assert!(
            BearerRules::unsecured(
                &parse_setting("O required unsecuredValidatorAllowableClockSkewMs=-1;").unwrap().remove(0)
            )
            .is_err()
        );
    }
}
