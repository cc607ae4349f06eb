//! What a token of OAUTHBEARER proves.

use std::sync::Arc;

use serde_json::{Map, Value};

use logbus_credentials::jaas::LoginModule;
use logbus_credentials::oauth::TokenChecker;
use logbus_model::{TimestampMs, base64_decode};

/// Whom a token stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The user.
    pub name: String,
    /// When the token ends.
    pub ends: TimestampMs,
}

/// Why a token is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BearerRefusal {
    /// For the log: a client is only told that the token is invalid, or what scope it lacks.
    pub why: String,
    /// The scope that a token must have, when that is what it lacks.
    pub scope: Option<String>,
}

impl BearerRefusal {
    /// An invalid token.
    pub fn new(why: impl Into<String>) -> BearerRefusal {
        BearerRefusal { why: why.into(), scope: None }
    }

    /// What the client is told (RFC 7628, 3.2.2), letter by letter as `OAuthBearerSaslServer` writes it.
    pub fn to_json(&self) -> String {
        match &self.scope {
            Some(scope) => format!("{{\"status\":\"insufficient_scope\", \"scope\":\"{scope}\"}}"),
            None => "{\"status\":\"invalid_token\"}".to_owned(),
        }
    }
}

/// How tokens are judged.
pub enum BearerRules {
    /// By what they say of themselves, which anybody can write (`OAuthBearerUnsecuredValidatorCallbackHandler`).
    Unsecured(Unsecured),
    /// By the keys of their provider (`OAuthBearerValidatorCallbackHandler`).
    Signed(Arc<TokenChecker>),
}

impl BearerRules {
    /// The rules of a login module with the options `unsecuredValidator…`.
    ///
    /// # Errors
    /// The option that makes no sense.
    pub fn unsecured(module: &LoginModule) -> Result<BearerRules, String> {
        let option = |name: &str| module.option(name).map(str::trim).filter(|text| !text.is_empty());
        let skew_ms = match option("unsecuredValidatorAllowableClockSkewMs") {
            None => 0,
            Some(text) => text
                .parse::<u32>()
                .map_err(|_| format!("unsecuredValidatorAllowableClockSkewMs={text} is no number of milliseconds"))?,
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

    /// Whom a token stands for at this time.
    pub fn judge(&self, token: &str, now: TimestampMs) -> Result<Bearer, BearerRefusal> {
        match self {
            BearerRules::Unsecured(rules) => rules.judge(token, now),
            BearerRules::Signed(checker) => match checker.check(token, now) {
                Ok(bearer) => Ok(Bearer { name: bearer.principal, ends: bearer.expires }),
                Err(refusal) => Err(BearerRefusal::new(refusal.text)),
            },
        }
    }
}

/// The options of the login module.
pub struct Unsecured {
    principal_claim: String,
    scope_claim: String,
    scope: Vec<String>,
    skew_ms: f64,
}

impl Unsecured {
    fn judge(&self, token: &str, now: TimestampMs) -> Result<Bearer, BearerRefusal> {
        let refused = |why: &str| BearerRefusal::new(why);
        let parts: Vec<&str> = token.splitn(4, '.').collect();
        let [header, claims, signature] = parts[..] else {
            return Err(refused("it does not have three parts"));
        };
        let (header, claims) = (object(header)?, object(claims)?);
        if header.get("alg").and_then(Value::as_str) != Some("none") || !signature.is_empty() {
            return Err(refused("it is signed, and no keys are set to check that with"));
        }
        let number = |name: &str| match claims.get(name) {
            None => Ok(None),
            Some(value) => value.as_f64().map(Some).ok_or_else(|| BearerRefusal::new(format!("{name} is no number"))),
        };
        let name = claims.get(&self.principal_claim).and_then(Value::as_str).filter(|name| !name.trim().is_empty());
        let name = name.ok_or_else(|| BearerRefusal::new(format!("it has no {}", self.principal_claim)))?;
        let ends = number("exp")?.ok_or_else(|| refused("it has no exp"))?;
        let (issued, now) = (number("iat")?, now.0 as f64);
        if issued.is_some_and(|issued| issued * 1000.0 > now + self.skew_ms) {
            return Err(refused("it was issued in the future"));
        }
        if now - self.skew_ms >= ends * 1000.0 {
            return Err(refused("it has expired"));
        }
        if issued.is_some_and(|issued| ends <= issued) {
            return Err(refused("it ends before it begins"));
        }
        let has = match claims.get(&self.scope_claim) {
            None => Vec::new(),
            Some(Value::Array(scopes)) => scopes.iter().filter_map(Value::as_str).map(str::trim).collect(),
            // Not split: so says Kafka.
            Some(Value::String(scope)) => vec![scope.trim()],
            Some(_) => return Err(refused("its scope is neither text nor a list")),
        };
        if self.scope.iter().any(|scope| !has.contains(&scope.as_str())) {
            let scope = Some(format!("[{}]", self.scope.join(", ")));
            return Err(BearerRefusal { why: "it lacks a scope".to_owned(), scope });
        }
        Ok(Bearer { name: name.to_owned(), ends: TimestampMs((ends * 1000.0).round() as i64) })
    }
}

/// The object in a part of a token.
fn object(part: &str) -> Result<Map<String, Value>, BearerRefusal> {
    let bytes = if part.contains(['+', '/']) { None } else { base64_decode(&part.replace('-', "+").replace('_', "/")) };
    let bytes = bytes.ok_or_else(|| BearerRefusal::new("a part of it is no base64"))?;
    serde_json::from_slice(&bytes).map_err(|_| BearerRefusal::new("a part of it is no JSON object"))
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

    fn judge(options: &str, claims: &str) -> Result<Bearer, BearerRefusal> {
        let module = parse_setting(&format!("O required {options};")).unwrap().remove(0);
        let token = token(r#"{"alg":"none"}"#, claims, "");
        BearerRules::unsecured(&module).unwrap().judge(&token, TimestampMs(10_000))
    }

    #[test]
    fn a_token_stands_for_its_subject_until_it_ends() {
        let good = judge("", r#"{"sub":"ä?>alice","exp":12.5,"iat":9}"#).unwrap();
        assert_eq!(good, Bearer { name: "ä?>alice".to_owned(), ends: TimestampMs(12_500) });
        let own = judge("unsecuredValidatorPrincipalClaimName=who", r#"{"sub":"a","who":"b","exp":11}"#);
        assert_eq!(own.unwrap().name, "b");
        let skewed = "unsecuredValidatorAllowableClockSkewMs=2000";
        assert!(judge(skewed, r#"{"sub":"a","exp":9,"iat":8}"#).is_ok());
        assert!(judge(skewed, r#"{"sub":"a","exp":13,"iat":12}"#).is_ok());
    }

    #[test]
    fn what_is_wrong_with_a_token_is_for_the_log() {
        for (claims, why) in [
            (r#"{"exp":11}"#, "it has no sub"),
            (r#"{"sub":" ","exp":11}"#, "it has no sub"),
            (r#"{"sub":5,"exp":11}"#, "it has no sub"),
            (r#"{"sub":"a"}"#, "it has no exp"),
            (r#"{"sub":"a","exp":"11"}"#, "exp is no number"),
            (r#"{"sub":"a","exp":10}"#, "it has expired"),
            (r#"{"sub":"a","exp":12,"iat":11}"#, "it was issued in the future"),
            (r#"{"sub":"a","exp":11,"iat":{}}"#, "iat is no number"),
            (r#"{"sub":"a","exp":11,"scope":1}"#, "its scope is neither text nor a list"),
            ("[1]", "a part of it is no JSON object"),
            ("", "a part of it is no JSON object"),
        ] {
            let refusal = judge("", claims).unwrap_err();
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
            assert!(rules.judge(&bad, TimestampMs(10_000)).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_scope_that_lacks_is_named() {
        let wanted = "unsecuredValidatorRequiredScope=\"read write\"";
        assert!(judge(wanted, r#"{"sub":"a","exp":11,"scope":["write","read"]}"#).is_ok());
        let refusal = judge(wanted, r#"{"sub":"a","exp":11,"scope":"read write"}"#).unwrap_err();
        assert_eq!(refusal.to_json(), r#"{"status":"insufficient_scope", "scope":"[read, write]"}"#);
        assert!(
            BearerRules::unsecured(
                &parse_setting("O required unsecuredValidatorAllowableClockSkewMs=-1;").unwrap().remove(0)
            )
            .is_err()
        );
    }
}
